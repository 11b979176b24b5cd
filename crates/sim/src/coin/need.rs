//! Judges from the state of the simulated world whether the voters are able to seal. If they are
//! able and still make no seal, the node has a bug, which a restart by the keepers would hide.

use hypernode_core::contract::tables;
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::sign::Lock;

use super::ROUND_MS;
use super::attendance::Attendance;
use super::commands::{node_of, running_hosts};
use crate::world::World;

/// Voters that have had no trouble for so many rounds must have sealed.
const ROUNDS_TO_SEAL: u64 = 3;

/// Checks that no host lacks seals while a quorum of its voters has long been able to make one.
pub(super) fn check_able_voters_seal(world: &mut World, attendance: &Attendance) {
    let since = world.now.saturating_sub(ROUNDS_TO_SEAL * ROUND_MS);
    let stuck = running_hosts(world).find(|host| {
        let next_round = node_of(world, *host).sealed_state().round.0 + 1;
        world.end_of_forging(next_round) < since
            && attendance.has_been_well(*host, since..world.now)
            && !is_restart_needed(world, attendance, *host)
    });

    if let Some(host) = stuck {
        let views = Vec::from_iter(
            (0..world.participants.nodes).map(|host| Some(world.status(host)?.seal.open?.view)),
        );
        let what = format!("gets no seal, although a quorum runs; the views are {views:?}");
        world.checks.blame(world.now, host, what);
    }
}

/// Whether the voters of a host's chain have lacked a quorum that was able to seal.
pub(super) fn is_restart_needed(world: &World, attendance: &Attendance, host: usize) -> bool {
    if world.hosts[host].node().is_none() {
        return true;
    }
    let Some(sealed) = world.checks.seals.newest_adopted(host) else { return true };

    let since = world.now.saturating_sub(ROUNDS_TO_SEAL * ROUND_MS);
    let mut able_weight = 0;
    let mut all_weight = 0;
    for voter in node_of(world, host).sealed_state().voters.iter() {
        all_weight += u64::from(voter.weight);
        if let Some(voter_host) = world.participants.host_of(&voter.public_key)
            && attendance.has_been_well(voter_host, since..world.now)
            && can_vote_after(world, voter_host, sealed)
        {
            able_weight += u64::from(voter.weight);
        }
    }
    !exceeds_two_thirds(able_weight, all_weight)
}

/// Whether a host has this seal, and has signed no vote that keeps it from voting on the next one.
fn can_vote_after(world: &World, host: usize, sealed: &Checkpoint) -> bool {
    let machine = &world.hosts[host];
    let open = world.checks.seals.next_seal_index(host);
    if world.checks.seals.newest_adopted(host) != Some(sealed) {
        return false;
    }
    if machine.last_vote_on_lost_chain >= Some(open) {
        return false;
    }

    match machine.disk.signed.vote {
        Some(vote) if vote.index > open => false,
        Some(vote) if vote.index == open => {
            vote.lock.is_none_or(|lock| can_follow_lock(world, open, lock))
        }
        _ => true,
    }
}

/// Whether a running host has a prepare quorum that a locked voter could follow, and its block.
fn can_follow_lock(world: &World, index: SealIndex, lock: Lock) -> bool {
    running_hosts(world).any(|host| {
        let disk = &world.hosts[host].disk;
        disk.prepare_quorum(index).is_some_and(|quorum| {
            quorum.view >= lock.view && tables::header(disk, &quorum.checkpoint.point()).is_some()
        })
    })
}
