//! Valid blocks that this node does not follow, because they have records that it refuses
//! (`node/reserve.rs`).
//!
//! Such a block stays in the tree, but neither it nor a descendant becomes our tip. So we forge
//! beside it, and do not prepare it. This is our own choice and no rule: once a seal covers the
//! block, we follow it like any other.

use std::collections::BTreeSet;

use crate::rules::written::record_number;
use crate::types::clock::Height;
use crate::types::message::reserve::RefusedAuthors;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// Whose records are declined, and the blocks that have come with such records since.
#[derive(Debug, Default)]
pub(super) struct DeclinedBlocks {
    writers: BTreeSet<RefusedAuthors>,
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
        if point.height > sealed && messages.iter().any(|tx| self.is_refused_record(tx)) {
            self.blocks.insert(point);
        }
    }

    fn is_refused_record(&self, tx: &Tx) -> bool {
        record_number(tx).is_some()
            && self.writers.iter().any(|refused| refused.applies_to_writer(&tx.sender))
    }

    /// Stops declining the blocks up to a sealed height. Returns whether there were any.
    pub(crate) fn forget_up_to(&mut self, sealed: Height) -> bool {
        let before = self.blocks.len();
        self.blocks.retain(|block| block.height > sealed);
        self.blocks.len() < before
    }

    /// Sets whose records are declined from now on. Returns whether that has released any block.
    pub(super) fn set_writers(&mut self, writers: BTreeSet<RefusedAuthors>) -> bool {
        let is_relaxed =
            !writers.is_superset(&self.writers) && !writers.contains(&RefusedAuthors::Everybody);
        self.writers = writers;
        if !is_relaxed || self.blocks.is_empty() {
            return false;
        }
        self.blocks.clear();
        true
    }

    /// Whether one of these blocks is declined. If we decline no block at all, the iterator is not
    /// run.
    pub(super) fn contains_any(&self, blocks: impl IntoIterator<Item = Point>) -> bool {
        !self.blocks.is_empty() && blocks.into_iter().any(|block| self.blocks.contains(&block))
    }
}
