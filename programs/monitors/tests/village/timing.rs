//! Patience, the calendar, and clocks that are set.

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_monitors::JobSignal;
use hypernode_monitors::definition::{Definition, MaintenanceWindow};
use hypernode_monitors::document::MonitorState;
use hypernode_monitors::probe::TargetError;

use crate::judge::News;
use crate::world::{MINUTE, MonitoringBoards, SECOND, berlin, host};
use crate::{ANNA, for_seeds, village_with_cloud};

fn fail_for(village: &mut MonitoringBoards, ms: u64) {
    village.dead_hosts.insert(host("cloud"), TargetError::Refused);
    village.run(ms);
    village.dead_hosts.clear();
}

fn time(text: &str) -> u64 {
    text.parse::<jiff::Timestamp>()
        .expect("a date")
        .as_millisecond()
        .try_into()
        .expect("after 1970")
}

/// One board in Berlin at this time.
fn board_at(text: &str) -> MonitoringBoards {
    let mut village = MonitoringBoards::new(1, 0);
    (village.now, village.zone) = (time(text), berlin());
    village
}

fn nightly_window(mut definition: Definition, zone: &str) -> Definition {
    let window = MaintenanceWindow { cron: "50 23 * * *".to_owned(), seconds: 1_200 };
    definition.timing.maintenance = Some(window);
    definition.timing.time_zone = Some(zone.to_owned());
    definition
}

#[test]
fn faults_of_a_few_seconds_alarm_nobody() {
    for_seeds(8, |seed| {
        let (mut village, _) = village_with_cloud(1 + usize::try_from(seed % 4).unwrap(), seed);
        for _ in 0..60 {
            fail_for(&mut village, 8 * SECOND);
            village.run_between(30 * SECOND, 2 * MINUTE);
        }
        village.expect_no_message();
        assert!(!village.show(ANNA, ANNA, "cloud").unwrap().summary.incidents.is_empty());
    });
}

#[test]
fn alarm_and_all_clear_wait_for_the_chosen_times_also_across_a_restart() {
    for_seeds(8, |seed| {
        let (mut village, mut cloud) =
            village_with_cloud(1 + usize::try_from(seed % 4).unwrap(), seed);
        (cloud.timing.down_after_seconds, cloud.timing.up_after_seconds) = (Some(600), Some(300));
        village.set(ANNA, &cloud);
        fail_for(&mut village, 590 * SECOND);
        village.run(3 * MINUTE);
        fail_for(&mut village, 5 * MINUTE);
        village.power_off(ANNA);
        village.power_on(ANNA);
        village.dead_hosts.insert(host("cloud"), TargetError::Refused);
        assert!(village.expect_message("cloud", News::Down, 390 * SECOND) >= 5 * MINUTE);
        village.dead_hosts.clear();
        village.run(290 * SECOND);
        fail_for(&mut village, 2 * MINUTE);
        assert!(village.expect_message("cloud", News::Up, 390 * SECOND) >= 5 * MINUTE);
        assert_eq!(village.messages.len(), 2, "{:#?}", village.messages);
    });
}

#[test]
fn target_that_keeps_failing_is_called_down_until_it_has_settled() {
    for_seeds(4, |seed| {
        let (mut village, _) = village_with_cloud(1 + usize::try_from(seed % 4).unwrap(), seed);
        for _ in 0..20 {
            village.run(2 * MINUTE);
            fail_for(&mut village, 2 * MINUTE);
            assert_eq!(village.messages.last().unwrap().news_about("cloud"), Some(News::Down));
        }
        assert_eq!(village.messages.len(), 21);
        assert!(village.messages[20].text.contains("It keeps failing"));
        village.expect_message("cloud", News::Up, 32 * MINUTE);
    });
}

#[test]
fn job_is_expected_when_cron_would_run_it() {
    let cases = [
        // A weekend, a long month, and a leap year.
        (Some("0 3 * * mon-fri"), "2027-01-08T03:04+01", "2027-01-11T03:00+01"),
        (Some("@monthly"), "2027-01-01T00:00:10+01", "2027-02-01T00:00+01"),
        (Some("0 0 29 2 *"), "2027-01-01T00:00+01", "2028-02-29T00:00+01"),
        // The job's clock is ahead.
        (Some("0 3 * * *"), "2027-01-08T02:59:58+01", "2027-01-09T03:00+01"),
        // Either day is enough, unless one begins with a star.
        (Some("0 0 20 * 1"), "2027-01-01T01:00+01", "2027-01-04T00:00+01"),
        (Some("0 0 */2 * 1"), "2027-01-01T01:00+01", "2027-01-11T00:00+01"),
        // An hour that is skipped, one that comes twice, and a day of 25 hours.
        (Some("30 2 * * *"), "2027-03-27T02:31+01", "2027-03-28T03:00+02"),
        (Some("30 2 * * *"), "2027-10-31T02:31+02", "2027-11-01T02:30+01"),
        (Some("30 2 * * *"), "2027-10-31T02:10+01", "2027-11-01T02:30+01"),
        (None, "2027-10-30T04:00+02", "2027-10-31T04:00+01"),
        (None, "2027-10-20T04:00+02", "2027-10-21T04:00+02"),
        // A line that this board cannot read.
        (Some("0 0 30 2 *"), "2027-01-08T03:00+01", "2027-01-09T04:00+01"),
    ];
    for (cron, report, expected) in cases {
        let mut village = board_at(report);
        let mut job = village.job("backup", 86_400);
        job.timing.cron = cron.map(str::to_owned);
        job.timing.time_zone = cron.map(|_| "Europe/Berlin".to_owned());
        village.set(ANNA, &job);
        village.ping(ANNA, "backup", JobSignal::Succeeded);
        village.run(SECOND);
        let deadline = village.show(ANNA, ANNA, "backup").unwrap().deadline;
        assert_eq!(deadline, Some(Timestamp(time(expected) + MINUTE)), "{cron:?} at {report}");
    }
}

#[test]
fn outage_is_told_in_local_time_once_it_outlasts_the_maintenance() {
    let mut village = board_at("2027-07-01T23:45+02");
    village.set(ANNA, &nightly_window(village.port("cloud", 3_600), "Europe/Berlin"));
    village.run(5 * MINUTE);
    village.dead_hosts.insert(host("cloud"), TargetError::Refused);
    village.run(19 * MINUTE);
    let shown = village.show(ANNA, ANNA, "cloud").unwrap().summary;
    assert_eq!((shown.state, shown.days[29].down_seconds), (MonitorState::Paused, 0));
    village.expect_message("cloud", News::Down, 90 * SECOND);
    assert!(village.messages[0].text.contains("since 2 July 2027 at 00:10 CEST"));
    village.run(DAY_MS);
    assert_eq!(village.messages.len(), 1, "{:#?}", village.messages);
}

#[test]
fn board_without_the_zone_waits_for_the_length_of_the_window() {
    let mut village = board_at("2027-07-01T12:00+02");
    village.set(ANNA, &nightly_window(village.port("cloud", 60), "Mars/Olympus"));
    village.dead_hosts.insert(host("cloud"), TargetError::Refused);
    assert!(village.expect_message("cloud", News::Down, 21 * MINUTE) > 20 * MINUTE);
}

#[test]
fn job_gets_a_new_period_after_maintenance() {
    let mut village = board_at("2027-07-01T23:47+02");
    village.set(ANNA, &nightly_window(village.job("backup", 300), "Europe/Berlin"));
    village.ping(ANNA, "backup", JobSignal::Succeeded);
    assert!(village.expect_message("backup", News::Down, 30 * MINUTE) >= 29 * MINUTE);
}

#[test]
fn clock_that_was_wrong_neither_hastens_nor_delays_the_alarm_of_a_job() {
    for (ahead_ms, behind_ms) in [(400 * DAY_MS, 0), (0, 400 * DAY_MS)] {
        for reports_meanwhile in [false, true] {
            let mut village = MonitoringBoards::new(1, 0);
            village.set(ANNA, &village.job("backup", 3_600));
            village.ping(ANNA, "backup", JobSignal::Succeeded);
            let board = &mut village.boards[ANNA];
            (board.clock_ahead_ms, board.clock_behind_ms) = (ahead_ms, behind_ms);
            if reports_meanwhile {
                village.ping(ANNA, "backup", JobSignal::Succeeded);
            }
            village.run(10 * MINUTE);
            village.expect_no_message();
            (village.boards[ANNA].clock_ahead_ms, village.boards[ANNA].clock_behind_ms) = (0, 0);
            assert!(village.expect_message("backup", News::Down, 52 * MINUTE) > 50 * MINUTE);
        }
    }
}
