//! Runs networks of the shipped `Monitors` in virtual time, and judges what their owners receive.
//!
//! `TEST_SCALE=100` runs each test with more seeds, and `TEST_SEED=7` from that one on. With
//! `--nocapture`, the tests of outages print how late their latest messages came.

#[path = "village/drawn.rs"]
mod drawn;
#[path = "village/judge.rs"]
mod judge;
#[path = "village/last_word.rs"]
mod last_word;
#[path = "village/liar.rs"]
mod liar;
#[path = "village/network.rs"]
mod network;
#[path = "village/timing.rs"]
mod timing;
#[path = "village/world.rs"]
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use hypernode_core::types::clock::Timestamp;
use hypernode_monitors::definition::Definition;
use hypernode_monitors::document::MonitorState;
use hypernode_monitors::probe::TargetError;
use hypernode_monitors::{JobSignal, MonitorRecord};

use judge::News;
use world::{MINUTE, MonitoringBoards, SECOND, host};

const ANNA: usize = 0;
const BEN: usize = 1;
const CLEO: usize = 2;
const DORA: usize = 3;

/// Runs a test with each seed. A full run has `count` of them.
fn for_seeds(count: u64, mut test: impl FnMut(u64)) {
    let seeds = hypernode_seeds::seeds(0..count);
    let failed: Vec<_> =
        seeds.filter(|seed| catch_unwind(AssertUnwindSafe(|| test(*seed))).is_err()).collect();
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
}

/// A village in which anna's monitor `cloud` has been probed once a minute for a while.
fn village_with_cloud(count: usize, seed: u64) -> (MonitoringBoards, Definition) {
    let mut village = MonitoringBoards::new(count, seed);
    let cloud = village.port("cloud", 60);
    village.set(ANNA, &cloud);
    village.run_between(MINUTE, 4 * MINUTE);
    (village, cloud)
}

/// The target and the boards in `off` die in the same moment. Returns by how much the latest
/// messages of the outage and of its end came later than the interval.
fn measure_outages(count: usize, off: &[usize]) -> [u64; 2] {
    let mut latest = [0; 2];
    for_seeds(6, |seed| {
        let mut village = MonitoringBoards::new(count, seed);
        village.set(ANNA, &village.port("cloud", if seed % 3 == 0 { 60 } else { 30 }));
        village.run_between(MINUTE, 4 * MINUTE);
        off.iter().for_each(|board| village.power_off(*board));
        let problem = if seed % 2 == 0 { TargetError::Timeout } else { TargetError::Refused };
        let [down_ms, up_ms] = village.expect_outage_is_told("cloud", problem);
        latest = [latest[0].max(down_ms), latest[1].max(up_ms)];
        off.iter().for_each(|board| village.power_on(*board));
        village.run(5 * MINUTE);
        assert_eq!(village.messages.len(), 2, "{:#?}", village.messages);
        for board in 0..count {
            let incidents = village.show(board, ANNA, "cloud").expect("it runs").summary.incidents;
            let [incident] = &incidents[..] else { unreachable!("board {board}: {incidents:?}") };
            assert!(incident.to.is_some() && incident.sealed_by.len() >= count.min(2));
        }
    });
    latest
}

#[test]
fn dead_target_brings_one_message_and_its_return_another() {
    println!("all on: {:?} ms", measure_outages(4, &[]));
}

#[test]
fn outage_is_told_while_the_owners_board_is_off() {
    println!("owner off: {:?} ms", measure_outages(4, &[ANNA]));
}

#[test]
fn outage_is_told_while_two_of_four_are_off() {
    println!("owner and first watcher off: {:?} ms", measure_outages(4, &[ANNA, BEN]));
    println!("two helpers off: {:?} ms", measure_outages(4, &[CLEO, DORA]));
}

#[test]
fn network_of_one_is_a_plain_monitor() {
    println!("one member: {:?} ms", measure_outages(1, &[]));
}

#[test]
fn network_of_two_tells_outages_with_both_boards() {
    println!("two members: {:?} ms", measure_outages(2, &[]));
}

#[test]
fn network_of_two_tells_outages_with_either_board() {
    for_seeds(8, |seed| {
        let (mut village, _) = village_with_cloud(2, seed);
        village.power_off(if seed % 4 < 2 { ANNA } else { BEN });
        let problem = if seed % 2 == 0 { TargetError::Timeout } else { TargetError::Refused };
        village.expect_outage_is_told("cloud", problem);
        assert!(village.messages[0].text.contains("Seen only from"));
    });
}

#[test]
fn home_that_loses_its_line_twenty_times_alarms_nobody() {
    for_seeds(6, |seed| {
        let count = 3 + usize::try_from(seed % 3).unwrap();
        let (mut village, _) = village_with_cloud(count, seed);
        let board = if seed % 2 == 0 { ANNA } else { BEN };
        for _ in 0..20 {
            village.cut_line(board);
            village.run_between(SECOND, 3 * MINUTE);
            village.boards[board].is_line_dead = false;
            village.run_between(SECOND, 2 * MINUTE);
        }
        village.run(5 * MINUTE);
        village.expect_no_message();
        assert_eq!(village.chain.len(), 1, "{:?}", village.chain);
    });
}

#[test]
fn one_board_or_one_of_two_does_not_blame_a_site_for_its_own_line() {
    for_seeds(8, |seed| {
        let (mut village, _) = village_with_cloud(1 + usize::try_from(seed % 2).unwrap(), seed);
        for round in 0..20 {
            village.cut_line(ANNA);
            village.run_between(SECOND, 2 * MINUTE);
            if round % 4 == 0 {
                village.run(3 * MINUTE);
                let shown = village.show(ANNA, ANNA, "cloud").unwrap();
                assert_eq!(shown.summary.state, MonitorState::Unknown);
                assert_eq!(shown.reason.unwrap(), "this home's internet is down");
            }
            village.boards[ANNA].is_line_dead = false;
            village.run_between(30 * SECOND, 2 * MINUTE);
        }
        village.expect_no_message();
        assert_eq!(village.chain.len(), 1, "{:?}", village.chain);
        village.expect_outage_is_told("cloud", TargetError::Refused);
    });
}

#[test]
fn board_that_was_off_takes_good_and_bad_time_from_the_others() {
    for_seeds(6, |seed| {
        let (mut village, _) = village_with_cloud(2 + usize::try_from(seed % 3).unwrap(), seed);
        village.power_off(ANNA);
        village.expect_outage_is_told("cloud", TargetError::Refused);
        village.power_on(ANNA);
        village.run(MINUTE);
        let [own, other] =
            [ANNA, BEN].map(|it| village.show(it, ANNA, "cloud").unwrap().summary.days[29]);
        assert!(own.up_seconds.abs_diff(other.up_seconds) < 30, "{own:?} {other:?}");
        assert!(own.down_seconds.abs_diff(other.down_seconds) < 30, "{own:?} {other:?}");
    });
}

/// One of two that cannot test its line tries to send an alarm. That arrives if the line returns in
/// just those seconds. Here the line stays dead until it has failed.
#[test]
fn alarm_that_failed_on_a_dead_line_is_dropped_in_a_network_of_two() {
    for_seeds(2, |seed| {
        let (mut village, _) = village_with_cloud(2, seed);
        village.boards.iter_mut().for_each(|board| board.is_line_untestable = true);
        for board in [ANNA, BEN].repeat(10) {
            village.cut_line(board);
            village.run_between(3 * MINUTE, 8 * MINUTE);
            village.boards[board].is_line_dead = false;
            village.run_between(MINUTE, 2 * MINUTE);
        }
        village.expect_no_message();
        assert_eq!(village.chain.len(), 1, "{:?}", village.chain);
    });
}

#[test]
fn home_that_loses_its_route_twenty_times_alarms_nobody() {
    for_seeds(6, |seed| {
        let count = 2 + usize::try_from(seed % 3).unwrap();
        let (mut village, _) = village_with_cloud(count, seed);
        for is_dead in [true, false].repeat(20) {
            village.boards[if seed % 2 == 0 { ANNA } else { BEN }].is_route_dead = is_dead;
            village.run_between(SECOND, 3 * MINUTE);
        }
        village.expect_no_message();
        assert_eq!(village.chain.len(), 1, "{:?}", village.chain);
    });
}

#[test]
fn homes_that_lose_their_routes_one_after_another_alarm_nobody() {
    for_seeds(3, |seed| {
        let (mut village, _) = village_with_cloud(3, seed);
        for board in [ANNA, BEN, CLEO].repeat(7) {
            village.boards[board].is_route_dead = true;
            village.run_between(SECOND, 2 * MINUTE);
            village.boards[board].is_route_dead = false;
            village.run(30 * SECOND);
        }
        village.expect_no_message();
    });
}

#[test]
fn failure_on_a_dead_line_does_not_confirm_another_homes_bad_route() {
    for_seeds(3, |seed| {
        let (mut village, _) = village_with_cloud(3, seed);
        village.boards[ANNA].is_route_dead = true;
        for _ in 0..20 {
            village.cut_line(BEN);
            village.run(10 * SECOND);
            // A line that returns within seconds of a failure passes for a bad route.
            while village.probe_count("cloud", Some(BEN), village.now - 6 * SECOND) > 0 {
                village.run(SECOND);
            }
            village.boards[BEN].is_line_dead = false;
            village.run_between(20 * SECOND, MINUTE);
        }
        village.expect_no_message();
    });
}

#[test]
fn boards_that_were_off_during_a_ping_do_not_call_the_job_late() {
    for_seeds(6, |seed| {
        let mut village = MonitoringBoards::new(3, seed);
        village.set(ANNA, &village.job("backup", 3_600));
        village.run(MINUTE);
        village.ping(BEN, "backup", JobSignal::Succeeded);
        village.run(MINUTE);
        [ANNA, CLEO].into_iter().for_each(|board| village.power_off(board));
        village.run(59 * MINUTE);
        village.ping(BEN, "backup", JobSignal::Succeeded);
        village.run(5 * MINUTE);
        [ANNA, CLEO].into_iter().for_each(|board| village.power_on(board));
        village.run(5 * MINUTE);
        village.expect_no_message();
    });
}

#[test]
fn unfinished_job_is_told_although_it_restarts_or_is_changed() {
    for is_changed in [false, true] {
        let mut village = MonitoringBoards::new(3, 1);
        village.set(ANNA, &village.job("backup", 3_600));
        village.run(MINUTE);
        for turn in 0..9 {
            if turn == 0 || !is_changed {
                village.ping(ANNA, "backup", JobSignal::Started);
            } else if turn == 1 {
                village.set(ANNA, &village.job("backup", 7_200));
            }
            village.run(20 * SECOND);
        }
        let news: Vec<_> = village.messages.iter().map(|it| it.news_about("backup")).collect();
        assert_eq!(news, [Some(News::Down)], "changed: {is_changed}");
    }
}

#[test]
fn targets_that_fail_together_come_in_one_message() {
    for_seeds(6, |seed| {
        let (mut village, _) = village_with_cloud(4, seed);
        let names = ["cloud", "mail", "shop", "wiki"];
        names[1..].iter().for_each(|name| village.set(ANNA, &village.port(name, 60)));
        village.run_between(MINUTE, 2 * MINUTE);
        village.dead_hosts.extend(names.map(|name| (host(name), TargetError::Refused)));
        village.expect_message("cloud", News::Down, 90 * SECOND);
        assert_eq!(names.map(|it| village.messages[0].news_about(it)), [Some(News::Down); 4]);
    });
}

#[test]
fn target_at_home_is_probed_only_by_its_owner() {
    for_seeds(4, |seed| {
        let mut village = MonitoringBoards::new(4, seed);
        village.set(ANNA, &Definition { home: true, ..village.port("nas", 60) });
        village.run_between(MINUTE, 2 * MINUTE);
        village.expect_outage_is_told("nas", TargetError::Timeout);
        village.power_off(ANNA);
        village.run(5 * MINUTE);
        assert_eq!(village.show(BEN, ANNA, "nas").unwrap().summary.state, MonitorState::Unknown);
        assert_eq!(village.messages.len(), 2);
        assert!(village.probes.iter().all(|(_, board, _)| *board == ANNA));
    });
}

#[test]
fn late_job_is_told_once_while_the_pinged_board_is_dead() {
    for_seeds(8, |seed| {
        let mut village = MonitoringBoards::new(4, seed);
        let every_seconds = if seed % 4 < 2 { 300 } else { 3_600 };
        let pinged = if seed % 2 == 0 { ANNA } else { BEN };
        village.set(ANNA, &village.job("backup", every_seconds));
        village.run(4 * MINUTE);
        village.ping(pinged, "backup", JobSignal::Succeeded);
        let late_at = village.now + u64::from(every_seconds) * SECOND + MINUTE;
        village.run_between(SECOND, late_at - village.now);
        village.power_off(pinged);
        village.expect_message("backup", News::Down, late_at + 30 * SECOND - village.now);
        assert!(village.messages[0].at >= late_at);
        village.power_on(pinged);
        village.run_between(0, 2 * MINUTE);
        village.ping(pinged, "backup", JobSignal::Succeeded);
        village.expect_message("backup", News::Up, 40 * SECOND);
        assert_eq!(village.messages.len(), 2, "{:#?}", village.messages);
    });
}

#[test]
fn healthy_monitors_cost_one_request_in_each_interval_and_no_write() {
    for_seeds(3, |seed| {
        let mut village = MonitoringBoards::new(4, seed);
        let monitors = [("cloud", 30), ("mail", 60), ("shop", 60), ("wiki", 300)];
        for (owner, (name, every_seconds)) in monitors.into_iter().enumerate() {
            village.boards[owner].clock_ahead_ms = village.rng.below(500);
            village.set(owner, &village.port(name, every_seconds));
        }
        village.set(ANNA, &village.job("backup", 60));
        village.ping(ANNA, "backup", JobSignal::Succeeded);
        village.run(MINUTE);
        let writes = |village: &MonitoringBoards| {
            (village.chain.len(), village.boards.iter().map(|it| it.save_count).sum::<usize>())
        };
        let (start, writes_before) = (village.now, writes(&village));
        for _ in 0..60 {
            village.ping(BEN, "backup", JobSignal::Succeeded);
            village.run(MINUTE);
        }
        for (name, every_seconds) in monitors {
            let count = village.probe_count(name, None, start);
            assert!(count.abs_diff(3_600 / u64::from(every_seconds)) <= 1, "{name}: {count}");
        }
        assert_eq!(writes(&village), writes_before);
        village.expect_no_message();
    });
}

#[test]
fn pause_resume_and_removal_work_while_nothing_is_sealed() {
    for_seeds(4, |seed| {
        let (mut village, cloud) = village_with_cloud(4, seed);
        village.power_off(CLEO);
        village.power_off(DORA);
        village.set(ANNA, &Definition { paused: true, ..cloud.clone() });
        village.run(SECOND);
        let paused_at = village.now;
        village.dead_hosts.insert(host("cloud"), TargetError::Refused);
        for board in [BEN, ANNA] {
            village.power_off(board);
            village.power_on(board);
            village.run(3 * MINUTE);
        }
        assert_eq!(village.probe_count("cloud", None, paused_at), 0);
        assert_eq!(village.show(BEN, ANNA, "cloud").unwrap().summary.state, MonitorState::Paused);
        village.set(ANNA, &Definition { since: Timestamp(village.now), ..cloud });
        village.expect_message("cloud", News::Down, 30 * SECOND);
        village.write(ANNA, MonitorRecord::Remove("cloud".to_owned()).to_text());
        village.run(SECOND);
        assert!(village.show(BEN, ANNA, "cloud").is_none());
        assert_eq!(village.chain.len(), 1);
        village.power_on(CLEO);
        village.run(3 * MINUTE);
        assert!([ANNA, BEN, CLEO].iter().all(|it| village.show(*it, ANNA, "cloud").is_none()));
        assert_eq!(village.messages.len(), 1, "{:#?}", village.messages);
    });
}

#[test]
fn new_monitor_has_results_from_three_homes_within_seconds() {
    let mut latest_ms = 0;
    for_seeds(12, |seed| {
        let mut village = MonitoringBoards::new(3 + usize::try_from(seed % 3).unwrap(), seed);
        // The first monitor wakes idle boards, and the second finds them at work.
        for name in ["cloud", "shop"] {
            let start = village.now;
            village.set(ANNA, &village.port(name, 3_600));
            while village.show(ANNA, ANNA, name).unwrap().is_checking {
                village.run(100);
            }
            let homes = village.show(ANNA, ANNA, name).unwrap().homes;
            assert_eq!(homes.iter().map(|it| it.state).collect::<Vec<_>>(), [MonitorState::Up; 3]);
            assert!(village.now - start <= 3 * SECOND, "{name}: {} ms", village.now - start);
            latest_ms = latest_ms.max(village.now - start);
            village.run_between(0, 10 * SECOND);
        }
    });
    println!("first results: {latest_ms} ms");
}

#[test]
fn monitor_whose_record_waited_for_the_network_to_start_gets_its_first_check() {
    let mut village = MonitoringBoards::new(1, 0);
    let cloud = village.port("cloud", 3_600);
    village.run(10 * SECOND);
    village.set(ANNA, &cloud);
    while village.show(ANNA, ANNA, "cloud").unwrap().is_checking {
        village.run(100);
    }
    assert_eq!(village.show(ANNA, ANNA, "cloud").unwrap().summary.state, MonitorState::Up);
}
