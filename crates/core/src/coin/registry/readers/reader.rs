//! Our dealings with one reader: its readings, our subscription, and the registry that it sends.

use std::collections::BTreeMap;

use crate::coin::registry::own_readings::send;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::registry_status::{ReaderState, ReaderStatus};
use crate::p2p::peers::Peers;
use crate::rules::registry::WEIGHT_MAX;
use crate::types::checkpoint::{REGISTRY_MAX, Registered, registry_digest};
use crate::types::clock::{Monotonic, Round};
use crate::types::hash::Hash;
use crate::types::message::PeerMessage;
use crate::types::message::compact::{CompactMessage, RegistryChanges};
use crate::types::message::reading::{Reading, ReadingMessage};
use crate::types::network::LedgerReader;

pub(super) struct Reader {
    pub(super) named: LedgerReader,
    /// When we last knew that `readings` were the reader's newest.
    pub(super) last_contact: Option<(Round, Monotonic)>,
    readings: Vec<Reading>,
    subscription: Option<Subscription>,
}

/// What we have asked of a reader over its present connection.
struct Subscription {
    peer: PeerId,
    is_answered: bool,
    /// The digest of the newest registry that we lack and the reader names.
    wanted: Option<Hash>,
    /// Whether we have asked for that registry.
    is_asked: bool,
    /// Whether the changes that it has sent did not give that registry.
    have_changes_failed: bool,
    /// Its entries so far. `None` until we ask, and once all have come.
    entries: Option<Vec<Registered>>,
}

impl Reader {
    pub(super) fn new(named: LedgerReader) -> Reader {
        Reader { named, last_contact: None, readings: Vec::new(), subscription: None }
    }

    pub(super) fn peer(&self) -> Option<PeerId> {
        self.subscription.as_ref().map(|subscription| subscription.peer)
    }

    pub(super) fn digest_of(&self, round: Round) -> Option<Hash> {
        self.readings.iter().find(|reading| reading.round == round).map(|reading| reading.registry)
    }

    pub(super) fn is_sending_registry(&self) -> bool {
        self.subscription.as_ref().is_some_and(|subscription| subscription.entries.is_some())
    }

    /// Whether the reader names a registry that we lack, and has not been asked for it.
    pub(super) fn may_be_asked(&self) -> bool {
        self.subscription
            .as_ref()
            .is_some_and(|subscription| subscription.wanted.is_some() && !subscription.is_asked)
    }

    /// Subscribes on each new connection with the reader, and notes that the contact lasts.
    pub(super) fn track_connection(&mut self, ctx: &mut EventContext, peers: &Peers, round: Round) {
        let peer = peers.connection_with(&self.named.key).map(|peer| peer.id);
        if peer != self.peer() {
            send(ctx, Vec::from_iter(peer), ReadingMessage::Subscribe);
            self.subscription = peer.map(|peer| Subscription {
                peer,
                is_answered: false,
                wanted: None,
                is_asked: false,
                have_changes_failed: false,
                entries: None,
            });
        }
        let is_answered =
            self.subscription.as_ref().is_some_and(|subscription| subscription.is_answered);
        if is_answered || self.named.key == peers.own_key() {
            self.last_contact = Some((round, ctx.now.mono));
        }
    }

    pub(super) fn on_readings(&mut self, readings: &[Reading]) {
        // A reader that has just restarted knows nothing yet, which does not refute what it said.
        if !readings.is_empty() {
            self.readings = readings.to_vec();
        }
        if let Some(subscription) = &mut self.subscription {
            subscription.is_answered = true;
        }
    }

    /// Notes the first of the `missing` registries that this reader has.
    pub(super) fn choose_registry(&mut self, missing: &[Hash]) {
        let Some(subscription) = &mut self.subscription else { return };
        if !subscription.is_answered {
            return;
        }

        let wanted = missing
            .iter()
            .copied()
            .find(|digest| self.readings.iter().any(|reading| reading.registry == *digest));
        if wanted != subscription.wanted {
            subscription.wanted = wanted;
            subscription.is_asked = false;
            subscription.have_changes_failed = false;
            subscription.entries = None;
        }
    }

    /// Asks for the wanted registry. At first a reader is asked only how it differs from `held`.
    pub(super) fn ask_for_registry(&mut self, ctx: &mut EventContext, held: Hash) {
        let Some(subscription) = &mut self.subscription else { return };
        let Some(digest) = subscription.wanted else { return };
        subscription.is_asked = true;
        subscription.entries = Some(Vec::new());

        let to = vec![subscription.peer];
        if !subscription.have_changes_failed {
            let request = CompactMessage::WantChanges { registry: digest, since: held };
            ctx.out.broadcast(to, PeerMessage::Compact(request));
        } else {
            send(ctx, to, ReadingMessage::WantRegistry(digest));
        }
    }

    /// Applies the changes that we have asked for to the `sealed` registry. Returns the result if it is
    /// right. If it is not, a seal may have replaced the registry for which we asked, so this reader
    /// may be asked once more, for all of it.
    pub(super) fn on_changes(
        &mut self,
        digest: Hash,
        changes: &RegistryChanges,
        sealed: &[Registered],
    ) -> Option<Vec<Registered>> {
        let subscription = self.subscription_for(digest)?;
        subscription.entries.take()?;

        let whole = changes.apply_to(sealed);
        if is_right(&whole, digest) {
            return Some(whole);
        }
        if !subscription.have_changes_failed {
            subscription.have_changes_failed = true;
            subscription.is_asked = false;
        }
        None
    }

    /// Collects a part of the registry that we have asked for. Returns the registry when it is
    /// complete and right.
    pub(super) fn on_registry_part(
        &mut self,
        digest: Hash,
        part: &[Registered],
        is_last: bool,
    ) -> Option<Vec<Registered>> {
        let subscription = self.subscription_for(digest)?;
        subscription.entries.as_mut()?.extend_from_slice(part);
        let whole =
            subscription.entries.take_if(|entries| is_last || entries.len() > REGISTRY_MAX)?;
        is_right(&whole, digest).then_some(whole)
    }

    /// The subscription, if the registry with this digest is the one that we want from it.
    fn subscription_for(&mut self, digest: Hash) -> Option<&mut Subscription> {
        self.subscription.as_mut().filter(|subscription| subscription.wanted == Some(digest))
    }

    pub(super) fn status(&self, present: Round, agreed: &BTreeMap<Round, Hash>) -> ReaderStatus {
        let newest = self.readings.iter().max_by_key(|reading| reading.round);
        let agrees = [present.next(), present]
            .into_iter()
            .find_map(|round| Some(self.digest_of(round)? == *agreed.get(&round)?));
        let is_silent = self.last_contact.is_none_or(|(round, _)| round.next() < present);
        let state = match agrees {
            _ if is_silent => ReaderState::Silent,
            Some(true) => ReaderState::Agrees,
            Some(false) => ReaderState::Differs,
            None if newest.is_none_or(|reading| reading.round < present) => ReaderState::Behind,
            None => ReaderState::Unconfirmed,
        };
        ReaderStatus {
            key: self.named.key,
            host: self.named.host.to_string(),
            state,
            round: newest.map(|reading| reading.round),
            height: newest.map(|reading| reading.height),
            block: newest.and_then(|reading| reading.block),
        }
    }
}

/// Whether a registry is well formed, and has this digest.
fn is_right(registry: &[Registered], digest: Hash) -> bool {
    is_well_formed(registry) && registry_digest(registry) == digest
}

/// Whether a ledger could yield this registry. The rules rely on that, whatever readers agree on.
fn is_well_formed(registry: &[Registered]) -> bool {
    registry.len() <= REGISTRY_MAX
        && registry.is_sorted_by(|one, next| one.address < next.address)
        && registry
            .iter()
            .all(|entry| entry.name.is_none() && (1..=WEIGHT_MAX).contains(&entry.weight))
}
