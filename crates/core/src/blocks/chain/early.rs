//! *Early* blocks: blocks whose slots have not begun by our clock.
//!
//! A node whose clock was ahead may have forged an early block, or taken one from a peer whose
//! clock was ahead too. That block is then the tip of its best chain, and no other node takes it
//! before its slot. Until then the node could forge nothing on it. In a small network neither could
//! the others, since too few would share their tip. So when the clock is right again, early blocks
//! leave the best chain.
//!
//! They stay in the database, because the node may have voted for one while its clock was wrong.
//! Votes that somebody kept back can seal that block hours later, when its slot has begun, and then
//! nobody else may have it. That is also when the blocks come back into the tree, like any other
//! fork.

use super::{Chain, ChainTip};
use crate::contract::tables::{self, DbView};
use crate::rules::validity::CLOCK_SKEW_MS_MAX;
use crate::types::clock::{Height, Round, Slot, Timestamp};
use crate::types::header::Header;
use crate::types::network::Network;

/// Early blocks that are in the database only: the height of the lowest, and the first slot of any.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FutureSlotBlocks {
    lowest_height: Height,
    earliest_slot: (Round, Slot),
}

impl Chain {
    /// Takes the blocks in again that `roll_back_future_blocks` took back, when the first of their
    /// slots has begun. They stay out while a certified seal is not adopted yet, since they may
    /// conflict with it. If they do, its adoption deletes them.
    pub fn readmit_early(&mut self, now: Timestamp, db: &dyn DbView) {
        if self.awaits_seal() {
            return;
        }
        let Some(early) = self.early else { return };
        let (round, slot) = early.earliest_slot;
        if !has_slot_begun(&self.network, round, slot, now) {
            return;
        }

        self.early = None;
        self.load_tree(early.lowest_height.max(self.seals.adopted().height.next()), db);
        self.forget_future_blocks(now);
        self.store.trim(self.best.tip(), &self.seals);
        self.choose_reorg_target(db);
    }

    /// Has `advance` take back the blocks that are more than a slot ahead of our clock. Only to be
    /// called when this clock can be trusted, and is not behind those of the others. Sealed blocks
    /// stay, and so does everything while a certified seal is not adopted yet: the early blocks may
    /// be the ones that it seals.
    pub fn roll_back_future_blocks(&mut self, now: Timestamp, db: &dyn DbView) {
        if self.awaits_seal() || self.has_work() {
            return;
        }
        if !self.is_early(self.tip(), now) {
            return;
        }
        let Some(parent) = self.last_block_not_in_future(now, db) else { return };
        self.finality.schedule_rollback(parent.point);
        // The chain to follow instead may have left the memory long ago, while the early one was
        // better. So may the block to which we go back: we must find it again when a better fork
        // turns out to be invalid.
        self.load_tree(self.lowest_rival_tip_height(&parent, db), db);
        self.forget_future_blocks(now);
        self.store.trim(self.best.tip(), &self.seals);
    }

    /// Leaves out early blocks when the node starts. They are in the database, and often make the
    /// best chain, which `advance` would follow until `roll_back_future_blocks` takes it back. If
    /// the tip itself is early, the clock may be wrong, and they stay.
    pub fn skip_early(&mut self, now: Timestamp, db: &dyn DbView) {
        if self.awaits_seal() || self.is_early(self.tip(), now) {
            return;
        }
        // An early block may be lower than all that are in memory.
        for (point, stored) in tables::headers(db, self.seals.adopted().height.next()) {
            self.note_if_future_slot(point.height, &stored.header.header, now);
        }
        if self.early.is_some() {
            self.forget_future_blocks(now);
            self.choose_reorg_target(db);
        }
    }

    /// Remembers where to find a block, if it is early. Returns whether it is.
    fn note_if_future_slot(&mut self, height: Height, header: &Header, now: Timestamp) -> bool {
        if has_slot_begun(&self.network, header.round, header.slot, now) {
            return false;
        }

        let at = (header.round, header.slot);
        let known =
            self.early.unwrap_or(FutureSlotBlocks { lowest_height: height, earliest_slot: at });
        self.early = Some(FutureSlotBlocks {
            lowest_height: known.lowest_height.min(height),
            earliest_slot: known.earliest_slot.min(at),
        });
        true
    }

    /// Drops all early blocks from memory, and remembers where to find them.
    fn forget_future_blocks(&mut self, now: Timestamp) {
        let all: Vec<_> =
            self.store.tree.entries().map(|entry| (entry.point, entry.header.clone())).collect();
        for (point, header) in all {
            let is_early = self.note_if_future_slot(point.height, &header.header, now);
            if is_early {
                self.store.forget_branch(&point.hash);
            }
        }
        self.reorg_target = None;
    }

    /// The last block of the best chain whose slot has begun. `None` when the newest sealed block
    /// is too early, too.
    fn last_block_not_in_future(&self, now: Timestamp, db: &dyn DbView) -> Option<ChainTip> {
        let mut tip = *self.tip();
        while self.is_early(&tip, now) {
            if tip.point == self.seals.adopted().point() {
                return None;
            }
            tip = self.store.parent_tip(&tip, db)?;
        }
        Some(tip)
    }

    fn is_early(&self, block: &ChainTip, now: Timestamp) -> bool {
        let Some((round, slot)) = block.at else { return false };
        !has_slot_begun(&self.network, round, slot, now)
    }
}

/// Whether a slot has begun, or begins within a slot.
fn has_slot_begun(network: &Network, round: Round, slot: Slot, now: Timestamp) -> bool {
    let clock = &network.clock;
    clock.start_of(round, slot) <= now.plus(CLOCK_SKEW_MS_MAX + clock.slot_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finality::certificates::AddSealResult;
    use crate::fixture;
    use crate::fixture::single_node::SingleNode;
    use crate::types::block::Block;
    use crate::types::point::Point;

    const EARLY: u64 = 9;

    /// A node whose chain can have this many unsealed blocks.
    fn single_node(founders: u8, blocks: u64) -> SingleNode {
        let slots = fixture::slots_for_unsealed(blocks);
        let edits = [("slots = 19", &slots[..]), fixture::NO_MEMBER_TESTS];
        SingleNode::new(fixture::network(founders, &edits))
    }

    /// A node whose clock was ahead in round 2, its last timely block, and its early blocks.
    fn ahead() -> (SingleNode, Block, Vec<Block>) {
        ahead_with(single_node(4, 30))
    }

    fn ahead_with(mut node: SingleNode) -> (SingleNode, Block, Vec<Block>) {
        let present = node.round(1, &[0, 1, 2], &[1, 2, 3, 4]);
        let mut early = node.round(EARLY, &[0, 1], &[1, 2, 3, 4]);
        // Only the last two rounds stay in memory.
        early.extend(node.round(EARLY + 2, &[0], &[1, 2, 3, 4]));
        (node, present[2].clone(), early)
    }

    fn clock_says(node: &mut SingleNode, round: u64) {
        let now = node.builder.network.clock.start_of(Round(round), Slot(0));
        node.event(1_000, |it, db| it.chain.readmit_early(now, db));
        node.event(1_000, |it, db| it.chain.roll_back_future_blocks(now, db));
    }

    #[test]
    fn early_blocks_leave_the_chain_and_come_back_when_their_slot_begins() {
        let (mut node, present, early) = ahead();
        clock_says(&mut node, 2);
        assert_eq!(node.chain.tip().point, present.header.point());
        let meanwhile = node.round(2, &[1], &[1]);
        clock_says(&mut node, EARLY - 1);
        assert_eq!(node.chain.tip().point, meanwhile[0].header.point());
        clock_says(&mut node, EARLY);
        assert_eq!(node.chain.tip().point, early[1].header.point(), "two blocks are more than one");
    }

    #[test]
    fn chain_is_followed_again_when_a_better_fork_is_invalid_after_early_blocks_have_left() {
        let (mut node, present, _) = ahead();
        clock_says(&mut node, 2);
        let tip = present.header.hash();
        assert!(
            node.chain.store.tree.get(&tip).is_some(),
            "only what is in memory is looked at then"
        );
    }

    #[test]
    fn early_blocks_stay_away_after_a_restart_until_their_slot_begins() {
        let (mut node, present, early) = ahead();
        clock_says(&mut node, 2);
        node.restart();
        let now = node.builder.network.clock.start_of(Round(2), Slot(0));
        node.event(1_000, |it, db| it.chain.skip_early(now, db));
        assert_eq!(node.chain.tip().point, present.header.point());
        clock_says(&mut node, EARLY);
        assert_eq!(node.chain.tip().point, early[1].header.point());
    }

    #[test]
    fn early_blocks_come_back_after_a_restart_although_the_chain_has_grown_far_above_them() {
        let (mut node, _, early) = ahead();
        clock_says(&mut node, 2);
        (3..7).for_each(|round| drop(node.round(round, &[0, 1, 2], &[1])));
        node.restart();
        let now = node.builder.network.clock.start_of(Round(7), Slot(0));
        node.event(1_000, |it, db| it.chain.skip_early(now, db));
        clock_says(&mut node, EARLY);
        assert!(node.chain.store.tree.get(&early[0].header.hash()).is_some());
    }

    #[test]
    fn early_blocks_come_back_after_a_restart_although_the_chain_is_empty() {
        let mut node = single_node(4, 30);
        let early = node.round(EARLY, &[0, 1], &[1, 2, 3, 4]);
        clock_says(&mut node, 2);
        assert_eq!(node.chain.tip().point.height, Height(0));
        node.restart();
        clock_says(&mut node, EARLY);
        assert_eq!(node.chain.tip().point, early[1].header.point());
    }

    /// A node that has taken six early blocks back, and the last of these. Its chain has grown far
    /// higher since, but is lighter: a forger counts once in each round.
    fn above_a_heavier_early_chain() -> (SingleNode, Point) {
        let mut node = single_node(1, 30);
        (EARLY..EARLY + 6).for_each(|round| drop(node.round(round, &[0], &[1])));
        let early = node.chain.tip().point;
        clock_says(&mut node, 2);
        (2..7).for_each(|round| drop(node.round(round, &[0, 1, 2], &[1])));
        (node, early)
    }

    #[test]
    fn early_blocks_come_back_when_their_slot_has_begun_while_the_node_was_off() {
        let (mut node, early) = above_a_heavier_early_chain();
        node.restart();
        clock_says(&mut node, EARLY + 6);
        assert_eq!(node.chain.tip().point, early);
    }

    #[test]
    fn early_blocks_come_back_when_still_later_ones_have_left_after_a_restart() {
        let (mut node, early) = above_a_heavier_early_chain();
        (30..32).for_each(|round| drop(node.round(round, &[0], &[1])));
        node.restart();
        clock_says(&mut node, EARLY + 6);
        assert_eq!(node.chain.tip().point, early);
    }

    #[test]
    fn early_block_is_still_here_when_late_votes_seal_it() {
        let (mut node, _, early) = ahead();
        let seal = node.seal_of(&early[1].header.point());
        clock_says(&mut node, 2);
        node.round(2, &[0, 1, 2], &[1]);
        assert_eq!(node.certify(&seal), AddSealResult::Added);
        assert_eq!(node.chain.sealed().checkpoint, seal.certificate.checkpoint);
        clock_says(&mut node, EARLY);
        assert_eq!(node.chain.tip().point, early[1].header.point());
    }

    #[test]
    fn early_block_stays_when_it_is_sealed_while_the_chain_is_rolled_back() {
        let (mut node, ..) = ahead_with(single_node(4, 180));
        let rounds = EARLY + 3..EARLY + 60;
        let early: Vec<Block> = rounds.flat_map(|it| node.round(it, &[0, 1, 2], &[])).collect();
        let seal = node.seal_of(&early[5].header.point());
        let now = node.builder.network.clock.start_of(Round(2), Slot(0));
        node.event(1, |it, db| it.chain.roll_back_future_blocks(now, db));
        assert!(node.chain.is_rolling_back(), "there is more to take back than one event may");
        assert_eq!(node.certify(&seal), AddSealResult::Added);
        assert_eq!(node.chain.sealed().checkpoint, seal.certificate.checkpoint);
    }
}
