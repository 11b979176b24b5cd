//! For how long a node keeps blocks without records. The owner and the free room decide, and no rule depends on it.

use serde::{Deserialize, Serialize};

use crate::types::clock::DAY_MS;

/// What a node keeps once it prunes by itself.
pub const DEFAULT_KEEP_MS: u64 = 30 * DAY_MS;
/// With a short `keep`, so many passes are made within it.
const PASSES: u64 = 8;

/// The owner's setting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keep {
    /// Everything while there is room.
    #[default]
    Auto,
    /// So many milliseconds.
    For(u64),
    /// Everything. What is missing is fetched.
    All,
}

/// How much room the database has left.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Room {
    #[default]
    Ample,
    /// It has half of what its map can hold.
    Low,
    /// Its map or its disk is three quarters full.
    Short,
    /// Next to nothing is left.
    Exhausted,
}

/// What decides on pruning.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    pub keep: Keep,
    pub room: Room,
}

impl Retention {
    /// For how long blocks are kept at present. Nothing if none are pruned.
    pub fn keep_ms(&self) -> Option<u64> {
        match (self.keep, self.room) {
            (Keep::All, _) | (Keep::Auto, Room::Ample) => None,
            (Keep::For(ms), _) => Some(ms),
            (Keep::Auto, Room::Low | Room::Short) => Some(DEFAULT_KEEP_MS),
            (Keep::Auto, Room::Exhausted) => Some(DAY_MS),
        }
    }

    /// The time between two passes of pruning, if there are any.
    pub fn pass_ms(&self, round_ms: u64) -> Option<u64> {
        self.keep_ms().map(|keep_ms| (keep_ms / PASSES).min(DAY_MS).max(round_ms))
    }
}
