//! Four members, each of which is away for some rounds at a time of its own (`docs/protocol.md` §6). As long as three run,
//! every round is sealed: nobody loses the vote whose absence another one could not make up for.

use std::collections::BTreeSet;

use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::scenario::honest_network::{all_sealed_round, honest_network, round_ms, small};

const NODES: usize = 4;

/// What came of it.
#[derive(Debug)]
pub struct Away {
    /// Rounds in which three or four ran, and how many of them were sealed when the next one was half over.
    pub rounds: u64,
    pub sealed: u64,
    /// Rounds in which fewer ran.
    pub stalled: u64,
    pub violations: Vec<Violation>,
}

/// So many rounds, and each member is away for some of them.
pub fn away(seed: &str, rounds: u64, absence: u64) -> Away {
    let mut shape = small(NODES);
    (shape.slots, shape.slot_seconds) = (3, 20);
    // An absence is long enough to lose the vote.
    (shape.activity_rounds, shape.voting_rounds) = (1, u32::try_from(absence / 2).unwrap_or(1));
    let mut world = honest_network(seed, &shape);
    let mut rng = Rng::from_text(seed).fork("away");
    let starts: Vec<u64> = (0..NODES).map(|_| 2 + rng.below(rounds - absence)).collect();
    let (mut all, mut sealed, mut stalled) = (0, 0, 0);
    let mut before: BTreeSet<usize> = BTreeSet::new();
    for round in 1..=rounds {
        // Whoever goes or comes does so in the middle of a round, when the one before is sealed.
        world.run_until(world.start_of(round) + round_ms(&world) / 2);
        let gone = |host: &usize| (starts[*host]..starts[*host] + absence).contains(&round);
        let now: BTreeSet<usize> = (0..NODES).filter(gone).collect();
        now.difference(&before).for_each(|host| world.switch_off(*host));
        before.difference(&now).for_each(|host| world.start_at(*host, world.now));
        let (least, there) = (NODES - 1, NODES - before.union(&now).count());
        before = now;
        world.run_until(world.start_of(round + 1) + round_ms(&world) / 2 - 1);
        if there < least {
            stalled += 1;
            continue;
        }
        all += 1;
        let running = (0..NODES).filter(|host| !before.contains(host));
        sealed += u64::from(all_sealed_round(&world, running, round));
    }
    Away { rounds: all, sealed, stalled, violations: world.checks.violations }
}
