//! How often the dialler tries endpoints at which nobody answers, over days and weeks.

use super::*;
use crate::contract::event::Output;
use crate::contract::tables::Batch;
use crate::fixture::{endpoint, key};
use crate::types::message::ByeReason;

const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;

/// A dialler with members 2 to 5 on its list. All its dials fail.
struct Fixture {
    dialler: Dialler,
    connected: Vec<PublicKey>,
    now: Monotonic,
    lookups: usize,
    is_small_network: bool,
    expects_closed_ports: bool,
    rng: Rng,
}

impl Fixture {
    fn new(connected: &[u8]) -> Fixture {
        let mut dialler = Dialler::default();
        let list = (2..=5).map(|it| Target::at(key(it).public(), Some(endpoint(it))));
        dialler.set_targets(list.collect(), Vec::new(), Monotonic(0));
        let connected = connected.iter().map(|it| key(*it).public()).collect();
        Fixture {
            dialler,
            connected,
            now: Monotonic(1),
            lookups: 0,
            is_small_network: false,
            expects_closed_ports: false,
            rng: Rng::from_text("dial"),
        }
    }

    /// Makes member 2 announce a new host.
    fn claim(&mut self, host: HostPort) {
        self.dialler.list[0].hosts = vec![host];
        self.dialler.forget_unused();
    }

    /// Lets time pass, and returns the dials that were made meanwhile.
    fn pass(&mut self, ms: u64) -> Vec<Endpoint> {
        let (until, mut dials) = (self.now.plus(ms), Vec::new());
        let is_unwanted = &|key: &PublicKey| self.connected.contains(key);
        let connections = Connections {
            members: self.connected.len(),
            is_split: false,
            is_small_network: self.is_small_network,
            expects_closed_ports: self.expects_closed_ports,
            is_unwanted,
            is_in_use: &|_| false,
        };
        while self.now < until {
            let mut out = Outbox::default();
            let mut next = self.dialler.dial(self.now, &connections, &mut out);
            for output in out.take(Batch::default()) {
                self.lookups += usize::from(matches!(output, Output::Resolve { .. }));
                if let Output::Dial { endpoint } | Output::DialMember { endpoint } = output {
                    let silent = DialOutcome::Failed(DialError::Silent);
                    self.dialler.on_dial_ended(endpoint, silent, self.now, None, &mut self.rng);
                    dials.push(endpoint);
                    next = self.now.plus(1);
                }
            }
            self.now = next.min(until);
        }
        dials
    }
}

#[test]
fn member_that_is_away_for_weeks_costs_a_few_dials_a_day() {
    let mut test = Fixture::new(&[3, 4, 5]);
    // The member has invited us, so its endpoint is in our configuration, too.
    test.dialler.configured_entry_points = vec![HostPort::Ip(endpoint(2))];
    let days: Vec<usize> = (0..21).map(|_| test.pass(DAY).len()).collect();
    println!("dials on each day of an absence: {days:?}");
    assert_eq!(days[20], 4);
    test.dialler.on_member_lost(&key(2).public(), test.now);
    assert!(!test.pass(MINUTE).is_empty(), "it was back for a moment");
}

#[test]
fn node_in_a_minority_keeps_trying_twice_a_minute() {
    for connected in [&[][..], &[3]] {
        let mut test = Fixture::new(connected);
        test.pass(DAY);
        assert!(test.pass(40_000).contains(&endpoint(2)));
    }
}

#[test]
fn member_cannot_aim_us_at_a_victim_by_naming_ever_new_ports() {
    for connected in [&[3][..], &[3, 4, 5]] {
        let mut test = Fixture::new(connected);
        let victim = endpoint(99).ip;
        let mut hits = 0;
        for port in 1..=8_640 {
            test.claim(HostPort::Ip(Endpoint { ip: victim, port }));
            hits += test.pass(10_000).iter().filter(|it| it.ip == victim).count();
        }
        assert_eq!(hits, 8 + 5, "a full ration, and one more every four hours");
        assert!(test.dialler.attempts.len() <= 4);
    }
}

#[test]
fn new_address_is_tried_at_once_although_the_last_one_never_answered() {
    let mut test = Fixture::new(&[3, 4, 5]);
    test.claim(HostPort::Ip(endpoint(98)));
    test.pass(DAY - MINUTE);
    test.claim(HostPort::Ip(endpoint(99)));
    assert_eq!(test.pass(1), [endpoint(99)]);
}

#[test]
fn name_is_looked_up_again_while_nobody_answers_and_few_of_its_addresses_count() {
    let mut test = Fixture::new(&[3, 4, 5]);
    let host: HostPort = "anna.example.org:1".parse().unwrap();
    test.claim(host.clone());
    assert_eq!((test.pass(MINUTE), test.lookups), (Vec::new(), 6));
    let many: Vec<IpAddr> = (50..250).map(|number| endpoint(number).ip).collect();
    test.dialler.on_resolved(host.name().unwrap(), &many);
    test.dialler.on_resolved(host.name().unwrap(), &[]);
    assert_eq!(test.pass(1_000), [endpoint(50), endpoint(51)]);
}

#[test]
fn entry_points_are_dialled_while_somebody_is_missing() {
    for (connected, expected) in [(&[2, 3, 4, 5][..], &[][..]), (&[3, 4, 5], &[2, 8, 9])] {
        let mut test = Fixture::new(connected);
        test.dialler.configured_entry_points =
            [8, 2, 3].map(|it| HostPort::Ip(endpoint(it))).to_vec();
        test.dialler.add_lan_neighbour(endpoint(9), test.now);
        assert_eq!(test.pass(100), expected.iter().map(|it| endpoint(*it)).collect::<Vec<_>>());
    }
}

#[test]
fn second_way_to_a_connected_member_is_not_dialled_again_and_again() {
    let mut test = Fixture::new(&[3]);
    test.dialler.configured_entry_points = vec![HostPort::Ip(endpoint(8))];
    test.dialler.on_answer(endpoint(8), key(3).public());
    let duplicate = DialOutcome::Closed(Some(ByeReason::Duplicate));
    test.dialler.on_dial_ended(endpoint(8), duplicate, test.now, None, &mut test.rng);
    assert!(!test.pass(60 * MINUTE).contains(&endpoint(8)));
    test.connected.clear();
    assert!(test.pass(1).contains(&endpoint(8)));
}

/// Somebody on the way, or a confused router, leads our dials to member 2 to member 3, with which
/// we are connected.
#[test]
fn endpoint_of_a_missing_member_is_tried_again_after_another_node_has_answered_there() {
    let mut test = Fixture::new(&[3, 4, 5]);
    let mut waits = Vec::new();
    for _ in 0..12 {
        test.dialler.on_answer(endpoint(2), key(3).public());
        let (duplicate, since) = (DialOutcome::Closed(Some(ByeReason::Duplicate)), test.now);
        test.dialler.on_dial_ended(endpoint(2), duplicate, since, None, &mut test.rng);
        // Member 2 itself may be behind this. To connect and hang up must not shorten the wait.
        test.dialler.on_member_lost(&key(2).public(), since);
        let minutes = (1..=360).find(|_| test.pass(MINUTE + 1).contains(&endpoint(2)));
        waits.push(minutes.expect("within six hours"));
    }
    assert_eq!(waits, [1, 2, 4, 8, 16, 32, 64, 128, 256, 360, 360, 360]);
}

#[test]
fn test_partner_cannot_have_us_connect_to_another_member() {
    let mut dialler = Dialler::default();
    dialler.set_test_partners(vec![Target::at(key(2).public(), Some(endpoint(3)))]);
    assert!(dialler.is_key_acceptable_at(&endpoint(3), &key(2).public()));
    assert!(!dialler.is_key_acceptable_at(&endpoint(3), &key(3).public()));
}

#[test]
fn trust_in_one_port_does_not_extend_to_others_at_the_same_address() {
    let mut test = Fixture::new(&[3, 4, 5]);
    let name_port = |port| {
        test.claim(HostPort::Ip(Endpoint { port, ..endpoint(2) }));
        test.pass(10_000).len()
    };
    assert_eq!((2..362).map(name_port).sum::<usize>(), 8);
}

#[test]
fn name_server_that_always_gives_a_new_address_does_not_reset_the_backoff() {
    let mut test = Fixture::new(&[]);
    let host: HostPort = "anna.example.org:80".parse().unwrap();
    test.claim(host.clone());
    let mut hits = 0;
    for second in 0..3_600 {
        hits += test.pass(1_000).iter().filter(|it| it.port == 80).count();
        if std::mem::take(&mut test.lookups) > 0 {
            let ip = [0x2a00, 0, 0, 0, 0, 0, 1, second].into();
            test.dialler.on_resolved(host.name().unwrap(), &[ip]);
        }
    }
    assert!((120..240).contains(&hits), "{hits} dials in an hour");
}

#[test]
fn name_that_two_members_give_is_looked_up_for_both() {
    let mut test = Fixture::new(&[4, 5]);
    test.claim("anna.example.org:1".parse().unwrap());
    test.dialler.list[1].hosts = test.dialler.list[0].hosts.clone();
    test.pass(1);
    assert_eq!(test.lookups, 2);
}

#[test]
fn member_is_found_at_the_former_address_of_another() {
    let mut test = Fixture::new(&[3, 4, 5]);
    test.dialler.on_answer(endpoint(3), key(3).public());
    let silence = DialOutcome::Closed(Some(ByeReason::Timeout));
    test.dialler.on_dial_ended(endpoint(3), silence, test.now, None, &mut test.rng);
    test.claim(HostPort::Ip(endpoint(3)));
    assert!(test.pass(MINUTE).contains(&endpoint(3)));
}

#[test]
fn false_announcements_do_not_keep_us_from_a_neighbour() {
    let mut test = Fixture::new(&[3, 4, 5]);
    for number in 50..80 {
        test.dialler.add_lan_neighbour(endpoint(number), test.now);
        assert!(test.pass(MINUTE).contains(&endpoint(number)));
    }
}

#[test]
fn member_of_a_small_network_is_dialled_every_second_for_a_minute() {
    let mut test = Fixture { is_small_network: true, ..Fixture::new(&[3, 4, 5]) };
    assert!((50..70).contains(&test.pass(MINUTE + 2_000).len()));
    assert!(test.pass(MINUTE).len() <= 3);
}

#[test]
fn member_that_keeps_hanging_up_is_not_dialled_every_second() {
    let mut test = Fixture { is_small_network: true, ..Fixture::new(&[3, 4, 5]) };
    for _ in 0..8 {
        test.dialler.on_member_lost(&key(2).public(), test.now);
        let closed = DialOutcome::Closed(None);
        test.dialler.on_dial_ended(endpoint(2), closed, test.now, Some(test.now), &mut test.rng);
    }
    assert_eq!(test.pass(10_000), []);
}

#[test]
fn closed_ports_of_a_large_network_are_dialled_slowly() {
    let mut test = Fixture::new(&[3]);
    test.expects_closed_ports = true;
    test.dialler.configured_entry_points = vec![HostPort::Ip(endpoint(8))];
    let dials = test.pass(60 * MINUTE);
    let count = |number| dials.iter().filter(|it| **it == endpoint(number)).count();
    assert!((20..=32).contains(&count(2)) && count(8) == 0, "{}", count(2));
}

#[test]
fn overloaded_member_is_left_alone_longer_each_time_even_by_a_lonely_node() {
    let mut test = Fixture::new(&[]);
    test.pass(1);
    for wait_ms in [MINUTE, 2 * MINUTE, 4 * MINUTE, 4 * MINUTE] {
        test.dialler.hold_back(endpoint(2), test.now, MINUTE..=4 * MINUTE, &mut test.rng);
        assert!(!test.pass(wait_ms * 3 / 4).contains(&endpoint(2)));
        assert!(test.pass(wait_ms / 4 + 1).contains(&endpoint(2)));
    }
}
