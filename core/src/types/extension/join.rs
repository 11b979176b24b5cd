//! What a member tells somebody who has asked to join.

use serde::{Deserialize, Serialize};

/// What a member tells somebody who has asked to join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum JoinMessage {}

impl JoinMessage {
    /// Whether no list in the message is longer than it may be.
    pub(super) fn is_within_limits(&self) -> bool {
        match *self {}
    }
}
