//! Holds announced blocks that cannot be checked yet: their slot has not begun by our clock, or we
//! lack a seal that they need.

use std::collections::VecDeque;
use std::rc::Rc;

use crate::blocks::chain::{Chain, previous_of};
use crate::contract::event::PeerId;
use crate::p2p::peers::Peers;
use crate::rules::validity::CLOCK_SKEW_MS_MAX;
use crate::types::clock::{Clock, Monotonic, Now, Round, SealIndex, Timestamp};
use crate::types::hash::TxId;
use crate::types::header::SignedHeader;
use crate::types::point::Point;

/// How many early blocks may wait. They are unchecked, so only a few are kept.
const EARLY_BLOCKS_MAX: usize = 16;
/// How many waiting blocks may be from one peer, so that no peer can crowd out the others.
const BLOCKS_PER_PEER_MAX: usize = 2;

/// A block that a peer has announced.
pub(super) struct AnnouncedBlock {
    pub(super) from: PeerId,
    pub(super) header: Rc<SignedHeader>,
    pub(super) point: Point,
    /// The ids of the block's messages. They have been checked against the root in the header.
    pub(super) message_ids: Vec<TxId>,
    /// The index of the newest seal that we had adopted when we last looked at the block.
    pub(super) seal_index_at_last_check: SealIndex,
    /// Whether the block waits for the seal of its parent. A further block has to, and so does a
    /// block whose parent is a proposer's block.
    pub(super) awaits_parent_seal: bool,
}

impl AnnouncedBlock {
    /// Whether we had all the seals that the block needs when we last looked at it.
    fn has_its_seals(&self) -> bool {
        self.header.header.seal.index <= self.seal_index_at_last_check && !self.awaits_parent_seal
    }
}

/// The announced blocks that cannot be checked yet.
pub(super) struct EarlyBlocks {
    clock: Clock,
    /// The waiting blocks. Invariant: there are at most `EARLY_BLOCKS_MAX`.
    blocks: VecDeque<AnnouncedBlock>,
}

impl EarlyBlocks {
    pub(super) fn new(clock: Clock) -> EarlyBlocks {
        EarlyBlocks { clock, blocks: VecDeque::new() }
    }

    /// Lets a block wait, if there is space and the block is at most one slot ahead.
    pub(super) fn keep(&mut self, now: Now, peers: &mut Peers, block: AnnouncedBlock) {
        let is_near =
            self.slot_start(&block) <= now.wall.plus(CLOCK_SKEW_MS_MAX + self.clock.slot_ms);
        if let Some(peer) = peers.peer_mut(block.from)
            && !is_near
        {
            peer.early_blocks = peer.early_blocks.saturating_add(1);
        }

        let count_from_peer = self.blocks.iter().filter(|kept| kept.from == block.from).count();
        let has_room =
            count_from_peer < BLOCKS_PER_PEER_MAX && self.blocks.len() < EARLY_BLOCKS_MAX;
        let is_kept = self.blocks.iter().any(|kept| kept.point == block.point);
        if is_near && has_room && !is_kept {
            self.blocks.push_back(block);
        }
        debug_assert!(self.blocks.len() <= EARLY_BLOCKS_MAX);
    }

    /// When the next block that waits only for its slot can be checked.
    pub(super) fn due(&self, now: Now) -> Option<Monotonic> {
        let start = self
            .blocks
            .iter()
            .filter(|block| block.has_its_seals())
            .map(|block| self.slot_start(block))
            .min()?;
        let wait_ms = start.since(now.wall.plus(CLOCK_SKEW_MS_MAX));
        Some(now.mono.plus(wait_ms.max(1)))
    }

    /// Whether a block has waited for the seal of its parent, and can be checked now.
    pub(super) fn has_child_of_final_block(&self, now: Now, chain: &Chain) -> bool {
        let final_block = Some(chain.seals().adopted().point());
        let round_seal = chain.sealed().checkpoint.index;
        self.blocks.iter().any(|block| {
            let header = &block.header.header;
            let is_ready = header.seal.index <= round_seal && self.has_slot_begun(block, now);
            block.awaits_parent_seal && previous_of(header) == final_block && is_ready
        })
    }

    /// Removes and returns the blocks that are worth checking again.
    pub(super) fn take_ready(
        &mut self,
        now: Now,
        round: Round,
        chain: &Chain,
    ) -> VecDeque<AnnouncedBlock> {
        // Blocks of rounds before the last one are not announced any more. If we still need one,
        // sync fetches it.
        self.blocks.retain(|block| block.header.header.round.next() >= round);
        let (ready, waiting) = std::mem::take(&mut self.blocks).into_iter().partition(|block| {
            let header = &block.header.header;
            let checked_index = block.seal_index_at_last_check;
            let lacks_parent =
                block.awaits_parent_seal && header.height > chain.seals().adopted().height.next();
            let may_have_seal = header.seal.index <= checked_index
                || chain.sealed().checkpoint.index > checked_index;
            !lacks_parent && self.has_slot_begun(block, now) && may_have_seal
        });
        self.blocks = waiting;
        ready
    }

    /// Queues a block from `take_ready` again, because the event had no budget left to check it.
    pub(super) fn put_back(&mut self, block: AnnouncedBlock) {
        self.blocks.push_back(block);
        debug_assert!(self.blocks.len() <= EARLY_BLOCKS_MAX);
    }

    fn has_slot_begun(&self, block: &AnnouncedBlock, now: Now) -> bool {
        self.slot_start(block) <= now.wall.plus(CLOCK_SKEW_MS_MAX)
    }

    fn slot_start(&self, block: &AnnouncedBlock) -> Timestamp {
        self.clock.start_of(block.header.header.round, block.header.header.slot)
    }
}
