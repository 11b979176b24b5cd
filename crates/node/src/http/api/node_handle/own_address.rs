//! This home's address at times when no member can tell it (`docs/protocol.md` §26).
//!
//! The core learns its address from connected members, so it has none before the first friend has
//! joined, and an old one after a change has cut everybody off. Invitations and letters then add
//! what a STUN server or the router says. That never goes into the node's record: the members may
//! all be in one home or VPN, where the outer address is of no use.

use std::net::IpAddr;

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::types::endpoint::{Endpoint, is_public};
use hypernode_core::types::host_port::HostPort;

use super::NodeHandle;
use crate::host::container::is_bridge_ip;
use crate::outbound::stun;

/// After a start, the router has answered or timed out within this time.
const FIRST_ADDRESS_WAIT_MS: u64 = 5_000;

impl NodeHandle {
    /// Asks a STUN server for our address. The caller must have the owner's consent.
    pub(crate) async fn look_up_outer_ip(&self) -> Option<IpAddr> {
        if self.engine().listen().ip.is_loopback() {
            return None;
        }
        stun::find_own_ip(&self.settings.configured.stun_servers).await
    }

    /// Like [`NodeHandle::look_up_outer_ip`], but only if the owner has turned the mailbox on.
    pub(crate) async fn look_up_outer_ip_if_allowed(&self) -> Option<IpAddr> {
        let is_allowed = self.settings.in_force().mailbox_server().is_some();
        if is_allowed { self.look_up_outer_ip().await } else { None }
    }

    /// Waits for a node that has just started, and learns its address only with the router's answer.
    pub(crate) async fn wait_for_first_address(&self) {
        while self.now().mono.0 < FIRST_ADDRESS_WAIT_MS && self.hosts_with(None).is_empty() {
            self.request_tick();
            self.ticker.next().await;
        }
    }

    /// The hosts at which others should try this node, the most promising first.
    pub(crate) fn hosts_with(&self, outer_ip: Option<IpAddr>) -> Vec<HostPort> {
        let engine = self.engine();
        let Ok(node) = engine.node() else { return Vec::new() };
        let mut hosts = node.own_hosts();
        let mapped = node.status(self.now()).ports.iter().find_map(|port| match port.mapping {
            Mapping::Granted(outer) if outer.ip.is_ipv4() && is_public(outer.ip) => Some(outer),
            _ => None,
        });
        let known_ipv4 =
            hosts.iter().filter_map(HostPort::endpoint).find(|endpoint| endpoint.ip.is_ipv4());
        let port = known_ipv4.unwrap_or(engine.listen()).port;
        let outer = outer_ip.map(|ip| Endpoint { ip, port }).or(mapped).map(HostPort::Ip);
        if let Some(outer) = outer
            && !hosts.contains(&outer)
        {
            hosts.insert(0, outer);
            // The known IPv4 address is private or outdated, so it goes last. Host names go first.
            hosts.sort_by_key(|host| host.endpoint().map(|endpoint| Some(endpoint) == known_ipv4));
        }

        hosts.retain(|host| {
            let Some(endpoint) = host.endpoint() else { return true };
            Some(host) == engine.public_host() || !is_bridge_ip(engine.listen(), endpoint.ip)
        });
        hosts
    }
}
