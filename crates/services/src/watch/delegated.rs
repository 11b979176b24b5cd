//! Keeps the alerts that this board cannot send to its owner, until a reader has sent them.
//!
//! For a contact that we cannot reach, a message is taken out of the outbox, so that we and the
//! readers never try to send it at the same time. It goes back to the outbox if the owner replaces
//! that contact, or if the readers have failed and this board may be able to send it by then.
//! `crates/core/src/homes/delegation.rs` explains how the node asks the readers.

use hypernode_core::homes::alert_limits::RETRY_MS;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::hash;
use hypernode_core::types::message::delegation::DelegatedAlert;
use hypernode_node::api_types::DelegationDocument;
use serde::{Deserialize, Serialize};

use super::condition::PollFindings;
use super::fixed_texts;
use crate::alerts::message::{Event, OwnerMessage};
use crate::alerts::outbox::Outbox;

/// The most alerts that wait here. Others stay in the outbox.
const WAITING_MAX: usize = 64;
/// A message about the past is given up after this time. One about the present waits while it holds.
const PAST_EXPIRY_SECONDS: u64 = 24 * 3_600;
/// A test is given up after this shorter time, since its owner is waiting for it.
const TEST_EXPIRY_SECONDS: u64 = 30 * 60;
/// The pause if neither we nor the readers can reach a service. It is long, since the service is
/// probably down, and all boards that use it would keep asking the readers.
const SERVICE_DOWN_PAUSE_SECONDS: u64 = 30 * 60;

/// The alerts that wait for a reader, the oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Delegated(Vec<Waiting>);

#[derive(Debug, Serialize, Deserialize)]
struct Waiting {
    alert: DelegatedAlert,
    /// What we would send ourselves.
    message: OwnerMessage,
    /// The key of the condition that must still hold, if the message is about the present.
    condition: Option<String>,
    /// The owner's other contacts, which get the message in another way.
    other_contacts: Vec<Contact>,
    /// Whether the node is asking the readers. Until it has finished, nobody else may send the alert.
    is_asking: bool,
    /// The last pause between two attempts. 0 before the first has failed.
    #[serde(skip)]
    pause_seconds: u64,
    #[serde(skip)]
    next_attempt_at: Monotonic,
}

/// What a poll has shown about who can reach our owner.
pub(super) struct Situation<'a> {
    /// The time since the service has started.
    pub now: Monotonic,
    pub facts: &'a PollFindings,
    pub delegation: &'a DelegationDocument,
    /// The contacts at which our own attempts keep failing.
    pub failing: Vec<Contact>,
}

impl Situation<'_> {
    /// Whether this board lacks what it takes to write to a contact, and a reader has it.
    pub(super) fn is_left_to_readers(&self, contact: &Contact) -> bool {
        self.lacks_means(contact) && self.delegation.served_contacts.contains(contact)
    }

    fn lacks_means(&self, contact: &Contact) -> bool {
        self.facts.obstacles.for_contact(contact).is_some()
    }

    fn needs_readers(&self, contact: &Contact) -> bool {
        // Readers confirm nothing to a former member, although they still serve it.
        let may_be_served = self.delegation.served_contacts.contains(contact)
            || self.facts.has_registration_ended();
        let may_fail_only_here = may_be_served && self.failing.contains(contact);
        contact.is_public() && (self.lacks_means(contact) || may_fail_only_here)
    }
}

impl Delegated {
    /// The alerts for which the node is to ask the readers.
    pub(super) fn wanted(&self) -> Vec<DelegatedAlert> {
        let asking = self.0.iter().filter(|waiting| waiting.is_asking);
        asking.map(|waiting| waiting.alert.clone()).collect()
    }

    /// Takes a message of the outbox for one of the owner's `contacts`, if we cannot send it there.
    /// Returns whether the outbox is done with that contact.
    pub(super) fn take(
        &mut self,
        situation: &Situation,
        message: &OwnerMessage,
        condition: Option<&str>,
        contact: &Contact,
        contacts: &[Contact],
    ) -> bool {
        if !situation.needs_readers(contact) || self.0.len() >= WAITING_MAX {
            return false;
        }
        // Readers have no words for an all-clear. It would fail again and again, and hold up the
        // messages to the other contact.
        let Some(topic) = fixed_texts::topic_of(message, condition) else {
            return situation.lacks_means(contact);
        };

        self.0.push(Waiting {
            alert: DelegatedAlert { contact: contact.clone(), topic },
            message: message.clone(),
            condition: condition.map(str::to_owned),
            other_contacts: contacts.iter().filter(|other| *other != contact).cloned().collect(),
            is_asking: false,
            pause_seconds: 0,
            next_attempt_at: Monotonic(0),
        });
        true
    }

    /// Notes how attempts have ended, and returns to the outbox what the readers are not to send.
    pub(super) fn review(
        &mut self,
        situation: &Situation,
        contacts: &[Contact],
        outbox: &mut Outbox,
    ) {
        self.0.retain_mut(|waiting| {
            if situation.delegation.sent.contains(&waiting.alert) {
                return false;
            }
            if waiting.is_asking && situation.delegation.not_sent.contains(&waiting.alert) {
                waiting.pause(situation);
            }
            if waiting.is_asking {
                return true;
            }

            if waiting.has_expired(situation) {
                return false;
            }
            let may_send_ourselves = waiting.may_be_sent_by_us(situation);
            if may_send_ourselves || !contacts.contains(&waiting.alert.contact) {
                let condition = waiting.condition.as_deref();
                outbox.put_back(condition, waiting.message.clone(), &waiting.other_contacts);
                return false;
            }
            true
        });
    }

    /// Drops the alarm about a condition that has ended. One that reports a single event stays.
    pub(super) fn end_condition(&mut self, key: &str, is_single_event: bool) {
        self.0.retain_mut(|waiting| {
            if waiting.condition.as_deref() != Some(key) {
                return true;
            }
            waiting.condition = None;
            is_single_event
        });
    }

    /// Begins the attempts that are due: one for a notice, and one for any other alert. The alarms of
    /// the `doubted` conditions wait.
    pub(super) fn begin_attempts(&mut self, now: Monotonic, doubted: &[String]) {
        for is_notice in [false, true] {
            let mut of_kind: Vec<&mut Waiting> = self
                .0
                .iter_mut()
                .filter(|waiting| waiting.alert.is_notice() == is_notice)
                .collect();
            if of_kind.iter().any(|waiting| waiting.is_asking) {
                continue;
            }
            if let Some(next) = of_kind.iter_mut().find(|waiting| waiting.is_due(now, doubted)) {
                next.is_asking = true;
            }
        }
    }
}

impl Waiting {
    fn is_due(&self, now: Monotonic, doubted: &[String]) -> bool {
        let is_doubted = self.condition.as_ref().is_some_and(|key| doubted.contains(key));
        now >= self.next_attempt_at && !is_doubted
    }

    fn has_expired(&self, situation: &Situation) -> bool {
        let is_test = self.message.event == Event::Test;
        let expiry_seconds = if is_test { TEST_EXPIRY_SECONDS } else { PAST_EXPIRY_SECONDS };
        let age_seconds = (situation.facts.time.0 / 1000).saturating_sub(self.message.at);
        self.condition.is_none() && self.pause_seconds > 0 && age_seconds >= expiry_seconds
    }

    fn may_be_sent_by_us(&self, situation: &Situation) -> bool {
        let has_paused = self.pause_seconds > 0 && situation.now >= self.next_attempt_at;
        has_paused && !situation.lacks_means(&self.alert.contact)
    }

    fn pause(&mut self, situation: &Situation) {
        let (shortest_ms, longest_ms) = RETRY_MS;
        self.is_asking = false;
        self.pause_seconds = if situation.lacks_means(&self.alert.contact) {
            (2 * self.pause_seconds).clamp(shortest_ms / 1000, longest_ms / 1000)
        } else {
            SERVICE_DOWN_PAUSE_SECONDS
        };

        // All boards see a notice with the same seal, and must not ask again at the same moment.
        let spread = hash("pause", &[self.alert.contact.as_str().as_bytes()]).leading_u64();
        let jitter_seconds = spread % (self.pause_seconds / 2);
        self.next_attempt_at = situation.now.plus((self.pause_seconds + jitter_seconds) * 1000);
    }
}
