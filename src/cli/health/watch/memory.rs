//! What was said already, and what could not be sent yet.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

use hypernode_core::types::clock::{Round, Slot, Timestamp};
use serde::{Deserialize, Serialize};

use super::condition::{Condition, Event, Facts};
use super::date;
use super::tell::{Message, Retry};
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::cli::input::file;
use crate::cli::text::output::note;

/// Problems that may end by themselves are reported only after this many seconds.
const LASTS: u64 = 120;
/// Messages that wait; the oldest leaves when there are more.
const WAITING_MAX: usize = 100;
/// Messages of one kind, about one member, in a day at most. Some of them others can bring about as often as they like.
const DAILY_MAX: u32 = 10;
/// The same for slots that this node has missed: when one is missed, others often follow.
const MISSED_MAX: u32 = 3;
const DAY: u64 = 24 * 60 * 60;
const FILE_MAX: u64 = 1 << 20;

/// It is written to a file, if there is one.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    #[serde(skip)]
    file: Option<PathBuf>,
    /// The text of the file, so that it is written only when it changes.
    #[serde(skip)]
    written: String,
    #[serde(skip)]
    is_unwritable: bool,
    /// What has been said and is still the case, by event and subject.
    said: BTreeMap<String, Condition>,
    /// What may pass by itself, and since when it has lasted.
    #[serde(skip)]
    lasting: BTreeMap<String, u64>,
    /// The newest slot of this node that was looked at.
    slot: Option<(Round, Slot)>,
    waiting: VecDeque<Message>,
    /// How many messages of each kind there were in the day that began then.
    counts: BTreeMap<String, (u64, u32)>,
    /// When to try again. It is not saved: whoever has repaired something starts the command again, and it tries at once.
    #[serde(skip)]
    retry: Retry,
}

impl Memory {
    /// Reads it from a file. Without a file it begins with nothing and ends with the command.
    pub fn read(path: Option<&Path>) -> Result<Memory, Failure> {
        let Some(path) = path else { return Ok(Memory::default()) };
        let text = match file::read(path, FILE_MAX, "the memory of `watch`") {
            Ok(text) => text,
            Err(failure) if failure.exit() == Exit::Missing => String::new(),
            Err(failure) => return Err(failure),
        };
        // With a damaged file we start anew, and report again what is still the case.
        let memory: Memory = serde_json::from_str(&text).unwrap_or_default();
        Ok(Memory { file: Some(path.to_owned()), written: text, ..memory })
    }

    /// Writes it, if it has changed and has a file. When the disk is full, we go on without: this is when the owner needs us.
    pub fn write(&mut self) {
        let Some(path) = &self.file else { return };
        let text = serde_json::to_string(&self).expect("plain data");
        if text == self.written {
            return;
        }
        match file::replace(path, text.as_bytes(), 0o600) {
            Ok(()) => (self.written, self.is_unwritable) = (text, false),
            Err(failure) if !self.is_unwritable => {
                self.is_unwritable = true;
                note(failure.line());
            }
            // Said once.
            Err(_) => {}
        }
    }

    /// Compares what is the case with what was said. Returns what is new.
    pub fn compare(&mut self, now: u64, facts: &Facts) -> Vec<Message> {
        let mut present = BTreeMap::new();
        for condition in &facts.conditions {
            let subject = condition.subject.as_deref().unwrap_or_default();
            present.insert(format!("{} {subject}", condition.event.name()), condition);
        }
        self.lasting.retain(|key, _| present.contains_key(key));
        let mut messages = Vec::new();
        for (key, condition) in &present {
            if self.said.contains_key(key) {
                continue;
            }
            let begun = *self.lasting.entry(key.clone()).or_insert(now);
            if condition.is_certain || now >= begun + LASTS {
                self.said.insert(key.clone(), (*condition).clone());
                messages.push(Message::new(condition, condition.since.unwrap_or(begun)));
            }
        }
        if facts.is_complete {
            let is_over = |(key, condition): &(&String, &Condition)| {
                !present.contains_key(*key) && !facts.may_be_away(condition)
            };
            let over: Vec<String> =
                self.said.iter().filter(is_over).map(|it| it.0.clone()).collect();
            let over = over.iter().filter_map(|key| self.said.remove(key));
            let over = over.filter(|condition| !facts.has_left(condition));
            messages.extend(over.filter_map(|condition| over_message(&condition, now)));
            messages.extend(self.missed_slots(now, facts));
        }
        messages
    }

    /// Slots that this node has missed since the last look, in one message.
    fn missed_slots(&mut self, now: u64, facts: &Facts) -> Option<Message> {
        let newest = facts.slots.last().map(|duty| (duty.round, duty.slot));
        let newest = newest.max(self.slot);
        let before = std::mem::replace(&mut self.slot, newest);
        // What was missed before anybody watched is no news.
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

    /// Has a message wait until it is sent, unless there were too many like it today.
    pub fn queue(&mut self, now: u64, mut message: Message) {
        self.counts.retain(|_, (day, _)| now < *day + DAY);
        let member = message.member.as_deref().unwrap_or_default();
        let kind = format!("{} {member}", message.event.name());
        let (_, count) = self.counts.entry(kind).or_insert((now, 0));
        *count += 1;
        let most = if message.event == Event::SlotMissed { MISSED_MAX } else { DAILY_MAX };
        if *count > most {
            return;
        }
        if *count == most {
            message.text += " There were many messages like this one: the next ones are left out until tomorrow.";
        }
        self.waiting.push_back(message);
        if self.waiting.len() > WAITING_MAX {
            self.waiting.pop_front();
        }
    }

    /// Sends the oldest waiting message. Only one, because sending blocks: a node that is not polled for three minutes assumes that we have
    /// stopped. While the owner has muted messages, all of them are dropped.
    pub fn send(
        &mut self,
        now: u64,
        is_muted: bool,
        mut send: impl FnMut(&Message) -> Result<(), String>,
    ) {
        if is_muted {
            self.waiting.clear();
        }
        let Some(message) = self.waiting.front().filter(|_| self.retry.is_due(now)) else { return };
        if let Err(why) = send(message) {
            let wait = self.retry.failed(now);
            let event = message.event.name();
            note(format_args!(
                "the message {event} could not be sent: {why}; the next try is in {wait} s, or when this command starts again"
            ));
            return;
        }
        self.retry = Retry::default();
        self.waiting.pop_front();
    }
}

/// What to say when something is no longer the case. Decisions, updates and the like end without a word.
fn over_message(condition: &Condition, now: u64) -> Option<Message> {
    let since = condition.since.map(|since| date::in_words(Timestamp::from_secs(since)));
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
        Event::Trouble => (Event::Over, format!("This is over: {}", condition.text)),
        Event::MemberBack
        | Event::Over
        | Event::SlotMissed
        | Event::DecisionOpen
        | Event::Update
        | Event::Test => return None,
    };
    let member = member.filter(|_| event == Event::MemberBack);
    Some(Message { event, member, at: now, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a look finds when ben is away or not, and when the node knows that he is there.
    fn look(is_away: bool, is_there: bool) -> Facts {
        let condition = Condition {
            event: Event::MemberAway,
            subject: Some("ben".to_owned()),
            since: Some(7),
            text: "ben has vanished.".to_owned(),
            is_certain: true,
        };
        Facts {
            conditions: if is_away { vec![condition] } else { Vec::new() },
            there: if is_there { vec!["ben".to_owned()] } else { Vec::new() },
            members: vec!["ben".to_owned()],
            is_complete: true,
            ..Facts::default()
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
        assert_eq!(events(&memory.compare(100, &look(true, false))), [Event::MemberAway]);
        assert_eq!(memory.compare(105, &look(true, false)), []);
        memory.write();
        let mut memory = Memory::read(Some(&file)).expect("it was written");
        assert_eq!(memory.compare(110, &look(true, false)), []);
        assert_eq!(memory.compare(115, &look(false, false)), [], "the node has just started");
        assert_eq!(events(&memory.compare(120, &look(false, true))), [Event::MemberBack]);
        assert_eq!(memory.compare(125, &look(false, true)), []);
    }

    #[test]
    fn member_that_was_dropped_is_not_called_back() {
        let mut memory = Memory::default();
        memory.compare(100, &look(true, false));
        let dropped = Facts { members: Vec::new(), ..look(false, false) };
        assert_eq!(memory.compare(105, &dropped), []);
        assert_eq!(memory.compare(110, &look(false, true)), [], "it is forgotten");
    }

    #[test]
    fn what_may_pass_is_said_when_it_lasts() {
        let mut facts = look(false, true);
        let trouble = Condition { event: Event::SealLate, is_certain: false, ..away_condition() };
        facts.conditions.push(trouble);
        let mut memory = Memory::default();
        assert_eq!(memory.compare(100, &facts), []);
        assert_eq!(memory.compare(105, &look(false, true)), []);
        assert_eq!(memory.compare(110, &facts), []);
        assert_eq!(memory.compare(110 + LASTS - 1, &facts), [], "it counts from the last time on");
        assert_eq!(events(&memory.compare(110 + LASTS, &facts)), [Event::SealLate]);
        assert_eq!(events(&memory.compare(500, &look(false, true))), [Event::Over]);
    }

    fn away_condition() -> Condition {
        look(true, false).conditions.remove(0)
    }

    #[test]
    fn message_that_cannot_be_sent_is_kept_and_tried_ever_more_seldom() {
        let mut memory = Memory::default();
        memory.queue(0, Message::new(&away_condition(), 7));
        let mut tries = Vec::new();
        for now in 0..1_000 {
            memory.send(now, false, |_| {
                tries.push(now);
                Err("no line".to_owned())
            });
        }
        assert_eq!(tries, [0, 60, 180, 420, 900]);
        let mut sent = Vec::new();
        memory.send(10_000, false, |message| {
            sent.push(message.at);
            Ok(())
        });
        assert_eq!(sent, [7], "with the time at which it happened");
        memory.queue(0, Message::new(&away_condition(), 8));
        memory.send(20_000, true, |_| panic!("the owner wants to hear nothing"));
        memory.send(20_000, false, |_| panic!("it was dropped"));
    }

    #[test]
    fn nobody_can_fill_the_mailbox_of_an_owner() {
        let mut memory = Memory::default();
        (0..100).for_each(|at| memory.queue(at, Message::new(&away_condition(), at)));
        assert_eq!(memory.waiting.len(), DAILY_MAX as usize);
        memory.queue(DAY, Message::new(&away_condition(), DAY));
        assert_eq!(memory.waiting.len(), DAILY_MAX as usize + 1);
    }
}
