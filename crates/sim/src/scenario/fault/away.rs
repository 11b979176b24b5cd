//! Each of four members is away for some rounds, at a random time (`docs/protocol.md` §6). As long
//! as three run, every round must be sealed: an absent member must not lose its vote if the rest
//! could then not survive another absence.

use std::collections::BTreeSet;

use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::honest_network::{all_sealed_round, honest_network, round_ms, small_spec};
use crate::participants::NetworkKind;

const NODES: usize = 4;

/// The result of [`away`].
#[derive(Debug)]
pub struct Away {
    /// The number of rounds in which at least three members ran.
    pub rounds: u64,
    /// How many of `rounds` were sealed when the next round was half over.
    pub sealed: u64,
    /// The number of rounds in which fewer than three members ran.
    pub stalled: u64,
    pub violations: Vec<Violation>,
}

/// Runs four members for `rounds` rounds. Each is away once, for `absence` rounds.
pub fn away(seed: &str, kind: NetworkKind, rounds: u64, absence: u64) -> Away {
    let mut spec = small_spec(NODES).with_kind(kind);
    (spec.slots, spec.slot_seconds) = (3, 20);
    // An absence is long enough to lose the vote.
    (spec.activity_rounds, spec.voting_rounds) = (1, u32::try_from(absence / 2).unwrap_or(1));
    let mut world = honest_network(seed, &spec);
    let mut rng = Rng::from_text(seed).fork("away");
    let starts: Vec<u64> = (0..NODES).map(|_| 2 + rng.below(rounds - absence)).collect();
    let mut sealable = 0;
    let mut sealed = 0;
    let mut stalled = 0;
    let mut were_absent: BTreeSet<usize> = BTreeSet::new();
    for round in 1..=rounds {
        // Members leave and return in the middle of a round, when the previous round is sealed.
        world.run_until(world.round_start_time(round) + round_ms(&world) / 2);
        let absent: BTreeSet<usize> = (0..NODES)
            .filter(|host| (starts[*host]..starts[*host] + absence).contains(&round))
            .collect();
        absent.difference(&were_absent).for_each(|host| world.switch_off(*host));
        were_absent.difference(&absent).for_each(|host| world.start_at(*host, world.now));
        let running_throughout = NODES - were_absent.union(&absent).count();
        were_absent = absent;
        world.run_until(world.round_start_time(round + 1) + round_ms(&world) / 2 - 1);
        if running_throughout < NODES - 1 {
            stalled += 1;
            continue;
        }
        sealable += 1;
        let running = (0..NODES).filter(|host| !were_absent.contains(host));
        sealed += u64::from(all_sealed_round(&world, running, round));
    }
    Away { rounds: sealable, sealed, stalled, violations: world.checks.violations }
}
