//! What a status tells of rules 2.

use serde::{Deserialize, Serialize};

use crate::types::clock::Round;

/// The beats of a network with rules 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeatStatus {
    /// An idle network forges in one of so many rounds.
    pub beat_rounds: u64,
    /// The round of the oldest block or message that waits for a seal; null if none does.
    pub waiting_since: Option<Round>,
}
