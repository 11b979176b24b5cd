//! The TCP port of the API: where it is, and whom it answers.

use std::net::IpAddr;

use hypernode_core::types::endpoint::Endpoint;

/// The port where only an address is configured.
pub const PORT: u16 = 8080;
/// Endings of names that nobody on the internet can point at a board.
const HOME_DOMAINS: [&str; 4] = [".local", ".localhost", ".home.arpa", ".internal"];

/// What the owner has configured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpPort {
    pub at: Endpoint,
    /// Whether only clients in the home network are answered.
    pub is_home_only: bool,
    /// Further names under which it is asked, in small letters.
    pub names: Vec<String>,
}

impl HttpPort {
    /// Whether a client is answered that has connected to our address `own`.
    pub fn serves(&self, client: IpAddr, own: IpAddr) -> bool {
        let is_home = match (client.to_canonical(), own) {
            (IpAddr::V4(ip), _) => ip.is_loopback() || ip.is_private() || ip.is_link_local(),
            // At home, IPv6 addresses are public ones of the same network.
            (IpAddr::V6(ip), own) => {
                let is_neighbour =
                    matches!(own, IpAddr::V6(own) if own.segments()[..4] == ip.segments()[..4]);
                is_neighbour
                    || ip.is_loopback()
                    || ip.is_unique_local()
                    || ip.is_unicast_link_local()
            }
        };
        is_home || !self.is_home_only
    }

    /// Whether the header `Host` can mean this node. A foreign site can point its own name at a board, and its scripts could then read
    /// the answers. It cannot do so with an IP address or a name of the home network.
    pub fn is_own_host(&self, host: &str) -> bool {
        let name = name_of(host);
        let is_home = !name.contains('.') || HOME_DOMAINS.iter().any(|end| name.ends_with(end));
        let is_plain =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        name.parse::<IpAddr>().is_ok()
            || is_plain && !name.is_empty() && (is_home || self.names.contains(&name))
    }

    /// Whether a request with these headers `Origin` and `Host` comes from our own page.
    pub fn is_own_origin(&self, origin: &str, host: &str) -> bool {
        let site = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        // A reverse proxy may put its own `Host` in.
        site.is_some_and(|site| {
            site.eq_ignore_ascii_case(host) || self.names.contains(&name_of(site))
        })
    }
}

/// A host without its port, brackets and last dot.
fn name_of(host: &str) -> String {
    let is_port = |(_, port): &(&str, &str)| port.bytes().all(|byte| byte.is_ascii_digit());
    let name = host.rsplit_once(':').filter(is_port).map_or(host, |(name, _)| name);
    name.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port() -> HttpPort {
        HttpPort {
            at: "[::]:80".parse().unwrap(),
            is_home_only: true,
            names: vec!["node.example.org".into()],
        }
    }

    #[test]
    fn home_is_private_addresses_and_the_own_ipv6_network() {
        let serves = |client: &str| {
            port().serves(client.parse().unwrap(), "2001:db8:1:2::9".parse().unwrap())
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

    #[test]
    fn host_is_ours_unless_a_stranger_could_own_its_name() {
        for host in [
            "anna.local",
            "Anna.Local.:80",
            "anna",
            "10.0.0.2:80",
            "[::1]:80",
            "[::1]",
            "node.example.org",
        ] {
            assert!(port().is_own_host(host), "{host}");
        }
        for host in [
            "",
            "evil.example",
            "anna.local.evil.example",
            "10.0.0.2.evil.example",
            "evil.example/.local",
        ] {
            assert!(!port().is_own_host(host), "{host}");
        }
    }
}
