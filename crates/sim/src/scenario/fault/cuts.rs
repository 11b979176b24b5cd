//! Votes are lost just as they are sent, so the seal is decided only if they are sent again.

use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Step;

use crate::checks::Violation;
use crate::honest_network::{all_sealed, honest_network, run_while, seal_of, small_spec};
use crate::participants::NetworkKind;

/// The number of hosts.
pub const NODES: usize = 12;
/// The index of the seal of round 1.
const TARGET_SEAL_INDEX: SealIndex = SealIndex(2);
const TARGET_ROUND: u64 = 1;
/// How long a cut lasts.
const CUT_MS: u64 = 4_000;

/// How votes are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// The network splits in half for a while. Connections between the halves are reset.
    Halves,
    /// Every host is isolated for a while, and its connections are reset.
    Everyone,
    /// Connections stay open, but all votes of the step are dropped in its first seconds.
    Silently,
}

/// The result of [`cut`].
#[derive(Debug)]
pub struct Cut {
    /// The number of voters that had sent their vote when the cut began.
    pub voted: usize,
    pub votes_lost: u64,
    /// Whether any host had the seal before the cut.
    pub sealed_before: bool,
    /// The view in which the seal was decided.
    pub view: Option<u32>,
    /// Whether the seal is for the round whose votes were lost.
    pub same_round: bool,
    /// The time from the end of the cut until every host had the seal.
    pub took_ms: Option<u64>,
    /// The period after which votes are sent again.
    pub base_ms: u64,
    pub violations: Vec<Violation>,
}

/// Runs a network that loses the votes of `step` once `voted` voters have sent theirs.
pub fn cut(seed: &str, kind: NetworkKind, how: How, step: Step, voted: usize) -> Cut {
    let mut world = honest_network(seed, &small_spec(NODES).with_kind(kind));
    let end = world.finish_time(TARGET_ROUND);
    world.run_until(end - 1_000);
    let base_ms = world.participants.network.clock.slot_ms / 12;
    let (sides, lasts_ms) = match how {
        How::Halves => (random_halves(&mut Rng::from_text(seed)), CUT_MS),
        How::Everyone => ((0..NODES).collect(), CUT_MS),
        How::Silently => (vec![0; NODES], base_ms / 2),
    };
    if how == How::Silently {
        world.drop_votes(TARGET_SEAL_INDEX, step, vec![true; NODES], lasts_ms);
    }
    run_while(&mut world, end + 60_000, 1, |world| {
        world.checks.count_voters_in_step(TARGET_SEAL_INDEX, 0, step) < voted
    });
    let voted = world.checks.count_voters_in_step(TARGET_SEAL_INDEX, 0, step);
    let sealed_before = (0..NODES).any(|host| seal_of(&world, host, TARGET_SEAL_INDEX).is_some());
    world.partition(&sides, true);
    world.run_until(world.now + lasts_ms);
    world.heal_partition(&sides);
    let healed_at = world.now;
    let votes_lost = world.votes_lost;
    let deadline = healed_at + 20 * base_ms;
    let sealed = run_while(&mut world, deadline, 50, |world| {
        !all_sealed(world, 0..NODES, TARGET_SEAL_INDEX)
    });
    let took_ms = sealed.then_some(world.now - healed_at);
    let seal = seal_of(&world, 0, TARGET_SEAL_INDEX);
    let decided = seal.and_then(|seal| world.checks.seals.decided.get(&seal.id()));
    Cut {
        voted,
        votes_lost,
        sealed_before,
        view: decided.map(|(view, _)| *view),
        same_round: seal.is_some_and(|seal| seal.round.0 == TARGET_ROUND),
        took_ms,
        base_ms,
        violations: world.checks.violations,
    }
}

/// Splits the hosts into two random halves.
fn random_halves(rng: &mut Rng) -> Vec<usize> {
    let mut sides = vec![0; NODES];
    while sides.iter().sum::<usize>() < NODES / 2 {
        sides[rng.index(NODES)] = 1;
    }
    sides
}
