//! The status of this node's peers: who is connected and how, who is missing, and who is banned.
//! It answers `hypernode peers`. What we tell a peer about ourselves is in `greet` in `node.rs`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Node;
use crate::contract::status::{BannedPeer, EndedPeer, PeerCounts, PeerStatus, UnreachedMember};
use crate::homes::line::MemberLink;
use crate::p2p::peers::Peer;
use crate::report::facts::PortFacts;
use crate::types::clock::{Monotonic, Now};
use crate::types::endpoint::is_public;
use crate::types::key::PublicKey;
use crate::types::message::relay::FULL_MESH_MEMBERS_MAX;
use crate::types::network::Source;
use crate::validator::forging;

/// How this node reaches the members with which it should be connected. Each is given by its name,
/// or by its address if it has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberConnectivity {
    /// The members that are connected without a relay.
    pub direct: Vec<String>,
    pub relayed: Vec<RelayedMember>,
    /// The members that do not answer, and of which this node cannot tell whether they run.
    pub unknown: Vec<String>,
    /// The members whose ports are known to be open, among this node and those connected to it.
    pub open_ports: Vec<String>,
    /// The members that do not answer now, even if they do not count as away yet.
    #[serde(default)]
    pub silent: Vec<String>,
}

/// A member that is connected through another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedMember {
    pub member: String,
    pub through: String,
    /// The id of the relayed connection.
    pub peer: u64,
}

impl Node {
    /// The members that this node refuses because their release is too old.
    pub fn outdated_members(&self, now: Now) -> impl Iterator<Item = PublicKey> {
        self.replica.peers.outdated_members(now.mono).map(|(member, _)| member)
    }

    /// All connections, in the order of their numbers.
    pub fn peers(&self, now: Now) -> Vec<PeerStatus> {
        self.replica.peers.all().map(|peer| peer.status(now, self.replica.names())).collect()
    }

    /// The members that we dial and are not connected with, and why not.
    pub fn unreached(&self) -> Vec<UnreachedMember> {
        self.replica.peers.unreached(self.replica.names())
    }

    /// The last connections that have ended, and why, the newest first.
    pub fn ended(&self, now: Now) -> Vec<EndedPeer> {
        self.replica.peers.disconnects().status(now.mono, self.replica.names())
    }

    /// The peers banned last, the newest ban first.
    pub fn banned(&self, now: Now) -> Vec<BannedPeer> {
        self.replica.peers.banned(now.mono, self.replica.names())
    }

    pub(super) fn peer_counts(&self, now: Monotonic) -> PeerCounts {
        let replica = &self.replica;
        let (dial_list, sharing_tip) =
            replica.peers.count_sharing_tip(&replica.chain().tip().point);
        let seals_alone = forging::has_quorum_alone(replica.sealed_state(), &replica.key.public());
        PeerCounts {
            dialled: saturating_u32(replica.peers.ready().filter(|peer| peer.dialled).count()),
            accepted: saturating_u32(replica.peers.ready().filter(|peer| !peer.dialled).count()),
            masternodes: saturating_u32(replica.member_peers().count()),
            to_dial: replica.peers.dial_list_len(),
            dial_list,
            sharing_tip,
            needed: if seals_alone { 0 } else { replica.network.constants.forge_peers_min },
            apart_ms: self.availability.progress().tip_diverged_since.map(|since| now.since(since)),
            banned: saturating_u32(replica.peers.ban_count()),
            other_network: replica.peers.has_met_incompatible(),
        }
    }

    /// The open connections with members.
    pub fn member_links(&self, now: Now) -> Vec<MemberLink> {
        self.replica.member_peers().filter_map(|peer| member_link(peer, now)).collect()
    }

    /// How this node reaches the other members, and which of them do not answer now.
    pub fn member_connectivity_at(&self, now: Now) -> MemberConnectivity {
        let Node { replica, availability, .. } = self;
        let silent = self.member_names_where(|key| {
            // An observer need not be connected to every member.
            let is_expected = replica.is_masternode() || replica.peers.member(key).is_some();
            is_expected && !availability.is_answering(replica, key, now.mono)
        });
        MemberConnectivity { silent, ..self.member_connectivity() }
    }

    /// How this node reaches the other members. `silent` stays empty, since it depends on the time.
    pub fn member_connectivity(&self) -> MemberConnectivity {
        let mut reach = MemberConnectivity::default();
        for peer in self.replica.member_peers() {
            let Some(key) = peer.key else { continue };
            let member = self.replica.display_name(&key);
            match peer.relayed.map(|relayed| self.replica.display_name(&relayed.relay)) {
                Some(through) => {
                    reach.relayed.push(RelayedMember { member, through, peer: peer.id.0 })
                }
                None => reach.direct.push(member),
            }
        }

        let Node { replica, availability, .. } = self;
        let presence = availability.presence();
        // On a public network we do not search for most members, and rely on others to miss them.
        let is_blind = replica.network.source == Source::Ledger && presence.cut_off().is_some();
        reach.unknown = self.member_names_where(|key| {
            let is_known = *key == replica.key.public()
                || replica.peers.member(key).is_some()
                || presence.away(key).is_some();
            presence.is_state_unknown(key) || (is_blind && !is_known)
        });

        let open = self.member_port_states().filter(|(_, is_open)| *is_open == Some(true));
        reach.open_ports = open.map(|(key, _)| self.replica.display_name(&key)).collect();
        reach
    }

    /// Which open ports the members depend on.
    pub(crate) fn port_facts(&self) -> PortFacts {
        let peers = &self.replica.peers;
        let presence = self.availability.presence();
        let is_cut_off = presence.cut_off().is_some();

        // On a network with a PoW ledger the members are strangers. Nobody can ask another one to
        // open a port, so the facts name none.
        if self.replica.network.source == Source::Ledger {
            // If no member has answered at all, the fault may be our own line and not their ports.
            let has_reached_a_member =
                peers.masternodes().next().is_some() || peers.has_met_full_member();
            let are_scarce = has_reached_a_member && self.connections.lacks_open_ports();

            // The node that has the only open port does not find ports scarce, since those who have
            // dialled it serve as its substitutes. So it is recognised by its many connections.
            let possibly_open_ports =
                self.member_port_states().filter(|(_, is_open)| *is_open != Some(false)).count();
            let is_hub = peers.is_port_open() == Some(true)
                && peers.masternodes().count() >= FULL_MESH_MEMBERS_MAX;
            let depend_on_one_member = (are_scarce || is_hub) && possibly_open_ports == 1;
            return PortFacts {
                is_cut_off,
                are_scarce,
                depend_on_one_member,
                ..PortFacts::default()
            };
        }

        PortFacts {
            is_cut_off,
            are_scarce: false,
            depend_on_one_member: false,
            stranded: self.member_names_where(|key| presence.has_no_way_to_reach_us(key)),
            silent: self.member_names_where(|key| {
                presence.not_up_since(key).is_some() && !presence.has_no_way_to_reach_us(key)
            }),
            states: self
                .member_port_states()
                .map(|(key, is_open)| (self.replica.display_name(&key), is_open))
                .collect(),
            is_own_open: self.replica.is_masternode() && peers.is_port_open() == Some(true),
            are_tested: peers.is_port_open().is_some()
                && self.replica.member_peers().all(|peer| peer.has_open_port().is_some()),
            relayed: self
                .member_connectivity()
                .relayed
                .into_iter()
                .map(|relayed| relayed.member)
                .collect(),
        }
    }

    /// Whether the ports of this node and of the connected members are open, where that is known.
    pub(super) fn member_port_states(&self) -> impl Iterator<Item = (PublicKey, Option<bool>)> {
        let members = self.replica.member_peers();
        let others = members.filter_map(|peer| Some((peer.key?, peer.has_open_port())));
        let own = (self.replica.key.public(), self.replica.peers.is_port_open());
        self.replica.is_masternode().then_some(own).into_iter().chain(others)
    }

    /// The names of the heard members that are in doubt and meet a condition, in the order of their
    /// addresses.
    fn member_names_where(&self, condition: impl Fn(&PublicKey) -> bool) -> Vec<String> {
        let replica = &self.replica;
        let heard = &replica.sealed_state().heard;
        let doubtful = match self.availability.doubtful_members(replica) {
            Some(doubtful) => doubtful,
            None => heard.iter().map(|member| member.public_key).collect(),
        };

        let mut positions = BTreeSet::new();
        for key in doubtful.iter().filter(|key| condition(key)) {
            let address = replica.network.address_of(key);
            if let Ok(position) = heard.binary_search_by_key(&address, |member| member.address) {
                positions.insert(position);
            }
        }
        positions.into_iter().map(|at| replica.display_name(&heard[at].public_key)).collect()
    }
}

/// The link with a member. `None` if the peer has not proven a key.
fn member_link(peer: &Peer, now: Now) -> Option<MemberLink> {
    let silent_ms = now.wall.since(peer.heard_at(now));
    let heard_at = Monotonic(now.mono.0.saturating_sub(silent_ms));
    Some(MemberLink {
        is_silent: peer.is_silent(now.mono),
        is_remote: is_public(peer.endpoint.ip),
        ..MemberLink::new(peer.id, peer.key?, heard_at)
    })
}

fn saturating_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
