//! Counts of all members, cached so that a small answer of the API need not describe each member.
//!
//! A count is reused until a new seal arrives, or until this node learns something about a member
//! that the seal does not say. So a small answer costs the same in a network of any size.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::node::Node;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Now, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::memo::Memo;
use hypernode_core::types::point::SealRef;

use super::member_state::{MemberState, can_spare_any, find_state};

/// With up to this many members, counting again is cheaper than checking the cached count.
const COUNTED_ANEW_MAX: usize = 64;

/// The newest count, with the sightings from which it was made.
#[derive(Default)]
pub(crate) struct AttendanceCache(Memo<Sightings, Attendance>);

/// A seal, and what this node has seen of the members beside it.
#[derive(PartialEq)]
struct Sightings {
    seal: SealRef,
    connected: BTreeSet<Address>,
    not_up: Vec<PublicKey>,
    seen_count: usize,
    cut_off: Option<Timestamp>,
}

/// The members of the newest seal, counted.
pub(crate) struct Attendance {
    /// This node and its peers.
    pub connected: BTreeSet<Address>,
    /// Sorted.
    voters: Vec<Address>,
    /// How many are in each state, in the order of [`MemberState`].
    counts: [usize; 4],
    /// Whether the others could seal without this node, and still spare any one of them.
    pub is_own_node_spare: bool,
    /// The warning about removing a member, by its address, computed on first use. Warnings are
    /// asked for this node, and for members about whom a decision is open.
    pub(super) removal_warnings: RefCell<BTreeMap<String, Option<String>>>,
}

impl AttendanceCache {
    pub(crate) fn get(&self, node: &Node, now: Now) -> Rc<Attendance> {
        let network = node.network();
        let presence = node.presence();
        let peers = node.member_links(now).into_iter().map(|link| network.address_of(&link.key));
        let connected = BTreeSet::from_iter(peers.chain([node.address()]));
        if node.sealed_state().registry.len() <= COUNTED_ANEW_MAX {
            return Rc::new(Attendance::count(node, connected));
        }

        let not_up = presence.doubtful().filter(|key| presence.not_up_since(key).is_some());
        let sightings = Sightings {
            seal: node.newest_seal(),
            connected: connected.clone(),
            not_up: not_up.copied().collect(),
            seen_count: presence.known_members().filter(|(_, is_there)| *is_there).count(),
            cut_off: presence.cut_off(),
        };
        self.0.get(sightings, || Attendance::count(node, connected))
    }
}

impl Attendance {
    pub(super) fn count(node: &Node, connected: BTreeSet<Address>) -> Attendance {
        let network = node.network();
        let state = node.sealed_state();
        let mut voters =
            Vec::from_iter(state.voters.iter().map(|voter| network.address_of(&voter.public_key)));
        voters.sort();

        let mut counts = [0; 4];
        let mut others = Vec::new();
        for entry in &state.registry {
            let (member_state, _) = find_state(entry, connected.contains(&entry.address), node);
            counts[member_state as usize] += 1;
            if entry.address != node.address() {
                others.push((entry.weight, member_state));
            }
        }

        Attendance {
            connected,
            voters,
            counts,
            is_own_node_spare: can_spare_any(&others),
            removal_warnings: RefCell::default(),
        }
    }

    pub(crate) fn count_of(&self, state: MemberState) -> usize {
        self.counts[state as usize]
    }

    pub(super) fn is_voter(&self, member: &Address) -> bool {
        self.voters.binary_search(member).is_ok()
    }

    /// The entries of this node, of its peers, and of these other members, in the registry's order.
    pub(super) fn entries_with<'a>(
        &self,
        node: &'a Node,
        others: impl Iterator<Item = Address>,
    ) -> Vec<&'a Registered> {
        let registry = &node.sealed_state().registry;
        let wanted = self.connected.iter().copied().chain(others);
        let positions: BTreeSet<usize> = wanted
            .filter_map(|address| {
                registry.binary_search_by_key(&address, |entry| entry.address).ok()
            })
            .collect();
        positions.into_iter().map(|at| &registry[at]).collect()
    }
}
