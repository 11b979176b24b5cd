//! For how long a node keeps blocks without records. The owner and the free room decide, and no
//! rule depends on it.

use serde::{Deserialize, Serialize};

use crate::types::clock::DAY_MS;

/// How long blocks are kept once `Keep::Auto` starts to prune.
pub const DEFAULT_KEEP_MS: u64 = 30 * DAY_MS;
/// How many passes of pruning run within one `keep` period, if that is more than one a day.
const PRUNES_PER_RETENTION_PERIOD: u64 = 8;

/// How long the node's owner wants blocks to be kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keep {
    /// Keep all blocks until the database runs low on space.
    #[default]
    Auto,
    /// Keep blocks for this many milliseconds.
    For(u64),
    /// Keep all blocks, and fetch the old ones that are missing.
    All,
}

/// How much room the database has left.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DiskPressure {
    #[default]
    Ample,
    /// The database fills half of its memory map.
    Low,
    /// The memory map or the disk is three quarters full.
    Short,
    /// Almost no space is left.
    Exhausted,
}

/// The owner's setting and the free space, which together decide what is pruned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    pub keep: Keep,
    pub room: DiskPressure,
}

impl Retention {
    /// For how long blocks are kept at present. `None` if none are pruned.
    pub fn keep_ms(&self) -> Option<u64> {
        match (self.keep, self.room) {
            (Keep::All, _) | (Keep::Auto, DiskPressure::Ample) => None,
            (Keep::For(ms), _) => Some(ms),
            (Keep::Auto, DiskPressure::Low | DiskPressure::Short) => Some(DEFAULT_KEEP_MS),
            (Keep::Auto, DiskPressure::Exhausted) => Some(DAY_MS),
        }
    }

    /// The time between two passes of pruning, if there are any.
    pub fn pass_ms(&self, round_ms: u64) -> Option<u64> {
        self.keep_ms()
            .map(|keep_ms| (keep_ms / PRUNES_PER_RETENTION_PERIOD).min(DAY_MS).max(round_ms))
    }
}
