//! Asks our readers, one after the other, to send an alert to our owner.

use std::collections::VecDeque;

use super::ANSWER_MS_MAX;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::clock::Monotonic;
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::delegation::{DelegatedAlert, DelegationMessage};
use crate::types::version::FIRST_WITH_DELEGATION;

/// The most alerts that are on their way: a notice, which may be declined for days, and one other.
pub(super) const ALERTS_MAX: usize = 2;
/// How long we try to connect with a reader.
const DIAL_MS_MAX: u64 = 30_000;

/// The alerts that our client wants the readers to send.
pub struct Asking {
    own_key: PublicKey,
    attempts: Vec<Attempt>,
}

/// How an attempt has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Sent,
    /// Each reader was tried once. Our client decides when to try again.
    NotSent,
}

/// One pass through our readers with one alert.
struct Attempt {
    alert: DelegatedAlert,
    id: Hash,
    /// The reader whose turn it is, and those after it. Empty once the attempt has ended.
    readers: VecDeque<PublicKey>,
    /// The connection on which the current reader has got the request.
    asked_on: Option<PeerId>,
    /// When the current reader's turn ends.
    turn_ends_at: Monotonic,
    is_sent: bool,
}

impl Asking {
    pub(super) fn new(own_key: PublicKey) -> Asking {
        Asking { own_key, attempts: Vec::new() }
    }

    /// Begins an attempt for each alert that is new, and forgets those that are no longer wanted.
    pub(super) fn set_wanted(
        &mut self,
        now: Monotonic,
        wanted: &[DelegatedAlert],
        readers: &[PublicKey],
    ) {
        self.attempts.retain(|attempt| wanted.contains(&attempt.alert));

        for alert in wanted {
            let is_new = self.attempts.iter().all(|attempt| attempt.alert != *alert);
            if is_new && alert.is_well_formed() && self.attempts.len() < ALERTS_MAX {
                self.attempts.push(Attempt {
                    alert: alert.clone(),
                    id: alert.id(&self.own_key),
                    readers: readers.iter().copied().collect(),
                    asked_on: None,
                    turn_ends_at: now.plus(DIAL_MS_MAX),
                    is_sent: false,
                });
            }
        }
    }

    /// The attempts that have ended.
    pub fn outcomes(&self) -> impl Iterator<Item = (&DelegatedAlert, Outcome)> {
        self.attempts.iter().filter_map(|attempt| Some((&attempt.alert, attempt.outcome()?)))
    }

    /// The readers with which we must be connected now.
    pub(crate) fn readers_to_visit(&self) -> impl Iterator<Item = &PublicKey> {
        self.attempts.iter().filter_map(|attempt| attempt.readers.front())
    }

    /// When the next turn ends.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        let open = self.attempts.iter().filter(|attempt| attempt.outcome().is_none());
        open.map(|attempt| attempt.turn_ends_at).min()
    }

    /// Sends the requests whose readers have connected, and passes over readers that do not answer.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext, peers: &Peers) {
        for attempt in &mut self.attempts {
            attempt.advance(ctx, peers);
        }
    }

    pub(super) fn on_sent(&mut self, id: &Hash) {
        if let Some(attempt) = self.find(id) {
            attempt.is_sent = true;
            attempt.readers.clear();
        }
    }

    pub(super) fn on_declined(&mut self, now: Monotonic, id: &Hash, reader: &PublicKey) {
        let Some(attempt) = self.find(id) else { return };
        if attempt.readers.front() == Some(reader) {
            attempt.end_turn(now);
        }
    }

    fn find(&mut self, id: &Hash) -> Option<&mut Attempt> {
        self.attempts.iter_mut().find(|attempt| attempt.id == *id)
    }
}

impl Attempt {
    fn outcome(&self) -> Option<Outcome> {
        if self.is_sent {
            Some(Outcome::Sent)
        } else if self.readers.is_empty() {
            Some(Outcome::NotSent)
        } else {
            None
        }
    }

    fn advance(&mut self, ctx: &mut EventContext, peers: &Peers) {
        let now = ctx.now.mono;
        if now >= self.turn_ends_at {
            self.end_turn(now);
        }

        while let Some(reader) = self.readers.front() {
            let Some(peer) = peers.connection_with(reader) else { return };
            if peer.version < Some(FIRST_WITH_DELEGATION) {
                self.end_turn(now);
                continue;
            }

            // On a new connection we ask again, since the answer may have been lost with the old one.
            if self.asked_on != Some(peer.id) {
                let request = DelegationMessage::Request(self.alert.clone());
                ctx.out.send(peer.id, PeerMessage::Delegation(request));
                if self.asked_on.is_none() {
                    self.turn_ends_at = now.plus(ANSWER_MS_MAX);
                }
                self.asked_on = Some(peer.id);
            }
            return;
        }
    }

    fn end_turn(&mut self, now: Monotonic) {
        self.readers.pop_front();
        self.asked_on = None;
        self.turn_ends_at = now.plus(DIAL_MS_MAX);
    }
}
