//! Tests that the final check of agreement tells a block on its way from a lasting disagreement.
//!
//! May import: `quick`, `quiet`.

use hypernode_core::types::clock::Round;

use super::quick::switched_network;
use super::quiet::{NODES, assert_no_violations};
use crate::honest_network::{honest_network, run_while, small_spec};
use crate::world::World;

/// A network with a pace, in the middle of a seal slot, where random runs check agreement.
fn network_in_seal_slot() -> (World, Round) {
    let mut world = switched_network("agreement", 10, 30, 1);
    let round = world.round().unwrap();
    world.run_until(world.end_of_forging(round.0) + 5_000);
    (world, round)
}

fn has_one_tip(world: &World) -> bool {
    (1..NODES).all(|host| world.checks.tips[host] == world.checks.tips[0])
}

/// Writes a record, and runs until the first host follows its block.
fn write_until_tips_differ(world: &mut World, round: Round) {
    assert!(has_one_tip(world));
    world.write_texts(0, round, 1);
    assert!(run_while(world, world.now + 4_000, 1, has_one_tip));
}

fn assert_disagreement(world: &World) {
    let violations = &world.checks.violations;
    assert!(
        violations.iter().any(|violation| violation.what.starts_with("no agreement")),
        "{violations:?}"
    );
}

#[test]
fn block_on_its_way_is_no_disagreement() {
    let (mut world, round) = network_in_seal_slot();
    write_until_tips_differ(&mut world, round);
    world.check_agreement(round);
    assert_no_violations(world);
}

#[test]
fn host_that_stays_one_block_behind_is_a_disagreement() {
    let (mut world, round) = network_in_seal_slot();
    world.freeze(NODES - 1);
    write_until_tips_differ(&mut world, round);
    world.check_agreement(round);
    assert_disagreement(&world);
    assert_eq!(world.checks.tips[NODES - 1].height.next(), world.checks.tips[0].height);
    assert_eq!(world.round(), Some(round));
}

#[test]
fn lasting_fork_is_a_disagreement() {
    let mut world = honest_network("fork", &small_spec(4));
    world.run_until(world.round_start_time(1));
    world.partition(&[0, 0, 1, 1], true);
    world.run_until(world.end_of_forging(1));
    world.check_agreement(Round(1));
    assert_disagreement(&world);
    let oracle = &world.checks.oracle;
    let tips = &world.checks.tips;
    assert!(!oracle.chain_contains(&tips[0].hash, &tips[3]));
    assert!(!oracle.chain_contains(&tips[3].hash, &tips[0]));
}
