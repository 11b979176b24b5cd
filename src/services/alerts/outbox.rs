//! Messages to the owner of this node that have not arrived yet.
//!
//! A message leaves only when it was sent. One that has failed is tried again, so that the owner
//! learns afterwards that the line was down. One that is *held back* is sent later if what it says
//! still holds. That happens when the owner has muted messages, has no contact, or has had too many
//! like it today, and while we are not sure that the message is true.

use std::collections::{BTreeMap, VecDeque};

use hypernode_core::monitor::alert_limits::{DAILY_ALARMS_MAX, DAILY_MISSED_SLOT_ALERTS_MAX};
use hypernode_monitors::probe::Delivery;
use serde::{Deserialize, Serialize};

use super::message::{Event, Message};

/// How many messages about the past wait at most. Those about the present are bounded by what can
/// be wrong at once.
const PAST_EVENTS_QUEUED_MAX: usize = 100;
const DAY_SECONDS: u64 = 24 * 60 * 60;

/// The messages that wait, the oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Outbox {
    waiting: VecDeque<Waiting>,
    /// For each kind of message: the start of its 24-hour window, and how many were sent in it.
    counts: BTreeMap<String, (u64, u32)>,
    /// The message that is in the queue. It stays in `waiting` until it has arrived.
    #[serde(skip)]
    sending: Option<Message>,
    /// Whether the sender has said that it needs a contact.
    #[serde(skip)]
    pub has_no_contact: bool,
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
            let is_sending = self.sending.as_ref() == Some(&self.waiting[at].message);
            if self.waiting[at].is_held && !is_sending || message.is_none() {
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

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Passes the oldest message that may go to `offer`, which says whether it is being sent.
    /// Messages about conditions of the `doubted` kinds are held back.
    pub(crate) fn offer_next(
        &mut self,
        now: u64,
        is_muted: bool,
        doubted: &[Event],
        offer: impl FnOnce(Message) -> bool,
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
        let Some(next) = self.waiting.iter().find(|it| !is_held(it)) else { return };
        let mut message = next.message.clone();
        if left(&message) == 1 {
            message.text += " There were many messages like this one: the next one comes tomorrow at the earliest.";
        }
        if offer(message) {
            self.sending = Some(next.message.clone());
        }
    }

    /// Notes what has become of the message that was being sent.
    pub(crate) fn finish(&mut self, now: u64, delivery: Delivery) {
        let Some(message) = self.sending.take() else { return };
        match delivery {
            Delivery::Sent => {
                self.counts.entry(rate_limit_key(&message)).or_insert((now, 0)).1 += 1;
                if let Some(at) = self.waiting.iter().position(|it| it.message == message) {
                    self.waiting.remove(at);
                }
            }
            Delivery::NoContact => {
                self.has_no_contact = true;
                self.waiting.iter_mut().for_each(|it| it.is_held = true);
            }
            Delivery::Failed => {}
        }
    }
}

fn rate_limit_key(message: &Message) -> String {
    format!("{} {}", message.event, message.member.as_deref().unwrap_or_default())
}

fn daily_max(event: Event) -> u32 {
    // All-clear messages have no limit. Each follows an alert that was counted, and without it the
    // owner would think that the problem goes on.
    if matches!(event, Event::MemberBack | Event::Over) {
        return u32::MAX;
    }
    u32::from(if event == Event::SlotMissed {
        DAILY_MISSED_SLOT_ALERTS_MAX
    } else {
        DAILY_ALARMS_MAX
    })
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
            outbox.offer_next(now, false, &[], |message| {
                times.push(message.at);
                true
            });
            outbox.finish(now, Delivery::Sent);
        }
        times
    }

    #[test]
    fn message_that_cannot_be_sent_is_kept() {
        let mut outbox = Outbox::default();
        outbox.push_condition_start("line", message(Event::CutOff, 7));
        outbox.offer_next(7, false, &[], |_| true);
        outbox.finish(7, Delivery::Failed);
        outbox.push_condition_end("line", Some(message(Event::Over, 8)));
        assert_eq!(sent(&mut outbox, 9), [7, 8]);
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
            outbox.offer_next(10, is_muted, &[], |_| true);
            outbox.finish(10, if is_muted { Delivery::Sent } else { Delivery::NoContact });
            outbox.push_condition_end("passes", Some(message(Event::MemberBack, 5)));
            outbox.push_condition_end("told", Some(message(Event::Over, 6)));
            outbox.has_no_contact = false;
            assert_eq!(sent(&mut outbox, 100), [3, 6]);
        }
    }

    #[test]
    fn doubted_message_is_dropped_when_its_condition_ends() {
        let mut outbox = Outbox::default();
        outbox.push_condition_start("ben", message(Event::MemberAway, 1));
        outbox.offer_next(2, false, &[Event::MemberAway], |_| panic!("our line may be the cause"));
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
        assert_eq!(count, 2 * usize::from(DAILY_ALARMS_MAX));
        outbox.push_condition_start("ben", message(Event::MemberAway, 100));
        assert_eq!((sent(&mut outbox, 100), sent(&mut outbox, DAY_SECONDS)), (vec![], vec![100]));
    }
}
