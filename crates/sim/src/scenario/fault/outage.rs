//! An outage in which only three members keep forging. They must not become the only voters just
//! because nobody else appears in their blocks. When the others return, all vote, and seal the
//! missed rounds.

use hypernode_core::types::clock::SealIndex;

use crate::checks::Violation;
use crate::honest_network::{
    adopted_seal_index, all_sealed, honest_network, round_ms, run_while, seal_of, state_of,
};
use crate::participants::{NetworkKind, NetworkSpec};
use crate::world::World;

/// The number of hosts that keep running.
const SURVIVORS: usize = 3;
/// The rounds before the outage. They are more than `activity_rounds`.
const ROUNDS_BEFORE_OUTAGE: u64 = 4;
/// The length of the outage in rounds. It is more than `activity_rounds`.
const OUTAGE_ROUNDS: u64 = 4;

/// What happens to the hosts that the outage hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Away {
    /// Their machines are off.
    Off,
    /// They run, and each hears nobody.
    Alone,
}

/// The result of [`outage`].
#[derive(Debug)]
pub struct Outage {
    pub nodes: usize,
    pub slots: u64,
    /// The number of blocks that the three running hosts forged in each round of the outage.
    pub blocks: Vec<u64>,
    /// The index of the running hosts' newest seal at the start and at the end of the outage.
    pub sealed: [u64; 2],
    /// The time from the end of the outage until all hosts had adopted the next seal.
    pub resumed_ms: Option<u64>,
    pub round_ms: u64,
    /// The rounds of the seals that were decided after the outage.
    pub rounds: Vec<u64>,
    /// The last round of the outage that has a block.
    pub last_round: u64,
    /// The number of voters before the outage, at the first seal after it, and three rounds after
    /// it.
    pub voters: [usize; 3],
    /// Whether the first seal kept the voters as they were.
    pub voters_kept: bool,
    pub violations: Vec<Violation>,
}

/// Runs a network in which all but three hosts are away for four rounds.
pub fn outage(seed: &str, kind: NetworkKind, nodes: usize, away: Away) -> Outage {
    let mut spec = NetworkSpec::new(nodes).with_kind(kind);
    // Make the outage long enough for absent members to lose their vote.
    spec.voting_rounds = spec.activity_rounds;
    let mut world = honest_network(seed, &spec);
    let from = world.settled_start_time(ROUNDS_BEFORE_OUTAGE);
    world.run_until(from);
    let voters_before = state_of(&world, 0).map(|state| state.voters.to_vec()).unwrap_or_default();
    let seal_at_start = adopted_seal_index(&world, 0);
    // The three stay together, everybody else is alone.
    let sides: Vec<_> = (0..nodes).map(|host| (host + 1).saturating_sub(SURVIVORS)).collect();
    match away {
        Away::Off => (SURVIVORS..nodes).for_each(|host| world.switch_off(host)),
        Away::Alone => world.partition(&sides, false),
    }
    let end = world.round_start_time(ROUNDS_BEFORE_OUTAGE + OUTAGE_ROUNDS);
    world.run_until(end);
    let seal_at_end = adopted_seal_index(&world, 0);
    let blocks = blocks_per_outage_round(&world);
    let last_round =
        (ROUNDS_BEFORE_OUTAGE..).zip(&blocks).filter(|(_, blocks)| **blocks > 0).last();
    match away {
        Away::Off => (SURVIVORS..nodes).for_each(|host| world.start_at(host, end)),
        Away::Alone => world.heal_partition(&sides),
    }
    let round_ms = round_ms(&world);
    let resumed = run_while(&mut world, end + 3 * round_ms, 1_000, |world| {
        !all_sealed(world, 0..nodes, seal_at_start + 1)
    });
    let resumed_ms = resumed.then_some(world.now - end);
    let voters_after = state_of(&world, 0).map(|state| state.voters.to_vec()).unwrap_or_default();
    world.run_until(world.round_start_time(ROUNDS_BEFORE_OUTAGE + OUTAGE_ROUNDS + 3));
    world.check_disks();
    let final_voter_count = state_of(&world, 0).map_or(0, |state| state.voters.len());
    let new_seals =
        (seal_at_start + 1).through(SealIndex::MAX).map_while(|index| seal_of(&world, 0, index));
    Outage {
        nodes,
        slots: u64::from(spec.slots),
        sealed: [seal_at_start.0, seal_at_end.0],
        resumed_ms,
        round_ms,
        rounds: new_seals.map(|seal| seal.round.0).collect(),
        last_round: last_round.map_or(0, |(round, _)| round),
        voters: [voters_before.len(), voters_after.len(), final_voter_count],
        voters_kept: voters_before == voters_after,
        blocks,
        violations: world.checks.violations,
    }
}

/// Blocks of each round of the outage on the chain of the first host.
fn blocks_per_outage_round(world: &World) -> Vec<u64> {
    let chain = world.checks.oracle.chain(&world.checks.tips[0].hash);
    (ROUNDS_BEFORE_OUTAGE..ROUNDS_BEFORE_OUTAGE + OUTAGE_ROUNDS)
        .map(|round| chain.iter().filter(|block| block.round.0 == round).count() as u64)
        .collect()
}
