//! Counts how many bytes of records each member has stored lately.
//!
//! Only a node that is short of disk space needs this, so nothing is kept on disk. The count goes
//! back from the final block in small steps, and also counts each block that becomes final later.

use std::collections::BTreeMap;

use super::index::RecordIndex;
use super::own_records;
use crate::contract::pruned;
use crate::contract::tables::{self, DbView};
use crate::types::clock::Height;
use crate::types::key::PublicKey;
use crate::types::tx::Body;

/// The most blocks that one step reads.
const BLOCKS_PER_STEP_MAX: usize = 4;
/// Counting old blocks stops after this many bytes of records, or after `LOOKBACK_BLOCKS_MAX`
/// blocks.
const LOOKBACK_BYTES_MAX: u64 = 256 << 20;
const LOOKBACK_BLOCKS_MAX: u32 = 20_000;

/// A running count of the bytes of records that each member has stored.
#[derive(Debug, Default)]
pub(crate) struct StoredBytes {
    by_writer: BTreeMap<PublicKey, u64>,
    /// The lowest height that is counted, or `None` when the count goes back no further.
    lowest_counted: Option<Height>,
    /// The highest height that is counted.
    highest_counted: Height,
    old_bytes_counted: u64,
    old_blocks_counted: u32,
}

impl StoredBytes {
    /// A count that begins at the final block.
    pub(crate) fn new(final_height: Height) -> StoredBytes {
        let lowest_counted = Some(final_height.next());
        StoredBytes { lowest_counted, highest_counted: final_height, ..StoredBytes::default() }
    }

    /// The member that has stored most, as far as the count has come.
    pub(crate) fn largest_writer(&self) -> Option<PublicKey> {
        self.by_writer.iter().max_by_key(|(_, bytes)| **bytes).map(|(writer, _)| *writer)
    }

    /// Whether blocks are left to count.
    pub(crate) fn has_work(&self, final_height: Height) -> bool {
        self.lowest_counted.is_some() || self.highest_counted < final_height
    }

    /// Counts a few more blocks, new ones first.
    pub(crate) fn count_next_blocks(
        &mut self,
        db: &dyn DbView,
        index: &RecordIndex,
        final_height: Height,
    ) {
        for _ in 0..BLOCKS_PER_STEP_MAX {
            if self.highest_counted < final_height {
                let next = index.at_or_above(db, self.highest_counted.next());
                self.highest_counted = next.min(final_height);
                if next <= final_height {
                    self.count_block(db, next);
                }
            } else if let Some(lowest) = self.lowest_counted {
                let below = index.below(db, lowest);
                if let Some(height) = below {
                    self.old_bytes_counted += self.count_block(db, height);
                }
                self.old_blocks_counted += 1;
                let goes_on = self.old_bytes_counted < LOOKBACK_BYTES_MAX
                    && self.old_blocks_counted < LOOKBACK_BLOCKS_MAX;
                self.lowest_counted = if goes_on { below } else { None };
            }
        }
    }

    /// Adds a block's records to their writers' counts, and returns their total size.
    fn count_block(&mut self, db: &dyn DbView, height: Height) -> u64 {
        let block = pruned::block_from(db, height).filter(|block| block.height == height);
        let mut total = 0;
        for tx in block.and_then(|block| tables::body(db, &block)).unwrap_or_default() {
            let Body::Record(record) = &tx.body else { continue };
            let bytes = own_records::size(&record.topic, &record.content);
            *self.by_writer.entry(tx.sender).or_default() += bytes;
            total += bytes;
        }
        total
    }
}
