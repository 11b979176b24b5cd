//! Tests of how members get rid of a member that writes too much. Their disks keep a reserve, and a
//! vote to drop the writer still counts after it has changed its key.
//!
//! May import: `quick`, `quiet`.

use std::rc::Rc;

use hypernode_core::contract::event::{DiskReserve, Input, PeerId, Request, WriteRequest};
use hypernode_core::contract::pruned::{self, Floor};
use hypernode_core::retention::policy::{DiskPressure, Keep, Retention};
use hypernode_core::types::address::Address;
use hypernode_core::types::cold_key::{self, KeyReplacement, Role};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::reserve::RefusedAuthors;

use super::quick::{paced_network, switched_network};
use super::quiet::{NODES, assert_no_violations};
use crate::honest_network::{round_ms, state_of};
use crate::world::World;

/// The host that writes without pause.
const HEAVY_WRITER: usize = NODES - 1;

/// Five members, of which `HEAVY_WRITER` has stored most, before and after the switch. The disks of
/// `hosts` are down to their reserve.
fn networks_with_low_disks(seed: &str, hosts: &[usize]) -> [World; 2] {
    [paced_network, switched_network].map(|network| {
        let mut world = network(seed, 10, 30, 1_000);
        world.write_padded(HEAVY_WRITER, world.round().unwrap(), 50_000);
        flood(&mut world, 1);
        set_reserve(&mut world, hosts, DiskReserve::InUse);
        world
    })
}

fn set_reserve(world: &mut World, hosts: &[usize], level: DiskReserve) {
    hosts.iter().for_each(|host| world.deliver(*host, Input::DiskReserve(level), 0));
    run_rounds(world, 1);
}

fn run_rounds(world: &mut World, rounds: u64) {
    run_seconds(world, rounds * round_ms(world) / 1_000);
}

/// Lets time pass. The simulator's checks do not know that a node may decline a better chain.
fn run_seconds(world: &mut World, seconds: u64) {
    for _ in 0..seconds {
        world.run_until(world.now + 1_000);
        world.checks.violations.retain(|violation| !violation.what.contains("holds the better"));
    }
}

/// Lets the heavy writer write every five seconds.
fn flood(world: &mut World, rounds: u64) {
    for _ in 0..rounds * round_ms(world) / 5_000 {
        world.write_padded(HEAVY_WRITER, world.round().unwrap(), 1_000);
        run_seconds(world, 5);
    }
}

/// How many records of a writer a round seal covers at host 0.
fn sealed_record_count(world: &World, writer: usize) -> u64 {
    assert_eq!(world.checks.violations, []);
    state_of(world, 0).unwrap().last_record(&world.participants.keys[writer].public())
}

/// Lets host 0 write during the flood, and returns the seconds until its record is final.
fn time_write_seconds(world: &mut World) -> u64 {
    let since = world.now;
    let number = sealed_record_count(world, 0) + 1;
    world.write_texts(0, world.round().unwrap(), 1);
    while !world.hosts[0].node().unwrap().is_sealed_record(&world.hosts[0].disk, number) {
        assert!(world.now < since + 10 * round_ms(world), "seals have stopped");
        world.write_padded(HEAVY_WRITER, world.round().unwrap(), 100);
        run_seconds(world, 1);
    }
    let seconds = (world.now - since) / 1_000;
    flood(world, 3);
    seconds
}

fn health_reason_codes(world: &World, host: usize) -> Vec<String> {
    world.verdict(host).unwrap().reasons.into_iter().map(|reason| reason.code).collect()
}

fn address(world: &World, key: &SecretKey) -> Address {
    world.participants.network.address_of(&key.public())
}

fn is_member(world: &World, member: &Address) -> bool {
    state_of(world, 0).unwrap().registered(member).is_some()
}

fn vote_out(world: &mut World, hosts: std::ops::Range<usize>, member: Address) {
    hosts
        .for_each(|host| world.vote(host, world.round().unwrap(), Decision::Drop { member }, true));
}

/// Makes the heavy writer's node forget what the others refuse, like a node that was modified or is
/// too old.
fn make_writer_ignore_refusals(world: &mut World) {
    for peer in (0..500).map(PeerId) {
        let message = Rc::new(PeerMessage::Reserve(RefusedAuthors::Nobody));
        world.deliver(HEAVY_WRITER, Input::Received { peer, message, bytes: 6 }, 0);
    }
}

#[test]
fn largest_writer_is_refused_and_can_be_voted_out_although_it_forges_its_records() {
    for mut world in networks_with_low_disks("two low", &[0, 1]) {
        make_writer_ignore_refusals(&mut world);
        let before = sealed_record_count(&world, HEAVY_WRITER);
        for _ in 0..3 {
            assert!(time_write_seconds(&mut world) <= 30);
        }
        assert_eq!(sealed_record_count(&world, HEAVY_WRITER), before);
        assert_eq!(
            [health_reason_codes(&world, 0), health_reason_codes(&world, 2)],
            [["disk_reserve"], ["records_refused"]]
        );
        let hog = address(&world, &world.participants.keys[HEAVY_WRITER]);
        vote_out(&mut world, 0..HEAVY_WRITER, hog);
        flood(&mut world, 4);
        assert!(!is_member(&world, &hog));
        assert_eq!(sealed_record_count(&world, HEAVY_WRITER), before);
    }
}

#[test]
fn one_low_node_that_is_not_needed_delays_no_seal() {
    for mut world in networks_with_low_disks("one low", &[0]) {
        let before = sealed_record_count(&world, HEAVY_WRITER);
        assert!(time_write_seconds(&mut world) <= 3);
        assert!(sealed_record_count(&world, HEAVY_WRITER) > before);
        assert_eq!(
            (health_reason_codes(&world, 0), health_reason_codes(&world, 1).len()),
            (vec!["disk_reserve".to_owned()], 0)
        );
        assert_no_violations(world);
    }
}

#[test]
fn one_low_node_that_is_needed_stops_only_the_largest_writer_until_it_has_room() {
    for mut world in networks_with_low_disks("needed", &[1]) {
        world.switch_off(2);
        run_rounds(&mut world, 3);
        let before = sealed_record_count(&world, HEAVY_WRITER);
        assert!(time_write_seconds(&mut world) <= 30);
        assert_eq!(sealed_record_count(&world, HEAVY_WRITER), before);
        set_reserve(&mut world, &[1], DiskReserve::Untouched);
        run_rounds(&mut world, 3);
        assert!(
            sealed_record_count(&world, HEAVY_WRITER) > before + 30,
            "the records that have waited are written"
        );
        assert_no_violations(world);
    }
}

#[test]
fn seals_go_on_although_a_needed_voter_follows_the_refused_blocks() {
    for mut world in networks_with_low_disks("deaf and needed", &[1]) {
        world.switch_off(2);
        run_rounds(&mut world, 3);
        make_writer_ignore_refusals(&mut world);
        let before = sealed_record_count(&world, HEAVY_WRITER);
        flood(&mut world, 2);
        println!("a write takes {} s", time_write_seconds(&mut world));
        assert_eq!(sealed_record_count(&world, HEAVY_WRITER), before);
    }
}

#[test]
fn half_of_the_reserve_is_kept_from_all_writers_for_ballots() {
    for mut world in networks_with_low_disks("half", &[0, 1]) {
        set_reserve(&mut world, &[0, 1], DiskReserve::HalfUsed);
        world.write_texts(2, world.round().unwrap(), 1);
        let hog = address(&world, &world.participants.keys[HEAVY_WRITER]);
        vote_out(&mut world, 0..HEAVY_WRITER, hog);
        run_rounds(&mut world, 4);
        assert_eq!((sealed_record_count(&world, 2), is_member(&world, &hog)), (0, false));
    }
}

fn restart_with(world: &mut World, host: usize, keep: Keep, room: DiskPressure) {
    world.hosts[host].retention = Retention { keep, room };
    world.switch_off(host);
    world.start_at(host, world.now + 1_000);
    run_rounds(world, 1);
}

/// Tells these hosts at the same moment that their disks are outgrown, and lets the heavy writer
/// write on.
fn outgrow_disks(world: &mut World, hosts: &[usize]) {
    hosts.iter().for_each(|host| restart_with(world, *host, Keep::Auto, DiskPressure::Exhausted));
    hosts.iter().for_each(|host| world.deliver(*host, Input::DiskOutgrown(true), 0));
    flood(world, 8);
}

fn has_evicted(world: &World, host: usize) -> bool {
    pruned::records_evicted_below(&world.hosts[host].disk).is_some()
}

#[test]
fn node_without_room_prunes_blocks_of_today_and_keeps_all_records() {
    let mut world = switched_network("prunes", 10, 30, 1_000);
    (0..NODES).for_each(|host| restart_with(&mut world, host, Keep::Auto, DiskPressure::Exhausted));
    let height = world.hosts[0].node().unwrap().sealed_height();
    flood(&mut world, 6);
    assert!(Floor::of(&world.hosts[0].disk).height > height);
    restart_with(&mut world, 0, Keep::Auto, DiskPressure::Exhausted);
    assert!(time_write_seconds(&mut world) <= 3);
    assert_no_violations(world);
}

#[test]
fn one_small_disk_evicts_old_records_goes_on_and_can_fetch_them_back() {
    let mut world = switched_network("small", 10, 30, 1_000);
    outgrow_disks(&mut world, &[0]);
    restart_with(&mut world, 0, Keep::Auto, DiskPressure::Short);
    assert!(time_write_seconds(&mut world) <= 3);
    assert_eq!(health_reason_codes(&world, 0), ["records_evicted"]);
    // Of five voters, four must have all records.
    outgrow_disks(&mut world, &[1]);
    assert!(!has_evicted(&world, 1));
    world.deliver(1, Input::DiskOutgrown(false), 0);
    restart_with(&mut world, 0, Keep::All, DiskPressure::Ample);
    run_rounds(&mut world, 3);
    assert!(!has_evicted(&world, 0));
    // Sealed blocks come back without the data to undo them, which a replay would look for.
    let chain = world.checks.oracle.chain(&world.checks.tips[0].hash);
    assert_eq!(world.check_pruned(0, &chain), Ok(()));
    assert_eq!(world.checks.violations, []);
}

#[test]
fn two_small_disks_do_not_rely_on_each_other() {
    let mut world = switched_network("two small", 10, 30, 1_000);
    outgrow_disks(&mut world, &[0, 1]);
    assert!(!has_evicted(&world, 0) && !has_evicted(&world, 1));
    assert_no_violations(world);
}

#[test]
fn vote_to_drop_a_member_follows_its_seat_to_a_new_key() {
    let mut world = paced_network("cold key", 10, 30, 1_000);
    let cold = SecretKey::from_seed([71; 32]);
    let new = SecretKey::from_seed([72; 32]);
    let board = world.participants.keys[HEAVY_WRITER].clone();
    let id = world.participants.network.id();
    let former = address(&world, &board);
    let present = address(&world, &new);
    // Only a member with a name can change its key.
    let named = Decision::Admit { member: former, name: "hog".parse().unwrap(), weight: 1 };
    (0..NODES).for_each(|host| world.vote(host, world.round().unwrap(), named, true));
    run_rounds(&mut world, 4);
    vote_out(&mut world, 0..1, former);
    for (number, named) in [(1, &board), (2, &new)] {
        let content = KeyReplacement::sign(Role::Board, number, [&cold, named], &id).to_text();
        let request =
            WriteRequest { topic: cold_key::TOPIC.to_owned(), content, number: None, key: None };
        world.send_request(HEAVY_WRITER, world.round().unwrap(), Request::Write(Box::new(request)));
    }
    run_rounds(&mut world, 6);
    assert!(is_member(&world, &present) && !is_member(&world, &former));
    // Of the four voters that are left, three are needed. The first has voted before the change of
    // keys.
    vote_out(&mut world, 1..3, present);
    run_rounds(&mut world, 4);
    assert!(!is_member(&world, &present));
}
