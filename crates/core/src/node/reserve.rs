//! Keeps the last free space on the disk for ballots and seals (`docs/protocol/20-programs.md`).
//!
//! A node with a full disk signs nothing. So a member that filled the others' disks could not even
//! be voted out. Once the reserve is in use, a node therefore refuses new records of the member
//! that has stored most, and all new records once half of it is used.
//!
//! It is not enough to leave these records out of our own blocks, since the writer forges too. And
//! it would stop all seals if we only voted against such blocks, because the best chain would still
//! go through them. So a refusal has two stages:
//!
//! 1. We forge none of these records, and tell the connected members so.
//! 2. If the other voters cannot seal without those who refuse, the records could not become final
//!    anyway. Then every node that knows this stops forging them, whatever its own disk says. A
//!    slot later it also stops following blocks that have them, and so prepares none
//!    (`blocks/chain/declined.rs`). The slot lets honest blocks through that were already on their
//!    way.
//!
//! So a minority that is short of space delays no seal, and protects only its own blocks.

use std::collections::{BTreeMap, BTreeSet};

use super::replica::Replica;
use crate::contract::event::{DiskReserve, PeerId};
use crate::contract::event_context::EventContext;
use crate::records::index::RecordIndex;
use crate::records::stored_bytes::StoredBytes;
use crate::report::facts::{SpaceFacts, Writers};
use crate::rules::quorum::exceeds_two_thirds;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::relay::FULL_MESH_MEMBERS_MAX;
use crate::types::message::reserve::RefusedAuthors;

/// Tracks whose records this node and its peers refuse for lack of disk space.
#[derive(Default)]
pub(super) struct Reserve {
    disk_level: DiskReserve,
    /// How much each member has stored. It is counted only while the reserve is in use.
    stored_bytes: Option<StoredBytes>,
    /// What each connected member has said that it refuses. Invariant: no value is
    /// `RefusedAuthors::Nobody`.
    refusals_received: BTreeMap<PeerId, RefusedAuthors>,
    /// What we have told each connected member that we refuse. Invariant: no value is
    /// `RefusedAuthors::Nobody`.
    refusals_sent: BTreeMap<PeerId, RefusedAuthors>,
    /// The refusals that leave too few voters for a seal, each with the time at which that began.
    quorum_blocking_since: BTreeMap<RefusedAuthors, Monotonic>,
    /// Whether no disk was nearly full at the last event, so that nothing is left to take back.
    was_idle: bool,
}

impl Reserve {
    pub(super) fn set_level(&mut self, level: DiskReserve) {
        self.disk_level = level;
    }

    pub(super) fn level(&self) -> DiskReserve {
        self.disk_level
    }

    /// Whose records this node refuses because its own disk is nearly full.
    fn locally_refused_writers(&self) -> RefusedAuthors {
        let largest = self.stored_bytes.as_ref().and_then(StoredBytes::largest_writer);
        match self.disk_level {
            DiskReserve::Untouched => RefusedAuthors::Nobody,
            DiskReserve::InUse => largest.map_or(RefusedAuthors::Nobody, RefusedAuthors::Member),
            DiskReserve::HalfUsed => RefusedAuthors::Everybody,
        }
    }

    /// Whose records are refused because this node or other members lack disk space.
    pub(super) fn facts(&self, replica: &Replica) -> SpaceFacts {
        let own = self.locally_refused_writers();
        let binding = &self.quorum_blocking_since;
        let voters = self.refused_writers_by_voter(replica).into_iter();
        let short = voters.filter(|(_, refused)| *refused != RefusedAuthors::Nobody);
        SpaceFacts {
            is_in_reserve: self.disk_level != DiskReserve::Untouched,
            refused_here: describe_writers(replica, &own),
            is_own_refusal_binding: binding.contains_key(&own),
            // `Everybody` sorts last, and includes all other refusals.
            refused_by_members: binding
                .keys()
                .next_back()
                .and_then(|refused| describe_writers(replica, refused)),
            short_of_space: short.map(|(key, _)| replica.display_name(&key)).collect(),
            evicted_below: None,
        }
    }

    /// Whether the records of this node wait because disk space is short, here or at other members.
    pub(super) fn are_own_records_refused(&self, replica: &Replica) -> bool {
        self.quorum_blocking_since
            .keys()
            .any(|refused| refused.applies_to_writer(&replica.key.public()))
    }

    /// Notes whose records a peer says that it refuses.
    pub(super) fn on_peer_refused_writers(&mut self, from: PeerId, refused: RefusedAuthors) {
        match refused {
            RefusedAuthors::Nobody => self.refusals_received.remove(&from),
            _ => self.refusals_received.insert(from, refused),
        };
    }

    /// Returns `now` while the bytes that each member has stored are still being counted, and
    /// otherwise `None`.
    pub(super) fn due(&self, replica: &Replica, now: Monotonic) -> Option<Monotonic> {
        self.stored_bytes.as_ref()?.has_work(replica.sealed_height()).then_some(now)
    }

    /// Works out whose records are refused now, and tells the peers, the mempool and the chain.
    pub(super) fn settle(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        record_index: &RecordIndex,
    ) {
        debug_assert!(
            self.refusals_received
                .values()
                .chain(self.refusals_sent.values())
                .all(|refused| *refused != RefusedAuthors::Nobody)
        );

        let height = replica.sealed_height();
        if self.disk_level == DiskReserve::Untouched {
            self.stored_bytes = None;
        } else {
            let stored = self.stored_bytes.get_or_insert_with(|| StoredBytes::new(height));
            stored.count_next_blocks(&ctx.db, record_index, height);
        }

        // Nothing is left to do if no disk is nearly full, and none was at the last event.
        let is_idle = self.stored_bytes.is_none() && self.refusals_received.is_empty();
        let was_idle = self.was_idle;
        self.was_idle = is_idle;
        if was_idle && is_idle {
            return;
        }

        self.refusals_received.retain(|peer, _| replica.peers.get(*peer).is_some());
        self.refusals_sent.retain(|peer, _| replica.peers.get(*peer).is_some());
        let own = self.locally_refused_writers();
        self.announce_refused_writers(ctx, replica, own);

        let now = ctx.now.mono;
        let mut blocking_since = BTreeMap::new();
        for refused in self.quorum_blocking_refusals(replica, own) {
            let since = self.quorum_blocking_since.get(&refused).copied().unwrap_or(now);
            blocking_since.insert(refused, since);
        }
        self.quorum_blocking_since = blocking_since;

        // Stage 1: our blocks leave out what we refuse, and what could not be sealed anyway.
        let blocking = &self.quorum_blocking_since;
        let unforged = blocking
            .keys()
            .copied()
            .chain([own])
            .filter(|refused| *refused != RefusedAuthors::Nobody);

        // Stage 2: a slot later, we also decline others' blocks with records that cannot be sealed.
        // That may put voters on different chains, so it needs rules 2, under which a voting that
        // keeps failing seals only the next block. Otherwise they would never seal again.
        let mut declined = BTreeSet::new();
        if replica.blocks.chain().rule_set().late_views_seal_one_block() {
            for (refused, since) in blocking {
                if now.since(*since) >= replica.network.clock.slot_ms {
                    declined.insert(*refused);
                }
            }
        }

        replica.blocks.set_refused_writers(unforged.collect(), declined, &ctx.db);
    }

    fn announce_refused_writers(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        own: RefusedAuthors,
    ) {
        let told = &mut self.refusals_sent;
        if own == RefusedAuthors::Nobody && told.is_empty() {
            return;
        }

        let members = replica.peers.masternodes().map(|peer| peer.id);
        let peers: Vec<PeerId> =
            members.filter(|peer| told.get(peer).copied().unwrap_or_default() != own).collect();
        told.extend(peers.iter().map(|peer| (*peer, own)));
        told.retain(|_, refused| *refused != RefusedAuthors::Nobody);
        ctx.out.broadcast(peers, PeerMessage::Reserve(own));
    }

    /// Whose records each voter refuses, among this node and its peers.
    fn refused_writers_by_voter(&self, replica: &Replica) -> BTreeMap<PublicKey, RefusedAuthors> {
        let peers = replica.peers.ready().filter_map(|peer| {
            let refused = self.refusals_received.get(&peer.id).copied().unwrap_or_default();
            Some((peer.key?, refused))
        });
        let all = peers.chain([(replica.key.public(), self.locally_refused_writers())]);
        all.filter(|(key, _)| replica.blocks.certificates().electorate().position(key).is_some())
            .collect()
    }

    /// The refusals that leave too few voters for a seal.
    fn quorum_blocking_refusals(
        &self,
        replica: &Replica,
        own: RefusedAuthors,
    ) -> BTreeSet<RefusedAuthors> {
        if own == RefusedAuthors::Nobody && self.refusals_received.is_empty() {
            return BTreeSet::new();
        }

        let voters = replica.blocks.certificates().electorate();
        let refusals = self.refused_writers_by_voter(replica);
        let weight = |key: &PublicKey| voters.position(key).map_or(0, |at| voters.weight(at));

        // In a large network we are connected with only some voters, and treat them as a sample of
        // all.
        let total = if voters.voters().len() <= FULL_MESH_MEMBERS_MAX {
            voters.total()
        } else {
            refusals.keys().map(weight).sum()
        };

        let mut blocking = BTreeSet::new();
        for refused in refusals.values().filter(|refused| **refused != RefusedAuthors::Nobody) {
            let willing = refusals
                .iter()
                .filter(|(_, other)| *other != refused && **other != RefusedAuthors::Everybody);
            let willing_weight = willing.map(|(key, _)| weight(key)).sum();
            if !exceeds_two_thirds(willing_weight, total) {
                blocking.insert(*refused);
            }
        }
        blocking
    }
}

/// The refused writers as people read them. `None` if nobody is refused.
fn describe_writers(replica: &Replica, refused: &RefusedAuthors) -> Option<Writers> {
    match refused {
        RefusedAuthors::Nobody => None,
        RefusedAuthors::Member(key) => Some(Writers::Member(replica.display_name(key))),
        RefusedAuthors::Everybody => Some(Writers::All),
    }
}
