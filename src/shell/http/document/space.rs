//! How the key spaces beside a node are, as JSON.

use hypernode_runner::Phase;
use serde::{Deserialize, Serialize};

/// `hypernode.spaces/1`. A status has this list, too.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SpacesDocument {
    #[serde(default)]
    pub spaces: Vec<SpaceDocument>,
}

/// One key space, as its program has last reported it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SpaceDocument {
    pub topic: String,
    pub phase: Phase,
    /// Why it has stopped, or what it waits for.
    pub reason: Option<String>,
    /// Of the last record that it has run.
    pub height: u64,
    pub bytes: u64,
    /// Null until it has compared its state since its start.
    pub root: Option<RootDocument>,
    /// The height at which its state has last differed from the others', and was replaced.
    pub recovered_at: Option<u64>,
    /// The height of the newest snapshot that enough members hold, and that below which this node has let calls go.
    pub snapshot: Option<u64>,
    pub calls_gone_below: u64,
}

/// The root of a state, and the members that have written the same or another.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RootDocument {
    pub height: u64,
    pub hash: String,
    pub agree: Vec<String>,
    pub differ: Vec<String>,
}
