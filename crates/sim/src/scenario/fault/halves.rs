//! The two halves of a network learn of a seal at different times: the first half has its
//! certificate, and the second goes on without it. Their blocks name different seals, so their
//! anchors for later rounds differ until the halves hear each other again.

use std::collections::BTreeSet;

use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::seal::Step;

use crate::checks::Violation;
use crate::honest_network::{
    adopted_seal_index, all_sealed, honest_network, round_ms, run_while, seal_of, small_spec,
};
use crate::participants::NetworkKind;
use crate::world::World;

/// The number of hosts. The first half learns the seal at once.
pub const NODES: usize = 14;
/// The index of the seal of round 2.
const TARGET_SEAL_INDEX: SealIndex = SealIndex(3);
const TARGET_ROUND: u64 = 2;

/// The result of [`halves`].
#[derive(Debug)]
pub struct Halves {
    /// Commits that the second half did not get.
    pub votes_lost: u64,
    /// How many hosts of each half had adopted the seal when the partition began.
    pub parted: [usize; 2],
    /// How many hosts of each half had adopted the seal when the partition ended.
    pub met: [usize; 2],
    /// How many blocks each half forged during the partition.
    pub blocks: [usize; 2],
    /// The seal indices that the blocks of each half name.
    pub named: [BTreeSet<u64>; 2],
    /// The number of rounds for which the halves had different anchors when the partition ended.
    pub anchors_differ: usize,
    /// The time from the end of the partition until every host had the seal.
    pub learnt_ms: Option<u64>,
    /// The time from the end of the partition until all hosts had one tip.
    pub agreed_ms: Option<u64>,
    /// The index of the newest seal that all hosts have at the end.
    pub seals: u64,
    pub sealed_round: u64,
    pub last_round: u64,
    /// Peers that anybody has banned.
    pub banned: u32,
    pub violations: Vec<Violation>,
}

/// Runs a network whose second half misses a seal and is then cut off for `slots` slots.
pub fn halves(seed: &str, kind: NetworkKind, slots: u64) -> Halves {
    let mut world = honest_network(seed, &small_spec(NODES).with_kind(kind));
    let slot_ms = world.participants.network.clock.slot_ms;
    let end = world.finish_time(TARGET_ROUND);
    world.run_until(end - 1_000);
    let second_half = (0..NODES).map(|host| host >= NODES / 2).collect();
    world.drop_votes(TARGET_SEAL_INDEX, Step::Commit, second_half, slot_ms / 2);
    run_while(&mut world, end + slot_ms / 2, 1, |world| {
        (0..NODES).all(|host| seal_of(world, host, TARGET_SEAL_INDEX).is_none())
    });
    let sides: Vec<_> = (0..NODES).map(|host| usize::from(host >= NODES / 2)).collect();
    world.partition(&sides, true);
    let votes_lost = world.votes_lost;
    // Let the messages in flight within the first half arrive.
    world.run_until(world.now + 2_000);
    let parted = count_adopters(&world);
    world.run_until(world.now + slots * slot_ms);
    let met = count_adopters(&world);
    let named_seals = [0, NODES - 1].map(|host| seal_index_per_block(&world, host));
    let anchors_differ = count_differing_anchors(&world, 0, NODES - 1);
    world.heal_partition(&sides);
    let healed_at = world.now;
    let deadline = healed_at + 2 * round_ms(&world);
    let learnt = run_while(&mut world, deadline, 200, |world| {
        !all_sealed(world, 0..NODES, TARGET_SEAL_INDEX)
    });
    let learnt_ms = learnt.then_some(world.now - healed_at);
    let agreed = run_while(&mut world, deadline, 200, |world| {
        (1..NODES).any(|host| world.checks.tips[host] != world.checks.tips[0])
    });
    let agreed_ms = agreed.then_some(world.now - healed_at);
    let last_round = healed_at / round_ms(&world) + 2;
    // Two rounds later, when that round has had time for its seal.
    world.run_until(world.finish_time(last_round) + slot_ms * 9 / 10);
    world.check_agreement(Round(last_round));
    world.check_seals(Round(last_round));
    world.check_disks();
    let sealed = world.checks.seals.newest_adopted(0);
    let status = (0..NODES).filter_map(|host| world.status(host));
    Halves {
        votes_lost,
        parted,
        met,
        blocks: [named_seals[0].len(), named_seals[1].len()],
        anchors_differ,
        learnt_ms,
        agreed_ms,
        seals: world.common_seal_index().0,
        sealed_round: sealed.map_or(0, |seal| seal.round.0),
        last_round,
        banned: status.map(|status| status.peers.banned).sum(),
        named: named_seals.map(|indices| indices.into_iter().map(|index| index.0).collect()),
        violations: world.checks.violations,
    }
}

/// Hosts of each half that have adopted the seal.
fn count_adopters(world: &World) -> [usize; 2] {
    [0..NODES / 2, NODES / 2..NODES].map(|half| {
        half.filter(|host| adopted_seal_index(world, *host) >= TARGET_SEAL_INDEX).count()
    })
}

/// The seal index that each block after `TARGET_ROUND` names, on a host's chain.
fn seal_index_per_block(world: &World, host: usize) -> Vec<SealIndex> {
    let chain = world.checks.oracle.ancestors(&world.checks.tips[host].hash);
    let since = chain.take_while(|block| block.round.0 > TARGET_ROUND);
    since.map(|block| block.seal.index).collect()
}

/// Counts the rounds for which the chains of two hosts have different anchors.
fn count_differing_anchors(world: &World, one: usize, other: usize) -> usize {
    let oracle = &world.checks.oracle;
    let one = &world.checks.tips[one].hash;
    let other = &world.checks.tips[other].hash;
    (TARGET_ROUND..TARGET_ROUND + 8)
        .map(Round)
        .filter(|round| oracle.anchor(one, *round) != oracle.anchor(other, *round))
        .count()
}
