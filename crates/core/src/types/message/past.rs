//! What a node asks for to start at the newest seal, and to fetch older blocks afterwards
//! (`docs/protocol/12-sync.md`).

use serde::{Deserialize, Serialize};

use crate::types::checkpoint::{Checkpoint, Registered, Voter};
use crate::types::clock::{Height, SealIndex};
use crate::types::hash::Hash;
use crate::types::header::SignedHeader;
use crate::types::point::SealRef;
use crate::types::seal::Quorum;
use crate::types::tx::Tx;

/// The most certificates in a [`Base`]. It has one or two, unless seals came late, and up to two
/// quick seals before each.
pub(crate) const SEALS_PER_BASE_MAX: usize = 12;
/// The most blocks in one answer.
pub(crate) const OLD_BLOCKS_PER_ANSWER_MAX: usize = 256;

/// A request for old seals or blocks, or for a recent seal to start from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PastQuestion {
    /// Asks for the peer's first seal with voters from this index on, at most its newest adopted.
    Link { from: SealIndex },
    /// Asks for the data that is needed to start at the peer's newest adopted seal.
    Base,
    /// Blocks from `from` to `until`: all, or those with records. Their paths lead to the root over
    /// the first `size` blocks.
    Blocks { from: Height, until: Height, size: u64, all: bool },
}

/// The answer to a [`PastQuestion`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PastAnswer {
    /// A certificate, all who could sign it, and the weight of the chain at its block if the peer
    /// has that.
    Link {
        certificate: Quorum,
        voters: Vec<Voter>,
        weight: Option<u64>,
    },
    Base(Base),
    /// Blocks in ascending order. The next request should start at the height `next`.
    Blocks {
        blocks: Vec<OldBlock>,
        next: Height,
    },
}

/// What a node needs to start at a seal without earlier blocks, except for the sealed states.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    /// The seal from whose state the jurors of the sealed round were drawn.
    pub(crate) anchor: Checkpoint,
    /// The certificates of the seals after `anchor`, ending with the seal to start at.
    pub(crate) certificates: Vec<Quorum>,
    /// The headers from the last block before the sealed round up to the sealed block.
    pub(crate) headers: Vec<SignedHeader>,
    /// The messages of the sealed block.
    pub(crate) messages: Vec<Tx>,
    /// The weight of the chain at the sealed block. No seal proves it.
    pub(crate) weight: u64,
}

/// A sealed block, with what proves it and what a proof of its records needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldBlock {
    pub(crate) header: SignedHeader,
    pub(crate) messages: Vec<Tx>,
    /// The weight of the chain here, and the anchor of the round. Nothing proves them, and they are
    /// only shown.
    pub(crate) weight: u64,
    pub(crate) anchor: SealRef,
    /// The block's Merkle path in the history. `None` if its child follows and proves it.
    pub(crate) path: Option<Vec<Hash>>,
    /// The seal that it names, and the registry there. Each is left out if an earlier block has
    /// brought it.
    pub(crate) named: Option<Checkpoint>,
    pub(crate) registry: Option<Vec<Registered>>,
}
