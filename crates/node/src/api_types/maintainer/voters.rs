//! The voters whose votes are missing, and which of them must return before a round can be sealed.
//!
//! Thousands may be missing, so only a few are named. The maintainers' own servers come first,
//! since they can start those themselves, and then the heaviest voters.

use std::cmp::Reverse;

use hypernode_core::node::MissingVoter;
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use crate::api_types::names::MemberNames;

/// The most voters that the screen names.
const NAMED_VOTERS_MAX: usize = 6;

/// The voters that are away, or do not vote.
#[derive(Debug, Serialize, Deserialize)]
pub struct MissingVotersDocument {
    pub count: usize,
    pub weight: u64,
    /// How much of that weight must return before a round can be sealed. 0 if the others are enough.
    pub weight_to_return: u64,
    /// At most six of them: founders and readers first, and then the heaviest.
    pub voters: Vec<MissingVoterDocument>,
    pub message: String,
}

/// A voter that is away, or does not vote.
#[derive(Debug, Serialize, Deserialize)]
pub struct MissingVoterDocument {
    /// Its name as a founder, or else the start of its address.
    pub name: String,
    pub address: String,
    pub weight: u64,
    /// Whether it is a founder or a reader.
    pub is_server: bool,
    /// Whether it is this node or is connected with it, so that only its vote is missing.
    pub is_running: bool,
}

impl MissingVotersDocument {
    /// `total_weight` is that of all voters. Returns `None` if nobody is missing.
    pub(super) fn new(
        network: &Network,
        missing: &[MissingVoter],
        total_weight: u64,
    ) -> Option<MissingVotersDocument> {
        if missing.is_empty() {
            return None;
        }

        let mut sorted = missing.to_vec();
        sorted.sort_by_cached_key(|voter| {
            Reverse((is_server(network, &voter.public_key), voter.weight))
        });
        let names = MemberNames::of(network);
        let named = sorted.iter().take(NAMED_VOTERS_MAX);

        let weight: u64 = missing.iter().map(|voter| voter.weight).sum();
        let present_weight = total_weight.saturating_sub(weight);
        let weight_to_return = (0..weight)
            .find(|returned| exceeds_two_thirds(present_weight + returned, total_weight))
            .unwrap_or(weight);

        let mut document = MissingVotersDocument {
            count: missing.len(),
            weight,
            weight_to_return,
            voters: named.map(|voter| describe_voter(network, &names, voter)).collect(),
            message: String::new(),
        };
        document.message = format!("Missing: {}.", document.list_with_weights());
        if weight_to_return > 0 {
            document.message += &format!(
                " A seal needs a weight of {} of {total_weight}, and {present_weight} is there. {}",
                present_weight + weight_to_return,
                document.say_who_must_return(missing)
            );
        }
        Some(document)
    }

    fn list_with_weights(&self) -> String {
        let mut parts = Vec::new();
        for MissingVoterDocument { name, weight, is_running, .. } in &self.voters {
            let note = if *is_running { ", runs but does not vote" } else { "" };
            parts.push(format!("{name} (weight {weight}{note})"));
        }

        let others = self.count - self.voters.len();
        if others > 0 {
            let named_weight: u64 = self.voters.iter().map(|voter| voter.weight).sum();
            let others = format_count(others as u64, "more voter");
            parts.push(format!("{others} (weight {})", self.weight - named_weight));
        }
        join_as_list(parts)
    }

    fn say_who_must_return(&self, missing: &[MissingVoter]) -> String {
        let needed = self.weight_to_return;
        let mut weights = Vec::from_iter(missing.iter().map(|voter| voter.weight));
        weights.sort_unstable_by_key(|weight| Reverse(*weight));
        let fewest = count_until(needed, weights.iter().copied()).unwrap_or(self.count);

        if let [only] = &self.voters[..] {
            return format!("Seals go on when {} votes again.", only.name);
        }
        if weights.iter().all(|weight| *weight >= needed) {
            return "The return of any one of them is enough.".to_owned();
        }
        if fewest == self.count {
            return "All of them must return.".to_owned();
        }
        match self.choose_enough_names() {
            Some(names) => format!(
                "The return of {} is enough, or of any of them with a weight of {needed} in all.",
                join_as_list(names)
            ),
            None => {
                format!("A weight of {needed} must return, which takes at least {fewest} of them.")
            }
        }
    }

    /// Named voters whose return would be enough, and of which none can be spared.
    fn choose_enough_names(&self) -> Option<Vec<String>> {
        let weights = self.voters.iter().map(|voter| voter.weight);
        let chosen = &self.voters[..count_until(self.weight_to_return, weights)?];

        // A heavy holder at the end can make a light server before it needless.
        let chosen_weight: u64 = chosen.iter().map(|voter| voter.weight).sum();
        let mut surplus = chosen_weight - self.weight_to_return;
        let mut names = Vec::new();
        for voter in chosen {
            if voter.weight <= surplus {
                surplus -= voter.weight;
            } else {
                names.push(voter.name.clone());
            }
        }
        Some(names)
    }
}

fn is_server(network: &Network, key: &PublicKey) -> bool {
    network.is_reader(key) || network.founders.iter().any(|founder| founder.public_key == *key)
}

fn describe_voter(
    network: &Network,
    names: &MemberNames,
    voter: &MissingVoter,
) -> MissingVoterDocument {
    let address = network.address_of(&voter.public_key).to_string();
    MissingVoterDocument {
        name: names.name_or_start(None, &address),
        address,
        weight: voter.weight,
        is_server: is_server(network, &voter.public_key),
        is_running: voter.is_running,
    }
}

/// How many of the first weights it takes to reach `needed`. `None` if all together are too light.
fn count_until(needed: u64, weights: impl Iterator<Item = u64>) -> Option<usize> {
    let mut sum = 0;
    for (index, weight) in weights.enumerate() {
        sum += weight;
        if sum >= needed {
            return Some(index + 1);
        }
    }
    None
}

/// Such as `anna, ben and cleo`.
fn join_as_list(mut parts: Vec<String>) -> String {
    let last = parts.pop().unwrap_or_default();
    if parts.is_empty() { last } else { format!("{} and {last}", parts.join(", ")) }
}
