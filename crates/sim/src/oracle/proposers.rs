//! The oracle's rules for blocks that the proposer of a view forges
//! (`docs/protocol/24-proposers-blocks.md`).

use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::merkle;
use hypernode_core::types::point::SealRef;

use super::beats::{has_switch, pace_ms};
use super::blocks::require;
use super::quick::quick_state;
use super::{Oracle, ValidSeal};

/// The `reveal` of a further block, and of a proposer's block.
pub(crate) const MARK: Option<Hash> = Some(Hash([0; 32]));

impl Oracle {
    /// Whether proposers forge in the round of this header: its anchor has the switch and a pace.
    pub(crate) fn proposers_forge(&self, header: &Header) -> bool {
        self.anchor_state(header).is_some_and(|state| has_switch(state) && pace_ms(state) > 0)
    }

    /// Whether a header is that of a proposer's block, and not of a juror's.
    pub(crate) fn is_proposers_block(&self, header: &Header) -> bool {
        header.reveal == MARK && self.proposers_forge(header)
    }

    /// Whether the state of this seal has the switch.
    pub(super) fn has_switch_at(&self, seal: &SealRef) -> bool {
        self.seals.get(&seal.checkpoint).is_some_and(|seal| has_switch(&seal.state))
    }

    /// Whether a proposer may sign several proposals for seal `index`, and need not guard them.
    pub(crate) fn may_propose_twice(&self, index: SealIndex) -> bool {
        let mut befores = self.seals_at(index.previous());
        befores.any(|before| self.has_switch_at(&self.seal_named_by(&before.checkpoint.block)))
    }

    /// Who proposes in a view of the instance after the seal `before` (§10).
    pub(crate) fn proposer(&self, before: &ValidSeal, view: u32) -> Option<PublicKey> {
        let mut keys: Vec<PublicKey> =
            before.state.voters.iter().map(|voter| voter.public_key).collect();
        let cycle = u64::from(view).checked_div(keys.len() as u64)?.to_be_bytes();
        let index = (before.checkpoint.index + 1).to_be_bytes();
        keys.sort_by_cached_key(|key| {
            let address = self.network.address_of(key);
            hash("proposer", &[&before.state.beacon.0, &index, &cycle, &address.0])
        });
        Some(keys[view as usize % keys.len()])
    }

    /// The quick seal, with its time, that would make a child of the block of `before` final. The
    /// child may be invalid.
    pub(crate) fn quick_seal_of_child(
        &self,
        child: &SignedHeader,
        before: &ValidSeal,
    ) -> Checkpoint {
        let last = before.checkpoint;
        let point = child.point();
        let hashes = self.chain(&last.block).into_iter().map(|block| block.point.hash.0);
        Checkpoint {
            index: last.index + 1,
            round: child.header.round,
            height: point.height,
            block: point.hash,
            history: merkle::root(hashes.chain([point.hash.0])),
            state: quick_state(child.header.timestamp.0),
            signers: last.voters,
            ..last
        }
    }

    /// The number of valid proposers' blocks that a seal has made final.
    pub(crate) fn count_final_proposers_blocks(&self) -> u64 {
        let seals = self.seals.values().filter(|seal| seal.checkpoint.is_quick());
        let blocks = seals.filter_map(|seal| self.blocks.get(&seal.checkpoint.block));
        blocks.filter(|block| block.is_proposers()).count() as u64
    }

    /// Checks how a block follows its parent in a round where proposers forge.
    pub(super) fn check_order_with_proposers(&self, header: &Header) -> Result<(), &'static str> {
        let clock = self.network.clock;
        require(header.slot.0 < clock.slots + clock.seal_slots, "in a slot that is none")?;
        let Some(parent) = self.blocks.get(&header.previous) else { return Ok(()) };
        require(header.timestamp >= parent.timestamp, "dated before its parent")?;
        let may_share_slot = header.reveal == MARK || parent.is_proposers();
        require(may_share_slot || !self.shares_parent_slot(header), "not later than its parent")
    }

    /// Whether `seal` would make a proposer's block final in any other way than by a quick seal of
    /// that block alone.
    pub(super) fn skips_proposers_block(&self, seal: &Checkpoint, before: &ValidSeal) -> bool {
        let newest = self.blocks.get(&seal.block).and_then(|block| block.last_proposers_height);
        let is_single = seal.is_quick() && seal.height == before.checkpoint.height.next();
        newest > Some(before.checkpoint.height) && !is_single
    }
}
