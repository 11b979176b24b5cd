//! Tests of what nodes do for programs: fresh reads, and the pruning of old calls.
//!
//! May import: `quick`, `quiet`.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Output, PeerId, Request, WriteRequest};
use hypernode_core::contract::pruned;
use hypernode_core::contract::snapshot::{self, Snapshot};
use hypernode_core::contract::status::FreshReadError;
use hypernode_core::contract::tables::Table;
use hypernode_core::retention::import::ImportError;
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::past::PastAnswer;
use hypernode_core::types::message::space::SpaceMessage;

use super::quick::{paced_network, time_write_ms};
use super::quiet::{NODES, assert_no_violations, run_to};
use crate::honest_network::{honest_network, round_ms, run_while};
use crate::oracle::CALLS_TOPIC;
use crate::participants::NetworkSpec;
use crate::pruning::{export, import};
use crate::script::{Script, ScriptContext};
use crate::world::World;

/// Changes each message that its host sends.
struct Liar(fn(&mut PeerMessage));

impl Script for Liar {
    fn tamper(&mut self, outputs: &mut Vec<Output>, _: &ScriptContext) {
        for output in outputs.iter_mut() {
            if let Output::Send { message, .. } = output {
                self.0(Rc::make_mut(message));
            }
        }
    }
}

fn final_height(world: &World, host: usize) -> Height {
    world.hosts[host].node().unwrap().sealed_height()
}

/// The answer to a fresh read, and whether any host has written to its disk meanwhile.
fn try_fresh_read(world: &mut World, host: usize) -> (Option<Height>, bool) {
    let seen = Rc::new(RefCell::new((None, false)));
    let noted = seen.clone();
    world.event_observer = Some(Box::new(move |event| {
        for output in event.outputs {
            noted.borrow_mut().1 |= matches!(output, Output::Persist(_) | Output::Guard(_));
            if let Output::Reply { answer: Answer::Fresh(height), .. } = output {
                noted.borrow_mut().0 = Some(*height);
            }
        }
    }));
    world.send_request(host, world.round().unwrap(), Request::Fresh);
    assert!(run_while(world, world.now + 3_000, 1, |_| seen.borrow().0.is_none()));
    let (height, has_written) = *seen.borrow();
    (height.unwrap(), has_written)
}

#[test]
fn fresh_read_sees_what_is_final_elsewhere_although_a_voter_lies() {
    let too_low: fn(&mut PeerMessage) = |message| {
        if let PeerMessage::Space(SpaceMessage::Index { index, .. }) = message {
            *index = SealIndex::GENESIS;
        }
    };
    let too_high: fn(&mut PeerMessage) = |message| {
        if let PeerMessage::Space(SpaceMessage::Index { index, .. }) = message {
            *index = SealIndex::MAX;
        }
    };
    for lie in [too_low, too_high] {
        let mut world = paced_network("fresh", 10, 30, 1);
        world.make_attacker(1, Box::new(Liar(lie)));
        world.hosts[4].script = Some(Box::new(DeafHost { ignores_seals: false }));
        for _ in 0..10 {
            time_write_ms(&mut world, 0);
            let written = final_height(&world, 0);
            assert!(final_height(&world, 4) < written, "the reader must be behind");
            assert!(try_fresh_read(&mut world, 4).0.unwrap() >= written);
        }
        assert_no_violations(world);
    }
}

#[test]
fn fresh_read_sees_nothing_rather_than_the_seal_before() {
    let mut world = paced_network("one behind", 10, 30, 1);
    time_write_ms(&mut world, 4);
    world.hosts[4].script = Some(Box::new(DeafHost { ignores_seals: true }));
    time_write_ms(&mut world, 0);
    assert_eq!(try_fresh_read(&mut world, 4).0, None);
}

/// A host that learns of seals only afterwards, or never.
struct DeafHost {
    ignores_seals: bool,
}

impl Script for DeafHost {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, _: &ScriptContext) -> bool {
        let is_ignored_seal = self.ignores_seals && matches!(message, PeerMessage::Seals { .. });
        !message.votes().is_empty() || is_ignored_seal
    }
}

#[test]
fn fresh_read_writes_nothing_and_fails_without_a_quorum() {
    let mut world = paced_network("cut off", 10, 30, 1);
    run_to(&mut world, 16);
    assert_eq!(try_fresh_read(&mut world, 4), (Some(final_height(&world, 4)), false));
    world.partition(&[0, 0, 0, 1, 1], false);
    assert_eq!((try_fresh_read(&mut world, 0).0, try_fresh_read(&mut world, 4).0), (None, None));
}

fn read_failure(world: &World, host: usize) -> FreshReadError {
    let host = &world.hosts[host];
    host.node().unwrap().fresh_read_failure(host.clock.now(world.now))
}

#[test]
fn read_is_never_told_to_write_while_the_voters_are_off() {
    let mut world = paced_network("off", 10, 30, 1);
    (3..NODES).for_each(|host| world.switch_off(host));
    for _ in 0..60 {
        assert_eq!(try_fresh_read(&mut world, 0).0, None);
        assert_ne!(read_failure(&world, 0), FreshReadError::NotConnected);
        world.run_until(world.now + 10_000);
    }
    assert_eq!(read_failure(&world, 0), FreshReadError::VotersAway);
}

#[test]
fn read_is_not_told_to_write_when_two_voters_with_one_address_stop() {
    let mut world = paced_network("one home", 10, 30, 1);
    let home = [203, 0, 113, 7].into();
    for (host, port) in [(3, 7003), (4, 7004)] {
        world.hosts[host].endpoint.port = port;
        world.change_address(host, home);
        world.restart(host, 1_000);
    }
    world.run_until(world.now + 10 * 60_000);
    assert_eq!(read_failure(&world, 0), FreshReadError::NoAnswer, "all are connected");
    (3..NODES).for_each(|host| world.stop(host));
    world.run_until(world.now + 1_000);
    assert_eq!(read_failure(&world, 0), FreshReadError::Connecting);
}

#[test]
fn read_in_a_large_network_is_told_to_write() {
    let mut world = honest_network("large", &NetworkSpec::new(48));
    run_to(&mut world, 4);
    assert_eq!(try_fresh_read(&mut world, 7).0, None);
    assert_eq!(read_failure(&world, 7), FreshReadError::NotConnected);
}

fn write_record(world: &mut World, host: usize, topic: &str, content: String) {
    let request = WriteRequest { topic: topic.to_owned(), content, number: None, key: None };
    world.send_request(host, world.round().unwrap(), Request::Write(Box::new(request)));
    world.run_until(world.now + 2_000);
}

/// Runs a network in which three hosts write calls in each round, and one sometimes writes another
/// record. In round 30, `holders` hosts announce the returned snapshot. The last host is away from
/// round `leaves` on.
fn network_with_calls(holders: usize, leaves: u64) -> (World, Snapshot) {
    let mut world = paced_network("calls", 10, 1, 1);
    world.hosts.iter_mut().for_each(|host| host.retention.keep = Keep::For(0));
    (0..NODES).for_each(|host| world.restart(host, 100));
    let mut snapshot = Snapshot {
        topic: CALLS_TOPIC.to_owned(),
        height: Height(0),
        records: 0,
        bytes: 1,
        root: Hash::default(),
    };
    for round in 14..48 {
        run_to(&mut world, round);
        if round % 5 == 0 {
            time_write_ms(&mut world, 1);
        }
        (0..3)
            .for_each(|host| write_record(&mut world, host, CALLS_TOPIC, format!("call {round}")));
        if round == leaves {
            world.switch_off(NODES - 1);
        }
        if round == 30 {
            snapshot.height = final_height(&world, 0);
            let chain = world.checks.oracle.chain(&world.checks.tips[0].hash);
            let below = chain.iter().filter(|block| block.point.height < snapshot.height);
            snapshot.records = below
                .flat_map(|block| &block.records)
                .filter(|record| record.is_program_call)
                .count() as u64;
            (0..holders).for_each(|host| {
                write_record(&mut world, host, snapshot::TOPIC, snapshot.to_text())
            });
        }
    }
    (world, snapshot)
}

fn blocks_below(world: &World, host: usize, height: Height) -> usize {
    world.hosts[host]
        .disk
        .rows(Table::Main)
        .filter(|(key, _)| key[..] < height.0.to_be_bytes()[..])
        .count()
}

#[test]
fn calls_stay_while_too_few_hold_their_snapshot() {
    let (world, snapshot) = network_with_calls(3, 0);
    assert_eq!(snapshot::calls_gone_below(&world.hosts[0].disk, CALLS_TOPIC), Height(0));
    assert!(blocks_below(&world, 0, snapshot.height) > 20);
    assert_no_violations(world);
}

#[test]
fn old_calls_go_and_a_host_that_jumps_gets_all_other_records() {
    // The returning host has either no records, or calls that the others have pruned.
    for leaves in [14, 22] {
        let (mut world, snapshot) = network_with_calls(4, leaves);
        assert_eq!(blocks_below(&world, 0, snapshot.height), 4);
        world.start_at(NODES - 1, world.now);
        run_to(&mut world, 52);
        let disk = &world.hosts[NODES - 1].disk;
        assert_eq!(
            snapshot::snapshots(disk, CALLS_TOPIC).collect::<Vec<_>>(),
            std::slice::from_ref(&snapshot)
        );
        assert_eq!(
            (world.checks.jumps, snapshot::calls_gone_below(disk, CALLS_TOPIC)),
            (1, snapshot.height)
        );
        assert_no_violations(world);
    }
}

#[test]
fn record_that_is_left_out_among_gone_calls_is_missed() {
    let (mut world, _) = network_with_calls(4, 14);
    let network = world.participants.network.clone();
    let items = export(&world.hosts[0].disk, &network).unwrap();
    let now = world.hosts[0].clock.now(world.now);
    let mut errors = (0..items.len()).map(|left_out| {
        import([&items[..left_out], &items[left_out + 1..]].concat(), &network, now).err()
    });
    assert!(errors.any(|error| error == Some(ImportError::Records)));

    let leave_out: fn(&mut PeerMessage) = |message| {
        if let PeerMessage::Past { answer, .. } = message
            && let PastAnswer::Blocks { blocks, .. } = &mut **answer
        {
            blocks.pop();
        }
    };
    (0..4).for_each(|host| world.hosts[host].script = Some(Box::new(Liar(leave_out))));
    world.start_at(NODES - 1, world.now);
    world.run_until(world.now + round_ms(&world));
    assert!(pruned::missing_records(&world.hosts[NODES - 1].disk).is_some());
    (1..4).for_each(|host| world.hosts[host].script = None);
    run_to(&mut world, 54);
    assert_no_violations(world);
}
