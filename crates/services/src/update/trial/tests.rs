//! Trials in virtual time, with a look each minute at the status that a node would print.

use serde_json::{Value, json};

use super::super::look::NodeReport;
use super::*;

pub(super) const MINUTE_MS: u64 = 60_000;
pub(super) const OLD: &str = "0.1.0";
pub(super) const NEW: &str = "0.2.0";

/// A friend's node that has run for so many minutes, with these degraded reasons.
pub(super) fn status(version: &str, minutes: u32, faults: &[&str]) -> Value {
    let reasons = Vec::from_iter(faults.iter().map(|it| json!({"code": it, "health": "degraded"})));
    json!({
        "version": version,
        "health": if faults.is_empty() { "healthy" } else { "degraded" },
        "reasons": reasons,
        "uptime_ms": u64::from(minutes) * MINUTE_MS,
        "peers": {"masternodes": u8::from(!faults.contains(&"no_peers")), "to_dial": 3},
    })
}

pub(super) fn look_at(status: &Value) -> Look {
    Look::Running(NodeReport::read(status).unwrap())
}

fn node(version: &str, minutes: u32, faults: &[&str]) -> Look {
    look_at(&status(version, minutes, faults))
}

/// A coin's voter with rounds of an hour, which was started in the minute `started` of round 0. Its
/// key has voted on seal 100. Each further seal comes in minute 57.
fn voter(version: &str, started: u32, minutes: u32, can_vote: bool, faults: &[&str]) -> Look {
    let seal_at = |minute: u32| 100 + (minute + 3) / 60;
    let seal = seal_at(started + minutes);
    let has_voted = can_vote && seal > seal_at(started);

    let mut status = status(version, minutes, faults);
    status["holder"] = json!({"registration": {"voting": true}});
    status["round_ms"] = json!(60 * MINUTE_MS);
    status["seal"] = json!({"index": seal});
    status["sign_state"] =
        json!({"vote": {"index": if has_voted { seal } else { seal_at(started) }}});
    status["beats"] = json!({"awaits_vote": !has_voted});
    look_at(&status)
}

/// A trial whose new version has just been installed on a board that was like this.
pub(super) fn trial_after(before: &Look) -> Trial {
    let mut trial = Trial::new(7, NEW.parse().unwrap(), OLD.parse().unwrap()).compared_with(before);
    trial.count_install_attempt();
    trial.mark_installed();
    trial
}

fn trial() -> Trial {
    trial_after(&node(OLD, 999, &[]))
}

#[derive(Debug, PartialEq)]
pub(super) enum Ending {
    Stays,
    GoesBack,
    IsRejected,
    IsTriedAgain,
}

/// Feeds a look of each minute into a trial until its step ends. Returns the minute and the ending.
pub(super) fn watch(trial: &mut Trial, look: impl Fn(u32) -> Look) -> (u32, Ending) {
    for minute in 1..1_000 {
        let ending = match trial.record_check(&look(minute), MINUTE_MS) {
            Some(TrialResult::Good) => Ending::Stays,
            Some(TrialResult::Bad(_)) => Ending::IsRejected,
            Some(TrialResult::Inconclusive(_) | TrialResult::Superseded) => Ending::IsTriedAgain,
            None if trial.step == Step::GoBack => Ending::GoesBack,
            None => continue,
        };
        return (minute, ending);
    }
    panic!("the trial does not end");
}

#[test]
fn version_stays_when_the_node_is_healthy_with_it_for_ten_minutes_without_a_break() {
    let look = |minute| match minute {
        1 | 2 => Look::Down,
        3 => Look::Opening,
        9 => node(NEW, minute, &["tips_differ"]),
        _ => node(NEW, minute, &[]),
    };
    assert_eq!(watch(&mut trial(), look), (19, Ending::Stays));
}

#[test]
fn version_that_crashes_is_given_up_after_five_minutes_and_one_that_finds_nobody_after_thirty() {
    let crashes: fn(u32) -> Look = |_| Look::Down;
    let finds_nobody: fn(u32) -> Look = |minute| node(NEW, minute, &["no_peers"]);
    for (look, minutes) in [(crashes, 5), (finds_nobody, 30)] {
        let mut trial = trial();
        assert_eq!(watch(&mut trial, look), (minutes, Ending::GoesBack));

        trial.mark_installed();
        assert_eq!(watch(&mut trial, |minute| node(OLD, minute, &[])), (10, Ending::IsRejected));
    }
}

#[test]
fn version_is_not_to_blame_when_the_old_one_is_no_better() {
    let mut trial = trial();
    watch(&mut trial, |minute| node(NEW, minute, &["no_seal"]));

    trial.mark_installed();
    let ending = watch(&mut trial, |minute| node(OLD, minute, &["no_seal"]));
    assert_eq!(ending, (30, Ending::IsTriedAgain));
}

#[test]
fn version_stays_on_a_degraded_board_unless_it_brings_a_fault_of_its_own() {
    for (before, after, ending) in [
        (&["votes_missing"][..], &["no_seal"][..], Ending::Stays),
        (&["no_peers"], &["no_peers", "line_down"], Ending::Stays),
        (&["no_peers"], &["few_peers", "no_blocks"], Ending::Stays),
        (&["clock"], &[], Ending::Stays),
        (&["no_seal"], &["no_seal", "no_peers"], Ending::GoesBack),
        (&["few_peers"], &["no_peers"], Ending::GoesBack),
        (&["clock"], &["sign_state"], Ending::GoesBack),
        (&["clock"], &["clock", "of_a_newer_version"], Ending::GoesBack),
    ] {
        let mut trial = trial_after(&node(OLD, 999, before));
        let (_, found) = watch(&mut trial, |minute| node(NEW, minute, after));
        assert_eq!(found, ending, "{before:?}, and then {after:?}");
    }
}

#[test]
fn outdated_version_passes_only_if_the_one_before_was_outdated_too() {
    let outdated = |version, minutes| {
        let mut status = status(version, minutes, &["update_needed"]);
        status["update"] = json!({"since": 1});
        status["time"] = json!(2);
        look_at(&status)
    };

    let mut bridge = trial_after(&outdated(OLD, 999));
    assert_eq!(watch(&mut bridge, |minute| outdated(NEW, minute)), (10, Ending::Stays));
    assert_eq!(watch(&mut trial(), |minute| outdated(NEW, minute)), (30, Ending::GoesBack));
}

#[test]
fn version_that_crashes_between_the_looks_or_has_not_replaced_the_old_process_is_given_up() {
    assert_eq!(watch(&mut trial(), |_| node(NEW, 1, &[])), (30, Ending::GoesBack));
    assert_eq!(watch(&mut trial(), |minute| node(OLD, minute, &[])), (30, Ending::GoesBack));
}

#[test]
fn version_that_was_down_is_never_put_back() {
    assert_eq!(trial_after(&Look::Down).result_without_checks(), Some(TrialResult::Good));
    assert_eq!(trial().result_without_checks(), None);
}

#[test]
fn node_is_down_unless_it_keeps_running_for_ten_minutes() {
    let survey = |look_in: &dyn Fn(u32) -> Look| {
        let mut survey = Survey::new(MINUTE_MS);
        (0..).find_map(|minute| Some((minute, survey.record(look_in(minute))?))).unwrap()
    };
    let without_uptime = Look::Running(NodeReport::read(&json!({"health": "failed"})).unwrap());

    assert_eq!(survey(&|_| node(OLD, 999, &[])), (0, node(OLD, 999, &[])));
    assert_eq!(survey(&|minute| node(OLD, 3 + minute, &[])), (7, node(OLD, 10, &[])));
    assert_eq!(survey(&|minute| node(OLD, minute % 6, &[])), (29, Look::Down));
    assert_eq!(survey(&|_| Look::Down), (4, Look::Down));
    assert_eq!(survey(&|_| Look::Opening), (29, Look::Opening));
    assert_eq!(survey(&|_| without_uptime.clone()), (0, without_uptime.clone()));
}

#[test]
fn card_without_a_node_is_judged_by_its_setup_page() {
    let page = |minutes| Look::SetupPage { uptime_ms: u64::from(minutes) * MINUTE_MS };
    let trial = || trial_after(&page(999));

    assert_eq!(watch(&mut trial(), page), (10, Ending::Stays));
    assert_eq!(watch(&mut trial(), |_| Look::Down), (5, Ending::GoesBack));
    assert_eq!(watch(&mut trial(), |_| page(1)), (30, Ending::GoesBack));
    let is_set_up = |minute| node(NEW, minute, &["no_peers"]);
    assert_eq!(watch(&mut trial(), is_set_up), (10, Ending::Stays));
}

#[test]
fn coins_voter_keeps_a_version_with_its_first_vote_in_whatever_minute_it_was_installed() {
    for started in 0..60 {
        let mut trial = trial_after(&voter(OLD, 0, started, true, &[]));
        let (minutes, ending) = watch(&mut trial, |minute| voter(NEW, started, minute, true, &[]));

        let until_vote = if started < 57 { 57 - started } else { 117 - started };
        assert_eq!((minutes, ending), (until_vote.max(10), Ending::Stays), "minute {started}");
    }
}

#[test]
fn version_that_never_votes_is_taken_back_after_two_rounds_and_rejected_if_the_old_one_votes() {
    for (old_can_vote, ending) in [(true, Ending::IsRejected), (false, Ending::IsTriedAgain)] {
        let mut trial = trial_after(&voter(OLD, 0, 5, true, &[]));
        let mute = |minute| voter(NEW, 5, minute, false, &[]);
        assert_eq!(watch(&mut trial, mute), (130, Ending::GoesBack));
        assert_eq!(trial.why.as_deref(), Some("the node did not vote with it"));

        trial.mark_installed();
        let (_, found) = watch(&mut trial, |minute| voter(OLD, 135, minute, old_can_vote, &[]));
        assert_eq!(found, ending);
    }
}

#[test]
fn last_vote_of_the_old_version_does_not_count_for_the_new_one() {
    // The installation waits until the vote of minute 57 is cast.
    let mut trial = trial_after(&voter(OLD, 0, 56, true, &[]));
    let (_, ending) = watch(&mut trial, |minute| voter(NEW, 58, minute, false, &[]));
    assert_eq!(ending, Ending::GoesBack);
}

#[test]
fn wait_for_the_vote_outlasts_a_standstill_but_not_a_fault_of_the_node() {
    for (fault, ending) in [("votes_missing", Ending::Stays), ("sync_stuck", Ending::GoesBack)] {
        let mut trial = trial_after(&voter(OLD, 0, 0, true, &[]));
        let look = |minute| voter(NEW, 0, minute, true, &[fault][..usize::from(minute > 12)]);
        assert_eq!(watch(&mut trial, look).1, ending, "{fault}");
    }
}

#[test]
fn version_that_could_not_be_installed_is_not_to_blame() {
    let mut trial = Trial::new(7, NEW.parse().unwrap(), OLD.parse().unwrap());
    trial.start_rollback("no space is left".to_owned());
    trial.mark_installed();
    assert_eq!(watch(&mut trial, |minute| node(OLD, minute, &[])), (10, Ending::IsTriedAgain));
}

#[test]
fn version_during_whose_installation_the_power_goes_each_time_is_given_up() {
    let mut trial = Trial::new(7, NEW.parse().unwrap(), OLD.parse().unwrap());
    (0..INSTALL_ATTEMPTS_MAX).for_each(|_| trial.count_install_attempt());
    assert_eq!(trial.step, Step::Install);

    trial.count_install_attempt();
    assert_eq!(trial.step, Step::GoBack);
}

#[test]
fn trial_survives_a_power_cut_with_its_baseline() {
    for before in [voter(OLD, 0, 5, true, &[]), node(OLD, 9, &["clock"]), Look::Down] {
        let trial = trial_after(&before);
        assert_eq!(toml::from_str(&toml::to_string(&trial).unwrap()), Ok(trial));
    }
}
