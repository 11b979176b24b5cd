//! Notices when other blocks replace many of the coin's, as in a 51 % attack.
//!
//! A rollback alone proves nothing: a PoW node that fetches its ledger again also loses blocks, and
//! then gets the same ones back. So we remember the blocks that were taken back, and compare each
//! with the one that later comes at its height.
//!
//! Nothing is stored. A node does not notice a reorganisation that happens while it is stopped.

use std::collections::VecDeque;

use super::UNDO_JOURNAL_BLOCKS_MAX;
use crate::types::clock::{DAY_MS, Timestamp, words};
use crate::types::hash::Hash;

/// Exchanges commonly wait for six blocks.
const DEEP_BLOCKS_MIN: u64 = 6;
/// A coin with very fast blocks may lose six of them in an ordinary race between miners.
const DEEP_MS_MIN: u64 = 10 * 60_000;
/// For how long a reorganisation is among the node's health reasons.
const SHOWN_MS: u64 = DAY_MS;

/// A deep reorganisation of the coin's chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reorganisation {
    /// The heights of the lowest and the highest block that were replaced.
    pub first_height: u64,
    pub last_height: u64,
    /// How long those blocks took to mine, by their dates.
    pub mining_ms: u64,
    pub noticed_at: Timestamp,
}

/// What we remember of a block that was taken back.
#[derive(Debug, Clone, Copy)]
pub(super) struct LostBlock {
    pub height: u64,
    pub id: Hash,
    pub mined_at: Option<Timestamp>,
    pub parent_mined_at: Option<Timestamp>,
}

/// Compares the blocks that were taken back with their successors.
#[derive(Debug, Clone, Default)]
pub(super) struct ReorganisationDetector {
    /// The blocks that have no successor yet, the lowest first. At most as many as the journal has.
    lost: VecDeque<LostBlock>,
    /// The lowest of the consecutive blocks that were replaced by different ones, and how many such
    /// blocks there are so far.
    replaced: Option<(LostBlock, u64)>,
    /// The newest deep reorganisation. Its time is 0 until [`Self::set_time`] is called.
    newest: Option<Reorganisation>,
}

impl Reorganisation {
    /// How many blocks were replaced.
    pub fn depth(&self) -> u64 {
        self.last_height - self.first_height + 1
    }

    /// The text of the health reason, unless the reorganisation is old news.
    pub(crate) fn describe_if_recent(&self, now: Timestamp) -> Option<String> {
        (now.since(self.noticed_at) < SHOWN_MS).then(|| {
            format!(
                "other blocks have replaced {} blocks of the coin, at the heights {} to {}. They \
                 took {} to mine, and payments in them may be undone. Compare with a block \
                 explorer, and if it agrees, warn the exchanges",
                self.depth(),
                self.first_height,
                self.last_height,
                words(self.mining_ms)
            )
        })
    }
}

impl ReorganisationDetector {
    pub(super) fn newest(&self) -> Option<Reorganisation> {
        self.newest
    }

    pub(super) fn on_block_lost(&mut self, block: LostBlock) {
        self.replaced = None;
        self.lost.push_front(block);
        self.lost.truncate(UNDO_JOURNAL_BLOCKS_MAX);
    }

    pub(super) fn on_block_applied(&mut self, height: u64, id: Hash) {
        let Some(highest) = self.lost.back().copied() else { return };
        let passed = self.lost.partition_point(|lost| lost.height <= height);
        let Some(old) = self.lost.drain(..passed).next_back() else { return };

        // Each block names its parent. So if this one is the same, all below it are the same too.
        if old.id == id {
            self.replaced = None;
            return;
        }

        let (lowest, count) = self.replaced.get_or_insert((old, 0));
        *count += 1;
        if *count < DEEP_BLOCKS_MIN {
            return;
        }

        // The lost blocks above these six descend from them, so none of them can come back.
        let began_at = lowest.parent_mined_at.or(lowest.mined_at);
        let mining_ms = highest.mined_at.zip(began_at).map_or(0, |(end, begin)| end.since(begin));
        if mining_ms >= DEEP_MS_MIN {
            self.newest = Some(Reorganisation {
                first_height: lowest.height,
                last_height: highest.height,
                mining_ms,
                noticed_at: Timestamp(0),
            });
        }
        self.forget_lost_blocks();
    }

    /// Dates a reorganisation that the last blocks have shown.
    pub(super) fn set_time(&mut self, now: Timestamp) {
        if let Some(newest) = &mut self.newest
            && newest.noticed_at == Timestamp(0)
        {
            newest.noticed_at = now;
        }
    }

    /// Call this when the ledger is read from its first block again. It may then be read in another
    /// order, which gives other ids to the same blocks.
    pub(super) fn forget_lost_blocks(&mut self) {
        self.lost = VecDeque::new();
        self.replaced = None;
    }
}
