//! Sends each message to all contacts of its owner.
//!
//! A source offers a message until it is sent. If that meant "to both contacts", a broken contact
//! would block the other, or have it get the message again and again. So a message counts as sent
//! when one contact has it. The copy for the other is then *owed*: it is kept here, and retried.

use hypernode_core::types::clock::{DAY_MS, Monotonic, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::watch::Delivery;
use hypernode_node::api_types::OwnerDocument;
use serde::{Deserialize, Serialize};

use super::message::{Envelope, Source};
use super::queue::{AlertQueue, Attempt};
use super::wording::Wording;

/// The most copies that are owed to one contact. The oldest are dropped, so the latest news stays.
const OWED_PER_CONTACT_MAX: usize = 20;
/// A copy that is this late says so. Another board may have sent newer news meanwhile.
const LATE_AFTER_MS: u64 = 5 * 60_000;
/// We give up on a contact of another owner after this time.
const FOREIGN_EXPIRY_MS: u64 = 7 * DAY_MS;

/// The copies that have not arrived yet. The times called `now` are those of [`AlertQueue`].
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Copies {
    /// With the time at which the other contact got the message, the oldest first.
    owed: Vec<(Timestamp, Envelope)>,
    /// The copies of messages that no contact has yet. One copy of each is in the queue.
    #[serde(skip)]
    undecided: Vec<Envelope>,
}

impl Copies {
    /// Queues a copy of a message for each of `contacts`. If there are none, it goes to the
    /// envelope's own contact. Returns whether some copy was accepted.
    pub(crate) fn offer(
        &mut self,
        now: Monotonic,
        queue: &mut AlertQueue,
        envelope: Envelope,
        contacts: &[Contact],
    ) -> bool {
        if queue.has_source(envelope.source) {
            return false;
        }
        let mut copies: Vec<Envelope> = contacts
            .iter()
            .map(|to| Envelope { contact: Some(to.clone()), ..envelope.clone() })
            .collect();
        if contacts.is_empty() {
            copies.push(envelope);
        }

        let mut is_accepted = false;
        for copy in &copies {
            // A copy must not overtake an older one that is still owed to the same contact.
            if self.owed.iter().any(|(_, owed)| owed.has_same_destination(copy)) {
                continue;
            }
            let is_queued = queue.offer(now, copy.clone());
            if is_queued {
                is_accepted = true;
            }
        }
        if is_accepted {
            self.undecided.extend(copies);
        }
        is_accepted
    }

    /// Notes how an attempt has ended. Returns the sources whose messages now count as sent or
    /// failed, and which of the two it is.
    pub(crate) fn finish(
        &mut self,
        now: Monotonic,
        time: Timestamp,
        queue: &mut AlertQueue,
        attempt: Attempt,
    ) -> (Vec<Source>, Delivery) {
        let (ended, delivery) = queue.finish(now, attempt);
        let is_sent = delivery == Delivery::Sent;
        let mut decided = Vec::new();
        for envelope in ended {
            let source = envelope.source;
            if let Source::Owed(_) = source {
                if is_sent {
                    self.owed.retain(|(_, owed)| owed.source != source);
                }
            } else if is_sent || !queue.has_source(source) {
                for copy in std::mem::take(&mut self.undecided) {
                    if copy.source != source {
                        self.undecided.push(copy);
                    } else if is_sent && copy.contact != envelope.contact {
                        let owed_source = queue.mark_as_owed(&copy);
                        self.owe(time, Envelope { source: owed_source, ..copy });
                    }
                }
                decided.push(source);
            }
        }
        (decided, delivery)
    }

    /// Offers the oldest copy for each contact, and drops those for contacts that were given up.
    pub(crate) fn retry(
        &mut self,
        now: Monotonic,
        time: Timestamp,
        queue: &mut AlertQueue,
        owners: &[OwnerDocument],
    ) {
        let mut offered: Vec<Envelope> = Vec::new();
        self.owed.retain_mut(|(since, copy)| {
            let Some(owner) = copy.find_owner(owners) else { return false };
            if !copy.contact.as_ref().is_some_and(|contact| owner.contacts.contains(contact)) {
                return false;
            }

            if !offered.iter().any(|other| other.has_same_destination(copy)) {
                if !matches!(copy.source, Source::Owed(_)) {
                    // The copy was read from the file, which keeps no sources.
                    copy.source = queue.mark_as_owed(copy);
                }
                let mut copy = copy.clone();
                if time.since(*since) >= LATE_AFTER_MS {
                    let since = Wording::for_owner(owner).time(*since);
                    copy.message.text += &format!(" (This message is late. It is from {since}.)");
                }
                offered.push(copy);
            }
            owner.own || time.since(*since) < FOREIGN_EXPIRY_MS
        });
        for copy in offered {
            queue.offer(now, copy);
        }
    }

    /// Gives up the copies for a contact of our own owner.
    pub(crate) fn give_up(&mut self, contact: &Contact) {
        self.owed
            .retain(|(_, copy)| copy.recipient.is_some() || copy.contact.as_ref() != Some(contact));
    }

    fn owe(&mut self, time: Timestamp, copy: Envelope) {
        let mut newest_first = (0..self.owed.len())
            .rev()
            .filter(|index| self.owed[*index].1.has_same_destination(&copy));
        if let Some(oldest) = newest_first.nth(OWED_PER_CONTACT_MAX - 1) {
            self.owed.remove(oldest);
        }
        self.owed.push((time, copy));
    }
}
