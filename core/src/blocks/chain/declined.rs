//! Valid blocks that this node does not follow, because they have records that it refuses
//! (`node/reserve.rs`).
//!
//! Such a block stays in the tree, but neither it nor a descendant becomes our tip. So we forge
//! beside it, and do not prepare it. This is our own choice and no rule: once a seal covers the
//! block, we follow it like any other.

use std::collections::BTreeSet;

use super::{Chain, ChainTip};
use crate::contract::tables::Reader;
use crate::rules::written::record_number;
use crate::types::clock::Height;
use crate::types::extension::reserve::Refused;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// Whose records are declined, and the blocks that have come with such records since.
#[derive(Debug, Default)]
pub(super) struct DeclinedBlocks {
    writers: BTreeSet<Refused>,
    /// The declined blocks. All are above the newest certified seal.
    blocks: BTreeSet<Point>,
}

impl DeclinedBlocks {
    /// Declines a new block if it is above the `sealed` height and has a refused writer's record.
    pub(crate) fn decline_if_writer_refused(
        &mut self,
        point: Point,
        messages: &[Tx],
        sealed: Height,
    ) {
        let is_refused = |tx: &Tx| {
            record_number(tx).is_some()
                && self.writers.iter().any(|it| it.applies_to_writer(&tx.sender))
        };
        if point.height > sealed && messages.iter().any(is_refused) {
            self.blocks.insert(point);
        }
    }

    /// Stops declining the blocks up to a sealed height. Returns whether there were any.
    pub(crate) fn forget_up_to(&mut self, sealed: Height) -> bool {
        let before = self.blocks.len();
        self.blocks.retain(|it| it.height > sealed);
        self.blocks.len() < before
    }
}

impl Chain {
    /// Declines the blocks that come with records of these writers from now on.
    pub(crate) fn set_declined_writers(&mut self, writers: BTreeSet<Refused>, db: &dyn Reader) {
        let is_relaxed =
            !writers.is_superset(&self.declined.writers) && !writers.contains(&Refused::Everybody);
        self.declined.writers = writers;
        if is_relaxed && !std::mem::take(&mut self.declined.blocks).is_empty() {
            self.revision += 1;
            self.choose_reorg_target(db);
        }
    }

    /// Whether this block itself is declined.
    pub(crate) fn is_declined(&self, point: &Point) -> bool {
        self.declined.blocks.contains(point)
    }

    /// Whether the way from the best chain to this block leads through a declined one.
    pub(super) fn descends_from_declined(&self, tip: ChainTip, db: &dyn Reader) -> bool {
        !self.declined.blocks.is_empty()
            && std::iter::successors(Some(tip), |at| self.parent_tip(at, db))
                .take_while(|at| !self.is_main(&at.point, db))
                .any(|at| self.is_declined(&at.point))
    }
}
