//! Facts about connectivity that only the driver can get from the system, DNS and the router.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::types::endpoint::{Endpoint, Family};
use crate::types::host_port::HostName;

/// Something that the driver has found out. It may report the same fact again and again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Discovery {
    /// The result of a lookup that the core has asked for. There are no addresses if it has failed.
    Resolved { name: HostName, ips: Vec<IpAddr> },
    /// A node in the local network says that it listens here.
    Neighbour(Endpoint),
    /// This machine's uplink for IPv4 or IPv6, or `None` if it has no such route to the internet.
    Uplink(Family, Option<Uplink>),
}

/// The connection of this machine with its router.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uplink {
    /// The address from which this machine sends.
    pub local: IpAddr,
    pub mapping: Mapping,
}

/// The result of asking the router to let connections to our port through.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mapping {
    /// Port mapping is turned off, or there is no router.
    NotAsked,
    NoAnswer,
    Refused,
    /// The router forwards this outer endpoint to us.
    Granted(Endpoint),
}

/// Why a dial did not lead to a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DialError {
    /// The machine is there, and nothing listens on the port.
    #[error("nothing listens there")]
    Refused,
    /// The connection attempt got no answer.
    #[error("no answer: off, or its port is closed")]
    Silent,
    /// This machine has no route there, so no packet was sent.
    #[error("this machine has no route there")]
    NoRoute,
    /// This machine has no socket left, so no packet was sent.
    #[error("this machine cannot open another connection")]
    Busy,
    /// A node of another network or of another version of the protocol answered.
    #[error("it has another network or another version of the protocol")]
    Incompatible,
    /// Something accepted the connection and did not finish the handshake.
    #[error("it did not finish the handshake")]
    Handshake,
}

impl DialError {
    /// The name of the failure in JSON and counters.
    pub fn code(self) -> &'static str {
        match self {
            DialError::Refused => "refused",
            DialError::Silent => "unreachable",
            DialError::NoRoute => "no_route",
            DialError::Busy => "busy",
            DialError::Incompatible => "incompatible",
            DialError::Handshake => "handshake",
        }
    }
}

impl fmt::Display for Mapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mapping::NotAsked => f.write_str("no router was asked to open it"),
            Mapping::NoAnswer => f.write_str("the router does not answer PCP, NAT-PMP or UPnP"),
            Mapping::Refused => f.write_str("the router refuses to open it"),
            Mapping::Granted(outer) => write!(f, "the router forwards {outer}"),
        }
    }
}
