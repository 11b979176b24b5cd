//! Lets a node with only IPv6 take part in a public network (`docs/protocol.md` §18).
//!
//! One host with IPv6 in the join line gives such a node the chain. Two things are then missing:
//!
//! - The network file names each reader at one host, mostly IPv4, and peer records go only to
//!   members. So a newcomer asks for the records of the readers, which are public servers anyway.
//! - A node signs and forges only while members of its dial list are connected, and among hundreds
//!   the list may have nobody with IPv6. So it draws its list from those that it can reach.

use crate::contract::event_context::EventContext;
use crate::p2p::peers::{Peers, Target};
use crate::types::hash::{Hash, hash};
use crate::types::host_port::HostPort;
use crate::types::message::PeerMessage;
use crate::types::peer_record::AddressMessage;

/// Whether any of these hosts is an IPv6 address.
pub(super) fn has_ipv6(hosts: &[HostPort]) -> bool {
    hosts.iter().filter_map(HostPort::endpoint).any(|endpoint| endpoint.ip.is_ipv6())
}

/// Asks the members that we have dialled over IPv6 for records. Returns whether there is any.
pub(super) fn ask_for_records(ctx: &mut EventContext, peers: &Peers) -> bool {
    let mut has_asked = false;
    for member in peers.masternodes().filter(|peer| peer.dialled && peer.endpoint.ip.is_ipv6()) {
        ctx.out.send(member.id, PeerMessage::Addresses(AddressMessage::Want { buckets: u16::MAX }));
        has_asked = true;
    }
    has_asked
}

/// A dial list in which `candidates` with IPv6 take the places of members without. The list stays
/// as it is if nobody is known to have IPv6, because an empty one would mean that we are alone.
pub(super) fn redraw_dial_list(
    list: Vec<Target>,
    mut candidates: Vec<Target>,
    seed: &Hash,
) -> Vec<Target> {
    candidates.retain(|target| has_ipv6(&target.hosts));
    candidates
        .sort_by_key(|target| (!list.contains(target), hash("redraw", &[&seed.0, &target.key.0])));
    candidates.truncate(list.len());
    if candidates.is_empty() { list } else { candidates }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{endpoint, key};

    #[test]
    fn members_with_ipv6_replace_those_without() {
        let four = |number| Target::at(key(number).public(), Some(endpoint(number)));
        let six = |number| Target::at(key(number).public(), "[2001:db8::1]:1".parse().ok());
        let redraw = |list: &[Target], others: &[Target]| {
            redraw_dial_list(list.to_vec(), [others, list].concat(), &Hash([0; 32]))
        };
        assert_eq!(redraw(&[four(1), six(2)], &[four(3), six(4)]), [six(2), six(4)]);
        assert_eq!(redraw(&[six(2)], &[six(3), six(4), six(5)]), [six(2)]);
        assert_eq!(redraw(&[four(1)], &[four(3)]), [four(1)]);
    }
}
