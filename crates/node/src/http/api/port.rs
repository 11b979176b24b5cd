//! The TCP port of the API: where it is, and whom it answers.

use std::net::IpAddr;

use hyper::http::request::Parts;
use hypernode_http::RequestSender;

use super::error::ApiError;
use crate::settings::value::HttpPortConfig;

impl HttpPortConfig {
    /// Whether the port answers this client, which has connected to our address `own`.
    pub(crate) fn allows_client(&self, client: IpAddr, own: IpAddr) -> bool {
        !self.is_home_network_only || is_in_home_network(client, own)
    }

    /// Refuses a request that a proxy forwards for a client outside the home network, since such a
    /// proxy would let the whole world in. An owner who wants that sets `http_names`.
    pub fn check_forwarded_client(&self, request: &Parts) -> Result<(), ApiError> {
        let client = RequestSender::new(request).forwarded_for();
        if self.names.is_empty() && client.is_some_and(|ip| !self.allows_client(ip, self.at.ip)) {
            return Err(outside_home_network_error());
        }
        Ok(())
    }

    /// Refuses a request from outside the home network, if the port answers only that, and one that
    /// a browser sends for another web site.
    pub fn check_sender(
        &self,
        request: &Parts,
        client: IpAddr,
        own: IpAddr,
    ) -> Result<(), ApiError> {
        let source = RequestSender::new(request);
        if !self.allows_client(client, own) {
            return Err(outside_home_network_error());
        }
        if !source.has_trusted_host(&self.names) {
            let message = "this node does not know that name";
            let action = "use its IP address, or add the name to http_names in its configuration";
            return Err(ApiError::forbidden("foreign_host", message, action));
        }
        if !source.is_same_origin(&self.names) {
            let message = "other web sites may not ask this node";
            let action = "open the node's own page; behind a proxy, add its name to http_names";
            return Err(ApiError::forbidden("foreign_origin", message, action));
        }
        Ok(())
    }
}

/// Whether a client that has connected to our address `own` is in the home network.
pub(crate) fn is_in_home_network(client: IpAddr, own: IpAddr) -> bool {
    match (client.to_canonical(), own) {
        (IpAddr::V4(ip), _) => ip.is_loopback() || ip.is_private() || ip.is_link_local(),
        // Devices in a home network have public IPv6 addresses in the same /64.
        (IpAddr::V6(ip), own) => {
            let is_neighbour =
                matches!(own, IpAddr::V6(own) if own.segments()[..4] == ip.segments()[..4]);
            is_neighbour || ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local()
        }
    }
}

pub(super) fn outside_home_network_error() -> ApiError {
    let action = "connect to the same wifi or router as the node; behind a proxy, add its name to http_names";
    ApiError::forbidden("foreign_client", "this node answers its home network only", action)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port() -> HttpPortConfig {
        HttpPortConfig {
            at: "[::]:80".parse().unwrap(),
            is_home_network_only: true,
            is_optional: false,
            requires_token: false,
            names: vec!["node.example.org".into()],
        }
    }

    #[test]
    fn home_is_private_addresses_and_the_own_ipv6_network() {
        let serves = |client: &str| {
            port().allows_client(client.parse().unwrap(), "2001:db8:1:2::9".parse().unwrap())
        };
        for client in
            ["127.0.0.1", "::ffff:192.168.1.2", "10.0.0.1", "fe80::1", "fd00::1", "2001:db8:1:2::1"]
        {
            assert!(serves(client), "{client}");
        }
        for client in ["203.0.113.1", "::ffff:8.8.8.8", "100.64.0.1", "2001:db8:1:3::9"] {
            assert!(!serves(client), "{client}");
        }
    }
}
