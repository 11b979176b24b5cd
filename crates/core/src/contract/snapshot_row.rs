//! The rows in which the database describes a program's snapshot.

use serde::{Deserialize, Serialize};

use crate::types::clock::{Height, Round};
use crate::types::hash::Hash;

/// Describes a file with a program's state, which replaces a topic's records below a height.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    pub topic: String,
    pub height: Height,
    /// The number of records that the snapshot replaces.
    pub records: u64,
    /// The length of the snapshot's file. `root` is its hash.
    pub bytes: u64,
    pub root: Hash,
}

/// A snapshot that members of more than two thirds of the weight hold, and the round since which
/// they do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AgreedSnapshot {
    pub snapshot: Snapshot,
    pub since: Round,
}
