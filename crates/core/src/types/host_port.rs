//! Where a node can be reached, as people say it: by an IP address or by a host name, with a port.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::endpoint::{Endpoint, is_public};

/// The port of the protocol, where no other is named.
pub const PORT: u16 = 6969;
/// The most entries in `peers`, in a configuration or in a network file.
pub const PEERS_MAX: usize = 16;
/// The longest host name, in bytes. DNS allows twice as much, but three names must fit into an
/// invitation.
const HOST_NAME_BYTES_MAX: usize = 128;

/// A name for DNS or mDNS in small letters, such as `anna.example.org` or `hypernode-ab12.local`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HostName(String);

/// An endpoint, or a host name with a port. Parsing and decoding refuse one that cannot be dialled.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostPort {
    Ip(Endpoint),
    Name(HostName, u16),
}

/// The error for a text that is not a dialable host with a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "write a host and a port that others can dial, such as anna.example.org:6969, 203.0.113.1:6969 or [2001:db8::1]:6969"
)]
pub struct HostPortError;

/// The binary form. It has one tag where [`HostPort`] and [`IpAddr`] would have two, which keeps
/// invitations short.
#[derive(Serialize, Deserialize)]
enum EncodedHostPort {
    V4(Ipv4Addr, u16),
    V6(Ipv6Addr, u16),
    Name(String, u16),
}

impl HostName {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl HostPort {
    /// Parses a host as people type it. A missing port defaults to [`PORT`].
    pub fn typed(text: &str) -> Result<HostPort, String> {
        for with_port in [format!("{text}:{PORT}"), format!("[{text}]:{PORT}")] {
            if let Ok(host) = with_port.parse() {
                return Ok(host);
            }
        }
        text.parse().map_err(|error| format!("{text:?}: {error}"))
    }

    /// Parses hosts with optional ports, separated by commas, semicolons or spaces.
    pub fn typed_list(text: &str) -> Result<Vec<HostPort>, String> {
        let hosts = text
            .split(|character: char| character.is_whitespace() || matches!(character, ',' | ';'));
        hosts.filter(|host| !host.is_empty()).map(HostPort::typed).collect()
    }

    /// The TCP port.
    pub fn port(&self) -> u16 {
        match self {
            HostPort::Ip(Endpoint { port, .. }) | HostPort::Name(_, port) => *port,
        }
    }

    /// The IP address and port, or `None` for a host name.
    pub fn endpoint(&self) -> Option<Endpoint> {
        match self {
            HostPort::Ip(endpoint) => Some(*endpoint),
            HostPort::Name(..) => None,
        }
    }

    /// The host name, or `None` for an IP address.
    pub fn name(&self) -> Option<&HostName> {
        match self {
            HostPort::Ip(_) => None,
            HostPort::Name(name, _) => Some(name),
        }
    }

    /// Whether it can be reached only from within one home, or one provider's network.
    pub fn is_private(&self) -> bool {
        match self {
            HostPort::Ip(endpoint) => !is_public(endpoint.ip),
            HostPort::Name(name, _) => name.0.ends_with(".local"),
        }
    }

    fn from_ip(ip: IpAddr, port: u16) -> Result<HostPort, HostPortError> {
        let endpoint = Endpoint { ip, port };
        if !endpoint.is_dialable() {
            return Err(HostPortError);
        }
        Ok(HostPort::Ip(endpoint))
    }

    fn from_name(name: String, port: u16) -> Result<HostPort, HostPortError> {
        // The C library would read 192.168.1 or 0x7f000001 as an IP address.
        let last_label = name.rsplit('.').next().unwrap_or_default();
        let is_number =
            last_label.starts_with("0x") || last_label.bytes().all(|byte| byte.is_ascii_digit());
        let is_valid = port > 0
            && name.len() <= HOST_NAME_BYTES_MAX
            && name.split('.').all(is_dns_label)
            && !is_number;
        if !is_valid {
            return Err(HostPortError);
        }
        Ok(HostPort::Name(HostName(name), port))
    }
}

fn is_dns_label(label: &str) -> bool {
    (1..=63).contains(&label.len())
        && !label.starts_with('-')
        && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

impl FromStr for HostPort {
    type Err = HostPortError;

    fn from_str(text: &str) -> Result<HostPort, HostPortError> {
        if let Ok(Endpoint { ip, port }) = text.parse() {
            return HostPort::from_ip(ip, port);
        }
        let (name, port) = text.split_once(':').ok_or(HostPortError)?;
        let name = name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
        HostPort::from_name(name, port.parse().map_err(|_| HostPortError)?)
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HostPort::Ip(endpoint) => endpoint.fmt(f),
            HostPort::Name(name, port) => write!(f, "{}:{port}", name.0),
        }
    }
}

impl Serialize for HostPort {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.collect_str(self);
        }
        let encoded = match self.clone() {
            HostPort::Ip(Endpoint { ip: IpAddr::V4(ip), port }) => EncodedHostPort::V4(ip, port),
            HostPort::Ip(Endpoint { ip: IpAddr::V6(ip), port }) => EncodedHostPort::V6(ip, port),
            HostPort::Name(name, port) => EncodedHostPort::Name(name.0, port),
        };
        encoded.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for HostPort {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HostPort, D::Error> {
        if deserializer.is_human_readable() {
            return String::deserialize(deserializer)?.parse().map_err(de::Error::custom);
        }
        let checked = match EncodedHostPort::deserialize(deserializer)? {
            EncodedHostPort::V4(ip, port) => HostPort::from_ip(ip.into(), port),
            EncodedHostPort::V6(ip, port) => HostPort::from_ip(ip.into(), port),
            EncodedHostPort::Name(name, port) => HostPort::from_name(name, port),
        };
        checked.map_err(de::Error::custom)
    }
}

/// Whether a name has a meaning only within a home. That includes reverse lookups.
pub fn is_home_name(name: &str) -> bool {
    let name = name.trim_end_matches('.');
    let dotted = format!(".{}", name.to_ascii_lowercase());
    let mut suffixes = include_str!("home_domains.txt").lines().chain([".arpa"]);
    !name.contains('.') || suffixes.any(|suffix| dotted.ends_with(suffix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_names_are_recognised_by_whole_labels() {
        assert!(["nas.", "nas.lan.", "fritz.box", "tv.Fritz.box"].into_iter().all(is_home_name));
        assert!(!["example.milan", "lan.example.org"].into_iter().any(is_home_name));
    }
    use crate::types::codec;

    #[test]
    fn host_is_the_same_after_printing_and_after_encoding() {
        for text in ["203.0.113.1:1", "[2001:db8::1]:6969", "hypernode-ab12.local:6969", "pi:65535"]
        {
            let host: HostPort = text.parse().unwrap();
            assert_eq!(host.to_string(), text);
            assert_eq!(codec::decode(&codec::encode(&host), 200), Ok(host));
        }
        assert_eq!("Anna.Example.ORG.:1".parse::<HostPort>(), "anna.example.org:1".parse());
    }

    #[test]
    fn host_that_cannot_be_dialled_is_refused() {
        let long = format!("{}org:1", "a.".repeat(63));
        let names =
            ["", "anna", "anna:0", "a..b:1", "-a:1", "a b:1", "https://a:1", "0x7f000001:1", &long];
        let addresses =
            ["0.0.0.0:1", "224.0.0.1:1", "192.168.1:1", "[fe80::1]:1", "2001:db8::1:6969"];
        for bad in names.into_iter().chain(addresses) {
            assert_eq!(bad.parse::<HostPort>(), Err(HostPortError), "{bad:?}");
        }
        let escape = codec::encode(&EncodedHostPort::Name("a\n\x1b[2J".to_owned(), 1));
        assert!(codec::decode::<HostPort>(&escape, 200).is_err());
    }
}
