//! One member lies: through its worker, with frames of its own making, or with its monitors.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::codec;
use hypernode_monitors::MonitorRecord;
use hypernode_monitors::definition::{Definition, MonitorId};
use hypernode_monitors::probe::{Outcome, TargetError};

use crate::judge::News;
use crate::world::{MINUTE, MonitoringBoards, SECOND, UP, host, key};
use crate::{ANNA, BEN, CLEO, for_seeds, village_with_cloud};

const LIAR: usize = CLEO;
const DOWN: Outcome = Outcome::Down(TargetError::Refused);
/// The positions of cases in the package's private `FrameItem` and `MonitorNews`.
pub const ABOUT: u8 = 5;
const OBSERVED: u8 = 0;
pub const JOB: u8 = 2;
pub const ALERTED: u8 = 3;
pub const TOLD: u8 = 4;
pub const PINGED: u8 = 6;

/// Three boards, so that the liar always probes. It is not one of anna's watchers.
fn village_with_liar(seed: u64) -> (MonitoringBoards, Definition) {
    let (mut village, cloud) = village_with_cloud(3, seed);
    village.boards[ANNA].watchers = vec![BEN];
    village.run(2 * SECOND);
    (village, cloud)
}

/// For so long, the liar claims each second to have seen `outcome`, and to have told anna.
fn flood(village: &mut MonitoringBoards, cloud: &Definition, outcome: Outcome, ms: u64) {
    let about = (ABOUT, MonitorId::new(&key(ANNA), &cloud.name), cloud.since);
    for _ in 0..ms / SECOND {
        let now = village.clock(LIAR);
        let observation = (now.plus(10 * MINUTE), outcome, true, Some(cloud.since));
        let alerted = (now, now, true, Timestamp(0), 10_u8);
        let items = vec![
            codec::encode(&(about, OBSERVED, observation, 0_u64)),
            codec::encode(&(about, ALERTED, alerted)),
        ];
        village.broadcast(LIAR, &codec::encode(&items));
        village.run(SECOND);
    }
}

fn news(village: &MonitoringBoards) -> Vec<News> {
    let honest = village.messages.iter().filter(|it| it.sender != LIAR);
    honest.filter_map(|it| it.news_about("cloud")).collect()
}

/// Adds as many monitors as the liar may have, all of the host that anna watches.
fn aim_monitors_at_cloud(village: &mut MonitoringBoards, cloud: &Definition) {
    for number in 0..50 {
        let definition = village.port(&format!("copy{number}"), 30);
        village.set(LIAR, &Definition { check: cloud.check.clone(), ..definition });
    }
    village.boards[LIAR].lie = Some(DOWN);
}

#[test]
fn false_failures_raise_no_alarm_and_cause_few_probes() {
    for_seeds(2, |seed| {
        let (mut village, cloud) = village_with_liar(seed);
        let start = village.now;
        flood(&mut village, &cloud, DOWN, 30 * MINUTE);
        let shown = village.show(ANNA, ANNA, "cloud").unwrap();
        assert!(shown.homes.iter().any(|it| it.reason.is_some()), "the lies were not understood");
        assert_eq!(news(&village), []);
        for board in [ANNA, BEN] {
            let count = village.probe_count("cloud", Some(board), start);
            assert!(count <= 60, "board {board} has probed {count} times");
        }
    });
}

#[test]
fn false_successes_neither_suppress_nor_end_an_alarm() {
    for_seeds(4, |seed| {
        let (mut village, cloud) = village_with_liar(seed);
        village.boards[LIAR].lie = Some(UP);
        flood(&mut village, &cloud, DOWN, 10 * MINUTE);
        let problem = if seed % 2 == 0 { TargetError::Refused } else { TargetError::Timeout };
        village.dead_hosts.insert(host("cloud"), problem);
        // The liar can waste its own turn.
        flood(&mut village, &cloud, UP, 2 * MINUTE + 30 * SECOND);
        assert_eq!(news(&village), [News::Down]);
        flood(&mut village, &cloud, UP, 20 * MINUTE);
        assert_eq!(news(&village), [News::Down]);
        village.dead_hosts.clear();
        village.boards[LIAR].lie = Some(DOWN);
        flood(&mut village, &cloud, DOWN, 2 * MINUTE + 30 * SECOND);
        assert_eq!(news(&village), [News::Down, News::Up]);
    });
}

#[test]
fn many_monitors_of_one_host_neither_exceed_its_rate_nor_suppress_an_alarm() {
    for_seeds(1, |seed| {
        let (mut village, cloud) = village_with_liar(seed);
        let start = village.now;
        aim_monitors_at_cloud(&mut village, &cloud);
        flood(&mut village, &cloud, DOWN, 10 * MINUTE);
        village.dead_hosts.insert(host("cloud"), TargetError::Refused);
        village.boards[LIAR].lie = Some(UP);
        flood(&mut village, &cloud, UP, 2 * MINUTE + 30 * SECOND);
        assert_eq!(news(&village), [News::Down]);
        flood(&mut village, &cloud, UP, 10 * MINUTE);
        assert_eq!(news(&village), [News::Down]);
        let allowed = (village.now - start) / (30 * SECOND) + 1 + 60;
        let count = village.probe_count("cloud", Some(BEN), start);
        assert!(count <= allowed, "ben has probed {count} times, and may do so {allowed} times");
    });
}

#[test]
fn monitors_that_come_and_go_do_not_renew_a_hosts_allowance() {
    for_seeds(1, |seed| {
        let mut village = MonitoringBoards::new(3, seed);
        let (start, cloud) = (village.now, village.port("cloud", 30));
        for _ in 0..5 {
            aim_monitors_at_cloud(&mut village, &cloud);
            village.run(20 * SECOND);
            for number in 0..50 {
                village.write(LIAR, MonitorRecord::Remove(format!("copy{number}")).to_text());
            }
            village.run(40 * SECOND);
        }
        let count = village.probe_count("cloud", Some(BEN), start);
        assert!((50..=10 + 1 + 60).contains(&count), "ben has probed {count} times");
    });
}

#[test]
fn alarm_is_repeated_once_if_it_rests_on_the_word_of_one_watcher() {
    for_seeds(6, |seed| {
        let (mut village, _) = village_with_cloud(4, seed);
        let (is_owner_off, is_ben_lying, count) =
            [(false, true, 1), (true, true, 1), (true, false, 2)]
                [usize::try_from(seed % 3).unwrap()];
        if is_owner_off {
            village.power_off(ANNA);
        }
        village.boards[BEN].drops_alerts = is_ben_lying;
        village.dead_hosts.insert(host("cloud"), TargetError::Refused);
        for _ in 0..3 {
            village.run(65 * MINUTE);
            assert_eq!(village.messages.len(), count, "{:#?}", village.messages);
        }
    });
}
