//! Who is answered how often when everybody asks all the time.

use std::collections::BTreeMap;

use super::{COST_BUDGETS_PER_SECOND, COST_UNIT, Work, WorkQueue};
use crate::contract::event::PeerId;
use crate::fixture;
use crate::p2p::peers::Peer;
use crate::types::clock::{Monotonic, SealIndex};
use crate::types::hash::Hash;
use crate::types::message::PeerMessage;

fn peer(id: u64, masternode: bool) -> Peer {
    let endpoint = fixture::endpoint(1);
    let mut peer = Peer::new(PeerId(id), endpoint, false, Hash([0; 32]), Monotonic(0));
    peer.masternode = masternode;
    peer
}

fn request(number: u64) -> PeerMessage {
    PeerMessage::WantSeals { request: 0, after: SealIndex(number) }
}

fn next_request(queue: &mut WorkQueue) -> Option<(PeerId, PeerMessage)> {
    let (peer, work) = queue.next(Monotonic(0), |_| true)?;
    Some((peer, work.request()?.clone()))
}

/// What the answers to each peer have cost after some seconds in which each always had a request
/// waiting.
fn run(queue: &mut WorkQueue, peers: &[(Peer, u64)], seconds: u64) -> BTreeMap<u64, u64> {
    let mut costs = BTreeMap::new();
    let start = queue.due().map_or(0, |due| due.0);
    for ms in start..start + seconds * 1_000 {
        let now = Monotonic(ms);
        peers.iter().for_each(|(peer, _)| queue.add_request(peer, request(ms)));
        while let Some((id, _)) = queue.next(now, |_| true) {
            let cost = peers.iter().find(|(peer, _)| peer.id == id).map_or(0, |(_, cost)| *cost);
            queue.charge(id, now, cost * COST_UNIT);
            *costs.entry(id.0).or_default() += cost;
            peers.iter().for_each(|(peer, _)| queue.add_request(peer, request(ms)));
        }
        assert!(queue.due().is_some_and(|due| due > now), "nothing is due now any more");
    }
    costs
}

#[test]
fn ten_strangers_together_cost_no_more_than_one() {
    for count in [1, 10, 24] {
        let strangers: Vec<_> = (0..count).map(|id| (peer(id, false), 150)).collect();
        let costs = run(&mut WorkQueue::default(), &strangers, 60);
        let all: u64 = costs.values().sum();
        // The first second is there from the beginning, and the last answer may cost more than is
        // left.
        let most = COST_BUDGETS_PER_SECOND[2] / COST_UNIT * 61 + 150;
        assert!((most * 9 / 10..=most).contains(&all), "{all} of {most}");
    }
}

#[test]
fn stranger_with_expensive_requests_takes_nothing_from_stranger_with_cheap_ones() {
    let costs = run(&mut WorkQueue::default(), &[(peer(1, false), 600), (peer(2, false), 20)], 60);
    assert!(costs[&1].abs_diff(costs[&2]) <= 600, "{costs:?}");
}

#[test]
fn strangers_take_nothing_from_masternodes() {
    let mut all: Vec<_> = (0..24).map(|id| (peer(id, false), 150)).collect();
    let alone = run(&mut WorkQueue::default(), &[(peer(99, true), 150)], 20);
    all.push((peer(99, true), 150));
    let beside = run(&mut WorkQueue::default(), &all, 20);
    assert_eq!(alone[&99], beside[&99]);
}

#[test]
fn masternode_is_answered_before_strangers_who_asked_first() {
    let mut queue = WorkQueue::default();
    queue.add_request(&peer(1, false), request(1));
    queue.add_request(&peer(2, true), request(2));
    let order: Vec<_> = std::iter::from_fn(|| next_request(&mut queue)).collect();
    assert_eq!(order, [(PeerId(2), request(2)), (PeerId(1), request(1))]);
    assert_eq!(queue.due(), None);
}

#[test]
fn newcomer_does_not_go_first_until_it_has_cost_as_much_as_others() {
    let mut queue = WorkQueue::default();
    run(&mut queue, &[(peer(1, false), 150)], 60);
    let costs = run(&mut queue, &[(peer(1, false), 150), (peer(2, false), 150)], 60);
    assert!(costs[&1].abs_diff(costs[&2]) <= 2 * 150, "{costs:?}");
}

#[test]
fn newer_request_of_a_kind_takes_the_place_of_the_older() {
    let mut queue = WorkQueue::default();
    let find = PeerMessage::Find { request: 0, locator: Vec::new() };
    for message in [request(1), find.clone(), request(2)] {
        queue.add_request(&peer(1, true), message);
    }
    let order: Vec<_> = std::iter::from_fn(|| next_request(&mut queue)).collect();
    assert_eq!(order, [(PeerId(1), find), (PeerId(1), request(2))]);
    queue.add_request(&peer(1, true), request(3));
    queue.on_disconnected(PeerId(1));
    assert_eq!(next_request(&mut queue), None);
}

#[test]
fn strangers_that_reconnect_after_each_answer_do_not_starve_one_that_stays() {
    let (mut queue, mut answers) = (WorkQueue::default(), 0);
    (0..24).for_each(|id| queue.add_request(&peer(id, false), request(0)));
    for new_id in 24..24 + 480 {
        let now = queue.due().unwrap();
        let (id, _) = queue.next(now, |_| true).unwrap();
        queue.charge(id, now, 150 * COST_UNIT);
        if id == PeerId(0) {
            answers += 1;
            queue.add_request(&peer(0, false), request(0));
        } else {
            queue.on_disconnected(id);
            queue.add_request(&peer(new_id, false), request(0));
        }
    }
    assert!(answers >= 10, "{answers}, and an equal share is 20");
}

#[test]
fn frames_keep_their_order_when_a_stranger_turns_out_to_be_a_member() {
    let (mut queue, now) = (WorkQueue::default(), Monotonic(0));
    queue.charge(PeerId(2), now, 1_000 * COST_UNIT);
    for (number, is_member) in [(1, false), (2, true)] {
        assert!(!queue.admit(&peer(1, is_member), now));
        queue.add_frame(&peer(1, is_member), vec![number]);
    }
    for number in [1, 2] {
        assert_eq!(queue.next(now, |_| true), Some((PeerId(1), Work::Frame([number].into()))));
    }
    assert!(queue.admit(&peer(1, true), now));
}

#[test]
fn full_queue_evicts_the_expensive_peer_and_keeps_a_long_answer() {
    let mut queue = WorkQueue::default();
    for (id, bytes, cost) in [(1, 100, 900), (2, 1_500_000, 500)] {
        assert_eq!(queue.add_frame(&peer(id, false), vec![0; bytes]), []);
        queue.charge(PeerId(id), Monotonic(0), cost * COST_UNIT);
    }
    assert_eq!(queue.add_frame(&peer(3, false), vec![0; 2_000_000]), [PeerId(2)]);
}
