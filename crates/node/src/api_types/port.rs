//! Whether friends can reach this node, and what its owner must enter in the router if not.

use std::net::IpAddr;

use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::peer_record::PortState;
use serde::Serialize;

/// The port on which the node accepts other nodes.
#[derive(Debug, Serialize)]
pub(crate) struct PortDocument {
    /// Null until another member has tested it.
    pub state: Option<PortState>,
    pub number: u16,
    pub local_ip: Option<IpAddr>,
    pub public: Option<Endpoint>,
    pub router_ip: Option<IpAddr>,
    /// Whether the router has agreed to open the port by itself.
    pub is_mapped: bool,
}
