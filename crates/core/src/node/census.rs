//! Counts the members by their versions and their ports, and finds the voters that are missing, for
//! a coin's maintainers.

use std::collections::BTreeMap;

use super::Node;
use crate::contract::status::Status;
use crate::types::checkpoint::{Registered, Voter};
use crate::types::clock::Now;
use crate::types::key::PublicKey;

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

/// A voter that is away, or does not vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissingVoter {
    pub public_key: PublicKey,
    pub weight: u64,
    /// Whether it is this node, or is connected with it.
    pub is_running: bool,
}

impl Node {
    /// The voters that the margin of the quorum does not count, at the moment of a status.
    pub fn missing_voters(&self, status: &Status) -> Vec<MissingVoter> {
        let voters = self.with_holder_inputs(status, |inputs| inputs.missing_voters());
        self.describe_missing(&voters)
    }

    /// The voters that a late seal waits for. The newest seal is too old to show them, so this goes
    /// by votes and heartbeats, as a restart does.
    pub fn missing_voters_in_standstill(&self, status: &Status) -> Vec<MissingVoter> {
        self.describe_missing(&self.voters_that_would_not_vote(self.moment_of(status)))
    }

    fn describe_missing(&self, voters: &[Voter]) -> Vec<MissingVoter> {
        let own_key = self.public_key();
        let described = voters.iter().map(|&Voter { public_key, weight }| MissingVoter {
            public_key,
            weight: weight.into(),
            is_running: public_key == own_key || self.replica.peers.with_key(&public_key).is_some(),
        });
        described.collect()
    }

    /// The moment at which a status was made.
    pub(super) fn moment_of(&self, status: &Status) -> Now {
        let mono = self.replica.started_at.plus(status.uptime_ms);
        Now { wall: status.time, mono, synchronised: status.clock.synchronised }
    }

    pub fn census(&self) -> Census {
        let state = self.sealed_state();
        let mut census = Census { members: state.registry.len(), ..Census::default() };

        // Both lists are sorted by address, so one pass joins them.
        let mut heard = state.heard.iter().peekable();
        for Registered { address, weight, .. } in &state.registry {
            while heard.next_if(|member| member.address < *address).is_some() {}
            let member = heard.next_if(|member| member.address == *address);
            let version =
                member.and_then(|member| self.members.versions().version_of(&member.public_key));
            let sum = match version {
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
