//! The names of blocks and seals, by which others refer to them.

use serde::{Deserialize, Serialize};

use super::clock::{Height, SealIndex};
use super::hash::{BlockHash, Hash};

/// Names a block, or genesis. The hash alone would be enough, but with the height first the
/// database keeps blocks in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Point {
    pub height: Height,
    pub hash: BlockHash,
}

/// A seal by number and identity: H("checkpoint", checkpoint). Seal 0 is genesis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SealRef {
    pub index: SealIndex,
    pub checkpoint: Hash,
}
