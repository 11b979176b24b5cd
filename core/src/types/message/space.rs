//! What members ask each other for the programs that run beside them (`docs/protocol/20-programs.md`).

use serde::{Deserialize, Serialize};

use crate::types::clock::Height;

/// The bytes of a snapshot in one answer. It must fit into a frame of the usual limit.
pub const PART_BYTES: usize = 60 * 1024;

/// A question, or its answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpaceMessage {
    /// Asks for the highest index in which the peer may have committed.
    WantIndex {
        request: u32,
    },
    Index {
        request: u32,
        index: u64,
    },
    WantPart {
        request: u32,
        part: SnapshotPart,
    },
    /// Nothing if the peer does not have the snapshot.
    Part {
        request: u32,
        bytes: Option<Vec<u8>>,
    },
}

/// The bytes of a snapshot from `number` × [`PART_BYTES`] on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPart {
    pub topic: String,
    pub height: Height,
    pub number: u32,
}

impl SpaceMessage {
    /// Whether it belongs to a fresh read. Those are short, and take next to no work.
    pub(crate) fn is_of_read(&self) -> bool {
        matches!(self, SpaceMessage::WantIndex { .. } | SpaceMessage::Index { .. })
    }
}
