//! Counts the members by their versions and their ports, for a coin's maintainers.

use std::collections::BTreeMap;

use super::Node;
use crate::types::checkpoint::Registered;

/// What this node knows about the members of the newest seal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Census {
    /// The weight of the members by the version in their last heartbeats.
    pub weight_by_version: BTreeMap<u32, u64>,
    /// The weight of the members of which this node has seen no heartbeat lately.
    pub weight_without_version: u64,
    pub members: usize,
    /// Members tell only their peers about their ports, so these count this node and its peers.
    pub open_ports: usize,
    pub closed_ports: usize,
}

impl Node {
    pub fn census(&self) -> Census {
        let state = self.sealed_state();
        let mut census = Census { members: state.registry.len(), ..Census::default() };

        // Both lists are sorted by address, so one pass joins them.
        let mut heard = state.heard.iter().peekable();
        for Registered { address, weight, .. } in &state.registry {
            while heard.next_if(|it| it.address < *address).is_some() {}
            let key = heard.next_if(|it| it.address == *address).map(|it| &it.public_key);
            let sum = match key.and_then(|it| self.members.versions().version_of(it)) {
                Some(version) => census.weight_by_version.entry(version).or_default(),
                None => &mut census.weight_without_version,
            };
            *sum += u64::from(*weight);
        }

        // A member may have two connections for a moment.
        let known = self.member_port_states().filter_map(|(key, is_open)| Some((key, is_open?)));
        let ports = BTreeMap::from_iter(known);
        census.open_ports = ports.values().filter(|is_open| **is_open).count();
        census.closed_ports = ports.len() - census.open_ports;
        census
    }
}
