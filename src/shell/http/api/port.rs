//! The TCP port of the API: where it is, and whom it answers.

use std::net::IpAddr;

use hypernode_core::types::endpoint::Endpoint;

/// The default port, used if the configuration gives only an address.
pub(crate) const DEFAULT_PORT: u16 = 8080;

/// The configuration of the API's TCP port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HttpPortConfig {
    pub at: Endpoint,
    /// Whether only clients in the home network are answered.
    pub is_home_network_only: bool,
    /// Further host names that requests may use (`http_names`), in lower case.
    pub names: Vec<String>,
}

impl HttpPortConfig {
    /// Whether the port answers this client, which has connected to our address `own`.
    pub(crate) fn allows_client(&self, client: IpAddr, own: IpAddr) -> bool {
        let is_home = match (client.to_canonical(), own) {
            (IpAddr::V4(ip), _) => ip.is_loopback() || ip.is_private() || ip.is_link_local(),
            // Devices in a home network have public IPv6 addresses in the same /64.
            (IpAddr::V6(ip), own) => {
                let is_neighbour =
                    matches!(own, IpAddr::V6(own) if own.segments()[..4] == ip.segments()[..4]);
                is_neighbour
                    || ip.is_loopback()
                    || ip.is_unique_local()
                    || ip.is_unicast_link_local()
            }
        };
        is_home || !self.is_home_network_only
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port() -> HttpPortConfig {
        HttpPortConfig {
            at: "[::]:80".parse().unwrap(),
            is_home_network_only: true,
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
