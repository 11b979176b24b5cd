//! The chain that we follow: its tip, the state there, and table `main`, which lists its blocks.
//!
//! From any other block we follow the parents down until we meet the best chain. That is what a
//! [`Reorg`] and a [`ForkPath`] are made of.

use std::rc::Rc;

use super::store::BlockStore;
use super::{ChainTip, MovedBlock};
use crate::blocks::history;
use crate::contract::tables::{self, DbView, MainRecord, Overlay, Table};
use crate::finality::newest::NewestSeals;
use crate::rules::sealed::{Anchor, SealedState};
use crate::rules::state::{ChainState, Undo};
use crate::types::block::BlockBody;
use crate::types::clock::Height;
use crate::types::header::Header;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// The best chain. It grows and shrinks by whole blocks, and never loses a sealed one.
pub(super) struct BestChain {
    genesis: Point,
    tip: ChainTip,
    /// The state after the block `tip`.
    state: ChainState,
}

/// A reorganisation: what has to be done to make another chain ours. `advance` uses it up step by
/// step.
pub(crate) struct Reorg {
    pub target: Point,
    /// The last block that both chains have: ours is undone down to here.
    pub fork: Point,
    /// The blocks to apply above the fork, highest first.
    pub to_apply: Vec<Point>,
}

/// The blocks that connect some block with the best chain.
pub(crate) struct ForkPath {
    /// The last block that is on the best chain, too: the block itself when it is there.
    pub fork: Point,
    /// The blocks after the fork up to the block, lowest first.
    pub blocks: Vec<Point>,
}

impl ForkPath {
    /// The block of this height above the fork.
    pub(crate) fn at(&self, height: Height) -> Option<Point> {
        let above = height.0.checked_sub(self.fork.height.next().0)?;
        self.blocks.get(usize::try_from(above).ok()?).copied()
    }

    /// Whether a block is one of those above the fork.
    pub(crate) fn contains(&self, point: &Point) -> bool {
        self.at(point.height) == Some(*point)
    }
}

impl BestChain {
    pub(super) fn new(genesis: ChainTip, anchor: &Anchor) -> BestChain {
        BestChain { genesis: genesis.point, tip: genesis, state: ChainState::genesis(anchor) }
    }

    pub(super) fn tip(&self) -> &ChainTip {
        &self.tip
    }

    pub(super) fn state(&self) -> &ChainState {
        &self.state
    }

    pub(super) fn contains(&self, point: &Point, db: &dyn DbView) -> bool {
        *point == self.tip.point
            || *point == self.genesis
            || tables::main_hash(db, point.height) == Some(point.hash)
    }

    pub(super) fn at(&self, height: Height, db: &dyn DbView) -> Option<Point> {
        if height == Height(0) {
            return Some(self.genesis);
        }
        tables::main_record(db, height).map(|record| Point { height, hash: record.hash })
    }

    /// Lets the chain end with a sealed block, and takes the state from its seal.
    pub(super) fn reset_to_sealed(&mut self, block: ChainTip, sealed: &SealedState) {
        self.state = ChainState::from_sealed(sealed, block.seal, block.anchor);
        self.tip = block;
    }

    /// What has to be undone and applied to come to a full block. `None` when a block on the way
    /// cannot be read.
    pub(super) fn reorg_to(
        &self,
        target: &Point,
        store: &BlockStore,
        db: &dyn DbView,
    ) -> Option<Reorg> {
        let mut at = store.tip_at(target, db)?;
        let mut to_apply = Vec::new();
        while !self.contains(&at.point, db) {
            to_apply.push(at.point);
            at = store.parent_tip(&at, db)?;
        }
        Some(Reorg { target: *target, fork: at.point, to_apply })
    }

    pub(super) fn apply_block(
        &mut self,
        tip: ChainTip,
        header: &Header,
        body: Rc<BlockBody>,
        seals: &NewestSeals,
        db: &mut Overlay,
    ) -> MovedBlock {
        let undo = self.extend(tip, header, &body.messages, seals);
        let record = MainRecord { hash: tip.point.hash, undo };
        db.put(Table::Main, tables::height_key(tip.point.height), &record);
        history::add(db, tip.point.height);
        MovedBlock { point: tip.point, body }
    }

    /// Moves tip and state on by one block. It writes nothing, so it also serves to load the chain.
    pub(super) fn extend(
        &mut self,
        tip: ChainTip,
        header: &Header,
        messages: &[Tx],
        seals: &NewestSeals,
    ) -> Undo {
        self.tip = tip;
        let is_marked = seals.is_marked(header, &self.state.anchor_of(header.round));
        let beats = seals.block_beats(&self.state, header.round);
        self.state.apply_with_mark(beats, header, messages, is_marked)
    }

    /// Undoes the last block of the best chain. `None` when that is sealed, or a record of it
    /// cannot be read.
    pub(super) fn undo_tip_block(
        &mut self,
        store: &BlockStore,
        seals: &NewestSeals,
        db: &mut Overlay,
    ) -> Option<MovedBlock> {
        let point = self.tip.point;
        if point == seals.adopted().point() {
            // A sealed block is never undone.
            return None;
        }
        let record = tables::main_record(db, point.height)?;
        let header = store.header_at(&point, db)?;
        let body = db.body(&point)?;
        let parent = store.parent_of(&header.header, db)?;

        let beats = seals.block_beats(&self.state, header.header.round);
        self.state.undo_with_beats(beats, &header.header, &body.messages, record.undo);
        db.delete(Table::Main, tables::height_key(point.height));
        history::remove(db, point.height);
        self.tip = parent;
        Some(MovedBlock { point, body })
    }

    /// The state after the last final block. It is found by undoing the blocks above that one on a
    /// copy of the state. Their number is bounded.
    pub(super) fn state_at_final_block(
        &self,
        store: &BlockStore,
        seals: &NewestSeals,
        db: &dyn DbView,
    ) -> Option<ChainState> {
        let mut state = self.state.clone();
        for height in (seals.adopted().height.0 + 1..=self.tip.point.height.0).rev().map(Height) {
            let record = tables::main_record(db, height)?;
            let (signed, messages) = store.read_block(&Point { height, hash: record.hash }, db)?;
            let beats = seals.block_beats(&state, signed.header.round);
            state.undo_with_beats(beats, &signed.header, &messages, record.undo);
        }
        Some(state)
    }
}
