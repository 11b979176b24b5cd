//! Decides what is sent, to whom, and when.
//!
//! It reads no clock and sends nothing, so a model can run it in virtual time. Times called `now`
//! count from the start of the service, because the system clock may be set at any time.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_core::types::clock::{Monotonic, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::message::delegation::DelegationCall;
use hypernode_core::types::watch::{Delivery, Occasion};
use hypernode_node::api_types::{DelegationDocument, OwnerDocument, SentNotice, WatchRequest};

use super::condition::PollFindings;
use super::delegated::Situation;
use super::fixed_texts;
use super::memory::{FALLBACK_SILENT_MS, Memory};
use super::poller::PollRequest;
use super::rest::Rest;
use crate::alerts::message::{Envelope, OwnerMessage, Source};
use crate::alerts::queue::{AlertQueue, Attempt};

/// All that the watch service knows.
pub struct Dispatcher {
    /// `None` if messages are only printed.
    queue: Option<AlertQueue>,
    memory: Memory,
    /// The owners to whom we write, as the node last described them.
    owners: Vec<OwnerDocument>,
    /// What we have sent for other members since the present poll began.
    unreported: SentForOthers,
    /// What the present poll reports as sent. It is reported again unless the node answers.
    being_reported: SentForOthers,
    /// The contacts to which the readers would write for us. `None` unless the network is a coin's.
    served_contacts: Option<Vec<Contact>>,
    /// When the last outage of this home ended.
    home_back_at: Option<Timestamp>,
    /// Whether the node has started this service, because its owner runs none.
    is_fallback: bool,
    rest: Rest,
}

/// Messages to the owners of other members, of which the node must learn.
#[derive(Default)]
struct SentForOthers {
    as_watcher: Vec<SentNotice>,
    delegated: Vec<Hash>,
}

impl Dispatcher {
    /// Loads the saved state, if there is a `state_file`.
    pub fn new(
        sends_alerts: bool,
        state_file: Option<&Path>,
        is_fallback: bool,
    ) -> Result<Dispatcher, CommandError> {
        let memory = Memory::read(state_file)?;
        Ok(Dispatcher {
            queue: sends_alerts.then(|| AlertQueue::new(memory.quota.clone())),
            memory,
            owners: Vec::new(),
            unreported: SentForOthers::default(),
            being_reported: SentForOthers::default(),
            served_contacts: None,
            home_back_at: None,
            is_fallback,
            rest: Rest::default(),
        })
    }

    /// Takes the contacts of the configuration, in case the node is down from the start.
    pub(super) fn assume_contacts(&mut self, configured: Vec<Contact>) {
        let owner = &mut self.memory.owner;
        if !configured.iter().all(|contact| owner.contacts.contains(contact)) {
            owner.contacts = configured;
        }
    }

    pub(super) fn was_memory_lost(&self) -> bool {
        self.memory.was_lost
    }

    pub(super) fn knows_owners(&self) -> bool {
        !self.owners.is_empty()
    }

    /// Whether polls may be rare.
    pub fn is_resting(&self, now: Monotonic) -> bool {
        self.rest.is_on(now)
    }

    /// Whether the node must learn at once what we have sent. Otherwise another member would send
    /// the same message again.
    pub fn must_report(&self) -> bool {
        !self.unreported.as_watcher.is_empty() || !self.unreported.delegated.is_empty()
    }

    /// What the next poll tells the node.
    pub fn prepare_poll(&mut self, now: Monotonic) -> PollRequest {
        self.being_reported.as_watcher.append(&mut self.unreported.as_watcher);
        self.being_reported.delegated.append(&mut self.unreported.delegated);

        let own_contacts = self.memory.owner.contacts.clone();
        let is_outbox_empty = self.memory.outbox.is_empty();
        let delegation = DelegationCall {
            wanted: self.memory.delegated.wanted(),
            sent: self.being_reported.delegated.clone(),
        };
        let watch = WatchRequest {
            can_tell: self.queue.is_some(),
            sending: self
                .queue
                .as_mut()
                .map(|queue| queue.report(now, is_outbox_empty, &own_contacts)),
            sent: self.being_reported.as_watcher.clone(),
            delegation,
            is_fallback: self.is_fallback,
            ..WatchRequest::default()
        };
        PollRequest {
            now,
            is_resting: self.rest.is_on(now),
            watch,
            own_contacts,
            served_contacts: self.served_contacts.clone().unwrap_or_default(),
            has_untold_absence: self.memory.has_untold_absence(),
        }
    }

    /// Queues the messages that are due after a poll, and returns the new ones for our own owner.
    pub fn handle_findings(&mut self, now: Monotonic, facts: &PollFindings) -> Vec<OwnerMessage> {
        let has_new_contacts = self.memory.update_owner(facts);
        if has_new_contacts {
            self.memory.outbox.has_no_contact = false;
        }
        if facts.node_answered {
            self.being_reported = SentForOthers::default();
            self.served_contacts =
                facts.delegation.as_ref().map(|delegation| delegation.served_contacts.clone());
            self.update_queue(now, facts, has_new_contacts);
        }
        self.write_to_other_owners(now, facts);

        let mut messages = Vec::new();
        // A fallback speaks only to an owner who has set a contact.
        let has_contact = !self.memory.owner.contacts.is_empty();
        if !self.is_fallback || (has_contact && now >= Monotonic(FALLBACK_SILENT_MS)) {
            messages = self.memory.queue_alerts_for_changes(now, facts);
            if let Some(delegation) = &facts.delegation {
                self.delegate(now, facts, delegation);
            }
            self.notify_own_owner(now, facts.time);
        }

        self.memory.write();
        let is_delegating = !self.memory.delegated.wanted().is_empty();
        self.rest.update(now, facts, self.memory.outbox.len(), is_delegating);
        messages
    }

    /// The messages that must be sent now. Each must come back to [`Self::finish_attempt`].
    pub fn take_released(&mut self) -> Vec<Envelope> {
        self.queue.as_mut().map(AlertQueue::take_released).unwrap_or_default()
    }

    /// Notes how an attempt has ended. Returns the tickets of the monitors' alerts that this decides.
    pub fn finish_attempt(
        &mut self,
        now: Monotonic,
        time: Timestamp,
        attempt: Attempt,
    ) -> Vec<(u64, Delivery)> {
        let Some(queue) = &mut self.queue else { return Vec::new() };
        let (sources, delivery) = self.memory.copies.finish(now, time, queue, attempt);
        self.memory.quota = queue.quota.clone();

        let mut tickets = Vec::new();
        for source in sources {
            match source {
                Source::Outbox => self.memory.outbox.finish(time.0 / 1000, delivery),
                Source::Monitors(ticket) => tickets.push((ticket, delivery)),
                Source::Notice(public_key, event) if delivery == Delivery::Sent => {
                    self.unreported.as_watcher.push(SentNotice { public_key, event });
                }
                Source::Delegated { id, .. } if delivery == Delivery::Sent => {
                    self.unreported.delegated.push(id);
                }
                Source::Notice(..) | Source::Delegated { .. } | Source::Owed(_) => {}
            }
        }
        self.memory.write();
        tickets
    }

    /// Queues a message of the node for the contact that it names, and for its owner's second one.
    pub(super) fn offer(&mut self, now: Monotonic, mut envelope: Envelope) -> bool {
        let Some(queue) = &mut self.queue else { return false };

        let mut contacts = Vec::from_iter(envelope.contact.clone());
        if let Some(owner) = envelope.find_owner(&self.owners) {
            // A contact at home has had no alarm, and gets the report of the outage instead.
            let is_all_clear = matches!(envelope.source, Source::Notice(_, Occasion::Back));
            if let Some(second) = owner.contacts.get(1)
                && (second.is_public() || !is_all_clear)
            {
                contacts.push(second.clone());
            }
            contacts.dedup();
            envelope = envelope.with_board_name(owner);
        }
        self.memory.copies.offer(now, queue, envelope, &contacts)
    }

    fn update_queue(&mut self, now: Monotonic, facts: &PollFindings, has_new_contacts: bool) {
        let Some(queue) = &mut self.queue else { return };

        let back_at = facts.own_outages().last().map(|outage| outage.to);
        if back_at != self.home_back_at || has_new_contacts {
            self.home_back_at = back_at;
            queue.forget_failures();
        }
        if facts.is_public {
            queue.quota.advance_to(facts.time);
        }

        self.owners.clone_from(&facts.owners);
        queue.forget_former_contacts(&self.owners);
        self.memory.copies.retry(now, facts.time, queue, &self.owners);
    }

    /// Does what the node asks of us as a watcher, and what boards have delegated to us as a reader.
    fn write_to_other_owners(&mut self, now: Monotonic, facts: &PollFindings) {
        for envelope in self.memory.notice_timer.due(now, facts) {
            let mut sent = self.unreported.as_watcher.iter();
            if !sent.any(|sent| Source::Notice(sent.public_key, sent.event) == envelope.source) {
                self.offer(now, envelope);
            }
        }

        let (Some(queue), Some(delegation)) = (&mut self.queue, &facts.delegation) else { return };
        for request in &delegation.requests {
            if self.unreported.delegated.contains(&request.id) {
                continue;
            }
            if let Some(envelope) = fixed_texts::compose(request, facts) {
                self.memory.copies.offer(now, queue, envelope, &[]);
            }
        }
    }

    /// Hands to the readers what this board cannot send.
    fn delegate(&mut self, now: Monotonic, facts: &PollFindings, delegation: &DelegationDocument) {
        let Some(queue) = &self.queue else { return };

        // While we are cut off, our own failures say nothing about the contact.
        let mut failing = self.memory.owner.contacts.clone();
        failing.retain(|contact| facts.is_settled && queue.keeps_failing(contact));
        self.memory.delegate(&Situation { now, facts, delegation, failing });
    }

    fn notify_own_owner(&mut self, now: Monotonic, time: Timestamp) {
        let Memory { outbox, owner, muted_until, copies, doubted, .. } = &mut self.memory;
        let is_muted = muted_until.is_some_and(|until| time < until);

        let mut needs_no_sending = false;
        outbox.offer_next(time.0 / 1000, is_muted, doubted, |message, except| {
            let mut contacts = owner.contacts.clone();
            contacts.retain(|contact| !except.contains(contact));
            let is_told_by_others = contacts.is_empty() && !owner.contacts.is_empty();

            match &mut self.queue {
                Some(queue) if !is_told_by_others => {
                    let envelope = Envelope::new(message, None).with_board_name(owner);
                    copies.offer(now, queue, envelope, &contacts)
                }
                Some(_) | None => {
                    needs_no_sending = true;
                    true
                }
            }
        });
        if needs_no_sending {
            outbox.finish(time.0 / 1000, Delivery::Sent);
        }
    }
}
