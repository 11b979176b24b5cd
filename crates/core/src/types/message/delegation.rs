//! The alerts that a coin's board asks a reader to send, because it cannot reach its owner's contact
//! itself (`docs/protocol.md` §15).

use serde::{Deserialize, Serialize};

use crate::types::clock::Timestamp;
use crate::types::codec;
use crate::types::contact::Contact;
use crate::types::hash::{Hash, hash};
use crate::types::key::PublicKey;

/// The longest id of a notice, and the longest code of a reason.
const CODE_BYTES_MAX: usize = 64;

/// What a board and its readers say about a delegated alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DelegationMessage {
    /// A board asks a reader to send this alert now.
    Request(DelegatedAlert),
    /// The alert with this id has been sent. A reader tells the board, and the other readers.
    Sent(Hash),
    /// The reader will not send the alert with this id now.
    Declined(Hash),
}

/// An alert that a reader sends for a board. It has no text, since the reader chooses the words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegatedAlert {
    pub contact: Contact,
    pub topic: AlertTopic,
}

/// What a delegated alert is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertTopic {
    /// A notice or poll of the maintainers.
    Notice { id: String },
    /// Something about the board itself. `code` names a health reason, or else an event.
    Board { code: String, since: Timestamp },
}

/// The request with which the program that sends alerts takes part in delegation.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DelegationCall {
    /// The alerts that the readers are to send for us. One that is left out is given up.
    pub wanted: Vec<DelegatedAlert>,
    /// The ids of the alerts that the program has sent for other boards since its last request.
    pub sent: Vec<Hash>,
}

impl DelegationCall {
    /// Whether the call neither asks nor reports anything.
    pub fn is_empty(&self) -> bool {
        self.wanted.is_empty() && self.sent.is_empty()
    }
}

impl DelegatedAlert {
    /// The alert's id, which is the same for all readers and in each request for this alert.
    pub fn id(&self, board: &PublicKey) -> Hash {
        hash("delegated alert", &[&board.0, &codec::encode(self)])
    }

    /// Whether the alert is about a notice or a poll.
    pub fn is_notice(&self) -> bool {
        matches!(self.topic, AlertTopic::Notice { .. })
    }

    /// Whether a peer would accept a frame with this alert.
    pub(crate) fn is_well_formed(&self) -> bool {
        let code = match &self.topic {
            AlertTopic::Notice { id } => id,
            AlertTopic::Board { code, .. } => code,
        };
        code.len() <= CODE_BYTES_MAX && Contact::parse(self.contact.as_str()).is_ok()
    }
}

impl DelegationMessage {
    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            DelegationMessage::Request(alert) => alert.is_well_formed(),
            DelegationMessage::Sent(_) | DelegationMessage::Declined(_) => true,
        }
    }
}
