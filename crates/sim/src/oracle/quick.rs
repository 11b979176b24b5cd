//! The oracle's rules for quick seals, and for further blocks within one slot
//! (`docs/protocol/19-rules-2.md`).

use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::header::Header;
use hypernode_core::types::merkle;

use super::beats::{has_rules_2, pace_ms};
use super::blocks::require;
use super::{CheckedBlock, MARK, Oracle, ValidSeal};

impl ValidSeal {
    /// Whether rules 2 apply to the seal after this one.
    pub(crate) fn has_rules_2(&self) -> bool {
        has_rules_2(&self.state)
    }

    /// Whether a pace is set after this seal, so that records are sealed at once.
    pub(crate) fn is_paced(&self) -> bool {
        pace_ms(&self.state) > 0
    }
}

/// The field `state` of a quick seal with this time.
pub(super) fn quick_state(ms: u64) -> Hash {
    Hash([&[0; 24][..], &ms.to_be_bytes()].concat().try_into().expect("32 bytes"))
}

impl Oracle {
    /// The two valid quick seals of `block` after the seal `before`: without a time, and with the
    /// block's timestamp.
    pub(crate) fn quick_seals(
        &self,
        block: &BlockHash,
        before: &ValidSeal,
    ) -> Option<[Checkpoint; 2]> {
        let last = self.blocks.get(block)?;
        let round_seal = self.round_seals_up_to(&before.checkpoint.id())?.last()?.checkpoint;
        let mut since =
            self.ancestors(block).take_while(|ancestor| ancestor.point.height > round_seal.height);
        let is_sealable = before.has_rules_2()
            && last.fault.is_none()
            && last.point.height > before.checkpoint.height
            && self.chain_contains(block, &before.checkpoint.point())
            && before.may_precede(last.round)
            && since.all(|ancestor| ancestor.round == last.round);
        if !is_sealable {
            return None;
        }
        Some([0, last.timestamp.0].map(|ms| Checkpoint {
            index: before.checkpoint.index + 1,
            round: last.round,
            height: last.point.height,
            block: *block,
            history: self.history_root(last),
            state: quick_state(ms),
            registry: round_seal.registry,
            signers: round_seal.voters,
            voters: round_seal.voters,
        }))
    }

    fn history_root(&self, last: &CheckedBlock) -> Hash {
        *last.history.get_or_init(|| {
            merkle::root(self.chain(&last.point.hash).iter().map(|block| block.point.hash.0))
        })
    }

    /// The number of valid quick seals, and of valid marked blocks.
    pub(crate) fn count_quick_seals_and_blocks(&self) -> (u64, u64) {
        let seals = self.seals.values().filter(|seal| seal.checkpoint.is_quick());
        let blocks = self.blocks.values().filter(|block| block.is_marked && block.fault.is_none());
        (seals.count() as u64, blocks.count() as u64)
    }

    pub(super) fn shares_parent_slot(&self, header: &Header) -> bool {
        let parent = self.blocks.get(&header.previous);
        parent.is_some_and(|parent| (parent.round, parent.slot) == (header.round, header.slot))
    }

    /// Whether a header is that of a further block or of a proposer's block.
    pub(super) fn is_marked(&self, header: &Header) -> bool {
        if self.proposers_forge(header) {
            header.reveal == MARK
        } else {
            self.shares_parent_slot(header)
        }
    }

    /// The state of the anchor of a block's round.
    pub(super) fn anchor_state(&self, header: &Header) -> Option<&SealedState> {
        let anchor = self.anchor_on(&header.previous, header.round, self.listing_of(header));
        Some(&self.seals.get(&anchor.checkpoint)?.state)
    }

    /// Checks that a block in its parent's slot keeps the pace and is marked by a zero reveal.
    /// Under rules 2, no other block may have that mark.
    pub(super) fn check_same_slot_block(&self, header: &Header) -> Result<(), &'static str> {
        let state = self.anchor_state(header).ok_or("on an unknown anchor")?;
        let is_marked = header.reveal == MARK;
        let parent = match self.blocks.get(&header.previous) {
            Some(parent) if self.shares_parent_slot(header) => parent,
            _ => {
                return require(
                    !is_marked || !has_rules_2(state),
                    "with the mark of a further block",
                );
            }
        };
        require(is_marked && pace_ms(state) > 0, "not later than its parent")?;
        require(header.timestamp.0 >= parent.timestamp.0 + pace_ms(state), "faster than the pace")
    }
}
