//! Members behind closed ports are connected with each other, and their owners are told the truth.
//! The simulator holds every message against what has really happened, so each test here also ends
//! without a false alarm and without an untold outage.

use hypernode_core::types::watch::Occasion::{Away, Back};
use hypernode_seeds::seeds;
use hypernode_sim::NetworkKind;
use hypernode_sim::Router::{self, Open, Ordinary, Random};
use hypernode_sim::run_closed_ports;
use hypernode_sim::scenario::{OutageCause, Route, Village};

const MINUTE: u64 = 60;
/// The only member with an open port.
const FOUNDER: usize = 0;
const CLOSED: [usize; 3] = [1, 2, 3];

/// Four friends, three of them behind such a router. Their network has gone over to rules 2.
fn four_behind(router: Router) -> Village {
    let mut village =
        Village::new("village", &[Open, router, router, router], NetworkKind::Friends);
    village.pass(7 * MINUTE);
    village
}

/// How every two of the members with closed ports are connected, as each of them sees it.
fn routes(village: &Village) -> [Route; 6] {
    [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)].map(|(from, to)| village.route(from, to))
}

#[track_caller]
fn assert_sound(village: &Village) {
    let found: Vec<String> = village.violations().iter().map(ToString::to_string).collect();
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

#[test]
fn closed_ports_form_a_full_mesh_and_nobody_is_alarmed() {
    let mut village = four_behind(Ordinary);
    village.pass(25 * MINUTE);
    assert_sound(&village);
    assert_eq!(routes(&village), [Route::Direct; 6]);
    assert_eq!(village.mails(), []);
}

#[test]
fn direct_connections_outlive_the_open_member_and_the_others_go_on_sealing() {
    let mut village = four_behind(Ordinary);
    village.start_outage(FOUNDER, OutageCause::PowerCut);
    village.pass(10 * MINUTE);
    CLOSED.into_iter().for_each(|host| village.write(host));
    village.pass(MINUTE);
    assert_eq!(routes(&village), [Route::Direct; 6]);
    assert_eq!(CLOSED.map(|host| village.final_record_count(host)), [3; 3]);
    assert_eq!(village.told(FOUNDER), [Away]);
    assert_sound(&village);
}

#[test]
fn members_behind_random_routers_write_through_a_relay() {
    let mut village = four_behind(Random);
    village.write(1);
    village.pass(25 * MINUTE);
    assert_sound(&village);
    assert_eq!(routes(&village), [Route::Relayed(FOUNDER); 6]);
    assert_eq!(CLOSED.map(|host| village.final_record_count(host)), [1; 3]);
    assert_eq!(village.mails(), []);
}

#[test]
fn when_the_relay_dies_its_owner_is_told_once_and_nobody_else_is_called_away() {
    for cause in [OutageCause::PowerCut, OutageCause::DeadLine] {
        let mut village = four_behind(Random);
        village.start_outage(FOUNDER, cause);
        village.pass(3 * MINUTE);
        assert_eq!(village.told(FOUNDER), [Away], "{cause:?}");
        village.pass(20 * MINUTE);
        assert_eq!(routes(&village), [Route::None; 6]);
        village.end_outage(FOUNDER);
        village.pass(5 * MINUTE);
        assert_sound(&village);
        assert_eq!(village.told(FOUNDER), [Away, Back], "{cause:?}");
        assert!(
            village.mails().iter().all(|mail| mail.subject_host == FOUNDER),
            "{:?}",
            village.mails()
        );
        assert_eq!(routes(&village), [Route::Relayed(FOUNDER); 6]);
    }
}

#[test]
fn relayed_connection_is_replaced_by_a_direct_one_when_that_becomes_possible() {
    for router in [Ordinary, Open] {
        let mut village = four_behind(Random);
        assert_eq!(village.route(1, 2), Route::Relayed(FOUNDER));
        village.set_router(1, router);
        village.set_router(2, Ordinary);
        village.pass(15 * MINUTE);
        assert_eq!([village.route(1, 2), village.route(2, 1)], [Route::Direct; 2], "{router:?}");
        assert_eq!(village.route(2, 3), Route::Relayed(FOUNDER));
        assert_eq!(village.mails(), []);
        assert_sound(&village);
    }
}

#[test]
fn node_whose_line_was_dead_sends_nothing_false_afterwards() {
    for (router, host) in [(Ordinary, FOUNDER), (Ordinary, 1), (Random, FOUNDER), (Random, 1)] {
        let mut village = four_behind(router);
        village.start_outage(host, OutageCause::DeadLine);
        village.pass(30 * MINUTE);
        village.end_outage(host);
        village.pass(10 * MINUTE);
        assert_sound(&village);
        assert_eq!(village.told(host), [Away, Back], "host {host} among {router:?}");
        assert!(
            village.mails().iter().all(|mail| mail.subject_host == host),
            "{:?}",
            village.mails()
        );
    }
}

#[test]
fn owner_of_the_relay_is_told_late_and_once_if_watchers_die_with_it() {
    for survivor in CLOSED {
        let mut village = four_behind(Random);
        (0..4)
            .filter(|host| *host != survivor)
            .for_each(|host| village.start_outage(host, OutageCause::PowerCut));
        village.pass(64 * MINUTE);
        assert_eq!(village.told(FOUNDER), [Away], "only host {survivor} runs");
        assert_sound(&village);
    }
}

#[test]
fn members_write_again_after_the_relay_was_down_during_a_beat() {
    let mut village = four_behind(Random);
    // Round 30 is a beat, and begins after 31 minutes.
    village.pass(30 * MINUTE - village.now());
    village.start_outage(FOUNDER, OutageCause::DeadLine);
    village.pass(5 * MINUTE);
    village.end_outage(FOUNDER);
    village.pass(2 * MINUTE);
    village.write(1);
    village.pass(MINUTE);
    assert_eq!(CLOSED.map(|host| village.final_record_count(host)), [1; 3]);
    assert_sound(&village);
}

/// The long form: `tests/campaign 1 300 --closed-ports`.
#[test]
fn drawn_networks_have_no_false_alarm_and_no_untold_outage() {
    let mut outages_checked = 0;
    for seed in seeds(1..7) {
        let run = run_closed_ports(&seed.to_string(), None, None);
        let found: Vec<String> = run.report.violations.iter().map(ToString::to_string).collect();
        assert!(found.is_empty(), "\n{}\nreplay: {}", found.join("\n"), run.command());
        outages_checked += run.outages_requiring_alert;
    }
    assert!(outages_checked > 0, "no outage had to be told");
}
