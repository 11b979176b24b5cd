//! Tests of the features of rules 2 that have no file of their own: the switch, several decisions
//! in one seal, long records, and private networks.
//!
//! May import: `quick`, `quiet`.

use hypernode_core::coin::registry::leavers;
use hypernode_core::contract::event::Request;
use hypernode_core::contract::tables::{self, Table};
use hypernode_core::report::health::Health;
use hypernode_core::types::clock::{Height, Round};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::network::{BEAT_ROUNDS, PACE_MS, PRIVATE, Parameter, Setting};

use super::quick::final_record_count;
use super::quiet::{NODES, assert_no_violations, health, network_with_settings, run_to};
use crate::honest_network::{adopted_seal_index, round_ms, run_while, state_of};
use crate::world::World;

const RULES_2_SETTING: Setting = Setting { parameter: BEAT_ROUNDS, value: 1 };
const STRANGER: usize = NODES;

fn vote_on_upgrade(world: &mut World, host: usize, is_for: bool) {
    world.send_request(host, world.round().unwrap(), Request::Upgrade { is_for });
}

fn is_offered(world: &World, host: usize) -> bool {
    world.verdict(host).unwrap().reasons.iter().any(|reason| reason.code == "upgrade_ready")
}

fn switch_height(world: &World) -> Option<Height> {
    state_of(world, 0).unwrap().rule_switch_height()
}

#[test]
fn switch_is_offered_after_a_day_and_brings_the_values_for_friends() {
    let mut world = network_with_settings("offer", 900, &[]);
    assert!(!is_offered(&world, 0), "after 18 hours");
    run_to(&mut world, 17);
    assert!((0..NODES).all(|host| is_offered(&world, host)));
    vote_on_upgrade(&mut world, 0, false);
    (1..NODES - 1).for_each(|host| vote_on_upgrade(&mut world, host, true));
    world.restart(1, 100);
    run_to(&mut world, 20);
    assert_eq!((0..NODES).filter(|host| is_offered(&world, *host)).count(), 1);
    assert_eq!(state_of(&world, 0).unwrap().later_parameters, [], "three of five are too few");
    vote_on_upgrade(&mut world, NODES - 1, true);
    run_to(&mut world, 24);
    let [pace, private] =
        [(PACE_MS, 1_000), (PRIVATE, 1)].map(|(parameter, value)| Setting { parameter, value });
    let state = state_of(&world, 0).unwrap();
    assert_eq!(state.later_parameters[..3], [RULES_2_SETTING, pace, private]);
    assert_eq!(state.ballots, []);
    assert_no_violations(world);
}

#[test]
fn nodes_vote_for_the_rules_of_this_release_after_a_day_unless_their_operators_refuse() {
    let mut world = network_with_settings("day", 900, &[RULES_2_SETTING]);
    (0..2).for_each(|host| vote_on_upgrade(&mut world, host, false));
    assert_eq!(state_of(&world, 0).unwrap().ballots, [], "after 18 hours");
    run_to(&mut world, 20);
    assert_eq!(
        (state_of(&world, 0).unwrap().ballots.len(), switch_height(&world)),
        (NODES - 2, None)
    );
    vote_on_upgrade(&mut world, 0, true);
    run_to(&mut world, 22);
    let switch = switch_height(&world).unwrap();
    run_to(&mut world, 25);
    assert_eq!(switch_height(&world), Some(switch));
    assert_no_violations(world);
}

#[test]
fn member_that_leaves_between_beats_earns_nothing_by_its_writes() {
    let [beats, pace] =
        [(BEAT_ROUNDS, 10), (PACE_MS, 1)].map(|(parameter, value)| Setting { parameter, value });
    let mut world = network_with_settings("leaver", 10, &[beats, pace]);
    let network = world.participants.network.clone();
    let member = network.address_of(&world.hosts[4].public_key());
    let before = state_of(&world, 0).unwrap().figures;
    for round in 12..24 {
        run_to(&mut world, round);
        if round == 14 {
            (0..4).for_each(|host| world.vote(host, Round(round), Decision::Drop { member }, true));
        }
        world.write_texts(if round < 15 { 4 } else { 0 }, Round(round), 1);
    }
    run_to(&mut world, 25);
    let period =
        leavers::of_period(&world.hosts[0].disk, &network, (Round(11), Round(23)), &before)
            .unwrap();
    let left: Vec<_> =
        period.leavers.iter().map(|leaver| (leaver.entry.address, leaver.figures.shares)).collect();
    assert_eq!((left, period.figures.rounds), (vec![(member, 0)], 1));
    assert_no_violations(world);
}

#[test]
fn idle_network_without_two_of_five_voters_is_not_healthy() {
    let mut world =
        network_with_settings("away", 10, &[Setting { parameter: BEAT_ROUNDS, value: 30 }]);
    for (host, round, expected) in [(4, 16, Health::Healthy), (3, 20, Health::Degraded)] {
        world.switch_off(host);
        run_to(&mut world, round);
        assert_eq!(health(&world, 0), expected);
    }
}

#[test]
fn voters_change_without_waiting_for_a_beat() {
    let mut world =
        network_with_settings("voters", 10, &[Setting { parameter: BEAT_ROUNDS, value: 100 }]);
    let member = world.participants.address(4);
    // No round has the ballots of two thirds.
    for host in 0..4 {
        run_to(&mut world, 13 + 2 * host as u64);
        world.vote(host, world.round().unwrap(), Decision::Drop { member }, true);
    }
    run_to(&mut world, 23);
    assert_eq!(state_of(&world, 0).unwrap().voters.len(), 4);
    assert_no_violations(world);
}

#[test]
fn one_seal_sets_all_parameters_and_a_share_that_rules_1_refuse() {
    let share = Setting { parameter: Parameter::RecordBytes.number(), value: 64 << 20 };
    let [pace, private] = [PACE_MS, PRIVATE].map(|parameter| Setting { parameter, value: 1 });
    assert_eq!(
        state_of(&network_with_settings("share", 10, &[share]), 0).unwrap().parameters.record_bytes,
        1 << 20
    );
    let mut world = network_with_settings("share", 10, &[RULES_2_SETTING]);
    for (host, setting) in
        (0..NODES).flat_map(|host| [share, pace, private].map(|setting| (host, setting)))
    {
        world.vote_on_setting(host, Round(12), setting);
    }
    let until = world.now + 3 * round_ms(&world);
    assert!(run_while(&mut world, until, 1_000, |world| state_of(world, 0)
        .unwrap()
        .later_parameters
        == [RULES_2_SETTING]));
    let state = state_of(&world, 0).unwrap();
    assert_eq!(
        (state.later_parameters, state.parameters.record_bytes),
        (vec![RULES_2_SETTING, pace, private], 64 << 20)
    );
    assert_no_violations(world);
}

#[test]
fn records_have_up_to_60_kib_after_the_switch() {
    for (settings, written) in [(&[][..], 0), (&[RULES_2_SETTING][..], 12)] {
        let mut world = network_with_settings("long", 10, settings);
        (0..12).for_each(|_| world.write_padded(0, Round(12), 60 * 1024));
        world.write_padded(0, Round(12), 60 * 1024 + 1);
        run_to(&mut world, 15);
        assert_eq!(
            (world.checks.acked_writes.len(), final_record_count(&world, 4)),
            (written, written)
        );
        assert_no_violations(world);
    }
}

#[test]
fn stranger_follows_the_seals_of_a_private_network_and_reads_nothing() {
    for value in [0, 1] {
        let mut world = network_with_settings(
            "private",
            10,
            &[RULES_2_SETTING, Setting { parameter: PRIVATE, value }],
        );
        world.start_at(STRANGER, world.now);
        for round in 13..18 {
            run_to(&mut world, round);
            world.write_texts(0, Round(round), 1);
        }
        run_to(&mut world, 20);
        let disk = &world.hosts[STRANGER].disk;
        assert_eq!(
            tables::last_seal(disk).unwrap().unwrap().checkpoint().index,
            adopted_seal_index(&world, 0)
        );
        let has_text = disk
            .rows(Table::Bodies)
            .any(|(_, body)| body.windows(6).any(|bytes| bytes == b", text"));
        assert_eq!(has_text, value == 0);
        assert_eq!(disk.rows(Table::States).count() == 0, value == 1);
        assert_no_violations(world);
    }
}
