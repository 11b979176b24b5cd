//! Adopting a seal: the last step of finality (`finality.rs` tells of the steps before).
//!
//! When the block of the next certified seal is on the best chain, we compute the state that follows from the blocks since
//! the seal before, and compare its digest with the one that was signed (`docs/protocol.md` §10). If they are equal, this
//! state becomes the new base: jurors, voters and the random seed come from it. Then nothing that conflicts with the seal is
//! needed any more, and it leaves the database.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::{Breach, Chain, Change};
use crate::contract::tables::Extra;
use crate::contract::tables::{self, Overlay, Reader, StoredHeader, Table};
use crate::rules::sealed::Anchor;
use crate::rules::state::ChainState;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Height;
use crate::types::hash::BlockHash;
use crate::types::network::{Listed, Source};

/// Final further blocks that stay in memory, for peers that still announce them.
const FURTHER_KEPT: u64 = 4;

impl Chain {
    /// Whether the best chain has reached the block of the next seal, and nothing keeps us from adopting it.
    pub(super) fn is_adoption_due(&self) -> bool {
        let finality = &self.finality;
        let height = self.tip.point.height;
        let held_up = finality.stuck
            || finality.breach.is_some()
            || self.is_rolling_back()
            || self.needs_update();
        !held_up && self.seals.next().is_some_and(|next| next.height <= height)
    }

    /// Adopts the next seal. False when nothing more can be done in this event: the state takes more events to compute, cannot
    /// be computed, or is not the one that was signed.
    pub(super) fn adopt(&mut self, db: &mut Overlay, change: &mut Change) -> bool {
        let Some(seal) = self.seals.next().copied() else { return false };
        // The best chain has gone back to the block of every certified seal, so this one is on it.
        let is_followed = self.is_main(&seal.point(), db) && !self.main_leaves(&seal, db);
        let stored = tables::seal(db, seal.index).filter(|_| is_followed);
        let Some(stored) = stored else {
            self.finality.stuck = true;
            return false;
        };
        let (before, from) = (self.sealed().clone(), self.adopted().height);
        if seal.is_quick() {
            return self.adopt_quick(&seal, db);
        }
        // A seal brings its registry if that is new. On a ledger network we take it as it is, and elsewhere it must follow from the
        // blocks.
        let renewed = stored.seal.registry.as_deref();
        let renewed = renewed.filter(|_| self.network.source == Source::Ledger);
        let reached = self.cached_builder.borrow().end();
        let Some(mut state) = self.state_with(&seal.point(), renewed, db) else {
            // More blocks than one event may read; or one of them cannot be read.
            let further = self.cached_builder.borrow().end() != reached;
            self.finality.stuck = !further;
            return false;
        };
        let listed = self.network.listed(seal.index);
        if let Some(Listed { voters: Some(voters), parameters, .. }) = listed {
            state.bring((voters, *parameters), &before.state, &self.network);
        }
        let ours = state.checkpoint(seal.index, seal.height, seal.block);
        if ours != seal {
            self.finality.record_breach(Breach::State { index: seal.index, ours: ours.state });
            return false;
        }
        if state.has_rules_2() && !before.state.has_rules_2() {
            db.put(Table::OwnRecords, Extra::Switch.key(&[]), &seal.index);
        }
        self.set_sealed(Anchor::new(seal, state), db);
        self.sweep(from, db);
        change.sealed.push(seal);
        true
    }

    /// Adopts a quick seal. That writes nothing, and is done again after a start.
    fn adopt_quick(&mut self, seal: &Checkpoint, db: &mut Overlay) -> bool {
        if self.quick_seal(&seal.point(), seal.vouched_time(), db) != Some(*seal) {
            let ours = self.sealed().checkpoint.state;
            self.finality.record_breach(Breach::State { index: seal.index, ours });
            return false;
        }
        let from = self.adopted().height;
        self.seals.adopt(*seal, None, db);
        self.finality.show(seal);
        self.sweep(from, db);
        self.first_headers.forget_up_to(seal);
        // A round can have thousands of further blocks, and each seal looks at all blocks in memory.
        let old = tables::main_hash(db, Height(seal.height.0.saturating_sub(FURTHER_KEPT)));
        let is_further =
            |hash: &BlockHash| self.tree.get(hash).is_some_and(|it| it.header.header.is_further());
        if let Some(hash) = old.filter(is_further) {
            self.tree.evict_one(hash, &self.tip);
        }
        true
    }

    /// Makes a seal and its state the new base: of plans, of the chain's state, and of the next seal.
    fn set_sealed(&mut self, anchor: Anchor, db: &mut Overlay) {
        let (seal, anchor) = (anchor.checkpoint, Rc::new(anchor));
        db.put(Table::States, tables::index_key(seal.index), &anchor.state);
        db.put(Table::Figures, seal.round.0.to_be_bytes().to_vec(), &anchor.state.figures);
        self.plans.add(anchor.clone());
        self.seals.adopt(seal, Some(anchor), db);
        self.first_headers.forget_before(seal.round);
        if let Some(block) = self.tip_at(&seal.point(), db) {
            // No later block may name an older seal than this one does. The oldest state still needed is that of the seal on
            // which the round of this block stands: its messages are judged by it.
            self.forget_states(block.anchor.index, db);
            if block.point == self.tip.point {
                let (named, present) = (block.seal, block.anchor);
                self.state = ChainState::from_sealed(&self.sealed().state, named, present);
                self.tip = block;
            }
        }
        self.finality.show(&seal);
    }

    fn forget_states(&mut self, below: u64, db: &mut Overlay) {
        self.plans.retain_from(below);
        let end = tables::index_key(below);
        while let Some((key, _)) = db.next(Table::States, &[]).filter(|(key, _)| *key < end) {
            db.delete(Table::States, key);
        }
    }

    /// Deletes the blocks that conflict with the seal just adopted: up to its height all that are not on the best chain. If
    /// no later seal is certified, also those above that do not descend from its block. Otherwise the adoption of the later
    /// seals deletes them. `from` is the height of the seal before, below which this has been done already.
    fn sweep(&mut self, from: Height, db: &mut Overlay) {
        let seal = *self.adopted();
        let up_to = if self.awaits_seal() { seal.height } else { Height(u64::MAX) };
        // A round seal can be of the block of the quick seal before it.
        let here = (from == seal.height).then_some(seal.block).into_iter().collect();
        let mut level = Level { height: from, below: BTreeSet::new(), here };
        let mut key = tables::height_key(from.next());
        while let Some((found, value)) = db.next(Table::Headers, &key) {
            let Some(point) = tables::parse_point_key(&found) else { break };
            if point.height > up_to {
                break;
            }
            level.rise(point.height);
            let stays = match point.height <= seal.height {
                true => self.main_at(point.height, db) == Some(point),
                false => self.descends(&value, &level.below, &seal),
            };
            if stays {
                level.here.insert(point.hash);
            } else {
                self.delete_block(&point, db);
                for gone in self.tree.remove_branch(&point.hash) {
                    self.delete_block(&gone.point, db);
                }
            }
            key = found;
            key.push(0);
        }
        if self.target.is_some_and(|target| !self.knows(&target, db)) {
            self.target = None;
            self.consider_all(db);
        }
    }

    /// Whether a stored header above the sealed block is a child of one of these blocks, and may follow the seal.
    fn descends(&self, value: &[u8], of: &BTreeSet<BlockHash>, seal: &Checkpoint) -> bool {
        let Some(StoredHeader { header, .. }) = tables::parse(value) else { return false };
        let header = &header.header;
        let closed = header.previous == seal.block && self.may_not_follow(seal, header);
        of.contains(&header.previous) && !closed
    }
}

/// While `sweep` goes up height by height: which blocks stay at this height, and at the one below. A block above the sealed
/// one stays only when its parent does.
struct Level {
    height: Height,
    below: BTreeSet<BlockHash>,
    here: BTreeSet<BlockHash>,
}

impl Level {
    fn rise(&mut self, to: Height) {
        while self.height < to {
            self.height = self.height.next();
            self.below = std::mem::take(&mut self.here);
            if self.below.is_empty() {
                // Nothing stands on a height without blocks.
                self.height = to;
            }
        }
    }
}
