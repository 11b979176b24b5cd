//! What an owner's own board says around outages.

use hypernode_core::homes::line::LineState;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::Delivery;
use hypernode_node::api_types::{LineDocument, VerdictDocument};
use serde_json::{Value, json};

use super::super::condition::IsolationLevel;
use super::*;

/// The line is dead from 00:10 to 00:20, which makes seals late until `sealed_at`. A watcher writes
/// at the given times. Returns what the own board sends in that hour.
fn sent_by_own_board(alarm: Option<u64>, all_clear: Option<u64>, sealed_at: u64) -> Vec<String> {
    let (mut memory, mut sent) = (Memory::default(), Vec::new());
    for now in (0..3_600).step_by(5) {
        let is_down = (600..1_200).contains(&now);
        let known =
            |at: Option<u64>| at.filter(|at| *at <= now && !is_down).map(Timestamp::from_secs);
        let verdict = VerdictDocument {
            member: "anna".to_owned(),
            public_key: PublicKey([1; 32]),
            own: true,
            kind: VerdictKind::LineDown,
            from: Timestamp::from_secs(600),
            to: known(Some(1_200)),
        };
        let state = if is_down { LineState::Down } else { LineState::Works };
        let late = Condition::new(Event::SealLate, Some("no_seal".to_owned()), "Late.".to_owned());
        let away = Condition::new(Event::MemberAway, Some("ben".to_owned()), "Away.".to_owned());
        let conditions = [(sealed_at, late), (1_300, away)].into_iter();
        let facts = PollFindings {
            conditions: conditions.filter(|it| (600..it.0).contains(&now)).map(|it| it.1).collect(),
            isolation: if is_down { IsolationLevel::Alone } else { IsolationLevel::None },
            line: Some(LineDocument { state, verdicts: vec![verdict], ..LineDocument::default() }),
            owners: vec![OwnerDocument {
                member: "anna".to_owned(),
                contacts: vec!["https://ntfy.sh/anna".parse().unwrap()],
                alarmed_at: known(alarm),
                cleared_at: known(all_clear),
                ..OwnerDocument::default()
            }],
            time: Timestamp::from_secs(now),
            node_answered: true,
            has_watchers: true,
            ..PollFindings::default()
        };
        memory.update_owner(&facts);
        memory.queue_alerts_for_changes(Monotonic::from_secs(now), &facts);
        memory.outbox.offer_next(now, false, &memory.doubted, |message, except| {
            sent.extend(except.is_empty().then_some(message.text));
            true
        });
        memory.outbox.finish(now, Delivery::Sent);
    }
    sent
}

#[test]
fn own_board_adds_nothing_to_its_watchers_messages() {
    assert_eq!(sent_by_own_board(Some(750), Some(1_330), 1_400), [""; 0]);
}

#[test]
fn own_board_reports_an_outage_that_no_watcher_has_told_to_its_end() {
    let report =
        "Your internet was down from 00:10 to 00:20 UTC on 1 January. Your board anna is back.";
    assert_eq!(sent_by_own_board(None, None, 1_400), [report]);
    assert_eq!(sent_by_own_board(Some(750), None, 1_400), [report]);
}

#[test]
fn trouble_that_outlasts_the_outage_is_told() {
    assert_eq!(
        sent_by_own_board(Some(750), Some(1_230), 2_000),
        ["Late.", "Rounds are sealed again."]
    );
}

/// Anna's board misses Ben's for an hour. Returns what it tells her, and what it would tell him.
fn told_about_ben(causes: &Value, reason: Option<&str>) -> (Vec<String>, Option<String>) {
    let (mut memory, mut to_anna, mut to_ben) = (Memory::default(), Vec::new(), None);
    let answer = json!({
        "watchers": [], "there": [], "suspected": [], "causes": causes,
        "owners": [{"member": "anna", "own": true, "contacts": []}],
        "away": [{"member": "ben", "since": 0, "switched_off": true}],
        "notices": [{
            "member": "ben", "public_key": PublicKey([2; 32]), "contact": "https://ntfy.sh/ben",
            "event": "away", "at": 0, "switched_off": true, "own": false,
        }],
    });
    for now in (0..3_600).step_by(60) {
        let trouble = |code: &str| Condition::new(Event::Trouble, Some(code.into()), code.into());
        let mut facts = PollFindings {
            conditions: Vec::from_iter(reason.map(trouble)),
            isolation: IsolationLevel::Alone,
            time: Timestamp::from_secs(now),
            node_answered: true,
            ..PollFindings::default()
        };
        facts.add_absences(serde_json::from_str(&answer.to_string()).unwrap());
        to_anna.extend(
            memory
                .queue_alerts_for_changes(Monotonic::from_secs(now), &facts)
                .into_iter()
                .map(|it| it.text),
        );
        to_ben = to_ben.or(memory
            .notice_timer
            .due(Monotonic::from_secs(now), &facts)
            .pop()
            .map(|it| it.message.text));
    }
    (to_anna, to_ben)
}

#[test]
fn start_over_is_told_once_and_by_its_name() {
    let causes = json!({"running": [], "started_over": ["ben"], "outdated": []});
    let (to_anna, to_ben) = told_about_ben(&causes, None);
    let news = "started over at 00:00 UTC on 1 January, and gave up its place in the network.";
    assert_eq!(to_anna, [format!("ben's board {news}")]);
    assert_eq!(to_ben, Some(format!("Your board ben {news}")));
}

#[test]
fn both_owners_are_told_of_a_release_that_is_refused() {
    let causes = json!({"running": ["ben"], "started_over": [], "outdated": ["ben"]});
    let (to_anna, to_ben) = told_about_ben(&causes, None);

    let news = "its version of hypernode is too old. It needs an update.";
    assert!(matches!(&to_anna[..], [text] if text.contains(news)), "{to_anna:?}");
    assert!(to_ben.as_ref().is_some_and(|it| it.contains(news)), "{to_ben:?}");
}

#[test]
fn blocked_port_replaces_all_alarms_about_a_member_that_runs() {
    let causes = json!({"running": ["ben"], "started_over": [], "outdated": []});
    assert_eq!(told_about_ben(&causes, Some("port_blocked")), (vec!["port_blocked".into()], None));
}
