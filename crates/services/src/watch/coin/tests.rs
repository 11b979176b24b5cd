//! What rings the phones on a coin's network with rounds of an hour.

use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::{Monotonic, Round, Slot};
use serde_json::json;

use super::super::condition::PollFindings;
use super::super::memory::Memory;
use super::*;
use crate::watch::condition::{Condition, health_condition};

const HOUR: u64 = 3_600;
const READER: PublicKey = PublicKey([1; 32]);
const HOLDER: PublicKey = PublicKey([2; 32]);

fn trouble(code: &str) -> Condition {
    Condition::new(Event::Trouble, Some(code.to_owned()), String::new())
}

/// The answers of a node at this stage, which has its view of the ledger from this source.
pub(crate) fn holder(stage: &str, source: &str) -> HolderStatus {
    let registration =
        json!({"stage": stage, "title": "", "message": "", "voting": true, "source": "seal"});
    let reader = json!({"key": READER, "host": "one", "state": "agrees"});
    let registry = json!({
        "source": source, "differs": false, "readers": [reader], "readers_needed": 1, "restart_keys": 0,
    });
    let status = json!({
        "address": "",
        "registration": registration,
        "warnings": [],
        "turn": {"blocks": 0, "message": ""},
        "ledger": {"source": source, "message": ""},
        "quorum": {"state": "thin", "weight": 4, "voters": 4, "message": ""},
        "registry": registry,
    });
    serde_json::from_str(&status.to_string()).unwrap()
}

/// The second in which the alarm is raised for a condition that lasts so long.
fn alarm_at(condition: &Condition, seconds: u64, coin_round_seconds: u64) -> Option<u64> {
    let facts = PollFindings {
        conditions: vec![condition.clone()],
        node_answered: true,
        is_public: coin_round_seconds > 0,
        coin_round_seconds,
        ..PollFindings::default()
    };
    let mut memory = Memory::default();
    (0..seconds)
        .step_by(5)
        .find(|now| !memory.queue_alerts_for_changes(Monotonic::from_secs(*now), &facts).is_empty())
}

#[test]
fn holder_is_not_told_what_costs_nothing_and_only_a_reader_can_mend() {
    let active = holder("active", "readers");
    for code in
        ["quorum_thin", "port_closed", "registration_moved", "ledger_stale", "registry_stuck"]
    {
        assert!(!concerns_owner(code, &active, &HOLDER), "{code}");
        assert!(concerns_owner(code, &active, &READER), "{code}");
    }
    for code in ["not_heard", "registration_ended", "sign_state", "node"] {
        assert!(concerns_owner(code, &active, &HOLDER), "{code}");
    }
}

#[test]
fn holder_is_told_of_a_ledger_that_is_their_own_or_holds_their_registration_up() {
    assert!(concerns_owner("ledger_stale", &holder("active", "ledger"), &HOLDER));
    for code in ["ledger_stale", "registry_stuck"] {
        assert!(concerns_owner(code, &holder("seen", "readers"), &HOLDER), "{code}");
    }
}

#[test]
fn neighbours_short_power_cut_brings_no_alarm_and_a_standstill_of_a_round_does() {
    let late = Condition::new(Event::SealLate, Some("votes_missing".to_owned()), String::new());
    let cut_off = Condition::new(Event::CutOff, None, String::new());
    for condition in [&late, &cut_off, &trouble("few_peers")] {
        assert_eq!(alarm_at(condition, HOUR / 2, HOUR), None, "{condition:?}");
        assert_eq!(alarm_at(condition, 2 * HOUR, HOUR), Some(HOUR), "{condition:?}");
    }
    assert_eq!(alarm_at(&trouble("quorum_thin"), 9 * HOUR, HOUR), Some(6 * HOUR));
}

#[test]
fn own_trouble_on_a_coin_and_any_trouble_among_friends_is_told_after_two_minutes() {
    assert_eq!(alarm_at(&trouble("sign_state"), HOUR, HOUR), Some(120));
    assert_eq!(alarm_at(&trouble("few_peers"), HOUR, 0), Some(120));
}

#[test]
fn each_reorganisation_rings_once_and_at_once_and_has_no_all_clear() {
    let mut memory = Memory::default();
    let mut poll = |second, text: Option<&str>| {
        let reason = text.map(|it| Reason::new("coin_reorganised", it));
        let facts = PollFindings {
            conditions: Vec::from_iter(reason.map(|it| health_condition(&it, true))),
            node_answered: true,
            is_public: true,
            coin_round_seconds: HOUR,
            ..PollFindings::default()
        };
        Vec::from_iter(
            memory
                .queue_alerts_for_changes(Monotonic::from_secs(second), &facts)
                .into_iter()
                .map(|it| it.text),
        )
    };

    assert_eq!(poll(0, Some("the first")), ["The first."]);
    assert!(poll(HOUR, Some("the first")).is_empty());
    assert_eq!(poll(2 * HOUR, Some("the second")), ["The second."]);
    assert!(poll(26 * HOUR, None).is_empty());
}

#[test]
fn turns_are_news_when_the_last_three_have_failed_although_the_node_ran() {
    let keeps_missing = |causes: &[Option<MissReason>]| {
        let turn =
            |missed: &_| Duty { round: Round(1), slot: Slot(0), forged: None, missed: *missed };
        keeps_missing_turns(&Vec::from_iter(causes.iter().map(turn)))
    };
    let (forged, lost, off) = (None, Some(MissReason::TipsDiffer), Some(MissReason::NotRunning));

    assert!(keeps_missing(&[forged, lost, lost, lost]));
    assert!(!keeps_missing(&[lost, forged, lost, lost]));
    assert!(!keeps_missing(&[off, off, lost, lost]));
}
