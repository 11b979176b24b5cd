//! Messages to the owner of this node that have not arrived yet.
//!
//! A message leaves only when it was sent. An alarm whose trouble ends before that is replaced by
//! one message in the past tense. An alarm is *held back* while the owner has muted messages, has no
//! contact, or has had too many like it today, and while we are not sure that it is true. Then it is
//! sent later only if it still holds.
//!
//! In a day the owner gets at most ten messages of one kind about one member, and past that only
//! what lasts for half an hour. Missed slots are told at most three times a day.

use std::collections::{BTreeMap, VecDeque};

use hypernode_core::homes::alert_limits::{
    DAILY_ALARMS_MAX, DAILY_MISSED_SLOT_ALERTS_MAX, OVER_LIMIT_WAIT_MS,
};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::watch::Delivery;
use serde::{Deserialize, Serialize};

use super::message::{Event, OwnerMessage};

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
    sending: Option<OwnerMessage>,
    /// Whether the sender has said that it needs a contact.
    #[serde(skip)]
    pub has_no_contact: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Waiting {
    #[serde(flatten)]
    message: OwnerMessage,
    /// The key of the condition that the message reports, or `None` once that has ended.
    condition: Option<String>,
    #[serde(default)]
    is_held: bool,
    /// The contacts that hear the same from a watcher.
    #[serde(default)]
    except: Vec<Contact>,
    /// Since when the message has waited for its turn past the daily limit.
    #[serde(skip)]
    since: Option<u64>,
}

impl Outbox {
    /// Queues the alarm for a `condition`, or without one a message about the past. Of those, the
    /// oldest is dropped if there are too many.
    pub(crate) fn push(
        &mut self,
        condition: Option<&str>,
        message: OwnerMessage,
        except: &[Contact],
    ) {
        self.waiting.push_back(Waiting {
            message,
            condition: condition.map(str::to_owned),
            is_held: false,
            except: except.to_vec(),
            since: None,
        });
        let mut past = (0..self.waiting.len()).filter(|at| self.waiting[*at].condition.is_none());
        if let Some(oldest) = past.nth_back(PAST_EVENTS_QUEUED_MAX) {
            self.waiting.remove(oldest);
        }
    }

    /// Queues the `all_clear` of a condition whose alarm was sent. An alarm that could not be sent is
    /// replaced by the `report`, and one that was held back is dropped.
    pub(crate) fn end_condition(
        &mut self,
        condition: &str,
        all_clear: Option<OwnerMessage>,
        report: Option<OwnerMessage>,
        except: &[Contact],
    ) {
        let alarm =
            self.waiting.iter().position(|waiting| waiting.condition.as_deref() == Some(condition));
        let message = match alarm.and_then(|at| self.waiting.remove(at)) {
            Some(alarm) if alarm.is_held => None,
            Some(_) => report,
            None => all_clear,
        };
        if let Some(message) = message {
            self.push(None, message, except);
        }
    }

    /// Whether the alarm of a condition is being sent, so that nobody knows yet if it arrives.
    pub(crate) fn is_sending(&self, condition: &str) -> bool {
        let mut alarms =
            self.waiting.iter().filter(|waiting| waiting.condition.as_deref() == Some(condition));
        alarms.any(|alarm| self.sending.as_ref() == Some(&alarm.message))
    }

    /// Whether a message waits about a condition of one of these kinds.
    pub(crate) fn has_condition(&self, events: &[Event]) -> bool {
        self.waiting
            .iter()
            .any(|waiting| waiting.condition.is_some() && events.contains(&waiting.message.event))
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Passes the oldest message that may go to `offer`, with the contacts that are not to get it.
    /// `offer` says whether it is being sent. The alarms of the `doubted` conditions are held back.
    pub(crate) fn offer_next(
        &mut self,
        now: u64,
        is_muted: bool,
        doubted: &[String],
        offer: impl FnOnce(OwnerMessage, &[Contact]) -> bool,
    ) {
        if self.sending.is_some() {
            return;
        }

        self.mark_held(now, is_muted, doubted);
        let mut sendable =
            self.waiting.iter().filter(|waiting| !self.is_held(waiting, now, is_muted, doubted));
        let Some(next) = sendable.next() else { return };

        let mut message = next.message.clone();
        if self.left_today(&message) == 1 {
            message.text += " There were many messages like this one. For a day, you hear only of what lasts half an hour.";
        }
        let is_accepted = offer(message, &next.except);
        if is_accepted {
            self.sending = Some(next.message.clone());
        }
    }

    /// Offers each message that may go to `take`, with its condition, once for each of the owner's
    /// `contacts`. A message leaves when all its contacts are taken care of.
    pub(crate) fn hand_over(
        &mut self,
        now: u64,
        doubted: &[String],
        contacts: &[Contact],
        mut take: impl FnMut(&OwnerMessage, Option<&str>, &Contact) -> bool,
    ) {
        let is_muted = false;
        self.mark_held(now, is_muted, doubted);

        for mut waiting in std::mem::take(&mut self.waiting) {
            let is_sending = self.sending.as_ref() == Some(&waiting.message);
            let mut is_taken = false;
            if !is_sending && !self.is_held(&waiting, now, is_muted, doubted) {
                for contact in contacts {
                    let condition = waiting.condition.as_deref();
                    if waiting.except.contains(contact) {
                        continue;
                    }
                    let is_taken_for_contact = take(&waiting.message, condition, contact);
                    if is_taken_for_contact {
                        waiting.except.push(contact.clone());
                        is_taken = true;
                    }
                }
            }

            if is_taken && contacts.iter().all(|contact| waiting.except.contains(contact)) {
                self.count(now, &waiting.message);
            } else {
                self.waiting.push_back(waiting);
            }
        }
    }

    /// Takes back a message that was handed over. It may still wait here for another contact.
    pub(crate) fn put_back(
        &mut self,
        condition: Option<&str>,
        message: OwnerMessage,
        except: &[Contact],
    ) {
        match self.waiting.iter_mut().find(|waiting| waiting.message == message) {
            Some(waiting) => waiting.except.retain(|contact| except.contains(contact)),
            None => self.push(condition, message, except),
        }
    }

    fn mark_held(&mut self, now: u64, is_muted: bool, doubted: &[String]) {
        // Times in the future are from a clock that was ahead, so they are not kept.
        self.counts.retain(|_, (day, _)| (*day..*day + DAY_SECONDS).contains(&now));

        for mut waiting in std::mem::take(&mut self.waiting) {
            waiting.since = Some(waiting.since.unwrap_or(now).min(now));
            // The mark stays, so that `end_condition` drops an alarm that was ever held back.
            waiting.is_held |= self.is_held(&waiting, now, is_muted, doubted);

            // These report a single event. Nothing of them can still hold later, so they do not wait.
            let is_single_event =
                matches!(waiting.message.event, Event::SlotMissed | Event::Outage | Event::Test);
            if !(waiting.is_held && is_single_event) {
                self.waiting.push_back(waiting);
            }
        }
    }

    fn is_held(&self, waiting: &Waiting, now: u64, is_muted: bool, doubted: &[String]) -> bool {
        let is_doubted = waiting.condition.as_ref().is_some_and(|key| doubted.contains(key));
        let has_waited = waiting.since.is_some_and(|at| now >= at + OVER_LIMIT_WAIT_MS / 1000);
        let is_over_limit = self.left_today(&waiting.message) == 0 && !has_waited;
        is_muted || self.has_no_contact || is_doubted || is_over_limit
    }

    fn left_today(&self, message: &OwnerMessage) -> u32 {
        let sent = self.counts.get(&rate_limit_key(message)).map_or(0, |(_, count)| *count);
        daily_max(message.event).saturating_sub(sent)
    }

    /// Counts a message towards the daily limit. Those that wait past the limit begin to wait anew.
    fn count(&mut self, now: u64, message: &OwnerMessage) {
        let key = rate_limit_key(message);
        for waiting in &mut self.waiting {
            if rate_limit_key(&waiting.message) == key {
                waiting.since = None;
            }
        }
        self.counts.entry(key).or_insert((now, 0)).1 += 1;
    }

    /// Notes what has become of the message that was being sent.
    pub(crate) fn finish(&mut self, now: u64, delivery: Delivery) {
        let Some(message) = self.sending.take() else { return };
        match delivery {
            Delivery::Sent => {
                self.count(now, &message);
                if let Some(at) = self.waiting.iter().position(|waiting| waiting.message == message)
                {
                    self.waiting.remove(at);
                }
            }
            Delivery::NoContact => {
                self.has_no_contact = true;
                for waiting in &mut self.waiting {
                    waiting.is_held = true;
                }
            }
            Delivery::Failed => {}
        }
    }
}

fn rate_limit_key(message: &OwnerMessage) -> String {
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

    fn message(event: Event, at: u64) -> OwnerMessage {
        OwnerMessage { event, member: Some("ben".to_owned()), at, text: String::new() }
    }

    /// Ends a condition. Its report has the time 9.
    fn end(outbox: &mut Outbox, condition: &str, all_clear: OwnerMessage) {
        outbox.end_condition(condition, Some(all_clear), Some(message(Event::Over, 9)), &[]);
    }

    /// The times of all messages that can be sent now.
    fn sent(outbox: &mut Outbox, now: u64) -> Vec<u64> {
        let mut times = Vec::new();
        for _ in 0..5 {
            outbox.offer_next(now, false, &[], |message, _| {
                times.push(message.at);
                true
            });
            outbox.finish(now, Delivery::Sent);
        }
        times
    }

    #[test]
    fn alarm_that_ends_before_it_can_be_sent_becomes_one_report() {
        let mut outbox = Outbox::default();
        outbox.push(Some("line"), message(Event::CutOff, 7), &[]);
        outbox.offer_next(7, false, &[], |_, _| true);
        outbox.finish(7, Delivery::Failed);
        end(&mut outbox, "line", message(Event::Over, 8));
        assert_eq!(sent(&mut outbox, 9), [9]);
    }

    #[test]
    fn message_that_was_held_back_is_sent_if_it_still_holds() {
        for is_muted in [true, false] {
            let mut outbox = Outbox::default();
            outbox.push(Some("told"), message(Event::Clock, 1), &[]);
            assert_eq!(sent(&mut outbox, 0), [1]);
            outbox.push(Some("passes"), message(Event::MemberAway, 2), &[]);
            outbox.push(Some("stays"), message(Event::Disk, 3), &[]);
            outbox.push(None, message(Event::SlotMissed, 4), &[]);
            outbox.offer_next(10, is_muted, &[], |_, _| true);
            outbox.finish(10, if is_muted { Delivery::Sent } else { Delivery::NoContact });
            end(&mut outbox, "passes", message(Event::MemberBack, 5));
            end(&mut outbox, "told", message(Event::Over, 6));
            outbox.has_no_contact = false;
            assert_eq!(sent(&mut outbox, 100), [3, 6]);
        }
    }

    #[test]
    fn doubted_message_is_dropped_when_its_condition_ends() {
        let mut outbox = Outbox::default();
        outbox.push(Some("ben"), message(Event::MemberAway, 1), &[]);
        outbox
            .offer_next(2, false, &["ben".to_owned()], |_, _| panic!("our line may be the cause"));
        end(&mut outbox, "ben", message(Event::MemberBack, 3));
        assert!(sent(&mut outbox, 4).is_empty());
    }

    #[test]
    fn nobody_can_fill_the_mailbox_of_an_owner_and_the_last_state_arrives() {
        let (mut outbox, mut count) = (Outbox::default(), 0);
        for at in 0..100 {
            outbox.push(Some("ben"), message(Event::MemberAway, at), &[]);
            count += sent(&mut outbox, at).len();
            end(&mut outbox, "ben", message(Event::MemberBack, at));
            count += sent(&mut outbox, at).len();
        }
        assert_eq!(count, 2 * usize::from(DAILY_ALARMS_MAX));
        outbox.push(Some("ben"), message(Event::MemberAway, 100), &[]);
        let later = 100 + OVER_LIMIT_WAIT_MS / 1000;
        assert_eq!((sent(&mut outbox, 100), sent(&mut outbox, later)), (vec![], vec![100]));
    }
}
