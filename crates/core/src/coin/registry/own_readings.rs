//! Makes readings of our own PoW ledger, and serves them to the nodes that take us for a reader
//! (`docs/protocol.md` §25).
//!
//! Any operator may name any node as a reader, so every peer is served.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::ledger::{LedgerFollower, RegistryLookup};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::checkpoint::{Registered, registry_digest};
use crate::types::clock::Round;
use crate::types::hash::Hash;
use crate::types::message::PeerMessage;
use crate::types::message::compact::{CompactMessage, RegistryChanges};
use crate::types::message::reading::{
    READING_ROUNDS, REGISTRY_PART_ENTRIES, Reading, ReadingMessage,
};

/// A registry is charged at this many times its size, since an honest peer rarely needs one.
const REGISTRY_COST_FACTOR: u64 = 2;
/// What the comparison of two registries is charged, which is also the most that its result takes.
const CHANGES_COST_BYTES: u64 = 64 * 1024;

/// Our readings, and who wants to hear of them.
#[derive(Default)]
pub(crate) struct OwnReadings {
    /// The readings of [`reading_rounds`], each with its registry.
    by_round: BTreeMap<Round, (Reading, Rc<Vec<Registered>>)>,
    /// The round and the ledger's revision at the last update.
    updated_for: Option<(Round, u64)>,
    /// Whether the ledger gave a reading at the last update. A ledger that is being replaced gives
    /// none, and afterwards all readings are made again.
    is_ledger_same: bool,
    /// The connected peers that have subscribed.
    subscribers: BTreeSet<PeerId>,
}

/// The rounds whose readings matter in the round `present`, the newest first.
pub(super) fn reading_rounds(present: Round) -> impl Iterator<Item = Round> {
    (0..=present.next().0).rev().take(READING_ROUNDS).map(Round)
}

pub(super) fn send(ctx: &mut EventContext, peers: Vec<PeerId>, message: ReadingMessage) {
    ctx.out.broadcast(peers, PeerMessage::Reading(message));
}

impl OwnReadings {
    pub(crate) fn get(&self, round: Round) -> Option<&Reading> {
        self.by_round.get(&round).map(|(reading, _)| reading)
    }

    pub(crate) fn all(&self) -> Vec<Reading> {
        self.by_round.values().map(|(reading, _)| *reading).collect()
    }

    /// The registry with this digest, if one of our readings has it.
    pub(crate) fn registry(&self, digest: &Hash) -> Option<&Rc<Vec<Registered>>> {
        let (_, registry) =
            self.by_round.values().find(|(reading, _)| reading.registry == *digest)?;
        Some(registry)
    }

    /// Renews the readings if the round or the ledger has moved on, and tells the subscribers.
    /// Returns whether they have changed. A reading stays while the ledger is locked or rolls back.
    pub(crate) fn update(
        &mut self,
        ctx: &mut EventContext,
        ledger: &LedgerFollower,
        present: Round,
    ) -> bool {
        let current = (present, ledger.revision());
        if self.updated_for == Some(current) {
            return false;
        }
        self.updated_for = Some(current);

        let before = self.all();
        self.by_round.retain(|round, _| reading_rounds(present).any(|wanted| wanted == *round));
        for round in reading_rounds(present) {
            self.read(ledger, round);
        }
        self.is_ledger_same =
            reading_rounds(present).any(|round| ledger.cutoff_height(round).is_some());

        let has_changed = self.all() != before;
        if has_changed {
            let subscribers = self.subscribers.iter().copied().collect();
            send(ctx, subscribers, ReadingMessage::Readings(self.all()));
        }
        has_changed
    }

    pub(crate) fn subscribe(&mut self, ctx: &mut EventContext, peer: PeerId) {
        self.subscribers.insert(peer);
        send(ctx, vec![peer], ReadingMessage::Readings(self.all()));
    }

    /// Sends a registry in parts. If our readings have changed since the peer asked, it gets
    /// nothing, and learns from them what to ask for.
    pub(crate) fn serve_registry(
        &self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        to: PeerId,
        digest: Hash,
    ) {
        let Some(registry) = self.registry(&digest) else { return };
        let sent_before = ctx.out.count();
        let mut rest = registry.as_slice();
        loop {
            let (part, later) = rest.split_at(rest.len().min(REGISTRY_PART_ENTRIES));
            let entries = part.to_vec();
            let is_last = later.is_empty();
            send(ctx, vec![to], ReadingMessage::RegistryPart { digest, entries, is_last });
            if is_last {
                break;
            }
            rest = later;
        }
        peers.charge(ctx, to, REGISTRY_COST_FACTOR * ctx.out.frame_bytes_from_output(sent_before));
    }

    /// Sends what turns the registry `old` into the one with this digest. If that is much, or we do not
    /// hold the old one, the peer gets the whole registry.
    pub(crate) fn serve_changes(
        &self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        to: PeerId,
        digest: Hash,
        old: Option<&[Registered]>,
    ) {
        let Some(new) = self.registry(&digest) else { return };
        let changes = old.map(|old| RegistryChanges::between(old, new));
        let Some(changes) = changes.filter(RegistryChanges::fit_into_a_frame) else {
            self.serve_registry(ctx, peers, to, digest);
            return;
        };

        let answer = CompactMessage::Changes { registry: digest, changes };
        ctx.out.send(to, PeerMessage::Compact(answer));
        peers.charge(ctx, to, CHANGES_COST_BYTES);
    }

    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        self.subscribers.remove(&peer);
    }

    fn read(&mut self, ledger: &LedgerFollower, round: Round) {
        let Some(height) = ledger.cutoff_height(round) else { return };
        let block = ledger.block_id(height);
        let is_known =
            self.get(round).is_some_and(|known| known.height == height && known.block == block);
        if is_known && self.is_ledger_same {
            return;
        }
        let RegistryLookup::Found(registry) = ledger.registry_of(round) else { return };
        let digest = registry_digest(&registry);
        let reading = Reading { round, height, block, registry: digest };
        // Most rounds have the same registry, and share one copy of it.
        let registry = self.registry(&digest).cloned().unwrap_or(registry);
        self.by_round.insert(round, (reading, registry));
    }
}
