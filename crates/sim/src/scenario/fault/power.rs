//! Voters lose power while they commit. A voter that has locked a value must come back with its
//! lock, no matter after which output of the commit the power was cut.

use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::seal::Step;
use hypernode_core::types::sign::Lock;

use crate::checks::Violation;
use crate::honest_network::{all_sealed, honest_network, round_ms, run_while, seal_of, small_spec};
use crate::host::{CrashTrigger, ScheduledCrash};
use crate::participants::NetworkKind;
use crate::world::World;

/// The number of hosts.
pub const NODES: usize = 10;
/// The index of the seal of round 1.
const TARGET_SEAL_INDEX: SealIndex = SealIndex(2);
const TARGET_ROUND: u64 = 1;

/// Who loses power.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// Everybody, for less than a slot.
    All,
    /// More than a third, for more than a round. The others have heard no prepare but their own.
    /// They go on forging, so their chain grows beyond the locked block.
    Third,
}

/// The result of [`power`].
#[derive(Debug)]
pub struct Power {
    /// The number of hosts that crashed.
    pub crashed: usize,
    /// The number of crashed hosts that had the prepare quorum on disk.
    pub prepared: usize,
    pub locked: usize,
    /// The number of votes that were lost in transit.
    pub votes_lost: u64,
    /// Whether every lock of a crashed host was on the checkpoint that was sealed.
    pub locks_kept: bool,
    /// The round of the seal whose voting the power cut interrupted.
    pub sealed_round: Option<u64>,
    /// The last finished round on the best chain when power came back.
    pub finished_round: u64,
    /// The time from the return of power until every host had the seal.
    pub took_ms: Option<u64>,
    /// Whether the following seal was decided within two rounds.
    pub went_on: bool,
    pub violations: Vec<Violation>,
}

/// Cuts the power of voters after `outputs_left` outputs, counted from the event in which each
/// stores its prepare quorum.
pub fn power(seed: &str, kind: NetworkKind, cut: Cut, outputs_left: u64) -> Power {
    let mut world = honest_network(seed, &small_spec(NODES).with_kind(kind));
    let slot_ms = world.participants.network.clock.slot_ms;
    let end = world.finish_time(TARGET_ROUND);
    let round_ms = round_ms(&world);
    world.run_until(end - 1_000);
    let (struck, down_ms) = match cut {
        Cut::All => (0..NODES, slot_ms / 2),
        Cut::Third => (0..NODES / 3 + 1, round_ms + slot_ms),
    };
    for host in struck.clone() {
        let crash = ScheduledCrash {
            trigger: CrashTrigger::Locking,
            outputs_left,
            until: end + slot_ms,
            down_ms,
            power: true,
            restore: false,
        };
        world.schedule_crash(host, crash);
    }
    if cut == Cut::Third {
        let others: Vec<bool> = (0..NODES).map(|host| !struck.contains(&host)).collect();
        world.drop_votes(TARGET_SEAL_INDEX, Step::Prepare, others, slot_ms);
    }
    run_while(&mut world, end + 20_000, 500, |world| struck.clone().any(|host| is_up(world, host)));
    let down: Vec<usize> = struck.clone().filter(|host| !is_up(&world, *host)).collect();
    let prepared = down
        .iter()
        .filter(|host| world.hosts[**host].disk.prepare_quorum(TARGET_SEAL_INDEX).is_some())
        .count();
    let locks: Vec<Lock> = down.iter().filter_map(|host| stored_lock(&world, *host)).collect();
    let votes_lost = world.votes_lost;
    world.run_until(world.now + down_ms);
    let power_back_at = world.now;
    let finished_round = finished_round(&world, NODES - 1);
    let deadline = power_back_at + 2 * round_ms;
    let sealed = run_while(&mut world, deadline, 500, |world| {
        !all_sealed(world, 0..NODES, TARGET_SEAL_INDEX)
    });
    let took_ms = sealed.then_some(world.now - power_back_at);
    let went_on = run_while(&mut world, deadline, 500, |world| {
        !all_sealed(world, 0..NODES, TARGET_SEAL_INDEX + 1)
    });
    let seal = seal_of(&world, 0, TARGET_SEAL_INDEX);
    Power {
        crashed: down.len(),
        prepared,
        locked: locks.len(),
        votes_lost,
        locks_kept: locks.iter().all(|lock| seal.is_some_and(|seal| seal.id() == lock.value)),
        sealed_round: seal.map(|seal| seal.round.0),
        finished_round,
        took_ms,
        went_on,
        violations: world.checks.violations,
    }
}

fn is_up(world: &World, host: usize) -> bool {
    world.hosts[host].node().is_some()
}

/// The last finished round that has a block on a host's chain.
fn finished_round(world: &World, host: usize) -> u64 {
    let mut chain = world.checks.oracle.ancestors(&world.checks.tips[host].hash);
    let finished = chain.find(|block| world.finish_time(block.round.0) < world.now);
    finished.map_or(0, |block| block.round.0)
}

/// The lock in a host's sign state.
fn stored_lock(world: &World, host: usize) -> Option<Lock> {
    let vote = world.hosts[host].disk.signed.vote.filter(|vote| vote.index == TARGET_SEAL_INDEX);
    vote.and_then(|vote| vote.lock)
}
