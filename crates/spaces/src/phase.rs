//! The phase that a key space reports to its node.

use serde::{Deserialize, Serialize};

/// Whether a key space is catching up, running or stopped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The key space is fetching a snapshot, replaying older calls, or waiting for its node.
    #[default]
    Starting,
    Running,
    Stopped,
}
