//! Members decide on a parameter that the program of one of them does not know (`docs/protocol.md` §2). It says so in time, signs
//! nothing from the first round on that has the parameter, blames nobody, and goes on by itself once it is updated.

use std::rc::Rc;

use hypernode_core::contract::status::Status;
use hypernode_core::types::clock::Round;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::network::{Network, Setting};

/// A parameter that means nothing to any version.
const PARAMETER: u16 = 60;
use crate::checks::Violation;
use crate::scenario::honest_network::{all_sealed_round, honest_network, round_ms, small};
use crate::world::World;

const HOSTS: usize = 5;
/// Host 0 has the old program.
const OLD: usize = 0;
/// The round in which the others vote. Its seal carries out the decision, blocks of the next round name that seal, and so the round
/// after that is the first one with the parameter.
const VOTED: u64 = 1;
const FIRST: u64 = VOTED + 2;
/// The round in the middle of which the program is updated, and the last one of the run.
const UPDATED: u64 = 7;
const LAST: u64 = 10;

/// What the old program did.
#[derive(Debug)]
pub struct Outdated {
    /// Whether it said before the first round with the parameter that it has to be updated by then, and still signed.
    pub warned: bool,
    /// Blocks, votes and messages that it signed for rounds with the parameter.
    pub signed: usize,
    /// Whether the others sealed all these rounds.
    pub sealed: bool,
    /// Masternodes connected to it just before the update.
    pub connected: u32,
    /// Whether it had sealed the last round with the others after the update, and had sent its heartbeat.
    pub went_on: bool,
    pub violations: Vec<Violation>,
}

/// A network of five, of which one is not updated in time.
pub fn outdated(seed: &str) -> Outdated {
    let mut world = honest_network(seed, &small(HOSTS));
    let mut newer = Network::clone(&world.participants.network);
    newer.parameters_known = PARAMETER + 1;
    let newer = Rc::new(newer);
    for host in (0..HOSTS).filter(|host| *host != OLD) {
        world.hosts[host].network = Some(newer.clone());
    }
    let decision = Decision::Set(Setting { parameter: PARAMETER, value: 7 });
    run_to_middle(&mut world, VOTED);
    (OLD + 1..HOSTS).for_each(|host| world.vote(host, Round(VOTED), decision, true));

    run_to_middle(&mut world, FIRST - 1);
    let starts = world.participants.network.clock.start_of(Round(FIRST), Default::default());
    let said = status(&mut world).update.and_then(|update| update.since);
    let warned = said == Some(starts) && messages_since(&world, FIRST - 1) > 0;
    let until = world.start_of(FIRST);
    world.run_until(until);
    let before = world.hosts[OLD].disk.signed;

    run_to_middle(&mut world, UPDATED);
    let after = world.hosts[OLD].disk.signed;
    let signed = usize::from(before.block != after.block) + usize::from(before.vote != after.vote);
    let signed = signed + messages_since(&world, FIRST);
    let sealed = all_sealed_round(&world, OLD + 1..HOSTS, UPDATED - 1);
    let connected = status(&mut world).peers.masternodes;

    world.hosts[OLD].network = Some(newer);
    world.restart(OLD, 3_000);
    let until = world.end_of_forging(LAST) + round_ms(&world) / 2;
    world.run_until(until);
    let went_on = all_sealed_round(&world, 0..HOSTS, LAST) && messages_since(&world, LAST) > 0;
    world.check_disks();
    let violations = world.checks.violations;
    Outdated { warned, signed, sealed, connected, went_on, violations }
}

fn run_to_middle(world: &mut World, round: u64) {
    let until = world.start_of(round) + round_ms(world) / 2;
    world.run_until(until);
}

/// What the old program says of itself.
fn status(world: &mut World) -> Status {
    let now = world.hosts[OLD].clock.now(world.now);
    world.hosts[OLD].node().expect("it runs").status(now)
}

/// Messages of the old host for this round and later ones.
fn messages_since(world: &World, round: u64) -> usize {
    let own = world.hosts[OLD].public();
    let seen = world.checks.messages.values();
    seen.filter(|seen| seen.sender == own && seen.round.0 >= round).count()
}
