//! Finds the blocks that conflict with a certified seal. These are:
//!
//! - another block at the height of the sealed one;
//! - a lower block that is no ancestor of the sealed one, which is known only once the headers up
//!   to the sealed block are here;
//! - a higher block that does not descend from the sealed one;
//! - a child of the sealed block in the same round, because a seal closes its round.

use super::best::ForkPath;
use super::store::previous_of;
use super::{Chain, Entry};
use crate::contract::tables::DbView;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Height;
use crate::types::point::Point;

/// The blocks of a chain that conflict with one seal.
pub(super) struct SealConflicts<'a> {
    pub chain: &'a Chain,
    pub seal: &'a Checkpoint,
    /// How the sealed block is connected with the best chain. `None` while headers are missing.
    pub path: Option<&'a ForkPath>,
    pub db: &'a dyn DbView,
}

impl SealConflicts<'_> {
    /// The block to which the best chain has to be rolled back, if it leaves out the sealed block,
    /// or goes on from there with a block that may not follow the seal.
    pub(super) fn rollback_target(&self) -> Option<Point> {
        let SealConflicts { chain, seal, path, db } = *self;
        let tip = &chain.tip().point;
        let Some(path) = path else {
            // The sealed block is unknown, so the block that we have at its height is another one.
            // Those below may be right.
            if tip.height < seal.height {
                return None;
            }
            let below = Height(seal.height.0.checked_sub(1)?);
            return chain.main_at(below, db);
        };
        if path.fork != seal.point() {
            return (tip.height > path.fork.height).then_some(path.fork);
        }
        chain.has_forbidden_child(seal, db).then_some(path.fork)
    }

    /// Whether a block in memory conflicts with a seal. False also for a block whose parent is in
    /// memory and conflicts: it leaves with its parent.
    pub(super) fn contains(&self, entry: &Entry) -> bool {
        let SealConflicts { chain, seal, path, db } = *self;
        let height = entry.point.height;
        if height == seal.height {
            return entry.point.hash != seal.block;
        }
        let header = &entry.header.header;
        if height < seal.height {
            let Some(path) = path else { return false };
            let is_shared_ancestor = height <= path.fork.height && chain.is_main(&entry.point, db);
            return !is_shared_ancestor && !path.contains(&entry.point);
        }
        if header.previous == seal.block {
            return chain.seals.is_forbidden_child(seal, header);
        }

        // A parent in memory gets its own check. Otherwise follow the ancestors down to the seal.
        if chain.entry(&header.previous).is_some() {
            return false;
        }
        previous_of(header).is_some_and(|parent| !self.descends_from_seal(parent))
    }

    /// Whether a block descends from the sealed block, and is not about to be rolled back.
    fn descends_from_seal(&self, mut point: Point) -> bool {
        let SealConflicts { chain, seal, db, .. } = *self;
        while point.height > seal.height {
            if chain.is_main(&point, db) {
                return chain.finality.keeps_height(point.height)
                    && chain.is_main(&seal.point(), db);
            }
            let Some(below) = chain.store.parent_point(&point, db) else { return false };
            point = below;
        }
        point == seal.point()
    }
}
