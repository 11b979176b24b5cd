//! Messages to the owner of this node that have not arrived yet.
//!
//! A message leaves only when it was sent. One that has failed is tried again, so that the owner
//! learns afterwards that the line was down. One that is *held back* is sent later if what it says
//! still holds. That happens when the owner has muted messages, has no contact, or has had too many
//! like it today, and while we are not sure that the message is true.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::condition::Event;
use super::notifier::{Backoff, Message, SendError};
use crate::base::text::output::print_stderr;

/// How many messages about the past wait at most. Those about the present are bounded by what can
/// be wrong at once.
const PAST_EVENTS_QUEUED_MAX: usize = 100;
/// The daily limit on messages of one kind about one member. Other members can trigger some kinds
/// at will.
const DAILY_ALERTS_PER_KIND_MAX: u32 = 10;
/// The daily limit on messages about missed slots. It is lower because misses come in series.
const DAILY_MISSED_SLOT_ALERTS_MAX: u32 = 3;
const DAY_SECONDS: u64 = 24 * 60 * 60;

/// The messages that wait, the oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Outbox {
    waiting: VecDeque<Waiting>,
    /// For each kind of message: the start of its 24-hour window, and how many were sent in it.
    counts: BTreeMap<String, (u64, u32)>,
    /// When to try again. It is not saved: whoever has repaired something starts the command again,
    /// and it tries at once.
    #[serde(skip)]
    retry: Backoff,
    /// Why the last try has failed.
    #[serde(skip)]
    error: Option<String>,
    /// Whether the program has said that it needs a contact.
    #[serde(skip)]
    has_no_contact: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Waiting {
    #[serde(flatten)]
    message: Message,
    /// The key of the condition that the message reports, or `None` once that has ended.
    condition: Option<String>,
    #[serde(default)]
    is_held: bool,
}

impl Outbox {
    /// Queues the message that a condition has begun.
    pub(crate) fn push_condition_start(&mut self, condition: &str, message: Message) {
        self.waiting.push_back(Waiting {
            message,
            condition: Some(condition.to_owned()),
            is_held: false,
        });
    }

    /// Queues the message that a condition has ended. If its beginning was held back, or there is
    /// no `message`, neither is sent.
    pub(crate) fn push_condition_end(&mut self, condition: &str, message: Option<Message>) {
        if let Some(at) =
            self.waiting.iter().position(|it| it.condition.as_deref() == Some(condition))
        {
            if self.waiting[at].is_held || message.is_none() {
                self.waiting.remove(at);
                return;
            }
            self.waiting[at].condition = None;
        }
        message.into_iter().for_each(|message| self.push_past_event(message));
    }

    /// Queues a message about a past event, and drops the oldest such message if there are too
    /// many.
    pub(crate) fn push_past_event(&mut self, message: Message) {
        self.waiting.push_back(Waiting { message, condition: None, is_held: false });
        let past: Vec<usize> =
            (0..self.waiting.len()).filter(|at| self.waiting[*at].condition.is_none()).collect();
        if past.len() > PAST_EVENTS_QUEUED_MAX {
            self.waiting.remove(past[0]);
        }
    }

    /// Whether a message waits about a condition of one of these kinds.
    pub(crate) fn has_condition(&self, events: &[Event]) -> bool {
        self.waiting.iter().any(|it| it.condition.is_some() && events.contains(&it.message.event))
    }

    /// Why the last attempt to send failed, if messages are still waiting.
    pub(crate) fn last_send_error(&self) -> Option<&String> {
        self.error.as_ref().filter(|_| !self.waiting.is_empty())
    }

    /// Clears the backoff and the last error, so that the next message is tried at once.
    pub(crate) fn reset_backoff(&mut self) {
        (self.retry, self.error, self.has_no_contact) = (Backoff::default(), None, false);
    }

    /// Sends the oldest message that may go. Only one, because sending blocks: a node that is not
    /// polled for three minutes assumes that we have stopped. Messages about conditions of the
    /// `doubted` kinds are held back.
    pub(crate) fn send(
        &mut self,
        now: u64,
        is_muted: bool,
        doubted: &[Event],
        mut send: impl FnMut(&Message) -> Result<(), SendError>,
    ) {
        self.counts.retain(|_, (day, _)| now < *day + DAY_SECONDS);
        let (counts, is_muted) = (&self.counts, is_muted || self.has_no_contact);
        let left = |message: &Message| {
            let sent = counts.get(&rate_limit_key(message)).map_or(0, |(_, count)| *count);
            daily_max(message.event).saturating_sub(sent)
        };
        let is_held = |it: &Waiting| {
            let is_doubted = it.condition.is_some() && doubted.contains(&it.message.event);
            is_muted || is_doubted || left(&it.message) == 0
        };
        self.waiting.iter_mut().for_each(|it| it.is_held |= is_held(it));
        self.waiting.retain(|it| !(it.is_held && it.message.event == Event::SlotMissed));
        let next = self.waiting.iter().position(|it| !is_held(it));
        let Some(at) = next.filter(|_| self.retry.is_due(now)) else { return };
        let mut message = self.waiting[at].message.clone();
        if left(&message) == 1 {
            message.text += " There were many messages like this one: the next one comes tomorrow at the earliest.";
        }
        match send(&message) {
            Ok(()) => {
                self.counts.entry(rate_limit_key(&message)).or_insert((now, 0)).1 += 1;
                self.waiting.remove(at);
                self.reset_backoff();
            }
            Err(SendError::NoContact) => {
                self.has_no_contact = true;
                self.waiting.iter_mut().for_each(|it| it.is_held = true);
            }
            Err(SendError::Failed(why)) => {
                let (event, wait) = (message.event.name(), self.retry.record_failure(now));
                print_stderr(format_args!(
                    "the message {event} could not be sent: {why}; the next try is in {wait} s, or when this command starts again"
                ));
                self.error = Some(why);
            }
        }
    }
}

fn rate_limit_key(message: &Message) -> String {
    format!("{} {}", message.event.name(), message.member.as_deref().unwrap_or_default())
}

fn daily_max(event: Event) -> u32 {
    match event {
        Event::SlotMissed => DAILY_MISSED_SLOT_ALERTS_MAX,
        // All-clear messages have no limit. Each follows an alert that was counted, and without it
        // the owner would think that the problem goes on.
        Event::MemberBack | Event::Over => u32::MAX,
        Event::MemberAway
        | Event::CutOff
        | Event::SealLate
        | Event::DecisionOpen
        | Event::Disk
        | Event::Clock
        | Event::Update
        | Event::Trouble
        | Event::MonitorDown
        | Event::MonitorUp
        | Event::Certificate
        | Event::Test => DAILY_ALERTS_PER_KIND_MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(event: Event, at: u64) -> Message {
        Message { event, member: Some("ben".to_owned()), at, text: String::new() }
    }

    /// The times of all messages that can be sent now.
    fn sent(outbox: &mut Outbox, now: u64) -> Vec<u64> {
        let mut times = Vec::new();
        for _ in 0..5 {
            outbox.send(now, false, &[], |message| {
                times.push(message.at);
                Ok(())
            });
        }
        times
    }

    #[test]
    fn message_that_cannot_be_sent_is_kept_and_tried_ever_more_seldom() {
        let (mut outbox, mut tries) = (Outbox::default(), Vec::new());
        outbox.push_condition_start("line", message(Event::CutOff, 7));
        for now in 0..1_000 {
            outbox.send(now, false, &[], |_| {
                tries.push(now);
                Err(SendError::Failed("no line".to_owned()))
            });
        }
        assert_eq!((tries, outbox.last_send_error().is_some()), (vec![0, 60, 180, 420, 900], true));
        outbox.push_condition_end("line", Some(message(Event::Over, 8)));
        assert_eq!((sent(&mut outbox, 10_000), outbox.last_send_error()), (vec![7, 8], None));
    }

    #[test]
    fn message_that_was_held_back_is_sent_if_it_still_holds() {
        for is_muted in [true, false] {
            let mut outbox = Outbox::default();
            outbox.push_condition_start("told", message(Event::Clock, 1));
            assert_eq!(sent(&mut outbox, 0), [1]);
            outbox.push_condition_start("passes", message(Event::MemberAway, 2));
            outbox.push_condition_start("stays", message(Event::Disk, 3));
            outbox.push_past_event(message(Event::SlotMissed, 4));
            outbox.send(10, is_muted, &[], |_| {
                if is_muted { Ok(()) } else { Err(SendError::NoContact) }
            });
            outbox.push_condition_end("passes", Some(message(Event::MemberBack, 5)));
            outbox.push_condition_end("told", Some(message(Event::Over, 6)));
            outbox.reset_backoff();
            assert_eq!(sent(&mut outbox, 100), [3, 6]);
        }
    }

    #[test]
    fn doubted_message_is_dropped_when_its_condition_ends() {
        let mut outbox = Outbox::default();
        outbox.push_condition_start("ben", message(Event::MemberAway, 1));
        outbox.send(2, false, &[Event::MemberAway], |_| panic!("our line may be the cause"));
        outbox.push_condition_end("ben", Some(message(Event::MemberBack, 3)));
        assert!(sent(&mut outbox, 4).is_empty());
    }

    #[test]
    fn nobody_can_fill_the_mailbox_of_an_owner_and_the_last_state_arrives() {
        let (mut outbox, mut count) = (Outbox::default(), 0);
        for at in 0..100 {
            outbox.push_condition_start("ben", message(Event::MemberAway, at));
            count += sent(&mut outbox, at).len();
            outbox.push_condition_end("ben", Some(message(Event::MemberBack, at)));
            count += sent(&mut outbox, at).len();
        }
        assert_eq!(count, 2 * DAILY_ALERTS_PER_KIND_MAX as usize);
        outbox.push_condition_start("ben", message(Event::MemberAway, 100));
        assert_eq!((sent(&mut outbox, 100), sent(&mut outbox, DAY_SECONDS)), (vec![], vec![100]));
    }
}
