//! The members decide on a parameter that one member's old program does not know
//! (`docs/protocol.md` §2). The old node must warn in time, sign nothing from the first round with
//! that parameter on, blame nobody, and resume by itself once it is updated.

use std::rc::Rc;

use hypernode_core::types::clock::Round;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::network::{Network, Setting};

use crate::checks::Violation;
use crate::honest_network::{all_sealed_round, honest_network, round_ms, small_spec};
use crate::participants::NetworkKind;
use crate::world::World;

/// A parameter that means nothing to any version.
const UNKNOWN_PARAMETER: u16 = 60;
const HOSTS: usize = 5;
/// Host 0 has the old program.
const OLD_HOST: usize = 0;
/// The round in which the others vote. Its seal carries out the decision, blocks of the next round
/// name that seal, and so the round after that is the first one with the parameter.
const VOTE_ROUND: u64 = 1;
const FIRST_ROUND: u64 = VOTE_ROUND + 2;
/// The round in the middle of which the old program is updated.
const UPDATE_ROUND: u64 = 7;
const LAST_ROUND: u64 = 10;

/// What the old program did.
#[derive(Debug)]
pub struct Outdated {
    /// Whether the old node warned of the needed update in the round before, while it still signed.
    pub warned: bool,
    /// The blocks, votes and messages that the old node signed for rounds with the new parameter.
    pub signed: usize,
    /// Whether the other hosts kept sealing while the old node was outdated.
    pub sealed: bool,
    /// The number of members connected to the old node just before its update.
    pub connected: u32,
    /// Whether the updated node sealed the last round with the others, and sent its heartbeat.
    pub went_on: bool,
    pub violations: Vec<Violation>,
}

/// A network of five, of which one is not updated in time.
pub fn outdated(seed: &str, kind: NetworkKind) -> Outdated {
    let mut world = honest_network(seed, &small_spec(HOSTS).with_kind(kind));
    let mut newer = Network::clone(&world.participants.network);
    newer.parameters_known = UNKNOWN_PARAMETER + 1;
    let newer = Rc::new(newer);
    for host in (0..HOSTS).filter(|host| *host != OLD_HOST) {
        world.hosts[host].network = Some(newer.clone());
    }
    let decision = Decision::Set(Setting { parameter: UNKNOWN_PARAMETER, value: 7 });
    run_to_middle(&mut world, VOTE_ROUND);
    (OLD_HOST + 1..HOSTS).for_each(|host| world.vote(host, Round(VOTE_ROUND), decision, true));

    run_to_middle(&mut world, FIRST_ROUND - 1);
    let first_round_start =
        world.participants.network.clock.start_of(Round(FIRST_ROUND), Default::default());
    let update_needed_at =
        world.status(OLD_HOST).expect("it runs").update.and_then(|update| update.since);
    let has_sent = old_host_messages_since(&world, FIRST_ROUND - 1) > 0;
    world.run_until(world.round_start_time(FIRST_ROUND));
    let before = world.hosts[OLD_HOST].disk.signed;
    // On a coin's network a heartbeat earns shares, so it stops with the warning. Blocks go on.
    let has_forged = before.block.is_some_and(|block| block.round.0 == FIRST_ROUND - 1);
    let still_signed = if kind == NetworkKind::Coin { has_forged } else { has_sent };
    let warned = update_needed_at == Some(first_round_start) && still_signed;

    run_to_middle(&mut world, UPDATE_ROUND);
    let after = world.hosts[OLD_HOST].disk.signed;
    let signed = usize::from(before.block != after.block) + usize::from(before.vote != after.vote);
    let signed = signed + old_host_messages_since(&world, FIRST_ROUND);
    let sealed = all_sealed_round(&world, OLD_HOST + 1..HOSTS, UPDATE_ROUND - 1);
    let connected = world.status(OLD_HOST).expect("it runs").peers.masternodes;

    world.hosts[OLD_HOST].network = Some(newer);
    world.restart(OLD_HOST, 3_000);
    world.run_until(world.finish_time(LAST_ROUND) + round_ms(&world) / 2);
    let went_on = all_sealed_round(&world, 0..HOSTS, LAST_ROUND)
        && old_host_messages_since(&world, LAST_ROUND) > 0;
    world.check_disks();
    let violations = world.checks.violations;
    Outdated { warned, signed, sealed, connected, went_on, violations }
}

fn run_to_middle(world: &mut World, round: u64) {
    world.run_until(world.round_start_time(round) + round_ms(world) / 2);
}

/// Messages of the old host for this round and later ones.
fn old_host_messages_since(world: &World, round: u64) -> usize {
    let own = world.hosts[OLD_HOST].public_key();
    let seen = world.checks.messages.values();
    seen.filter(|seen| seen.sender == own && seen.round.0 >= round).count()
}
