//! Chooses which accepted connection is evicted when there are too many of one kind.
//!
//! To turn away the newcomer would let whoever came first keep everybody else out, with idle
//! connections that cost nothing. So the newcomer always gets in, and one of the others goes. Who
//! goes is chosen so that an attacker mostly evicts its own connections:
//!
//! 1. Connections that we want to keep stay as long as there are others. Which these are depends on
//!    what is known of the peer; before it has proven its identity that is its address alone, see
//!    [`choose_evicted_stranger`].
//! 2. Of the others, one from the subnet (/24 or /56) with most connections goes: addresses next to
//!    each other are cheap to rent together.
//! 3. Of those, the oldest goes: an honest peer is through with this stage within a round trip or
//!    two, and an idle one is not.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use crate::types::endpoint::subnet;

/// How many masternodes are registered at each address.
pub type MemberIps = Rc<BTreeMap<IpAddr, usize>>;

/// Chooses the connection to evict. `connections` are given oldest first, each with its IP address
/// and how much we prefer to keep it.
pub(crate) fn choose_evicted<T: Copy, K: Copy + Ord>(connections: &[(T, IpAddr, K)]) -> Option<T> {
    let mut sizes: BTreeMap<(K, IpAddr), usize> = BTreeMap::new();
    for (_, ip, keep) in connections {
        *sizes.entry((*keep, subnet(*ip))).or_default() += 1;
    }
    // In a tie, `min_by_key` returns the first connection, which is the oldest.
    let first = connections.iter().min_by_key(|(_, ip, keep)| {
        let size = sizes.get(&(*keep, subnet(*ip))).copied();
        (*keep, Reverse(size))
    });
    first.map(|(id, _, _)| *id)
}

/// Chooses which connection to evict among those that have not proven a member's key.
///
/// A masternode usually connects from its registered address, which nobody else can use over TCP.
/// So the newest connections from each such address are kept, as many as there are masternodes at
/// it. Masternodes that connect from elsewhere compete with strangers.
pub fn choose_evicted_stranger<T: Copy>(
    connections: impl DoubleEndedIterator<Item = (T, IpAddr)>,
    members: &MemberIps,
) -> Option<T> {
    let mut count_by_ip: BTreeMap<IpAddr, usize> = BTreeMap::new();
    let mut ranked: Vec<(T, IpAddr, bool)> = Vec::new();
    for (id, ip) in connections.rev() {
        let count = count_by_ip.entry(ip).or_default();
        *count += 1;
        let is_protected = members.get(&ip).is_some_and(|registered| *count <= *registered);
        ranked.push((id, ip, is_protected));
    }
    ranked.reverse();
    choose_evicted(&ranked)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(list: &[[u8; 4]]) -> MemberIps {
        let mut members = BTreeMap::new();
        for ip in list {
            *members.entry(IpAddr::from(*ip)).or_default() += 1;
        }
        Rc::new(members)
    }

    fn evicted(connections: &[[u8; 4]], registered: &[[u8; 4]]) -> Option<usize> {
        let connections = connections.iter().enumerate().map(|(id, ip)| (id, IpAddr::from(*ip)));
        choose_evicted_stranger(connections, &members(registered))
    }

    #[test]
    fn addresses_in_one_56_count_together() {
        let ips = ["2001:db8:0:100::1", "2001:db8:0:200::1", "2001:db8:0:2ff::2"];
        let connections = ips.iter().map(|ip| ip.parse().unwrap()).enumerate();
        assert_eq!(choose_evicted_stranger(connections, &members(&[])), Some(1));
    }

    #[test]
    fn oldest_connection_of_the_largest_subnet_is_evicted() {
        assert_eq!(evicted(&[], &[]), None);
        assert_eq!(evicted(&[[1, 1, 1, 1], [2, 2, 2, 2]], &[]), Some(0));
        let neighbours = [[1, 1, 1, 1], [2, 2, 2, 2], [2, 2, 2, 3], [1, 1, 2, 1]];
        assert_eq!(evicted(&neighbours, &[]), Some(1));
    }

    #[test]
    fn newest_connection_from_the_address_of_a_member_is_kept() {
        let member = [1, 1, 1, 1];
        assert_eq!(evicted(&[member, [2, 2, 2, 2], [3, 3, 3, 3]], &[member]), Some(1));
        assert_eq!(evicted(&[member, member, [3, 3, 3, 3]], &[member]), Some(0));
        assert_eq!(evicted(&[member, member, [3, 3, 3, 3]], &[member, member]), Some(2));
        assert_eq!(
            evicted(&[member, [1, 1, 1, 2]], &[member, [1, 1, 1, 2]]),
            Some(0),
            "all are kept"
        );
    }
}
