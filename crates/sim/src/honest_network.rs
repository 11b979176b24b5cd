//! Makes small networks of honest nodes for scenarios, and reads what their hosts have sealed.

use std::ops::Range;
use std::rc::Rc;

use hypernode_core::contract::tables::{self, Table};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::rng::Rng;

use crate::participants::{NetworkSpec, Participants};
use crate::world::{Task, World};

/// Virtual time before round 0, in which hosts find each other.
pub(crate) const WARM_UP_MS: u64 = 60_000;
/// Hosts start within this time.
pub(crate) const START_WINDOW_MS: u64 = 20_000;

/// Creates a world without faults, and schedules the start of all members. On a coin's network
/// they are all registered.
pub(crate) fn honest_network(seed: &str, spec: &NetworkSpec) -> World {
    let mut world = start_hosts(spec, 0..spec.nodes, &mut Rng::from_text(seed));
    world.start_ledger_of_founders();
    world
}

/// Creates a world without faults, and schedules the start of `hosts`. Nobody mines its ledger yet.
pub(crate) fn start_hosts(spec: &NetworkSpec, hosts: Range<usize>, rng: &mut Rng) -> World {
    let participants = Rc::new(Participants::new(spec, &mut rng.fork("cast")));
    let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
    let mut world = World::new(participants, Vec::new(), start, rng.fork("world"));
    for host in hosts {
        world.start_at(host, rng.below(START_WINDOW_MS));
    }
    world.schedule_task(WARM_UP_MS, Task::Inspect);
    world
}

/// A smaller network than that of the main parameters: rounds of 7 slots of a minute, and one in
/// which seals are made. Each round is a beat also among friends, as it is with rounds of an hour,
/// because scenarios count the blocks and seals of rounds in which nobody writes.
pub(crate) fn small_spec(nodes: usize) -> NetworkSpec {
    NetworkSpec { slots: 7, slot_seconds: 60, beats_every_round: true, ..NetworkSpec::new(nodes) }
}

pub(crate) fn round_ms(world: &World) -> u64 {
    world.round_start_time(1) - world.round_start_time(0)
}

/// Advances time in steps while `goes_on` holds. Returns whether it stopped holding by `until`.
pub(crate) fn run_while(
    world: &mut World,
    until: u64,
    step_ms: u64,
    goes_on: impl Fn(&World) -> bool,
) -> bool {
    while goes_on(world) {
        if world.now >= until || world.checks.should_stop() {
            return false;
        }
        world.run_until((world.now + step_ms).min(until));
    }
    true
}

/// The index of the newest seal that a host has adopted.
pub(crate) fn adopted_seal_index(world: &World, host: usize) -> SealIndex {
    world
        .checks
        .seals
        .newest_adopted(host)
        .map_or(SealIndex::GENESIS, |checkpoint| checkpoint.index)
}

/// Whether all `hosts` have adopted the seal with this index, or a later one.
pub(crate) fn all_sealed(
    world: &World,
    hosts: impl IntoIterator<Item = usize>,
    index: SealIndex,
) -> bool {
    hosts.into_iter().all(|host| adopted_seal_index(world, host) >= index)
}

/// Whether all `hosts` have adopted a seal of this round, or of a later one.
pub(crate) fn all_sealed_round(
    world: &World,
    hosts: impl IntoIterator<Item = usize>,
    round: u64,
) -> bool {
    hosts.into_iter().all(|host| {
        let newest = world.checks.seals.newest_adopted(host);
        newest.is_some_and(|seal| seal.index > SealIndex::GENESIS && seal.round.0 >= round)
    })
}

/// The seal of an index on a host's disk.
pub(crate) fn seal_of(world: &World, host: usize, index: SealIndex) -> Option<Checkpoint> {
    tables::seal(&world.hosts[host].disk, index).map(|stored| *stored.checkpoint())
}

/// The newest sealed state on a host's disk.
pub(crate) fn state_of(world: &World, host: usize) -> Option<SealedState> {
    let rows = world.hosts[host].disk.rows(Table::States);
    rows.last().and_then(|(_, bytes)| SealedState::from_bytes(bytes).ok())
}

/// The share of the first `count` hosts among the voters and among the members that are drawn for
/// slots, in percent, by the newest state on the disk of `host`.
pub(crate) fn vote_and_slot_percent(world: &World, host: usize, count: usize) -> Option<[u64; 2]> {
    let state = state_of(world, host)?;
    let voting = state.voters.iter().map(|voter| &voter.public_key).collect();
    let drawing = state.active().map(|member| &member.public_key).collect();
    Some([
        percent_of_first_hosts(world, voting, count),
        percent_of_first_hosts(world, drawing, count),
    ])
}

/// The percentage of `keys` that belong to the first `count` hosts.
fn percent_of_first_hosts(world: &World, keys: Vec<&PublicKey>, count: usize) -> u64 {
    let hosts = keys.iter().filter_map(|key| world.participants.host_of(key));
    let theirs = hosts.filter(|host| *host < count).count();
    theirs as u64 * 100 / keys.len().max(1) as u64
}
