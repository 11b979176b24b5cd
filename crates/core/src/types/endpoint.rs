//! Where a node listens or is dialled, and which kinds of IP addresses there are.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// An IP address and a TCP port. People write it as `203.0.113.1:6969` or `[2001:db8::1]:6969`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    pub ip: IpAddr,
    pub port: u16,
}

/// IPv4 or IPv6.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Family {
    V4,
    V6,
}

impl Family {
    /// Both families, in the order in which they are dialled. IPv4 is first, because a node learns
    /// its own IPv4 address only from IPv4 connections.
    pub const BOTH: [Family; 2] = [Family::V4, Family::V6];

    /// The family of an address.
    pub fn of(ip: IpAddr) -> Family {
        if ip.is_ipv4() { Family::V4 } else { Family::V6 }
    }

    /// `0.0.0.0` or `::`, which stand for all addresses of a machine.
    pub fn unspecified(self) -> IpAddr {
        match self {
            Family::V4 => Ipv4Addr::UNSPECIFIED.into(),
            Family::V6 => Ipv6Addr::UNSPECIFIED.into(),
        }
    }
}

impl Endpoint {
    /// Whether this endpoint is IPv4 or IPv6.
    pub fn family(&self) -> Family {
        Family::of(self.ip)
    }

    /// The families in which a node accepts connections if it listens here. `[::]` stands for both.
    pub fn listening_families(self) -> impl Iterator<Item = Family> {
        let has_both = self.ip == Family::V6.unspecified();
        Family::BOTH.into_iter().filter(move |family| has_both || *family == self.family())
    }

    /// Whether the endpoint names one port of one machine. An IPv4 address that is mapped into IPv6
    /// does not count, since the machine would then have two names.
    pub fn is_dialable(&self) -> bool {
        let is_special = match self.ip {
            IpAddr::V4(ip) => ip.is_broadcast(),
            IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.to_ipv4_mapped().is_some(),
        };
        self.port > 0 && !(is_special || self.ip.is_unspecified() || self.ip.is_multicast())
    }
}

/// The first address of the /24 or /56 in which an address lies. One customer can have all of such
/// a subnet, so limits count by it.
pub fn subnet(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() & (u32::MAX << 8)).into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 72)).into(),
    }
}

/// Whether an address leads to the same place from everywhere. Those in home networks, and those
/// behind a provider's NAT, do not.
pub fn is_public(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let [first, second, ..] = ip.octets();
            let is_shared = first == 100 && second & 0b1100_0000 == 64;
            let is_special = first == 0 || first >= 224 || ip.is_loopback() || ip.is_link_local();
            !(is_shared || is_special || ip.is_private())
        }
        IpAddr::V6(ip) => {
            // Only 2000::/3 is given out. Two parts of it, 6to4 and Teredo, lead back to any IPv4
            // address.
            let [first, second, ..] = ip.segments();
            let leads_to_v4 = first == 0x2002 || (first == 0x2001 && second == 0);
            first & 0xe000 == 0x2000 && !leads_to_v4
        }
    }
}

impl From<SocketAddr> for Endpoint {
    /// A socket for both families shows IPv4 peers as `::ffff:203.0.113.1`. Here they get their
    /// usual form back.
    fn from(address: SocketAddr) -> Endpoint {
        Endpoint { ip: address.ip().to_canonical(), port: address.port() }
    }
}

impl From<Endpoint> for SocketAddr {
    fn from(endpoint: Endpoint) -> SocketAddr {
        SocketAddr::new(endpoint.ip, endpoint.port)
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Family::V4 => "IPv4",
            Family::V6 => "IPv6",
        })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        SocketAddr::from(*self).fmt(f)
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The error for a text that is not an IP address with a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("write an IP address and a port, such as 203.0.113.1:6969 or [2001:db8::1]:6969")]
pub struct EndpointError;

impl FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Endpoint, EndpointError> {
        text.parse::<SocketAddr>().map(Endpoint::from).map_err(|_| EndpointError)
    }
}

impl Serialize for Endpoint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            (self.ip, self.port).serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Endpoint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Endpoint, D::Error> {
        if deserializer.is_human_readable() {
            String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
        } else {
            let (ip, port) = Deserialize::deserialize(deserializer)?;
            Ok(Endpoint { ip, port })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().expect("it is an address")
    }

    #[test]
    fn subnet_is_a_24_or_a_56() {
        assert_eq!(subnet(ip("203.0.113.255")), ip("203.0.113.0"));
        assert_eq!(subnet(ip("2001:db8:1:23ff:1:2:3:4")), ip("2001:db8:1:2300::"));
    }

    #[test]
    fn ipv4_address_has_one_form() {
        assert_eq!("[::ffff:9.9.9.9]:1".parse::<Endpoint>(), "9.9.9.9:1".parse());
        assert!(!Endpoint { ip: ip("::ffff:9.9.9.9"), port: 1 }.is_dialable());
    }

    #[test]
    fn addresses_of_home_networks_are_not_public() {
        let is_public = |text: &str| is_public(ip(text));
        for text in ["9.9.9.9", "100.128.0.1", "172.32.0.1", "2a00:1450::1", "::ffff:9.9.9.9"] {
            assert!(is_public(text), "{text}");
        }
        for text in [
            "127.0.0.1",
            "10.1.2.3",
            "192.168.1.1",
            "172.16.0.1",
            "169.254.169.254",
            "100.64.0.1",
            "0.0.0.0",
            "224.0.0.1",
            "255.255.255.255",
            "::1",
            "::",
            "fe80::1",
            "fd00::1",
            "::ffff:192.168.1.1",
            "2002:c0a8:101::1",
            "64:ff9b::192.168.1.1",
        ] {
            assert!(!is_public(text), "{text}");
        }
    }
}
