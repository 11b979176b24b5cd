//! The status of the key spaces that run beside a node, as JSON.

use hypernode_spaces::phase::Phase;
use serde::{Deserialize, Serialize};

/// The action of the error `no_quorum` if the voters may be running, and only cannot be asked.
pub const ADVICE_TO_WRITE: &str = "write a record and wait for its seal";

/// One key space, as its program has last reported it.
#[derive(Debug, Serialize, Deserialize)]
pub struct SpaceDocument {
    pub topic: String,
    pub phase: Phase,
    /// Why the key space has stopped, or what it is waiting for.
    pub reason: Option<String>,
    /// The block height of the last record that the key space has run.
    pub height: u64,
    pub bytes: u64,
    /// The latest comparison of state roots; null if there was none since the program started.
    pub root: Option<RootDocument>,
    /// The height at which its state has last differed from the others', and was replaced.
    pub recovered_at: Option<u64>,
    /// The height of the newest snapshot that enough members hold.
    pub snapshot: Option<u64>,
    pub calls_gone_below: u64,
}

/// This member's state root at a height, and the members that agree and that disagree.
#[derive(Debug, Serialize, Deserialize)]
pub struct RootDocument {
    pub height: u64,
    pub hash: String,
    pub agree: Vec<String>,
    pub differ: Vec<String>,
}
