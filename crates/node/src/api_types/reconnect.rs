//! The documents about how members find each other after a new address.

use hypernode_core::types::host_port::HostPort;
use serde::{Deserialize, Serialize};

/// How this node finds the members after a new address (`hypernode.reconnect/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct ReconnectDocument {
    /// The URL of the mailbox's server, or `off`. Null until the owner has chosen.
    pub mailbox: Option<String>,
    /// Why the mailbox does not work in the present search.
    pub mailbox_error: Option<String>,
    /// The DNS name of this home, with the node's port.
    pub name: Option<HostPort>,
    /// Those of `mailbox` and `name` that the configuration sets, so that the API cannot.
    pub configured: Vec<String>,
    /// Why the members would lose each other after a new address.
    pub warning: Option<String>,
    /// The members that this node has lost.
    pub missing: Vec<String>,
    /// The address card that another member can paste, if the request has asked for it.
    pub line: Option<String>,
    /// The member whose address card the request has pasted.
    pub dialling: Option<String>,
    /// The hosts in the address card that was made or pasted.
    pub hosts: Vec<HostPort>,
}

/// The body of `POST /v1/reconnect`. What it leaves out stays as it is.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReconnectChange {
    /// `on`, `off`, or the URL of an ntfy server.
    pub mailbox: Option<String>,
    /// The DNS name of this home; empty for none.
    pub name: Option<String>,
    /// Makes an address card that leads to this address. If it is empty, a STUN server is asked.
    pub line_to: Option<String>,
    /// A text that holds the address card of another member, which the node then dials.
    pub paste: Option<String>,
}
