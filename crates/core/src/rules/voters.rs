//! Decides who votes after a seal (`docs/protocol/06-plan.md`).
//!
//! The *candidates* are the registered members that were heard lately. They become the voters if
//! they could seal without the heaviest of them. Otherwise the old voters go on.
//!
//! Example: A, B, C and D vote with equal weights, and D has been away for a week. While it is
//! away, A, B and C must all take part in every seal, whether D keeps its vote or not. The
//! difference shows when D comes back and C fails before the next seal. D has kept its vote, so A,
//! B and D can seal. Without this rule only A, B and C would be voters. A and B are too few, and D
//! could not help them, because only a seal could make it a voter again.
//!
//! The old voters must not go on for ever, though. Those who were dropped or have sold their
//! collateral will switch their nodes off, and one candidate of weight 3 needs seven others before
//! it can be spared. So such voters are *released*: they lose their votes even if the remaining
//! voters can spare nobody.
//!
//! Why not cap the weight of the heavy candidate: the light ones would get more votes than they
//! have stake.

use std::collections::BTreeSet;

use crate::rules::quorum::exceeds_two_thirds;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::{Registered, Voter};
use crate::types::key::PublicKey;
use crate::types::network::{Network, Source};

/// On a coin's network, voters are released only if this many others vote afterwards. Fewer could
/// not bear any failure, and a few strangers would take the network over from its founders.
const VOTERS_AFTER_RELEASE_MIN: usize = 4;

/// The choice of the voters at one seal.
pub(crate) struct Election<'a> {
    network: &'a Network,
    /// The members that are registered and not voided, sorted by address.
    registered: &'a [Registered],
    /// Sorted by address.
    candidates: Vec<Voter>,
    /// Whether a member was heard since the seal before. Only those count as able to seal.
    is_present: &'a dyn Fn(&PublicKey) -> bool,
}

impl<'a> Election<'a> {
    /// `key_of` gives the key of each member that was heard lately.
    pub(crate) fn new(
        network: &'a Network,
        registered: &'a [Registered],
        key_of: impl Fn(&Address) -> Option<PublicKey>,
        is_present: &'a dyn Fn(&PublicKey) -> bool,
    ) -> Election<'a> {
        let candidates = registered.iter().filter_map(|entry| {
            let public_key = key_of(&entry.address)?;
            Some(Voter { public_key, weight: entry.weight })
        });
        Election { network, registered, candidates: candidates.collect(), is_present }
    }

    /// The voters on the next seal. `old` are those on this one.
    pub(crate) fn next_voters(self, old: &[Voter]) -> Vec<Voter> {
        if self.weight_missing_for_a_spare() == 0 {
            return self.candidates;
        }
        let released = match self.network.source {
            Source::Members => self.without_dropped(old),
            Source::Ledger if self.network.releases_without_a_spare() => self.without_gone(old),
            Source::Ledger => None,
        };
        released.unwrap_or_else(|| old.to_vec())
    }

    /// How many more candidates of weight 1 it takes until the heaviest can be spared.
    fn weight_missing_for_a_spare(&self) -> u64 {
        self.weight_missing_without(self.present_weights().max().unwrap_or(1))
    }

    /// How many more candidates of weight 1 it takes for a quorum, if the weight `lost` fails.
    fn weight_missing_without(&self, lost: u64) -> u64 {
        let all: u64 = self.candidates.iter().map(weight).sum();
        // Each adds 3 to the left side of `3 × (present − lost) > 2 × all`, and 2 to the right.
        (2 * all + 3 * lost + 1).saturating_sub(3 * self.present_weights().sum::<u64>())
    }

    fn present_weights(&self) -> impl Iterator<Item = u64> {
        self.candidates.iter().filter(|voter| (self.is_present)(&voter.public_key)).map(weight)
    }

    /// The old voters without those whom the members have dropped, if they can go on alone.
    fn without_dropped(&self, old: &[Voter]) -> Option<Vec<Voter>> {
        let staying: Vec<Voter> =
            old.iter().filter(|voter| self.is_registered(voter)).copied().collect();
        has_quorum(&staying, self.is_present).then_some(staying)
    }

    fn is_registered(&self, voter: &Voter) -> bool {
        let address = self.network.address_of(&voter.public_key);
        self.registered.binary_search_by(|entry| entry.address.cmp(&address)).is_ok()
    }

    /// The next voters, if some old ones have sold their collateral or have long been away. Those
    /// who stay go on alone if they can, since a heavy newcomer could stop the seals by itself.
    /// Otherwise the candidates take over. `None` if nobody has gone, or neither group can go on.
    fn without_gone(&self, old: &[Voter]) -> Option<Vec<Voter>> {
        let staying = self.staying(old);
        if staying.len() == old.len() {
            return None;
        }

        if self.can_go_on_alone(&staying) {
            Some(staying)
        } else if self.can_go_on_alone(&self.candidates) {
            Some(self.candidates.clone())
        } else {
            None
        }
    }

    /// Whether these voters are enough for a coin's network, and can seal.
    fn can_go_on_alone(&self, voters: &[Voter]) -> bool {
        voters.len() >= VOTERS_AFTER_RELEASE_MIN && has_quorum(voters, self.is_present)
    }

    /// The old voters that are still candidates.
    fn staying(&self, old: &[Voter]) -> Vec<Voter> {
        let keys: BTreeSet<PublicKey> =
            self.candidates.iter().map(|voter| voter.public_key).collect();
        old.iter().filter(|voter| keys.contains(&voter.public_key)).copied().collect()
    }
}

/// How many more members of weight 1 must run before the voters change. `None` if the voters are
/// the candidates already.
pub(crate) fn missing_weight(
    network: &Network,
    state: &SealedState,
    is_present: &dyn Fn(&PublicKey) -> bool,
) -> Option<u64> {
    let mut registered = state.registry.clone();
    if !state.voids.is_empty() {
        registered.retain(|entry| !state.is_void(&entry.address));
    }

    let election =
        Election::new(network, &registered, |address| heard_key(state, address), is_present);
    if state.voters == election.candidates {
        return None;
    }
    let mut missing = election.weight_missing_for_a_spare();
    if network.releases_without_a_spare()
        && election.staying(&state.voters).len() < state.voters.len()
    {
        let missing_members =
            VOTERS_AFTER_RELEASE_MIN.saturating_sub(election.candidates.len()) as u64;
        let missing_for_release = missing_members.max(election.weight_missing_without(0));
        missing = missing.min(missing_for_release);
    }
    (missing > 0).then_some(missing)
}

/// The key of a member that the state lists as heard.
fn heard_key(state: &SealedState, address: &Address) -> Option<PublicKey> {
    let at = state.heard.binary_search_by(|entry| entry.address.cmp(address)).ok()?;
    Some(state.heard[at].public_key)
}

/// Whether the voters that pass `counts` have more than two thirds of the weight.
pub(crate) fn has_quorum(voters: &[Voter], counts: impl Fn(&PublicKey) -> bool) -> bool {
    let counted = voters.iter().filter(|voter| counts(&voter.public_key));
    exceeds_two_thirds(counted.map(weight).sum(), voters.iter().map(weight).sum())
}

fn weight(voter: &Voter) -> u64 {
    u64::from(voter.weight)
}

#[cfg(test)]
mod tests;
