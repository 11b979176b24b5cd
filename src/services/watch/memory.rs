//! Remembers what has been reported, so that nothing is reported twice, even after a restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::contact::Contact;
use serde::{Deserialize, Serialize};

use super::condition::{Condition, IsolationLevel, PollFindings};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::file;
use crate::base::text::date;
use crate::base::text::output::print_stderr;
use crate::services::alerts::message::{Event, Message};
use crate::services::alerts::outbox::Outbox;

/// Problems that may end by themselves are reported only after this many seconds.
const ALERT_GRACE_SECONDS: u64 = 120;
/// The largest state file in bytes, which is enough for thousands of offline members.
const FILE_BYTES_MAX: u64 = 8 << 20;
/// Every state file starts with this text. A file that does not is never overwritten.
const FILE_CONTENT_PREFIX: &str = "{\"said\":";

/// The state of the watch service, which is saved if `--remember` names a file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Memory {
    #[serde(skip)]
    file: Option<PathBuf>,
    /// The text of the file, so that it is written only when it changes.
    #[serde(skip)]
    written: String,
    #[serde(skip)]
    is_unwritable: bool,
    /// The conditions that have been reported and still hold, by event and subject.
    said: BTreeMap<String, Condition>,
    /// When each current condition was first seen, in Unix seconds.
    #[serde(skip)]
    lasting: BTreeMap<String, u64>,
    /// The newest slot of this node that was looked at.
    slot: Option<(Round, Slot)>,
    /// The owner's contact as the node last reported it. It is cached for alerts while the node is
    /// down.
    pub contact: Option<Contact>,
    pub muted_until: Option<Timestamp>,
    #[serde(flatten)]
    pub outbox: Outbox,
}

impl Memory {
    /// Loads the state from `path`. Without a path, the state starts empty and is never saved.
    pub(crate) fn read(path: Option<&Path>) -> Result<Memory, Failure> {
        let Some(path) = path else { return Ok(Memory::default()) };
        let text = match file::read_any_encoding(path, FILE_BYTES_MAX, "the memory of `watch`") {
            Ok(text) => text,
            Err(failure) if failure.exit() == Exit::Missing => String::new(),
            Err(failure) => return Err(failure),
        };
        if !text.trim_matches(['\0', '\n']).is_empty() && !text.starts_with(FILE_CONTENT_PREFIX) {
            let message =
                format!("{} is no memory of `watch`, and would be overwritten", path.display());
            return Err(Failure::new(Exit::Failed, "exists", message)
                .action("give --remember another name"));
        }
        // With a damaged file we start anew, and report again what is still the case.
        let memory: Memory = serde_json::from_slice(text.as_bytes()).unwrap_or_default();
        Ok(Memory { file: Some(path.to_owned()), written: text, ..memory })
    }

    /// Saves the state if it has changed. An error is only logged, since alerts matter most when
    /// the disk is full.
    pub(crate) fn write(&mut self) {
        let Some(path) = &self.file else { return };
        let text = serde_json::to_string(&self).expect("plain data");
        if text == self.written {
            return;
        }
        match file::replace(path, text.as_bytes(), 0o600) {
            Ok(()) => (self.written, self.is_unwritable) = (text, false),
            Err(failure) if !self.is_unwritable => {
                self.is_unwritable = true;
                print_stderr(failure.line());
            }
            // The error has been logged already.
            Err(_) => {}
        }
    }

    /// Compares a poll with what has been reported. Queues a message for each change, and returns
    /// those messages.
    pub(crate) fn queue_alerts_for_changes(
        &mut self,
        now: u64,
        facts: &PollFindings,
    ) -> Vec<Message> {
        let mut present = BTreeMap::new();
        for condition in &facts.conditions {
            let subject = condition.subject.as_deref().unwrap_or_default();
            present.insert(format!("{} {subject}", condition.event), condition);
        }
        self.lasting.retain(|key, _| present.contains_key(key));
        let mut messages = Vec::new();
        for (key, condition) in &present {
            // A holder can do nothing about a standstill, so its further symptoms are no news.
            let is_same_standstill = facts.is_public
                && condition.event == Event::SealLate
                && self.said.values().any(|said| said.event == Event::SealLate);
            if self.said.contains_key(key) || is_same_standstill {
                continue;
            }
            let begun = *self.lasting.entry(key.clone()).or_insert(now);
            if condition.is_certain || now >= begun + ALERT_GRACE_SECONDS {
                self.said.insert(key.clone(), (*condition).clone());
                let message = condition.message(condition.since.unwrap_or(begun));
                self.outbox.push_condition_start(key, message.clone());
                messages.push(message);
            }
        }
        if facts.node_answered {
            let is_over = |(key, condition): &(&String, &Condition)| {
                !present.contains_key(*key) && !facts.may_still_apply(condition)
            };
            let over: Vec<String> =
                self.said.iter().filter(is_over).map(|it| it.0.clone()).collect();
            for key in over {
                let ended = self
                    .said
                    .remove(&key)
                    .filter(|condition| !facts.is_about_former_member(condition));
                // If seals were late for several reasons, only the last one to end gives an
                // all-clear.
                let is_last = |it: &Condition| {
                    it.event != Event::SealLate
                        || !self.said.values().any(|other| other.event == it.event)
                };
                let message = ended
                    .filter(is_last)
                    .and_then(|condition| all_clear_message(&condition, now, facts.is_public));
                self.outbox.push_condition_end(&key, message.clone());
                messages.extend(message);
            }
            // A node that reaches nobody misses all its slots, and the owner is told of the cause.
            let missed = self
                .missed_slots_message(now, facts)
                .filter(|_| facts.isolation == IsolationLevel::None);
            missed.iter().for_each(|message| self.outbox.push_past_event(message.clone()));
            messages.extend(missed);
        }
        messages
    }

    /// One message about all slots that this node has missed since the last poll.
    fn missed_slots_message(&mut self, now: u64, facts: &PollFindings) -> Option<Message> {
        let newest = facts.slots.last().map(|duty| (duty.round, duty.slot));
        let newest = newest.max(self.slot);
        let before = std::mem::replace(&mut self.slot, newest);
        // Slots that were missed before the first poll are not reported.
        let before = before?;
        let new = facts.slots.iter().filter(|duty| (duty.round, duty.slot) > before);
        let missed: Vec<_> = new.filter_map(|duty| Some((duty, duty.missed?))).collect();
        let (last, why) = missed.last()?;
        let count = match missed.len() {
            1 => "its slot".to_owned(),
            count => format!("{count} slots, the last one"),
        };
        let (round, slot) = (last.round, last.slot);
        let text = format!("This node has missed {count} in round {round}, slot {slot}: {why}.");
        Some(Message { event: Event::SlotMissed, member: None, at: now, text })
    }
}

/// The all-clear for a condition that has ended. Decisions and updates have none.
fn all_clear_message(condition: &Condition, now: u64, is_public: bool) -> Option<Message> {
    let since = condition.since.map(|since| date::format_in_words(Timestamp::from_secs(since)));
    let since = since.map(|since| format!(" It had been away since {since}.")).unwrap_or_default();
    let member = condition.subject.clone();
    let (event, text) = match condition.event {
        Event::MemberAway => {
            (Event::MemberBack, format!("{} is back.{since}", member.as_deref().unwrap_or("It")))
        }
        Event::CutOff => (Event::Over, "This node reaches the other members again.".to_owned()),
        Event::SealLate => (Event::Over, "Rounds are sealed again.".to_owned()),
        Event::Clock => (Event::Over, "The clock is right again.".to_owned()),
        Event::Disk => (Event::Over, "The disk is in order again.".to_owned()),
        // The advice is left out: a holder who followed it again would pay a second fee.
        Event::Trouble if is_public => {
            let fact = condition.text.split(". ").next().unwrap_or_default();
            (Event::Over, format!("This is over: {}.", fact.trim_end_matches('.')))
        }
        Event::Trouble => (Event::Over, format!("This is over: {}", condition.text)),
        Event::MemberBack
        | Event::Over
        | Event::SlotMissed
        | Event::DecisionOpen
        | Event::Update
        | Event::MonitorDown
        | Event::MonitorUp
        | Event::Certificate
        | Event::Test => return None,
    };
    let member = member.filter(|_| event == Event::MemberBack);
    Some(Message { event, member, at: now, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A poll in which the member ben is reported away, known to be online, or neither.
    fn poll(is_away: bool, is_there: bool) -> PollFindings {
        let condition = Condition {
            event: Event::MemberAway,
            subject: Some("ben".to_owned()),
            since: Some(7),
            text: "ben has vanished.".to_owned(),
            is_certain: true,
        };
        PollFindings {
            conditions: if is_away { vec![condition] } else { Vec::new() },
            there: if is_there { vec!["ben".to_owned()] } else { Vec::new() },
            members: vec!["ben".to_owned()],
            node_answered: true,
            ..PollFindings::default()
        }
    }

    fn events(messages: &[Message]) -> Vec<Event> {
        messages.iter().map(|message| message.event).collect()
    }

    #[test]
    fn everything_is_said_once_also_after_a_restart() {
        let folder = tempfile::tempdir().expect("a directory");
        let file = folder.path().join("memory");
        let mut memory = Memory::read(Some(&file)).expect("there is none yet");
        assert_eq!(
            events(&memory.queue_alerts_for_changes(100, &poll(true, false))),
            [Event::MemberAway]
        );
        assert_eq!(memory.queue_alerts_for_changes(105, &poll(true, false)), []);
        memory.write();
        let mut memory = Memory::read(Some(&file)).expect("it was written");
        assert_eq!(memory.queue_alerts_for_changes(110, &poll(true, false)), []);
        assert_eq!(
            memory.queue_alerts_for_changes(115, &poll(false, false)),
            [],
            "the node has just started"
        );
        assert_eq!(
            events(&memory.queue_alerts_for_changes(120, &poll(false, true))),
            [Event::MemberBack]
        );
        assert_eq!(memory.queue_alerts_for_changes(125, &poll(false, true)), []);
    }

    #[test]
    fn member_that_was_dropped_is_not_called_back() {
        let mut memory = Memory::default();
        memory.queue_alerts_for_changes(100, &poll(true, false));
        let dropped = PollFindings { members: Vec::new(), ..poll(false, false) };
        assert_eq!(memory.queue_alerts_for_changes(105, &dropped), []);
        assert_eq!(memory.queue_alerts_for_changes(110, &poll(false, true)), [], "it is forgotten");
    }

    #[test]
    fn what_may_pass_is_said_when_it_lasts() {
        let mut facts = poll(false, true);
        let trouble = Condition { event: Event::SealLate, is_certain: false, ..away_condition() };
        facts.conditions.push(trouble);
        let mut memory = Memory::default();
        assert_eq!(memory.queue_alerts_for_changes(100, &facts), []);
        assert_eq!(memory.queue_alerts_for_changes(105, &poll(false, true)), []);
        assert_eq!(memory.queue_alerts_for_changes(110, &facts), []);
        assert_eq!(
            memory.queue_alerts_for_changes(110 + ALERT_GRACE_SECONDS - 1, &facts),
            [],
            "it counts from the last time on"
        );
        assert_eq!(
            events(&memory.queue_alerts_for_changes(110 + ALERT_GRACE_SECONDS, &facts)),
            [Event::SealLate]
        );
        assert_eq!(
            events(&memory.queue_alerts_for_changes(500, &poll(false, true))),
            [Event::Over]
        );
    }

    #[test]
    fn holder_hears_of_a_standstill_once_and_gets_no_all_clear_for_the_warning_before_it() {
        let facts = |event, code: &str| PollFindings {
            conditions: vec![Condition {
                event,
                subject: Some(code.to_owned()),
                ..away_condition()
            }],
            reasons: vec![(event, code.to_owned())],
            is_public: true,
            is_settled: true,
            ..poll(false, true)
        };
        let mut memory = Memory::default();
        let mut said = |facts| events(&memory.queue_alerts_for_changes(100, &facts));
        assert_eq!(said(facts(Event::Trouble, "quorum_thin")), [Event::Trouble]);
        let restarted = PollFindings { is_public: true, ..poll(false, true) };
        assert_eq!(said(restarted), []);
        assert_eq!(said(facts(Event::SealLate, "votes_missing")), [Event::SealLate]);
        assert_eq!(said(facts(Event::SealLate, "no_seal")), []);
        assert_eq!(said(facts(Event::Trouble, "quorum_thin")), [Event::Over]);
    }

    fn away_condition() -> Condition {
        poll(true, false).conditions.remove(0)
    }

    #[test]
    fn seals_are_not_called_back_while_they_are_missing_for_another_reason() {
        let late = Condition { event: Event::SealLate, ..away_condition() };
        let mut memory = Memory::default();
        memory.queue_alerts_for_changes(
            100,
            &PollFindings { conditions: vec![late], ..poll(false, true) },
        );
        let reasons = vec![(Event::SealLate, "no_blocks".to_owned())];
        assert_eq!(
            memory.queue_alerts_for_changes(105, &PollFindings { reasons, ..poll(false, true) }),
            []
        );
        assert_eq!(
            memory.queue_alerts_for_changes(
                110,
                &PollFindings { is_starting_or_syncing: true, ..poll(false, true) }
            ),
            []
        );
        assert_eq!(
            events(&memory.queue_alerts_for_changes(115, &poll(false, true))),
            [Event::Over]
        );
    }

    #[test]
    fn memory_of_the_release_is_read_and_another_file_is_left_alone() {
        let folder = tempfile::tempdir().expect("a directory");
        let file = folder.path().join("memory");
        let waiting = r#"[{"event":"disk","member":null,"at":7,"text":"full"}]"#;
        std::fs::write(
            &file,
            format!(
                r#"{{"said":{{}},"slot":[3,1],"waiting":{waiting},"counts":{{"disk ":[7,1]}}}}"#
            ),
        )
        .unwrap();
        let mut sent = Vec::new();
        Memory::read(Some(&file)).unwrap().outbox.offer_next(8, false, &[], |message| {
            sent.push(message.text);
            true
        });
        assert_eq!(sent, ["full"]);
        std::fs::write(&file, "my notes").unwrap();
        assert!(Memory::read(Some(&file)).unwrap_err().has_code("exists"));
    }
}
