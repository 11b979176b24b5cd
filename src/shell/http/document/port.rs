//! Whether friends can reach this node, and what its owner must enter in the router if not.

use std::net::IpAddr;

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::contract::status::PortStatus;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::peer_record::PortState;
use serde::Serialize;

use crate::shell::host::container::is_bridge_ip;
use crate::shell::net::discovery::route;

/// The port on which the node accepts other nodes.
#[derive(Debug, Serialize)]
pub(crate) struct PortDocument {
    /// Null until another member has tested it.
    state: Option<PortState>,
    number: u16,
    local_ip: Option<IpAddr>,
    public: Option<Endpoint>,
    router_ip: Option<IpAddr>,
    /// Whether the router has agreed to open the port by itself.
    is_mapped: bool,
}

impl PortDocument {
    /// Describes the IPv4 port if there is one, since every friend can use that, and it is the one
    /// that routers forward.
    pub(crate) fn new(ports: &[PortStatus], listen: Endpoint) -> PortDocument {
        let port = ports.iter().min_by_key(|it| it.endpoint.family() != Family::V4);
        let family = port.map_or(Family::V4, |it| it.endpoint.family());
        let is_at_home = |ip: &IpAddr| !is_bridge_ip(listen, *ip);
        PortDocument {
            state: port.and_then(|it| it.state),
            number: listen.port,
            local_ip: route::local_ip(listen, family).filter(is_at_home),
            public: port.map(|it| it.endpoint).filter(|it| !HostPort::Ip(*it).is_private()),
            router_ip: route::router(Family::V4, 0).map(|it| it.ip()).filter(is_at_home),
            is_mapped: port.is_some_and(|it| matches!(it.mapping, Mapping::Granted(_))),
        }
    }
}
