//! How two members that cannot reach each other arrange a connection through a third
//! (`docs/protocol.md` §18).

use serde::{Deserialize, Serialize};

use crate::types::hash::Hash;
use crate::types::key::PublicKey;

/// In a network of up to this many members, every two of them are connected.
pub const FULL_MESH_MEMBERS_MAX: usize = 12;

/// What members say to each other about relayed connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RelayMessage {
    /// The sender asks the receiver to connect it with this member.
    Want { member: PublicKey },
    /// The sender will connect the receiver with this member, if both dial it and show this ticket.
    Offer { member: PublicKey, ticket: Ticket },
    /// The sender has found out whether other members can connect to its port.
    Port { is_open: bool },
}

/// A secret by which a relay pairs two connections. It is good for one pair, and only for a few
/// seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ticket(Hash);

impl Ticket {
    /// The ticket with these bytes.
    pub fn from_bytes(bytes: [u8; 32]) -> Ticket {
        Ticket(Hash(bytes))
    }

    /// The bytes that are shown to the relay.
    pub fn to_bytes(self) -> [u8; 32] {
        self.0.0
    }
}
