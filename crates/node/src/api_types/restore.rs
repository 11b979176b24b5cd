//! What a node whose key was restored waits for, and its owner's answer (`docs/operate/sign-state.md`).

use hypernode_core::contract::event::RestoreStage;
use serde::{Deserialize, Serialize};

/// What a restored key waits for (`hypernode.restore/1`).
#[derive(Serialize, Deserialize)]
pub struct RestoreDocument {
    /// Null if it waits for nothing.
    pub stage: Option<RestoreStage>,
    pub answered: Vec<String>,
    pub missing: Vec<String>,
}

/// The body of `POST /v1/restore`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreConfirmation {
    /// The members that will never come back. They must be just those that are `missing`.
    pub gone: Vec<String>,
}
