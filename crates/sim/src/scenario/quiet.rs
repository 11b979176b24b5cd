//! Tests of networks that forge only in beats while they are idle. The oracle validates each block
//! and seal.
//!
//! May import: no other scenario.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::report::health::Health;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::network::{BEAT_ROUNDS, Setting};
use hypernode_core::types::rng::Rng;
use hypernode_core::types::sign::ProtectionState;

use crate::honest_network::{adopted_seal_index, honest_network, state_of};
use crate::participants::{NetworkKind, NetworkSpec};
use crate::world::World;

pub(crate) const NODES: usize = 5;
const ROUNDS_PER_BEAT: u64 = 10;

/// Five members that have decided on a beat every ten rounds.
fn quiet_network(seed: &str) -> World {
    network_with_settings(seed, 10, &[Setting { parameter: BEAT_ROUNDS, value: ROUNDS_PER_BEAT }])
}

/// Five members in round 12, which began with rules 1 and have voted for `settings` in round 2.
pub(crate) fn network_with_settings(seed: &str, slot_seconds: u64, settings: &[Setting]) -> World {
    let mut spec = NetworkSpec { record_bytes: 1 << 20, strangers: 1, ..NetworkSpec::new(NODES) };
    (spec.kind, spec.slots, spec.slot_seconds) = (NetworkKind::Rules1, 5, slot_seconds);
    (spec.activity_rounds, spec.voting_rounds) = (1, 3);
    let mut world = honest_network(seed, &spec);
    run_to(&mut world, 2);
    for host in 0..NODES {
        for setting in settings {
            world.vote_on_setting(host, Round(2), *setting);
        }
    }
    run_to(&mut world, ROUNDS_PER_BEAT + 2);
    world
}

/// Runs until the middle of the second slot of `round`.
pub(crate) fn run_to(world: &mut World, round: u64) {
    world.run_until(
        world.round_start_time(round) + world.participants.network.clock.slot_ms * 3 / 2,
    );
}

fn vote_for_beat_rounds(world: &mut World, value: u64) {
    let round = world.round().unwrap();
    (0..NODES).for_each(|host| {
        world.vote_on_setting(host, round, Setting { parameter: BEAT_ROUNDS, value })
    });
}

pub(crate) fn health(world: &World, host: usize) -> Health {
    world.verdict(host).unwrap().health
}

fn rounds_with_blocks(world: &World, from: u64) -> Vec<u64> {
    let chain = world.checks.oracle.chain(&world.checks.tips[0].hash);
    let mut rounds: Vec<u64> =
        chain.iter().map(|block| block.round.0).filter(|round| *round >= from).collect();
    rounds.dedup();
    rounds
}

pub(crate) fn assert_no_violations(mut world: World) {
    world.check_disks();
    assert_eq!(world.checks.violations, []);
}

#[test]
fn idle_network_writes_nothing_between_beats_and_is_healthy() {
    let mut world = quiet_network("idle");
    let writes = Rc::new(RefCell::new(Vec::new()));
    let seen = writes.clone();
    let clock = world.participants.network.clock;
    let start = world.round_start_time(0);
    world.event_observer = Some(Box::new(move |event| {
        let written = event
            .outputs
            .iter()
            .filter(|output| matches!(output, Output::Persist(_) | Output::Guard(_)));
        seen.borrow_mut().extend(written.map(|_| (event.time + 1_000 - start) / clock.round_ms()));
    }));
    for round in ROUNDS_PER_BEAT + 3..=5 * ROUNDS_PER_BEAT + 2 {
        run_to(&mut world, round);
        assert!((0..NODES).all(|host| health(&world, host) == Health::Healthy), "round {round}");
    }
    writes.borrow_mut().dedup();
    assert_eq!(*writes.borrow(), [20, 30, 40, 50]);
    assert_eq!(rounds_with_blocks(&world, ROUNDS_PER_BEAT + 1), [20, 30, 40, 50]);
    let status = world.status(0).unwrap();
    let figures = state_of(&world, 0).unwrap().figures;
    assert_eq!((status.duties.missed, status.seal.round), (0, Round(50)));
    assert!(
        figures
            .members
            .iter()
            .all(|member| member.rounds == figures.rounds && member.tests.passed > 0)
    );
    let beat = world.checks.oracle.ancestors(&world.checks.tips[0].hash).take(5);
    assert!(
        beat.filter(|block| block.reveal.is_some()).count() == 5,
        "secrets outlast the silence"
    );
    assert_no_violations(world);
}

#[test]
fn record_between_beats_is_sealed_in_its_round_and_earns_nothing() {
    let mut world = quiet_network("record");
    let before = state_of(&world, 0).unwrap();
    let weight = world.status(0).unwrap().tip.weight;
    run_to(&mut world, 17);
    world.write_texts(3, Round(17), 1);
    run_to(&mut world, 19);
    let after = state_of(&world, 0).unwrap();
    assert_eq!(
        (after.round, after.writers.len(), rounds_with_blocks(&world, 11)),
        (Round(17), 1, vec![17])
    );
    assert_eq!(
        (after.beacon, after.figures, after.full_seals),
        (before.beacon, before.figures, before.full_seals)
    );
    assert_eq!(world.status(0).unwrap().tip.weight, weight);
    assert_no_violations(world);
}

/// Whether host 0 says that no round has been sealed for too long.
fn is_late(world: &World) -> bool {
    world.verdict(0).unwrap().reasons.iter().any(|reason| {
        ["votes_missing", "no_seal"].contains(&&*reason.code) && reason.text.starts_with("no round")
    })
}

#[test]
fn seal_is_late_when_a_beat_or_a_record_has_none() {
    for writes in [false, true] {
        let mut world = quiet_network("late");
        (1..NODES).skip(2).for_each(|host| world.switch_off(host));
        if writes {
            world.write_texts(0, Round(12), 1);
        }
        run_to(&mut world, 16);
        assert_eq!(is_late(&world), writes);
        run_to(&mut world, 23);
        assert!(is_late(&world));
    }
}

#[test]
fn voters_that_only_seem_away_are_no_reason_to_go_on_without_them() {
    let mut world = quiet_network("away");
    (3..NODES).for_each(|host| world.switch_off(host));
    run_to(&mut world, 17);
    let reasons = world.verdict(0).unwrap().reasons;
    let reason = reasons.iter().find(|reason| reason.code == "votes_missing").unwrap();
    assert!(!reason.text.contains("members gone"), "{reason:?}");
}

#[test]
fn idle_member_misses_its_quorum_within_seconds() {
    let outages: [fn(&mut World, usize); 3] = [World::stop, World::switch_off, World::freeze];
    for begin in outages {
        let mut world = quiet_network("no quorum");
        for (host, is_missed) in [(3, false), (4, true)] {
            begin(&mut world, host);
            // A ping goes out at least every 20 s.
            world.run_until(world.now + 26_000);
            let reasons = world.verdict(0).unwrap().reasons;
            assert_eq!(reasons.iter().any(|reason| reason.code == "votes_missing"), is_missed);
        }
    }
}

#[test]
fn node_that_may_have_a_twin_listens_through_a_beat() {
    let mut world = quiet_network("twin");
    world.switch_off(1);
    world.hosts[1].disk.signed.protection = ProtectionState::Waiting;
    world.start_at(1, world.now);
    for (round, is_proven) in [(21, false), (22, true)] {
        run_to(&mut world, round);
        assert_eq!(world.status(1).unwrap().sign_state.proven, is_proven);
    }
}

#[test]
fn members_come_and_go_and_write_while_the_beat_changes() {
    for seed in 0..4 {
        let mut world = quiet_network(&seed.to_string());
        let mut rng = Rng::from_text(&seed.to_string());
        let mut away = None;
        for round in ROUNDS_PER_BEAT + 3..80 {
            world.run_until(world.round_start_time(round) + rng.below(60_000));
            match (rng.below(12), away) {
                (0, None) => {
                    let host = 1 + rng.index(NODES - 1);
                    world.switch_off(host);
                    away = Some(host);
                }
                (1, Some(host)) => {
                    world.start_at(host, world.now);
                    away = None;
                }
                (2, _) => vote_for_beat_rounds(&mut world, [1, 2, 3, 7, 10][rng.index(5)]),
                (3 | 4, _) => world.write_texts(0, Round(round), 1),
                _ => {}
            }
        }
        if let Some(host) = away {
            world.start_at(host, world.now);
        }
        run_to(&mut world, 104);
        assert!(
            (0..NODES)
                .all(|host| adopted_seal_index(&world, host) == adopted_seal_index(&world, 0)
                    && health(&world, host) == Health::Healthy)
        );
        assert_eq!(state_of(&world, 0).unwrap().active().count(), NODES, "seed {seed}");
        world.check_acked_writes(Round(100));
        assert_no_violations(world);
    }
}

#[test]
fn idle_node_sleeps_through_short_slots_and_knows_that_they_needed_no_block() {
    let mut world =
        network_with_settings("asleep", 1, &[Setting { parameter: BEAT_ROUNDS, value: 100 }]);
    run_to(&mut world, 20);
    let wakes = Rc::new(RefCell::new(0));
    let counter = wakes.clone();
    world.event_observer = Some(Box::new(move |event| {
        *counter.borrow_mut() += u64::from(event.host == 0 && matches!(event.event, Input::Wake));
    }));
    for round in 21..=40 {
        run_to(&mut world, round);
        let node = world.hosts[0].node().unwrap();
        assert_eq!(node.was_block_needed(Round(round), Slot(0)), Some(false));
    }
    // There are 20 rounds and up to 40 pings. A node that woke for each slot would exceed 120.
    assert!(*wakes.borrow() < 70, "{wakes:?} in 120 slots");
    assert_no_violations(world);
}
