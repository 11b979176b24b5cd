//! What a driver needs to know to search for members that have a new address (`docs/protocol.md`
//! §26).

use std::collections::BTreeSet;

use super::Node;
use crate::types::endpoint::is_public;
use crate::types::host_port::HostPort;
use crate::types::key::PublicKey;

/// Where a member is, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAddresses {
    pub key: PublicKey,
    /// Whether we have lost the member: it is not connected, and not heard through others.
    pub is_missing: bool,
    /// Whether it is connected through the internet, and not in our home or through a VPN.
    pub is_remote: bool,
    /// Whether its record has a DNS name that works outside its home.
    pub has_name: bool,
    /// Whether its port is open, if it is connected and has said so.
    pub has_open_port: Option<bool>,
}

impl Node {
    /// All other members whose keys we know, and those who have used our invitations.
    pub fn member_addresses(&self) -> Vec<MemberAddresses> {
        let state = self.sealed_state();
        let peers = &self.replica.peers;
        let book = self.connections.address_book();
        let recorded = book.keys().iter().filter(|(address, _)| state.member(address).is_some());
        let heard = state.heard.iter().map(|member| member.public_key);
        let applicants =
            self.join_requests().filter(|invited| invited.inviter == self.public_key());
        let applicants = applicants.map(|invited| invited.request.applicant);

        let is_alone = self.replica.member_peers().next().is_none();
        let mut all: Vec<MemberAddresses> = Vec::new();
        let mut listed = BTreeSet::from([self.public_key()]);
        for key in heard.chain(recorded.map(|(_, key)| *key)).chain(applicants) {
            if !listed.insert(key) {
                continue;
            }
            let peer = peers.with_key(&key);
            // In a large network it is normal not to hear from a member.
            let is_expected = is_alone
                || peers.is_small_network()
                || self.presence().not_up_since(&key).is_some();
            let is_heard = !is_alone && self.presence().is_there(&key);
            all.push(MemberAddresses {
                key,
                is_missing: peer.is_none() && is_expected && !is_heard,
                is_remote: peer.is_some_and(|peer| peer.masternode && is_public(peer.endpoint.ip)),
                has_name: book.hosts_of(&key).iter().any(is_public_name),
                has_open_port: peer.and_then(|peer| peer.has_open_port()),
            });
        }
        all
    }

    /// Where this node itself is. A DNS name that leads to another machine does not count.
    pub fn own_addresses(&self) -> MemberAddresses {
        let is_name_wrong = self.connections.reachability().host_name_mismatch().is_some();
        MemberAddresses {
            key: self.public_key(),
            is_missing: false,
            is_remote: false,
            has_name: !is_name_wrong && self.own_hosts().iter().any(is_public_name),
            has_open_port: self.replica.peers.is_port_open(),
        }
    }
}

fn is_public_name(host: &HostPort) -> bool {
    host.name().is_some() && !host.is_private()
}
