//! What members tell each other about outages.

use serde::{Deserialize, Serialize};

/// What members tell each other about outages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OutageMessage {}

impl OutageMessage {
    /// Whether no list in the message is longer than it may be.
    pub(super) fn is_within_limits(&self) -> bool {
        match *self {}
    }
}
