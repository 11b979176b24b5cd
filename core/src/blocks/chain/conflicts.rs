//! Finding and dropping the blocks that conflict with a certified seal (`finality.rs` tells when and why).
//!
//! A seal leaves one chain up to its block, and from there on only what descends from that block. So these conflict with it:
//!
//! - another block at the height of the sealed one;
//! - a lower block that is no ancestor of the sealed one, which shows only when the headers up to the sealed block are here;
//! - a higher block that does not descend from the sealed one;
//! - a child of the sealed block in the same round, because a seal closes its round.
//!
//! Blocks are in two places, and each has its own rule. Those in memory (`tree.rs`) are dropped at once with all their
//! descendants. The best chain has been applied to our state, so its blocks have to be undone first, the last one first:
//! here is only decided how far back it goes, and `advance` does it in steps. A block that is in memory may stand on one
//! that is only in the database; then its ancestors are read back to see where they lead.

use super::path::{Path, previous_of};
use super::{Chain, Entry};
use crate::contract::tables::{self, Reader};
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Height;
use crate::types::hash::BlockHash;
use crate::types::header::Header;
use crate::types::point::Point;

impl Chain {
    /// Drops the blocks that conflict with a certified seal, and sets how far the best chain is rolled back.
    pub(super) fn enforce(&mut self, seal: &Checkpoint, db: &dyn Reader) {
        let path = self.path_to(&seal.point(), db);
        let is_followed = path.as_ref().is_some_and(|path| path.fork == seal.point());
        if is_followed {
            // The sealed block is on the best chain. Whatever was to be taken back below it, stays: it may have been early.
            self.finality.rollback.take_if(|to| to.height < seal.height);
        }
        if let Some(to) = self.rollback_from(seal, path.as_ref(), db) {
            self.finality.roll_back_to(to);
        }
        if let Some(path) = &path {
            self.finality.show(seal);
            let has_left = self.tree.get(&seal.block).is_none() && path.fork != seal.point();
            let is_cut_short = is_followed && self.is_rolling_back();
            if self.tree.take_trimmed() || has_left || is_cut_short {
                // The sealed block, or blocks above it, may be in the database only: they left the memory while other chains were
                // better, or were too old to be read at the last start. They are candidates for the best chain now.
                self.load_tree(path.fork.height.next(), db);
            }
        }
        self.drop_conflicting(seal, path.as_ref(), db);
        // Not before the others have left: the chain of the sealed block may have been the lightest of all, and would have been
        // trimmed.
        self.trim();
    }

    /// Drops the blocks in memory that conflict with a seal, and all their descendants.
    fn drop_conflicting(&mut self, seal: &Checkpoint, path: Option<&Path>, db: &dyn Reader) {
        let conflicting = |entry: &&Entry| self.conflicts_with_seal(entry, seal, path, db);
        let roots: Vec<BlockHash> =
            self.tree.entries().filter(conflicting).map(|entry| entry.point.hash).collect();
        if roots.is_empty() {
            return;
        }
        for root in roots {
            self.forget_branch(&root);
        }
        self.target = None;
        if self.finality.rollback.is_none() {
            self.consider_all(db);
        }
    }

    /// The block to which the best chain has to be rolled back, if it leaves out the sealed block, or goes on from there
    /// with a block that may not follow the seal.
    fn rollback_from(
        &self,
        seal: &Checkpoint,
        path: Option<&Path>,
        db: &dyn Reader,
    ) -> Option<Point> {
        let tip = &self.tip.point;
        let Some(path) = path else {
            // The sealed block is unknown, so the block that we have at its height is another one. Those below may be right.
            let below = Height(seal.height.0.checked_sub(1)?);
            return (tip.height >= seal.height).then(|| self.main_at(below, db)).flatten();
        };
        if path.fork != seal.point() {
            return (tip.height > path.fork.height).then_some(path.fork);
        }
        self.main_leaves(seal, db).then_some(path.fork)
    }

    /// Whether the best chain, which holds a sealed block, goes on from it with a block that may not follow the seal.
    pub(super) fn main_leaves(&self, seal: &Checkpoint, db: &dyn Reader) -> bool {
        let child = self.main_at(seal.height.next(), db);
        let header = child.and_then(|child| self.header_at(&child, db));
        header.is_some_and(|header| self.may_not_follow(seal, &header.header))
    }

    /// Whether a block in memory conflicts with a seal. False also for a block whose parent is in memory and conflicts: it
    /// leaves with its parent.
    fn conflicts_with_seal(
        &self,
        entry: &Entry,
        seal: &Checkpoint,
        path: Option<&Path>,
        db: &dyn Reader,
    ) -> bool {
        let height = entry.point.height;
        if height == seal.height {
            return entry.point.hash != seal.block;
        }
        let header = &entry.header.header;
        if height < seal.height {
            let Some(path) = path else { return false };
            let below = height <= path.fork.height && self.is_main(&entry.point, db);
            return !below && !path.holds(&entry.point);
        }
        if header.previous == seal.block {
            return self.may_not_follow(seal, header);
        }
        // Higher up: when the parent is in memory, too, it is looked at itself. Otherwise we follow the ancestors down.
        let below = previous_of(header).filter(|_| self.tree.get(&header.previous).is_none());
        below.is_some_and(|below| !self.passes(below, seal, db))
    }

    /// Whether the chain down from a block above a seal goes through it.
    fn passes(&self, mut point: Point, seal: &Checkpoint, db: &dyn Reader) -> bool {
        while point.height > seal.height {
            if self.is_main(&point, db) {
                let kept = self.finality.rollback.is_none_or(|to| point.height <= to.height);
                return kept && self.is_main(&seal.point(), db);
            }
            let below = self.header_at(&point, db).and_then(|header| previous_of(&header.header));
            let Some(below) = below else { return false };
            point = below;
        }
        point == seal.point()
    }

    /// Whether a child of a sealed block may not stand there: because it is of the round that the seal closes, or because a
    /// listed checkpoint brings new voters and the child names an older seal, so that its forger did not know of them.
    pub(super) fn may_not_follow(&self, seal: &Checkpoint, child: &Header) -> bool {
        let listed = self.network.listed(seal.index).is_some_and(|it| it.voters.is_some());
        seal.closes(child.round) || listed && child.seal.index < seal.index
    }

    /// The block of the best chain at a height.
    pub fn main_at(&self, height: Height, db: &dyn Reader) -> Option<Point> {
        if height == Height(0) {
            return Some(self.tree.genesis().point);
        }
        tables::main_record(db, height).map(|record| Point { height, hash: record.hash })
    }
}
