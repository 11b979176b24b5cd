//! Who is answered how often when everybody asks all the time.

use std::collections::BTreeMap;

use super::{COST_BUDGETS_PER_SECOND, RequestQueue, answer_cost};
use crate::contract::event::PeerId;
use crate::contract::tables::{Overlay, Table, entries, index_key};
use crate::fixture::{self, Disk};
use crate::p2p::peers::Peer;
use crate::types::clock::Monotonic;
use crate::types::hash::Hash;
use crate::types::message::Message;

fn peer(id: u64, masternode: bool) -> Peer {
    let endpoint = fixture::endpoint(1);
    let mut peer = Peer::new(PeerId(id), endpoint, false, Hash([0; 32]), Monotonic(0));
    peer.masternode = masternode;
    peer
}

fn request(number: u64) -> Message {
    Message::WantSeals { request: 0, after: number }
}

/// What the answers to each peer have cost after some seconds in which each always had a request
/// waiting.
fn run(queue: &mut RequestQueue, peers: &[(Peer, u64)], seconds: u64) -> BTreeMap<u64, u64> {
    let mut costs = BTreeMap::new();
    for ms in 0..seconds * 1_000 {
        let now = Monotonic(ms);
        peers.iter().for_each(|(peer, _)| queue.add(peer, request(ms)));
        while let Some((id, _)) = queue.next(now) {
            let cost = peers.iter().find(|(peer, _)| peer.id == id).map_or(0, |(_, cost)| *cost);
            queue.charge(id, cost);
            *costs.entry(id.0).or_default() += cost;
            peers.iter().for_each(|(peer, _)| queue.add(peer, request(ms)));
        }
        assert!(queue.due().is_some_and(|due| due > now), "nothing is due now any more");
    }
    costs
}

#[test]
fn ten_strangers_together_cost_no_more_than_one() {
    for count in [1, 10, 24] {
        let strangers: Vec<_> = (0..count).map(|id| (peer(id, false), 150)).collect();
        let costs = run(&mut RequestQueue::default(), &strangers, 60);
        let all: u64 = costs.values().sum();
        // The first second is there from the beginning, and the last answer may cost more than is
        // left.
        let most = COST_BUDGETS_PER_SECOND[1].unsigned_abs() * 61 + 150;
        assert!((most * 9 / 10..=most).contains(&all), "{all} of {most}");
    }
}

/// A short request can cause thousands of reads, so its size says nothing about its cost.
#[test]
fn answer_costs_what_was_read_for_it() {
    let rows = (0..2_000_u64).map(|index| ((Table::Seals, index_key(index)), vec![0; 100]));
    let disk = Disk { entries: rows.collect(), ..Disk::default() };
    let db = Overlay::new(&disk);
    let cost_of = |count: usize| {
        assert_eq!(entries(&db, Table::Seals, Vec::new()).take(count).count(), count);
        answer_cost(db.take_reads(), 0)
    };
    let (few, many) = (cost_of(10), cost_of(2_000));
    assert!(many >= 20 * few, "{few} {many}");
    assert_eq!(answer_cost(db.take_reads(), 0), 1, "each answer pays for its own reads");
}

#[test]
fn stranger_with_expensive_requests_takes_nothing_from_stranger_with_cheap_ones() {
    let costs =
        run(&mut RequestQueue::default(), &[(peer(1, false), 600), (peer(2, false), 20)], 60);
    assert!(costs[&1].abs_diff(costs[&2]) <= 600, "{costs:?}");
}

#[test]
fn strangers_take_nothing_from_masternodes() {
    let mut all: Vec<_> = (0..24).map(|id| (peer(id, false), 150)).collect();
    let alone = run(&mut RequestQueue::default(), &[(peer(99, true), 150)], 20);
    all.push((peer(99, true), 150));
    let beside = run(&mut RequestQueue::default(), &all, 20);
    assert_eq!(alone[&99], beside[&99]);
}

#[test]
fn masternode_is_answered_before_strangers_who_asked_first() {
    let mut queue = RequestQueue::default();
    queue.add(&peer(1, false), request(1));
    queue.add(&peer(2, true), request(2));
    let order: Vec<_> = std::iter::from_fn(|| queue.next(Monotonic(0))).collect();
    assert_eq!(order, [(PeerId(2), request(2)), (PeerId(1), request(1))]);
    assert_eq!(queue.due(), None);
}

#[test]
fn newcomer_does_not_go_first_until_it_has_cost_as_much_as_others() {
    let mut queue = RequestQueue::default();
    run(&mut queue, &[(peer(1, false), 150)], 60);
    let costs = run(&mut queue, &[(peer(1, false), 150), (peer(2, false), 150)], 60);
    assert!(costs[&1].abs_diff(costs[&2]) <= 150, "{costs:?}");
}

#[test]
fn newer_request_of_a_kind_takes_the_place_of_the_older() {
    let mut queue = RequestQueue::default();
    let find = Message::Find { request: 0, locator: Vec::new() };
    for message in [request(1), find.clone(), request(2)] {
        queue.add(&peer(1, true), message);
    }
    let order: Vec<_> = std::iter::from_fn(|| queue.next(Monotonic(0))).collect();
    assert_eq!(order, [(PeerId(1), find), (PeerId(1), request(2))]);
    queue.add(&peer(1, true), request(3));
    queue.on_disconnected(PeerId(1));
    assert_eq!(queue.next(Monotonic(0)), None);
}
