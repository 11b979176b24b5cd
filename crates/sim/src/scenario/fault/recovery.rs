//! More than a third of the voters is gone for good: a checkpoint with new voters in the network
//! file brings sealing back. If the old voters return without that file, the hosts that have it
//! must ignore what they certify.

use hypernode_core::finality::halt::{self, HaltReason};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::Round;
use hypernode_core::types::network::Listed;

use crate::checks::Violation;
use crate::honest_network::{
    adopted_seal_index, all_sealed, honest_network, round_ms, run_while, seal_of, small_spec,
    state_of,
};
use crate::participants::NetworkKind;
use crate::world::World;

/// The number of hosts that stay. The last of them gets the new network file late.
pub const STAY: usize = 5;
/// The number of hosts that leave. Together with one that stays, they are a quorum.
pub const GONE: usize = 8;
const NODES: usize = STAY + GONE;
const LATE_HOST: usize = STAY - 1;
/// The round in which the `GONE` hosts are switched off.
const LEAVE_ROUND: u64 = 3;
/// The round whose last block is listed.
const CHECKPOINT_ROUND: u64 = 5;

/// The result of [`recovery`].
#[derive(Debug)]
pub struct Recovery {
    /// The index of the newest seal when the voters left, and when the new network file was made.
    pub stalled: [u64; 2],
    /// Whether the listed checkpoint equals the one that the oracle computes.
    pub is_right: bool,
    /// Blocks above the listed one that were lost.
    pub lost_blocks: u64,
    /// The time from the first restart until all hosts with the new file had a seal of the new
    /// voters.
    pub resumed_ms: Option<u64>,
    pub restarts_ms: u64,
    pub round_ms: u64,
    /// The index of the newest seal at the end, at a host with the new file.
    pub sealed: u64,
    pub sealed_round: u64,
    pub last_round: u64,
    /// The number of voters at the end.
    pub voters: usize,
    pub one_tip: bool,
    /// The number of blocks in the last round.
    pub last_blocks: usize,
    pub violations: Vec<Violation>,
}

/// The result of [`old_voters`].
#[derive(Debug)]
pub struct OldVoters {
    /// Whether the old voters have certified another checkpoint with the listed index.
    pub is_certified: bool,
    /// The newest seal index under the new file: when the old voters returned, when they left
    /// again, and a round later.
    pub sealed: [u64; 3],
    /// Whether all hosts with the new file still hold the listed checkpoint.
    pub is_ignored: bool,
    pub halted: bool,
    /// Why the late host halts when it starts with the new file while it holds the old voters'
    /// seal.
    pub reason: Option<&'static str>,
    /// Whether the evidence is the certificate of the old voters and the listed checkpoint.
    pub has_evidence: bool,
    /// Whether the late host catches up after it starts with an empty database.
    pub caught_up: bool,
    /// The state at the end, when all hosts have the new file and conflicting databases were wiped.
    pub end: Recovery,
}

/// Runs a recovery in which all remaining hosts restart with the new network file, one after the
/// other.
pub fn recovery(seed: &str, kind: NetworkKind) -> Recovery {
    let (mut world, listed, mut recovery) = run_until_checkpoint(seed, kind);
    restart(&mut world, &listed, STAY, &mut recovery);
    finish(&mut world, STAY, recovery)
}

/// Runs a recovery in which one host keeps the old network file. The old voters return, and certify
/// another checkpoint for the listed index with it.
pub fn old_voters(seed: &str, kind: NetworkKind) -> OldVoters {
    let (mut world, listed, mut recovery) = run_until_checkpoint(seed, kind);
    let index = listed.checkpoint.index;
    restart(&mut world, &listed, LATE_HOST, &mut recovery);
    let mut sealed = [adopted_seal_index(&world, 0); 3];
    (STAY..NODES).for_each(|host| world.start_at(host, world.now));
    let until = world.now + 3 * round_ms(&world);
    run_while(&mut world, until, 1_000, |world| seal_of(world, LATE_HOST, index).is_none());
    world.run_until(world.now + world.participants.network.clock.slot_ms);
    let held = seal_of(&world, LATE_HOST, index);
    sealed[1] = adopted_seal_index(&world, 0);
    (STAY..NODES).for_each(|host| world.switch_off(host));
    world.run_until(world.now + round_ms(&world));
    sealed[2] = adopted_seal_index(&world, 0);
    let is_ignored =
        (0..LATE_HOST).all(|host| seal_of(&world, host, index) == Some(listed.checkpoint));
    let halted = (0..LATE_HOST).any(|host| world.checks.seals.halted.contains(&host));
    // The late host gets the new file, and keeps its database.
    world.checks.hosts_allowed_to_halt.insert(LATE_HOST);
    world.restart_with_checkpoint(LATE_HOST, &listed);
    world.run_until(world.now + 30_000);
    let reason = halt::read(&world.hosts[LATE_HOST].disk).map(|record| record.reason);
    let has_evidence =
        reason.as_ref().is_some_and(|reason| is_expected_halt(reason, held, &listed));
    wipe_and_restart(&mut world, LATE_HOST, &listed);
    world.run_until(world.now + world.participants.network.clock.slot_ms);
    let caught_up = index
        .through(adopted_seal_index(&world, 0))
        .all(|index| seal_of(&world, LATE_HOST, index) == seal_of(&world, 0, index));
    (STAY..NODES).for_each(|host| wipe_and_restart(&mut world, host, &listed));
    world.run_until(world.now + 2 * round_ms(&world));
    OldVoters {
        is_certified: held.is_some_and(|held| held != listed.checkpoint),
        sealed: sealed.map(|index| index.0),
        is_ignored,
        halted,
        reason: reason.map(|reason| reason.code()),
        has_evidence,
        caught_up,
        end: finish(&mut world, NODES, recovery),
    }
}

/// Whether the evidence of a halt is the seal that was held, and the listed checkpoint.
fn is_expected_halt(reason: &HaltReason, held: Option<Checkpoint>, listed: &Listed) -> bool {
    match reason {
        HaltReason::Listed { held: quorum, listed: other } => {
            *other == listed.checkpoint && Some(quorum.checkpoint) == held
        }
        HaltReason::Certificates { .. } | HaltReason::Refused { .. } | HaltReason::State { .. } => {
            false
        }
    }
}

/// Restarts a host with the listed checkpoint and an empty database.
fn wipe_and_restart(world: &mut World, host: usize, listed: &Listed) {
    world.switch_off(host);
    world.hosts[host].disk.wipe();
    world.restart_with_checkpoint(host, listed);
}

/// Runs until most voters have left, sealing has stalled, and the others have made a checkpoint to
/// list.
fn run_until_checkpoint(seed: &str, kind: NetworkKind) -> (World, Listed, Recovery) {
    let mut world = honest_network(seed, &small_spec(NODES).with_kind(kind));
    world.run_until(world.settled_start_time(LEAVE_ROUND));
    let before = adopted_seal_index(&world, 0);
    (STAY..NODES).for_each(|host| world.switch_off(host));
    // In the middle of the round after the one whose last block is listed.
    world.run_until(world.finish_time(CHECKPOINT_ROUND) + round_ms(&world) / 2);
    let stalled = [before.0, adopted_seal_index(&world, 0).0];
    let host = &world.hosts[0];
    let node = host.node().expect("who stays runs");
    // Those who have left may still have sent a heartbeat in that round.
    let listed = node.listing(Round(CHECKPOINT_ROUND), Round(LEAVE_ROUND + 1), &[], &host.disk);
    let listed = listed.expect("those who stay were seen, and have made blocks");
    let is_right = world.checks.oracle.add_listed_checkpoint(&listed) == Some(listed.checkpoint);
    let lost_blocks = world.checks.tips[0].height.0 - listed.checkpoint.height.0;
    let recovery = Recovery {
        stalled,
        is_right,
        lost_blocks,
        resumed_ms: None,
        restarts_ms: 0,
        round_ms: round_ms(&world),
        sealed: 0,
        sealed_round: 0,
        last_round: 0,
        voters: 0,
        one_tip: false,
        last_blocks: 0,
        violations: Vec::new(),
    };
    (world, listed, recovery)
}

/// Restarts the first `hosts` hosts with the new file, a slot and a half apart, and waits for their
/// first seal.
fn restart(world: &mut World, listed: &Listed, hosts: usize, recovery: &mut Recovery) {
    let from = world.now;
    for host in 0..hosts {
        world.restart_with_checkpoint(host, listed);
        world.run_until(world.now + world.participants.network.clock.slot_ms * 3 / 2);
    }
    recovery.restarts_ms = world.now - from;
    let until = world.now + 4 * recovery.round_ms;
    let next_index = listed.checkpoint.index + 1;
    let resumed = run_while(world, until, 500, |world| !all_sealed(world, 0..hosts, next_index));
    recovery.resumed_ms = resumed.then_some(world.now - from);
}

/// Runs two more rounds, and fills in the final state of the first `hosts` hosts.
fn finish(world: &mut World, hosts: usize, recovery: Recovery) -> Recovery {
    let last_round = world.now / round_ms(world) + 2;
    let slot_ms = world.participants.network.clock.slot_ms;
    world.run_until(world.finish_time(last_round) + slot_ms * 9 / 10);
    world.check_disks();
    let tip = world.checks.tips[0];
    let chain = world.checks.oracle.ancestors(&tip.hash);
    let last_blocks = chain.filter(|block| block.round.0 == last_round).count();
    let sealed = world.checks.seals.newest_adopted(0);
    Recovery {
        sealed: sealed.map_or(0, |seal| seal.index.0),
        sealed_round: sealed.map_or(0, |seal| seal.round.0),
        last_round,
        voters: state_of(world, 0).map_or(0, |state| state.voters.len()),
        one_tip: (0..hosts).all(|host| world.checks.tips[host] == tip),
        last_blocks,
        violations: world.checks.violations.clone(),
        ..recovery
    }
}
