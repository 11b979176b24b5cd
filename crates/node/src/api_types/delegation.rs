//! Alerts that a board delegates to a reader, which sends them for it. The program that sends this
//! node's alerts reads their state from this document.

use hypernode_core::homes::delegation::Outcome;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::delegation::DelegatedAlert;
use serde::{Deserialize, Serialize};

use super::names::display_name;

/// What has become of the alerts that we have delegated, and what other boards ask of us.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DelegationDocument {
    /// Those of our owner's contacts to which a reader has confirmed that it would write for us.
    pub served_contacts: Vec<Contact>,
    /// The wanted alerts that a reader has sent.
    pub sent: Vec<DelegatedAlert>,
    /// The wanted alerts that no reader has sent. Leave one out once to have it tried again.
    pub not_sent: Vec<DelegatedAlert>,
    /// The alerts that the calling program must send now for other boards.
    pub requests: Vec<DelegatedRequest>,
}

/// An alert that another board asks us to send.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DelegatedRequest {
    pub id: Hash,
    /// The board's address.
    pub member: String,
    /// What its owner calls the board.
    pub board_name: Option<String>,
    pub alert: DelegatedAlert,
}

impl DelegationDocument {
    pub(crate) fn new(
        node: &Node,
        now: Monotonic,
        own_contacts: &[Contact],
        board_name_of: impl Fn(&PublicKey) -> Option<String>,
    ) -> DelegationDocument {
        let mut document = DelegationDocument::default();

        for contact in own_contacts {
            if !node.watchers().delegates_for(contact, node.presence(), now).is_empty() {
                document.served_contacts.push(contact.clone());
            }
        }

        for (alert, outcome) in node.delegation().asking.outcomes() {
            match outcome {
                Outcome::Sent => document.sent.push(alert.clone()),
                Outcome::NotSent => document.not_sent.push(alert.clone()),
            }
        }

        for (board, alert) in node.delegation().serving.to_send(now) {
            document.requests.push(DelegatedRequest {
                id: alert.id(board),
                member: display_name(node.names(), board),
                board_name: board_name_of(board),
                alert: alert.clone(),
            });
        }
        document
    }
}
