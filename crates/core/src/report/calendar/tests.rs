//! The health of a voter on a coin's network while it waits, with rounds of an hour.

use super::*;
use crate::contract::status::BeatStatus;
use crate::fixture;
use crate::report::facts::Facts;
use crate::report::health::Health::{Degraded, Healthy, Starting};
use crate::report::judge::judge;
use crate::types::clock::SealIndex;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const LAUNCH: u64 = 48 * HOUR;
const CLOCK: Clock =
    Clock { origin: Timestamp(LAUNCH), slot_ms: 3 * MINUTE, slots: 19, seal_slots: 1 };

/// A connected voter that was started at `started_at`, on a network whose seals are on time.
fn voter(started_at: u64, now: u64) -> Facts {
    let mut status = fixture::status();
    status.time = Timestamp(now);
    status.uptime_ms = now - started_at;
    status.slot_ms = CLOCK.slot_ms;
    status.round_ms = CLOCK.round_ms();
    status.peers.masternodes = 2;
    status.clock.synchronised = true;
    status.beats = Some(BeatStatus {
        beat_rounds: 1,
        waiting_since: None,
        awaits_vote: true,
        lacks_voters: false,
    });

    status.round = CLOCK.at(status.time).map(|(round, _)| round);
    status.tip.round = status.round;
    match status.round {
        Some(round) => {
            status.seal.index = SealIndex(round.0);
            status.seal.round = round.previous();
            status.seal.age_rounds = Some(round.0.min(1));
        }
        None => status.clock.distrust = Some(ClockDistrust::BeforeOrigin),
    }

    let can_vote_since = Timestamp(started_at);
    let calendar = Calendar { clock: CLOCK, clock_trusted_at: None, can_vote_since };
    Facts { calendar: Some(calendar), ..Facts::of_status(status) }
}

fn without_seals(mut facts: Facts) -> Facts {
    let seal = &mut facts.status.seal;
    seal.index = SealIndex(0);
    seal.round = Round(0);
    seal.age_rounds = facts.status.round.map(|it| it.0);
    facts
}

/// The time server has answered, and the slot after that ends in two minutes.
fn with_set_clock(mut facts: Facts) -> Facts {
    facts.status.clock.distrust = Some(ClockDistrust::Stepped);
    facts.calendar.as_mut().unwrap().clock_trusted_at = Some(facts.status.time.plus(2 * MINUTE));
    facts
}

#[track_caller]
fn assert_verdict(facts: &Facts, health: Health, code: &str, words: &str) {
    let verdict = judge(facts);
    let reason = &verdict.reasons[0];
    assert_eq!((verdict.health, reason.code.as_str()), (health, code), "{verdict:?}");
    assert!(reason.text.contains(words), "{}", reason.text);
    assert_eq!(reason.raises_alert(true), health == Degraded);
}

#[test]
fn node_awaits_the_launch_in_health_although_other_founders_are_still_off() {
    let mut facts = voter(LAUNCH - 24 * HOUR, LAUNCH - 5 * HOUR);
    facts.lacks_quorum = true;
    facts.status.beats.as_mut().unwrap().lacks_voters = true;
    assert_verdict(&facts, Healthy, "clock", "begins at 00:00 UTC, in 5 h");
}

#[test]
fn clock_before_the_launch_is_not_believed_without_a_time_server_or_after_a_seal() {
    let mut unset = voter(0, HOUR);
    unset.status.clock.synchronised = false;
    assert_verdict(&unset, Starting, "clock", "set the clock");

    let mut sealed = voter(0, HOUR);
    sealed.status.seal.index = SealIndex(7);
    assert_verdict(&sealed, Starting, "clock", "set the clock");

    let mut behind = voter(0, HOUR);
    behind.status.clock.peers_offset_ms = Some(9_000_000_000);
    assert_verdict(&behind, Degraded, "clock", "behind its peers");
}

#[test]
fn first_seal_is_awaited_in_health_until_the_named_time_whenever_the_node_was_started() {
    let deadline = LAUNCH + 3 * HOUR;
    for started_at in [LAUNCH - 24 * HOUR, LAUNCH - MINUTE, deadline - HOUR] {
        let at = |now| without_seals(voter(started_at, now));
        assert_verdict(&at(deadline - 1), Healthy, "first_seal", "by 03:00 UTC");
        assert_verdict(&at(deadline), Degraded, "no_seal", "");
    }
}

#[test]
fn node_that_joins_an_old_network_is_not_healthy_without_any_seal() {
    let facts = without_seals(voter(LAUNCH + 99 * HOUR, LAUNCH + 100 * HOUR));
    assert_verdict(&facts, Starting, "first_seal", "");
}

#[test]
fn voter_that_starts_in_any_minute_is_healthy_until_it_has_missed_two_seals() {
    for minute in 0..60 {
        let started_at = LAUNCH + 10 * HOUR + minute * MINUTE;
        // The votes on round 10 begin in its minute 57.
        let hour = if minute < 57 { 12 } else { 13 };
        let deadline = LAUNCH + hour * HOUR;
        for now in (started_at..deadline).step_by(60_000) {
            let words = format!("by {hour}:00 UTC");
            assert_verdict(&voter(started_at, now), Healthy, "first_vote", &words);
        }
        assert_verdict(&voter(started_at, deadline), Degraded, "first_vote", "has not voted");
    }
}

#[test]
fn clock_that_was_just_set_is_a_hint_unless_it_is_wrong_or_set_again_and_again() {
    let booted = || with_set_clock(voter(LAUNCH + 10 * HOUR, LAUNCH + 10 * HOUR + MINUTE));
    assert_verdict(&booted(), Healthy, "clock", "signs again at 10:03 UTC, in 2 min");

    let mut ahead = booted();
    ahead.status.clock.peers_offset_ms = Some(-600_000);
    assert_verdict(&ahead, Degraded, "clock", "nothing is signed");

    let mut restless = booted();
    restless.calendar.as_mut().unwrap().clock_trusted_at = None;
    assert_verdict(&restless, Degraded, "clock", "nothing is signed");
}

#[test]
fn wait_for_the_clock_does_not_hide_a_standstill() {
    let mut facts = with_set_clock(voter(LAUNCH + 10 * HOUR, LAUNCH + 10 * HOUR + MINUTE));
    facts.status.seal.age_rounds = Some(5);
    assert_verdict(&facts, Degraded, "no_seal", "");
}

#[test]
fn friends_are_starting_until_their_first_vote_and_degraded_after_a_set_clock() {
    let waiting = voter(LAUNCH + 10 * HOUR, LAUNCH + 10 * HOUR + MINUTE);
    let waiting = Facts { calendar: None, ..waiting };
    assert_verdict(&waiting, Starting, "first_vote", "within two rounds");

    let booted = with_set_clock(voter(LAUNCH + 10 * HOUR, LAUNCH + 10 * HOUR + MINUTE));
    assert_verdict(&Facts { calendar: None, ..booted }, Degraded, "clock", "a slot later");
}
