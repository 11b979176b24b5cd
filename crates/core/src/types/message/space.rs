//! What members ask each other for the programs that run beside them
//! (`docs/protocol/20-programs.md`).

use serde::{Deserialize, Serialize};

use crate::types::clock::{Height, SealIndex};

/// The bytes of a snapshot in one answer. It must fit into a frame of the usual limit.
pub const PART_BYTES: usize = 60 * 1024;

/// A request or answer between members, for a fresh read or for part of a program's snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpaceMessage {
    /// Asks for the highest seal index for which the peer may have signed a commit.
    WantIndex {
        request: u32,
    },
    Index {
        request: u32,
        index: SealIndex,
    },
    WantPart {
        request: u32,
        part: SnapshotPart,
    },
    /// Answers `WantPart`. `bytes` is `None` if the peer does not have the snapshot.
    Part {
        request: u32,
        bytes: Option<Vec<u8>>,
    },
}

/// Identifies the part of a snapshot's file that starts at `number` × [`PART_BYTES`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPart {
    pub topic: String,
    pub height: Height,
    pub number: u32,
}

impl SpaceMessage {
    /// Whether this message belongs to a fresh read. Such messages are short and cheap to handle.
    pub(crate) fn is_fresh_read(&self) -> bool {
        matches!(self, SpaceMessage::WantIndex { .. } | SpaceMessage::Index { .. })
    }
}
