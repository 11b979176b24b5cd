//! Tests of quick seals: with a pace, in late views, and when the unsealed chain reaches its
//! maximum length.
//!
//! May import: `quiet`.

use hypernode_core::contract::event::PeerId;
use hypernode_core::contract::tables;
use hypernode_core::report::health::Health;
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::network::{BEAT_ROUNDS, PACE_MS, Setting};
use hypernode_core::types::rng::Rng;

use super::quiet::{NODES, assert_no_violations, health, network_with_settings, run_to};
use crate::honest_network::{adopted_seal_index, all_sealed_round, round_ms, run_while, state_of};
use crate::script::{Script, ScriptContext};
use crate::world::World;

pub(crate) fn paced_network(
    seed: &str,
    slot_seconds: u64,
    beat_rounds: u64,
    pace_ms: u64,
) -> World {
    let settings = [
        Setting { parameter: BEAT_ROUNDS, value: beat_rounds },
        Setting { parameter: PACE_MS, value: pace_ms },
    ];
    network_with_settings(seed, slot_seconds, &settings)
}

/// Like `paced_network`, after the switch: proposers forge the blocks for records.
pub(crate) fn switched_network(
    seed: &str,
    slot_seconds: u64,
    beat_rounds: u64,
    pace_ms: u64,
) -> World {
    let mut world = paced_network(seed, slot_seconds, beat_rounds, pace_ms);
    (0..NODES).for_each(|host| world.vote_on_switch(host));
    run_to(&mut world, 16);
    world
}

/// How many records are final at a host.
pub(crate) fn final_record_count(world: &World, host: usize) -> usize {
    assert_eq!(world.checks.violations, []);
    let height = world.hosts[host].node().unwrap().sealed_height();
    let chain = world.checks.oracle.ancestors(&world.checks.tips[host].hash);
    chain.filter(|block| block.point.height <= height).map(|block| block.records.len()).sum()
}

/// Writes one record, and returns the milliseconds until it is final there.
pub(crate) fn time_write_ms(world: &mut World, host: usize) -> u64 {
    let since = world.now;
    let before = final_record_count(world, host);
    world.write_texts(host, world.round().unwrap(), 1);
    let until = since + 3 * round_ms(world);
    assert!(run_while(world, until, 5, |world| final_record_count(world, host) == before));
    world.now.max(world.hosts[host].flushed_at) - since
}

/// The sorted latencies of 100 single writes at random times. Links take 30 ms, and flushes 15 ms.
fn write_latencies(world: &mut World, hosts: usize) -> Vec<u64> {
    world.net.set_latency(30);
    world.hosts.iter_mut().for_each(|host| host.flush_ms = 15);
    let mut rng = Rng::from_text("writes");
    let mut latencies = Vec::new();
    for _ in 0..100 {
        let pause_ms = 1_000 + rng.below(9_000);
        world.run_until(world.now + pause_ms);
        let writer = rng.index(hosts);
        latencies.push(time_write_ms(world, writer));
    }
    latencies.sort_unstable();
    println!(
        "milliseconds by tenths: {:?}, longest {}",
        latencies.iter().step_by(10).collect::<Vec<_>>(),
        latencies[99]
    );
    latencies
}

#[test]
fn write_among_friends_is_final_within_a_second() {
    let mut world = paced_network("friends", 10, 30, 1_000);
    assert!(write_latencies(&mut world, NODES)[50] < 1_000);
    assert!((0..NODES).all(|host| health(&world, host) == Health::Healthy));
    assert_no_violations(world);
}

#[test]
fn write_among_friends_takes_four_hops_after_the_switch() {
    let mut world = switched_network("friends", 10, 30, 1_000);
    assert!(write_latencies(&mut world, NODES)[50] <= 250);
    assert!((0..NODES).all(|host| health(&world, host) == Health::Healthy));
    assert_no_violations(world);
}

#[test]
fn write_waits_less_than_two_seconds_for_a_dead_member_after_the_switch() {
    let mut world = switched_network("dead", 10, 30, 1_000);
    world.switch_off(NODES - 1);
    assert!(write_latencies(&mut world, NODES - 1)[99] < 2_000);
    assert_no_violations(world);
}

#[test]
fn write_after_an_empty_block_does_not_wait_for_the_next_slot() {
    let mut world = paced_network("empty", 10, 1, 1);
    run_to(&mut world, 16);
    assert!(time_write_ms(&mut world, 0) < 2_000);
    assert_no_violations(world);
}

#[test]
fn writes_go_on_with_a_dead_member() {
    let mut world = paced_network("dead", 10, 30, 1_000);
    world.switch_off(NODES - 1);
    assert!(write_latencies(&mut world, NODES - 1)[99] < round_ms(&world));
    assert_no_violations(world);
}

#[test]
fn seal_that_skips_an_absent_proposer_is_not_late() {
    let mut world = paced_network("skips", 10, 30, 1_000);
    world.switch_off(NODES - 1);
    run_to(&mut world, 20);
    let mut later_views = 0;
    for _ in 0..2 * NODES {
        world.write_texts(0, world.round().unwrap(), 1);
        for _ in 0..2_000 {
            world.run_until(world.now + 10);
            let open = world.status(0).unwrap().seal.open.filter(|open| open.view > 0);
            later_views += u32::from(open.is_some());
            assert!(open.as_ref().is_none_or(|open| !open.late), "{open:?}");
        }
    }
    assert!(later_views > 0);
}

#[test]
fn slot_needs_a_block_only_while_a_record_waits() {
    let mut world = paced_network("needed", 10, 30, 1_000);
    world.switch_off(NODES - 1);
    let absent = world.participants.keys[NODES - 1].public();
    let needed =
        |world: &World, (round, slot)| world.hosts[0].node().unwrap().was_block_needed(round, slot);
    let mut slots_of_absent = Vec::new();
    for writes in [false, true] {
        let until = world.now + 10 * round_ms(&world);
        let is_its_turn = |world: &World| {
            let status = world.status(0).unwrap();
            let at = (status.round?, status.slot?);
            let is_new_turn =
                !slots_of_absent.contains(&at) && status.juror == Some(absent) && !status.seal_slot;
            is_new_turn.then_some(at)
        };
        world.run_until(world.round_start_time(world.round().unwrap().0 + 1) + 500);
        assert!(run_while(&mut world, until, 500, |world| is_its_turn(world).is_none()));
        let at = is_its_turn(&world).unwrap();
        if writes {
            world.write_texts(1, at.0, 1);
        }
        world.run_until(world.now + 11_000);
        assert_eq!(needed(&world, at), Some(writes));
        slots_of_absent.push(at);
    }
    world.restart(0, 100);
    world.run_until(world.now + 30_000);
    assert!(slots_of_absent.iter().all(|at| needed(&world, *at).is_none()));
}

#[test]
fn proof_ends_with_a_time_that_the_voters_vouch_for() {
    let mut world = paced_network("proof", 10, 30, 1_000);
    let asked = world.hosts[0].clock.now(world.now).wall;
    let waited = time_write_ms(&mut world, 0);
    let host = &world.hosts[0];
    let network = &world.participants.network;
    let point = world.checks.tips[0];
    let id = tables::body(&host.disk, &point).unwrap()[0].id();
    let proof = host.node().unwrap().prove(&host.disk, point.height, &id).unwrap();
    proof.check(network, &world.participants.verifier).unwrap();
    let time = proof.seals.last().unwrap().certificate.checkpoint.vouched_time().unwrap();
    assert!(time.0.abs_diff(asked.0) < waited + 1_000);
}

#[test]
fn juror_forges_again_and_again_in_its_slot_and_earns_one_block() {
    let mut world = paced_network("programs", 1, 1, 1);
    world.net.set_latency(1);
    let before = state_of(&world, 0).unwrap().figures;
    let mut rng = Rng::from_text("again");
    let begun = world.now;
    for number in 0..200 {
        // A second record comes while the block of the first is not sealed yet.
        world.write_texts(1, world.round().unwrap(), 1);
        world.run_until(world.now + 1 + number % 8);
        time_write_ms(&mut world, 0);
        if number % 50 == 25 {
            world.restart(2 + rng.index(NODES - 2), 10);
        }
    }
    assert!(world.now - begun < 20_000, "writes have waited for slots: {} ms", world.now - begun);
    let last = world.round().unwrap().0;
    run_to(&mut world, last + 3);
    assert!(
        world.checks.oracle.count_quick_seals_and_blocks().1 > 150,
        "{:?}",
        world.checks.oracle.count_quick_seals_and_blocks()
    );
    let after = state_of(&world, 0).unwrap().figures;
    let [old, new] = [&before, &after]
        .map(|figures| figures.members.iter().map(|member| member.blocks).sum::<u64>());
    assert!(new - old <= 5 * (after.rounds - before.rounds));
    assert_eq!(final_record_count(&world, 4), 400);
    assert_no_violations(world);
}

#[test]
fn chain_ends_at_the_bound_until_the_voters_return() {
    let mut world = paced_network("bound", 10, 1, 0);
    let sealed = world.hosts[0].node().unwrap().sealed_height();
    [3, 4].into_iter().for_each(|host| world.switch_off(host));
    run_to(&mut world, 40);
    assert_eq!(world.checks.tips[0].height.0, sealed.0 + 15);
    [3, 4].into_iter().for_each(|host| world.start_at(host, world.now));
    run_to(&mut world, 45);
    assert!(all_sealed_round(&world, 0..NODES, 44));
    assert_no_violations(world);
}

/// A host that learns of no other chain, but can fetch a block by its hash.
struct IgnoresForks;

impl Script for IgnoresForks {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, _: &ScriptContext) -> bool {
        matches!(message, PeerMessage::NewBlock { .. } | PeerMessage::Intersect { .. })
    }
}

#[test]
fn seals_go_on_although_forks_never_come_together() {
    let mut world = paced_network("apart", 10, 1, 0);
    world.hosts.iter_mut().for_each(|host| host.script = Some(Box::new(IgnoresForks)));
    run_to(&mut world, 16);
    let before = adopted_seal_index(&world, 0);
    run_to(&mut world, 40);
    assert!(
        adopted_seal_index(&world, 0) > before + 10,
        "{before} to {}",
        adopted_seal_index(&world, 0)
    );
    assert_no_violations(world);
}

#[test]
fn newcomer_jumps_over_quick_seals_and_proves_all_records() {
    let mut world = paced_network("jump", 10, 1, 1);
    world.hosts.iter_mut().for_each(|host| host.retention.keep = Keep::For(0));
    (0..NODES).for_each(|host| world.restart(host, 100));
    for round in 14..50 {
        run_to(&mut world, round);
        for host in 0..4 {
            time_write_ms(&mut world, host);
        }
        match round {
            15 => world.switch_off(4),
            44 => world.start_at(4, world.now),
            _ => {}
        }
    }
    run_to(&mut world, 53);
    assert!(
        world.checks.jumps == 1
            && world.checks.prunings > 0
            && all_sealed_round(&world, 0..NODES, 52)
    );
    assert_no_violations(world);
}
