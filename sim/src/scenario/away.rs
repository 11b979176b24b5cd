//! Four members, each of which is away for some rounds at a time of its own (`docs/protocol.md` §6). As long as three run,
//! every round is sealed: nobody loses the vote whose absence another one could not make up for.
//!
//! The proposer of each view is drawn by lot (§10), so the absent member may be drawn several times in a row, and each of these
//! views times out. Five in a row come once in a thousand rounds. Then the seal is late, and covers the next round, too.

use std::collections::BTreeSet;

use hypernode_core::types::rng::Rng;

use super::honest_network::{end_of_forging, honest_network, round_ms, small};
use crate::checks::Violation;
use crate::world::World;

const NODES: usize = 4;
/// Enough for a view whose proposer runs.
const VIEW_MS: u64 = 5_000;

/// What came of it.
#[derive(Debug)]
pub struct Away {
    /// Rounds in which three or four ran, and how many of them were sealed when the next one was half over.
    pub rounds: u64,
    pub sealed: u64,
    /// Those of the others that were sealed as soon as a member that runs was drawn as proposer.
    pub late: u64,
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
    let (mut all, mut sealed, mut late, mut stalled) = (0, 0, 0, 0);
    let mut before: BTreeSet<usize> = BTreeSet::new();
    for round in 1..=rounds {
        // Whoever goes or comes does so in the middle of a round, when the one before is sealed.
        world.run_until(world.now.max(world.start_of(round) + round_ms(&world) / 2));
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
        let is_sealed = |world: &World| {
            let mut running = (0..NODES).filter(|host| !before.contains(host));
            running
                .all(|host| world.checks.seals.adopted(host).is_some_and(|it| it.round.0 >= round))
        };
        if is_sealed(&world) {
            sealed += 1;
        } else {
            let lost_ms = world.lost_to_proposers_ms(|host| before.contains(&host));
            world.run_until(world.now.max(end_of_forging(&world, round) + lost_ms + VIEW_MS));
            late += u64::from(is_sealed(&world));
        }
    }
    Away { rounds: all, sealed, late, stalled, violations: world.checks.violations }
}
