//! Small writes do not wait for a wrong clock, and large ones stay off relayed connections.
//!
//! May import: `quick`, `quiet`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use hypernode_core::contract::event::{
    Answer, Output, PeerId, Request, WriteRefusal, WriteRequest,
};
use hypernode_core::types::codec;
use hypernode_core::types::message::PeerMessage;

use super::quick::{final_record_count, switched_network, time_write_ms};
use super::quiet::{NODES, assert_no_violations};
use crate::honest_network::round_ms;

#[test]
fn member_whose_clock_is_ahead_writes_without_delay() {
    for ahead_ms in [8_000, 90_000, 86_400_000] {
        let mut world = switched_network("ahead", 10, 30, 1_000);
        for step_ms in [ahead_ms, -ahead_ms] {
            world.step_clock(0, step_ms);
            for second in (0..140).step_by(2) {
                let took_ms = time_write_ms(&mut world, 0);
                assert!(took_ms < 5_000, "{took_ms} ms, {second} s after a step of {step_ms}");
                world.run_until(world.now + 2_000);
            }
        }
        assert_no_violations(world);
    }
}

#[test]
fn member_whose_clock_is_behind_refuses_writes_at_once() {
    let mut world = switched_network("behind", 10, 30, 1_000);
    world.run_until(world.now + 5 * round_ms(&world));
    world.step_clock(0, -90_000);
    for _ in 0..3 {
        let topic = "sim".to_owned();
        let content = "late".to_owned();
        let request = WriteRequest { topic, content, number: None, key: None };
        let answer = world.request_blocking(0, Request::Write(Box::new(request)));
        assert_eq!(answer, Some(Answer::Written(Err(WriteRefusal::NotReady))));
        world.run_until(world.now + 15_000);
    }
}

#[test]
fn large_records_cross_no_relayed_connection() {
    const RECORD_BYTES: usize = 50_000;
    let mut world = switched_network("relayed", 10, 30, 1_000);
    world.net.cut(0, 1);
    world.net.cut(1, 0);
    world.run_until(world.now + 5 * round_ms(&world));
    let relayed: BTreeSet<_> = (0..NODES).flat_map(|host| world.net.relayed_by(host)).collect();
    assert!(!relayed.is_empty());
    let receivers = Rc::new(RefCell::new(BTreeSet::new()));
    let seen = receivers.clone();
    world.event_observer = Some(Box::new(move |event| {
        for (peers, bytes) in event.outputs.iter().filter_map(sent_messages) {
            if bytes >= RECORD_BYTES {
                seen.borrow_mut().extend(peers.iter().copied());
            }
        }
    }));
    for _ in 0..20 {
        world.write_padded(0, world.round().unwrap(), RECORD_BYTES);
        world.run_until(world.now + 5_000);
    }
    assert_eq!(final_record_count(&world, 1), 20);
    assert!(!receivers.borrow().is_empty() && receivers.borrow().is_disjoint(&relayed));
}

/// If an output sends whole messages, to whom, and how many bytes.
fn sent_messages(output: &Output) -> Option<(&[PeerId], usize)> {
    if let Output::Send { peers, message } = output {
        let PeerMessage::Records(list) = &**message else { return None };
        return Some((peers, codec::encode(list).len()));
    }
    let Output::Send { peers, message } = output else { return None };
    match &**message {
        PeerMessage::Messages(list) => Some((peers, codec::encode(list).len())),
        PeerMessage::Bodies { bodies, .. } => Some((peers, codec::encode(bodies).len())),
        _ => None,
    }
}
