//! The one queue for all messages. It keeps each contact's messages in order, so that "up again"
//! cannot overtake "down", and sends to different contacts at the same time. It also remembers what
//! has failed, to space out retries and for `status`.
//!
//! A message leaves the queue after one attempt, and its [`Source`] offers it again if that has
//! failed. Only the source knows whether it is still true, or whether another board has sent it.

use hypernode_core::homes::alert_limits::{MONITOR_RETRY_MS, RETRY_MS, SEND_MS_MAX};
use hypernode_core::types::clock::{DAY_MS, Monotonic};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::watch::{Delivery, SendingReport};
use hypernode_node::api_types::OwnerDocument;

use super::delivery::SendResult;
use super::message::{Envelope, Source};
use super::quota::Quota;
use super::sender::summarise_error;

/// The most messages to our own owner that wait or are being sent. Messages to all other owners
/// together have a second limit of this size.
pub const QUEUED_MAX: usize = 32;
/// The most members with undelivered messages that are reported to the node.
const FAILURES_REPORTED_MAX: usize = 64;
/// Our own attempts at a contact keep failing once their pause has grown to this, after seven minutes.
const KEEPS_FAILING_DELAY_MS: u64 = 8 * 60_000;

/// An attempt to send that has ended.
pub type Attempt = (Envelope, SendResult);

/// The messages that are on their way.
pub(crate) struct AlertQueue {
    pub quota: Quota,
    /// Messages in their order of arrival. The first for each contact is being sent.
    queued: Vec<Envelope>,
    /// The queued messages whose turn has come, and that nobody has begun to send.
    released: Vec<Envelope>,
    /// At most one for each contact and source, the newest last. They are not saved, so whoever
    /// has repaired something can restart the command to retry at once.
    failures: Vec<FailedAttempt>,
    /// How many copies have been marked as owed.
    owed_count: u64,
}

struct FailedAttempt {
    envelope: Envelope,
    why: String,
    at: Monotonic,
    retry_delay_ms: u64,
}

impl AlertQueue {
    pub(crate) fn new(quota: Quota) -> AlertQueue {
        AlertQueue {
            quota,
            queued: Vec::new(),
            released: Vec::new(),
            failures: Vec::new(),
            owed_count: 0,
        }
    }

    /// Whether the message may be sent now. Monitors offer theirs only once, and time their own
    /// retries. Other sources ask at each poll, and so need not wait here while their news ages.
    fn accepts(&self, now: Monotonic, new: &Envelope) -> bool {
        let is_for_other_owner = new.recipient.is_some();
        let alike =
            self.queued.iter().filter(|queued| queued.recipient.is_some() == is_for_other_owner);
        if alike.count() >= QUEUED_MAX {
            return false;
        }
        if matches!(new.source, Source::Monitors(_)) {
            return true;
        }

        let is_pausing =
            self.failures.iter().any(|failure| failure.concerns(new) && failure.is_pausing(now, 0));
        self.first_for(new).is_none() && !is_pausing
    }

    /// Queues a message if it is accepted, and returns whether it was.
    pub(crate) fn offer(&mut self, now: Monotonic, envelope: Envelope) -> bool {
        if !self.accepts(now, &envelope) {
            return false;
        }
        let is_within_quota = self.quota.take(now, &envelope);
        if !is_within_quota {
            return false;
        }

        if self.first_for(&envelope).is_none() {
            self.released.push(envelope.clone());
        }
        self.queued.push(envelope);
        true
    }

    /// The messages to send now. The caller must pass each attempt to [`Self::finish`].
    pub(crate) fn take_released(&mut self) -> Vec<Envelope> {
        std::mem::take(&mut self.released)
    }

    /// Whether our messages to this contact of our own owner have failed several times in a row.
    pub(crate) fn keeps_failing(&self, contact: &Contact) -> bool {
        self.failures.iter().any(|failure| {
            failure.envelope.recipient.is_none()
                && failure.envelope.contact.as_ref() == Some(contact)
                && failure.retry_delay_ms >= KEEPS_FAILING_DELAY_MS
        })
    }

    /// Notes how an attempt has ended. Returns the messages that leave the queue, and their fate.
    pub(crate) fn finish(&mut self, now: Monotonic, attempt: Attempt) -> (Vec<Envelope>, Delivery) {
        let (envelope, result) = attempt;
        // The source may have changed meanwhile.
        let envelope = self.first_for(&envelope).cloned().unwrap_or(envelope);

        let delivery = match result {
            Ok(()) => {
                self.failures.retain(|failure| !failure.envelope.has_same_destination(&envelope));
                Delivery::Sent
            }
            Err(error) if error.needs_contact && envelope.contact.is_none() => Delivery::NoContact,
            Err(error) => {
                self.record_failure(now, &envelope, error.why);
                Delivery::Failed
            }
        };

        // The messages behind a failed one fail too. If our line is dead they may be false, and
        // must not slip out when it returns.
        let leaving = self.queued.extract_if(.., |queued| {
            queued.has_same_destination(&envelope)
                && (queued.source == envelope.source || delivery != Delivery::Sent)
        });
        let ended: Vec<Envelope> = leaving.collect();
        if delivery != Delivery::Sent {
            for unsent in &ended {
                self.quota.refund(unsent);
            }
        }

        if let Some(next) = self.first_for(&envelope) {
            self.released.push(next.clone());
        }
        (ended, delivery)
    }

    /// Whether a message of this source waits or is being sent.
    pub(super) fn has_source(&self, source: Source) -> bool {
        self.queued.iter().any(|queued| queued.source == source)
    }

    /// Gives a copy a new [`Source::Owed`], since its original source no longer waits for it, and
    /// returns the new source.
    pub(super) fn mark_as_owed(&mut self, copy: &Envelope) -> Source {
        self.owed_count += 1;
        let source = Source::Owed(self.owed_count);
        let failed = self.failures.iter_mut().map(|failure| &mut failure.envelope);
        for envelope in self.queued.iter_mut().chain(failed) {
            if envelope.has_same_destination(copy) && envelope.source == copy.source {
                envelope.source = source;
            }
        }
        source
    }

    /// Lets every message be tried again at once, since a cause of failures has ended.
    pub(crate) fn forget_failures(&mut self) {
        self.failures.clear();
    }

    /// Forgets the failures at contacts that their owners have replaced. The node would otherwise go
    /// on saying that we cannot reach those owners.
    pub(crate) fn forget_former_contacts(&mut self, owners: &[OwnerDocument]) {
        self.failures.retain(|FailedAttempt { envelope, .. }| {
            let Some(owner) = envelope.find_owner(owners) else { return true };
            envelope.contact.as_ref().is_none_or(|contact| owner.contacts.contains(contact))
        });
    }

    /// Tells the node what has failed. The caller knows which kinds of message we can send.
    pub(crate) fn report(
        &mut self,
        now: Monotonic,
        is_outbox_empty: bool,
        own_contacts: &[Contact],
    ) -> SendingReport {
        self.failures.retain(|failure| match failure.envelope.source {
            Source::Outbox => !is_outbox_empty,
            // The member needs to know for a while, so that it chooses another watcher.
            Source::Notice(..) => failure.is_pausing(now, DAY_MS),
            // If no retry has ended by then, the message is no longer needed.
            Source::Monitors(_) | Source::Delegated { .. } | Source::Owed(_) => {
                failure.is_pausing(now, 2 * SEND_MS_MAX)
            }
        });
        // A failure to reach our own owner is reported first, and otherwise the newest.
        let failure =
            self.failures.iter().max_by_key(|failure| failure.envelope.recipient.is_none());
        let failed = self.failures.iter().filter_map(|failure| match failure.envelope.source {
            Source::Notice(member, _) => Some(member),
            Source::Outbox | Source::Monitors(_) | Source::Delegated { .. } | Source::Owed(_) => {
                None
            }
        });
        SendingReport {
            mail: true,
            pages: true,
            failed: failed.take(FAILURES_REPORTED_MAX).collect(),
            error: failure.map(|FailedAttempt { envelope, why, .. }| {
                let to =
                    if envelope.recipient.is_none() { envelope.contact.as_ref() } else { None };
                describe_failure(why, to, own_contacts)
            }),
        }
    }

    fn first_for(&self, like: &Envelope) -> Option<&Envelope> {
        self.queued.iter().find(|queued| queued.has_same_destination(like))
    }

    fn record_failure(&mut self, at: Monotonic, envelope: &Envelope, mut why: String) {
        let Envelope { recipient, source, .. } = envelope;
        if let Some(member) = recipient {
            why = format!("to the owner of {member}: {why}");
        }
        let previous = self.failures.iter().position(|failure| failure.concerns(envelope));
        let last_delay_ms = match previous {
            Some(index) => self.failures.remove(index).retry_delay_ms,
            None => 0,
        };
        let (min, max) = if matches!(source, Source::Monitors(_) | Source::Owed(_)) {
            MONITOR_RETRY_MS
        } else {
            RETRY_MS
        };
        let retry_delay_ms = (2 * last_delay_ms).clamp(min, max);
        self.failures.push(FailedAttempt { envelope: envelope.clone(), why, at, retry_delay_ms });
    }
}

/// The error for the node. If our owner has two contacts, it says which of them has failed.
pub(crate) fn describe_failure(
    why: &str,
    to: Option<&Contact>,
    own_contacts: &[Contact],
) -> String {
    let prefix = match own_contacts {
        [first, _] if to == Some(first) => "to your first contact: ",
        [_, second] if to == Some(second) => "to your second contact: ",
        _ => "",
    };
    summarise_error(&format!("{prefix}{why}"))
}

impl FailedAttempt {
    fn concerns(&self, new: &Envelope) -> bool {
        // Monitors give each retry a new ticket.
        let is_retry = matches!(self.envelope.source, Source::Monitors(_))
            && matches!(new.source, Source::Monitors(_));
        self.envelope.has_same_destination(new) && (self.envelope.source == new.source || is_retry)
    }

    /// Whether the pause after the failure still lasts, if it is made longer by `extra_ms`.
    fn is_pausing(&self, now: Monotonic, extra_ms: u64) -> bool {
        (self.at..self.at.plus(self.retry_delay_ms + extra_ms)).contains(&now)
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::{Event, OwnerMessage};
    use super::*;

    #[test]
    fn failed_message_is_reported_and_tried_ever_more_seldom() {
        let mut queue = AlertQueue::new(Quota::default());
        let message =
            OwnerMessage { event: Event::CutOff, member: None, at: 7, text: String::new() };
        let mut tries = Vec::new();
        for now in 0..1_000 {
            if queue.offer(Monotonic::from_secs(now), Envelope::new(message.clone(), None)) {
                let envelope = queue.take_released().remove(0);
                queue.finish(
                    Monotonic::from_secs(now),
                    (envelope, Err("it is down".to_owned().into())),
                );
                tries.push(now);
            }
        }
        assert_eq!(tries, [0, 60, 180, 420, 900]);
        assert!(queue.report(Monotonic::from_secs(1_000), false, &[]).error.is_some());
        assert_eq!(queue.report(Monotonic::from_secs(1_000), true, &[]).error, None);
    }
}
