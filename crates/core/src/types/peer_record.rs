//! The signed addresses of members, and the messages that spread them (`docs/protocol.md` §18).

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::clock::Timestamp;
use super::codec;
use super::endpoint::Endpoint;
use super::host_port::HostPort;
use super::key::{Claim, PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::network::Network;

/// The most records in one message. An event can verify as many signatures.
pub const RECORDS_MAX: usize = 32;
/// Two nodes compare their records in this many groups, called buckets.
pub const BUCKETS: usize = 16;

/// The hosts at which a member can be reached, with its signature. Members pass these on, so that
/// they find each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerRecord {
    pub key: PublicKey,
    /// The member's hosts: at least one, and at most one name, one IPv4 and one IPv6 address.
    pub hosts: Vec<HostPort>,
    /// When it was signed. A later record replaces an earlier one.
    pub signed_at: Timestamp,
    /// The member's signature: sign("endpoint", hosts ‖ time).
    pub signature: Signature,
}

/// A message between two members about where members can be reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AddressMessage {
    /// The IP address at which the sender sees the receiver, and a digest of the sender's records
    /// in each bucket (0 if it is empty).
    Summary { yours: IpAddr, digests: [u32; BUCKETS] },
    /// Asks for all records in some buckets. Bit 0 stands for bucket 0.
    Want { buckets: u16 },
    /// Records that were asked for, or that are new.
    Records(Vec<PeerRecord>),
    /// Asks the receiver to try whether the sender can be reached at this endpoint.
    Probe(Endpoint),
    /// Answers `Probe` with the result. It is not sent if the probe could not be made.
    Probed(Endpoint, PortState),
}

/// The result of an attempt to connect to a member from outside.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PortState {
    /// The member answered with its key.
    Open,
    /// Nothing accepted the connection.
    Closed,
    /// Another node answered, as when two members are behind one router.
    OtherNode,
}

impl PeerRecord {
    /// Signs where we can be reached.
    pub fn sign(
        key: &SecretKey,
        hosts: Vec<HostPort>,
        signed_at: Timestamp,
        network: &Network,
        verifier: &Verifier,
    ) -> PeerRecord {
        let parts: [&[u8]; 2] = [&codec::encode(&hosts), &signed_at.0.to_be_bytes()];
        let signature = verifier.sign(key, Purpose::Endpoint, &network.id(), &parts);
        PeerRecord { key: key.public(), hosts, signed_at, signature }
    }

    /// Whether the member signed it, for this network.
    pub fn is_signed(&self, network: &Network, verifier: &Verifier) -> bool {
        verifier.verify_claim(&self.claim(network))
    }

    pub(crate) fn claim(&self, network: &Network) -> Claim {
        let parts: [&[u8]; 2] = [&codec::encode(&self.hosts), &self.signed_at.0.to_be_bytes()];
        Claim::new(&self.key, Purpose::Endpoint, &network.id(), &parts, &self.signature)
    }

    /// The bucket that this record falls into when two nodes compare their address books.
    pub fn bucket(&self) -> usize {
        usize::from(self.key.0[0]) % BUCKETS
    }

    /// The IP addresses among the record's hosts.
    pub fn ips(&self) -> impl Iterator<Item = IpAddr> {
        self.hosts.iter().filter_map(|host| Some(host.endpoint()?.ip))
    }

    fn is_within_limits(&self) -> bool {
        // A name has no family, so names are a kind of their own.
        let mut kinds = BTreeSet::new();
        for host in &self.hosts {
            let kind = host.endpoint().map(|endpoint| endpoint.family());
            if !kinds.insert(kind) {
                return false;
            }
        }
        !self.hosts.is_empty()
    }
}

impl AddressMessage {
    /// Whether no list in it is longer than it may be.
    pub fn is_within_limits(&self) -> bool {
        let AddressMessage::Records(records) = self else { return true };
        records.len() <= RECORDS_MAX && records.iter().all(PeerRecord::is_within_limits)
    }
}
