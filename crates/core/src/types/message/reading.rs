//! What a node with a PoW ledger tells nodes that take it for a reader (`docs/protocol.md` §25).
//!
//! Nothing here is signed. A reading is never passed on, and the connection over which it comes has
//! proven the reader's key.

use serde::{Deserialize, Serialize};

use crate::types::checkpoint::Registered;
use crate::types::clock::Round;
use crate::types::hash::Hash;

/// For how many rounds readings are kept: the next, the present one, and two whose seals may be
/// late.
pub(crate) const READING_ROUNDS: usize = 4;
/// The most entries in one part of a registry. They fit into a control frame.
pub(crate) const REGISTRY_PART_ENTRIES: usize = 512;

/// A message between a reader and a node that relies on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadingMessage {
    /// Asks for the readings now, and whenever they change while this connection lasts.
    Subscribe,
    /// The sender's readings. Empty if it has no ledger, or one that is far behind.
    Readings(Vec<Reading>),
    /// Asks for the registry with this digest.
    WantRegistry(Hash),
    /// The next entries of the registry with this digest.
    RegistryPart { digest: Hash, entries: Vec<Registered>, is_last: bool },
}

/// What one ledger says about the registry of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    pub round: Round,
    /// The last block of the ledger that counts for the round.
    pub height: u64,
    /// The id of that block, which tells operators whether two ledgers are on different forks.
    pub block: Option<Hash>,
    /// The digest of the registry.
    pub registry: Hash,
}

impl ReadingMessage {
    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            ReadingMessage::Subscribe | ReadingMessage::WantRegistry(_) => true,
            ReadingMessage::Readings(list) => list.len() <= READING_ROUNDS,
            ReadingMessage::RegistryPart { entries, .. } => entries.len() <= REGISTRY_PART_ENTRIES,
        }
    }
}
