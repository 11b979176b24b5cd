//! The part of the status that is about the owner: whether the node is a member, and who would tell the owner of trouble.

use serde::{Deserialize, Serialize};

use crate::types::clock::Timestamp;
use crate::types::contact::Contact;

/// Whether a node belongs to its network, by the newest seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// It has never been registered.
    Observer,
    Member,
    /// It is not registered any more, but the other voters cannot seal without it yet.
    StillNeeded,
    /// It was registered, and is not any more.
    Former,
}

/// Who would tell the owner of this node when something is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertStatus {
    /// Null if the configuration has none.
    pub contact: Option<Contact>,
    /// Until when nobody writes there; null if they would now.
    pub muted_until: Option<Timestamp>,
    /// The members that would write when this node vanishes, by name or address.
    pub watchers: Vec<String>,
    /// Members that send messages, but cannot send one to this contact.
    pub cannot_send: Vec<String>,
    /// Whether a program on this machine sends messages: `hypernode watch --on-change`.
    pub is_sending: bool,
    /// Whether it can send to this contact.
    pub reaches_contact: bool,
    /// Why its last message did not leave; null if it did.
    pub error: Option<String>,
}
