//! A network of honest nodes, for scenarios about seals: starts it, tells its times, and reads what its hosts have sealed.
//!
//! May import: no other scenario.

use std::rc::Rc;

use hypernode_core::contract::tables::{self, Table};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::rng::Rng;

use crate::participants::{Participants, Shape};
use crate::world::{Task, World};

/// Virtual time before round 0, in which hosts find each other.
const LEAD_MS: u64 = 60_000;
/// Hosts start within this time.
const START_MS: u64 = 20_000;

/// A network whose hosts start, all honest, with nothing that goes wrong by itself.
pub fn honest_network(seed: &str, shape: &Shape) -> World {
    let mut rng = Rng::from_text(seed);
    let participants = Rc::new(Participants::new(shape, &mut rng.fork("cast")));
    let start = Timestamp(participants.network.clock.origin.0 - LEAD_MS);
    let mut world = World::new(participants, Vec::new(), start, rng.fork("world"));
    for host in 0..shape.nodes {
        world.start_at(host, rng.below(START_MS));
    }
    world.add(LEAD_MS, Task::Inspect);
    world
}

/// A smaller network than that of the main parameters: rounds of 7 slots of a minute, and one in which seals are made.
pub fn small(nodes: usize) -> Shape {
    let mut shape = Shape::new(nodes);
    (shape.slots, shape.slot_seconds) = (7, 60);
    shape
}

/// Length of a round.
pub fn round_ms(world: &World) -> u64 {
    world.start_of(1) - world.start_of(0)
}

/// Lets time pass in steps while something goes on; whether it is over before a time.
pub fn run_while(
    world: &mut World,
    until: u64,
    step_ms: u64,
    goes_on: impl Fn(&World) -> bool,
) -> bool {
    while goes_on(world) {
        if world.now >= until || world.checks.is_full() {
            return false;
        }
        world.run_until((world.now + step_ms).min(until));
    }
    true
}

/// The newest seal that a host has adopted.
pub fn adopted(world: &World, host: usize) -> u64 {
    world.checks.seals.adopted(host).map_or(0, |checkpoint| checkpoint.index)
}

/// Whether all of these have adopted a seal of this index, or a later one.
pub fn all_sealed(world: &World, hosts: impl IntoIterator<Item = usize>, index: u64) -> bool {
    hosts.into_iter().all(|host| adopted(world, host) >= index)
}

/// Whether all of these have adopted a seal of this round, or of a later one.
pub fn all_sealed_round(world: &World, hosts: impl IntoIterator<Item = usize>, round: u64) -> bool {
    hosts.into_iter().all(|host| {
        let newest = world.checks.seals.adopted(host);
        newest.is_some_and(|seal| seal.index > 0 && seal.round.0 >= round)
    })
}

/// The seal of an index on a host's disk.
pub fn seal_of(world: &World, host: usize, index: u64) -> Option<Checkpoint> {
    tables::seal(&world.hosts[host].disk, index).map(|stored| *stored.checkpoint())
}

/// The newest sealed state on a host's disk.
pub fn state_of(world: &World, host: usize) -> Option<SealedState> {
    let rows = world.hosts[host].disk.rows(Table::States);
    rows.last().and_then(|(_, bytes)| SealedState::from_bytes(bytes).ok())
}

/// How many of the members that vote, and of those that draw for slots, are among the first `count` hosts: both in percent, by
/// the newest seal on a host's disk.
pub fn shares(world: &World, host: usize, count: usize) -> Option<[u64; 2]> {
    let state = state_of(world, host)?;
    let is_one = |key: &PublicKey| world.participants.host_of(key).is_some_and(|host| host < count);
    let percent = |keys: Vec<&PublicKey>| {
        let theirs = keys.iter().filter(|key| is_one(key)).count();
        theirs as u64 * 100 / keys.len().max(1) as u64
    };
    let voting = state.voters.iter().map(|voter| &voter.public_key).collect();
    let drawing = state.active().map(|hn| &hn.public_key).collect();
    Some([percent(voting), percent(drawing)])
}
