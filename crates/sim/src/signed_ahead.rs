//! When a host may be silent although its clock is right again (`docs/protocol.md` §3).
//!
//! A host whose clock was hours ahead has signed slots that come only after the network has healed.
//! When their time comes, it signs nothing: no block, no vote and no message. It is also silent
//! between two such slots that are less than a round apart, because a sign state does not remember
//! so short a gap.
//!
//! The checks must not ask for anything that needs such a host. They work out these times from what
//! the host has signed, and do not ask the node. So a node that is silent for longer has no excuse.

use std::ops::Range;

use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::types::clock::Round;

use super::world::World;

/// The slots that voters may need for a seal after a silence, because the first views may fail.
const SEAL_GRACE_SLOTS: usize = 5;

impl World {
    /// If a host has an excuse to sign nothing at `time`, returns when that excuse ends.
    pub(crate) fn silence_excused_until(&self, host: usize, time: u64) -> Option<u64> {
        let clock = self.participants.network.clock;
        let own = self.checks.signed_at.iter().filter(|((signer, ..), _)| *signer == host);
        let early = own.filter_map(|((_, round, slot), signed_at)| {
            let start = self.round_start_time(round.0) + clock.slot_ms * u64::from(slot.0);
            (signed_at + clock.slot_ms < start).then_some(start)
        });
        let silences = merge_silent_slots(early, clock.slot_ms, clock.round_ms());
        silences.iter().find(|silence| silence.contains(&time)).map(|silence| silence.end)
    }

    /// Whether all honest hosts may be silent in all forging slots of a round.
    pub(crate) fn may_all_be_silent(&self, round: Round) -> bool {
        let clock = self.participants.network.clock;
        let start = self.round_start_time(round.0);
        let end = start + clock.slot_ms * u64::from(clock.slots);
        self.honest_hosts().all(|host| self.silence_excused_until(host, start) >= Some(end))
    }

    /// Whether a seal needs a host that may be silent at this time.
    pub(crate) fn needs_silent_voter(&self, time: u64) -> bool {
        self.quorum_needs_any(|host| self.silence_excused_until(host, time).is_some())
    }

    /// Whether the voters have had time to seal a round since it was finished. Slots in which they
    /// needed a silent one do not count.
    pub(crate) fn had_time_to_seal(&self, round: Round) -> bool {
        let clock = self.participants.network.clock;
        let start = self.round_start_time(round.0);
        let slots = (u64::from(clock.slots)..).map(|slot| start + slot * clock.slot_ms);
        let past = slots.take_while(|time| *time < self.now);
        past.filter(|time| !self.needs_silent_voter(*time)).count() >= SEAL_GRACE_SLOTS
    }

    /// Whether the honest voters on the next seal form a quorum with the hosts that `is_selected`
    /// accepts, but not without them.
    pub(crate) fn quorum_needs_any(&self, is_selected: impl Fn(usize) -> bool) -> bool {
        let sealed = self.newest_honest_seal();
        let voters =
            sealed.map_or(&self.participants.anchor.state.voters, |seal| &seal.state.voters);
        let mut total = 0;
        let mut honest_weight = 0;
        let mut unselected_weight = 0;
        for voter in voters.iter() {
            let weight = u64::from(voter.weight);
            total += weight;
            if let Some(host) = self.participants.host_of(&voter.public_key)
                && self.hosts[host].honest
            {
                honest_weight += weight;
                if !is_selected(host) {
                    unselected_weight += weight;
                }
            }
        }
        exceeds_two_thirds(honest_weight, total) && !exceeds_two_thirds(unselected_weight, total)
    }
}

/// Joins slots that are less than a round apart. They are given by their starts, in ascending
/// order.
fn merge_silent_slots(
    starts: impl Iterator<Item = u64>,
    slot_ms: u64,
    round_ms: u64,
) -> Vec<Range<u64>> {
    let mut silences: Vec<Range<u64>> = Vec::new();
    for start in starts {
        let end = start + slot_ms;
        match silences.last_mut() {
            Some(last) if end < last.end + round_ms => last.end = end,
            Some(_) | None => silences.push(start..end),
        }
    }
    silences
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Slot;

    use super::*;
    use crate::honest_network::{honest_network, small_spec};

    #[test]
    fn gap_of_a_whole_round_ends_a_silence() {
        assert_eq!(merge_silent_slots([0, 70, 140, 220].into_iter(), 10, 80), [0..150, 220..230]);
    }

    #[test]
    fn silent_voter_excuses_a_missing_seal_only_while_it_is_needed() {
        let mut world = honest_network("silent", &small_spec(4));
        let (during, after) = (world.round_start_time(3), world.round_start_time(4));
        world.checks.signed_at.insert((0, Round(3), Slot(0)), 0);
        // This slot was signed on time.
        world.checks.signed_at.insert((0, Round(4), Slot(0)), after);
        assert!(!world.needs_silent_voter(during), "three of four are enough");
        world.hosts[1].honest = false;
        assert!(world.needs_silent_voter(during));
        assert!(!world.needs_silent_voter(after));
    }
}
