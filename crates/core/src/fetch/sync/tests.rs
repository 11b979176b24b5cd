//! Fetching blocks from peers that are honest, lack them, lie, stall, or leave in between.

mod other_chains;
mod surplus;
mod without_bodies;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::{Sync, SyncInputs, WINDOW_MAX};
use crate::blocks::chain::Chain;
use crate::blocks::relay::Relay;
use crate::contract::event::{Blame, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::limits::Limits;
use crate::fixture::{self, ChainBuilder, Disk, NO_MEMBER_TESTS};
use crate::p2p::peers::Peers;
use crate::rules::refusal::Refusal;
use crate::types::block::{Block, genesis};
use crate::types::clock::{Height, Monotonic, Round, SealIndex, Slot};
use crate::types::hash::{BlockHash, Hash};
use crate::types::message::{ByeReason, HEADERS_MAX, PeerMessage, Tip};
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};

const SHORT_SLOTS: (&str, &str) = ("slot_seconds = 180", "slot_seconds = 2");
const SLOT_MS: u64 = 2_000;
const ANSWER_MS: u64 = 4_000;
/// Round 1,000: later than all blocks.
const START: u64 = 1_000 * 20 * SLOT_MS;

/// How a peer answers.
#[derive(Clone)]
enum Behaviour {
    /// Serves these blocks.
    Honest(Rc<Vec<Block>>),
    /// Serves these blocks, but only one header or body in each answer, just before the deadline.
    Drips(Rc<Vec<Block>>),
    /// Serves headers, and has no bodies.
    Hollow(Rc<Vec<Block>>),
    /// Has nothing.
    Gone,
    /// Never answers.
    Stalls,
}

struct Fixture {
    builder: ChainBuilder,
    disk: Disk,
    chain: Chain,
    peers: Peers,
    relay: Relay,
    sync: Sync,
    natures: BTreeMap<PeerId, Behaviour>,
    ms: u64,
    /// The time from a request to its answer.
    trip_ms: u64,
    blamed: Vec<(u64, ByeReason)>,
    /// How many blocks were refused for their messages.
    refused: usize,
    /// Whether peers offer invalid blocks. If not, a refused block fails the test.
    offers_invalid_blocks: bool,
    /// How often each body was asked for, and which peers were asked for any.
    asked: BTreeMap<Point, u32>,
    asked_of: BTreeSet<PeerId>,
    most_asked_at_once: usize,
    voter_count: usize,
    /// How often we began to fetch a peer's chain.
    attempts: usize,
    under_way: Vec<(u64, PeerId, PeerMessage)>,
}

fn tip_at(point: Point, weight: u64) -> Tip {
    let seal = SealRef { index: SealIndex(0), checkpoint: Hash([0; 32]) };
    Tip { point, round: Round(0), slot: Slot(0), weight, seal, forger: None }
}

fn tip_of(blocks: &[Block]) -> Tip {
    let last = blocks.last().expect("some").header.point();
    tip_at(last, last.height.0)
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::on(fixture::coin_network(9, &[SHORT_SLOTS, NO_MEMBER_TESTS]))
    }

    /// On a network whose chains can have this many unsealed blocks. That of `new` allows 57.
    fn for_unsealed(blocks: u64) -> Fixture {
        let slots = fixture::slots_for_unsealed(blocks);
        let edits = [SHORT_SLOTS, NO_MEMBER_TESTS, ("slots = 19", &slots)];
        Fixture::on(fixture::coin_network(9, &edits))
    }

    /// Under rules 1 an unsealed chain can have any length, also that of a window.
    fn with_rules_1() -> Fixture {
        Fixture::on(fixture::network_with_rules_1(9, &[SHORT_SLOTS, NO_MEMBER_TESTS]))
    }

    fn on(network: Rc<Network>) -> Fixture {
        let builder = ChainBuilder::new(network);
        let disk = Disk::default();
        Fixture {
            chain: builder.chain(&disk),
            peers: builder.peers(),
            relay: Relay::new(SLOT_MS),
            sync: Sync::new(SLOT_MS, Limits::default().asked),
            natures: BTreeMap::new(),
            ms: START,
            trip_ms: 50,
            blamed: Vec::new(),
            refused: 0,
            offers_invalid_blocks: false,
            asked: BTreeMap::new(),
            asked_of: BTreeSet::new(),
            most_asked_at_once: 0,
            voter_count: 9,
            attempts: 0,
            under_way: Vec::new(),
            builder,
            disk,
        }
    }

    fn line(&self, first: u64, step: usize, count: usize) -> Rc<Vec<Block>> {
        let disk = Disk::default();
        Rc::new(self.builder.line(self.builder.chain(&disk).tip(), first, step, count))
    }

    fn event(&mut self, act: impl FnOnce(&mut Fixture, &mut EventContext)) {
        let disk = std::mem::take(&mut self.disk);
        let network = self.builder.network.clone();
        let mut ctx = fixture::event_context(&network, self.ms, &disk);
        act(self, &mut ctx);
        let blamed = self.sync.check_headers(&mut ctx, &mut self.peers, &mut self.chain);
        blamed.into_iter().for_each(|(peer, reason)| self.ban(&mut ctx, peer, reason));
        if self.chain.has_work() {
            self.refused += self.chain.advance(&mut ctx.db, &mut ctx.budget).refused.len();
            assert!(self.offers_invalid_blocks || self.refused == 0);
            self.sync.wake();
        }
        let inputs =
            SyncInputs { chain: &self.chain, relay: &self.relay, voter_count: self.voter_count };
        self.sync.tick(&mut ctx, &inputs, &mut self.peers);
        for gone in self.peers.take_closed() {
            let owes = self.sync.on_disconnected(gone.peer.id);
            self.peers.left(&gone, owes);
        }
        let sent = fixture::sent(&mut ctx);
        let batch = ctx.db.into_batch();
        self.disk = disk;
        self.disk.write(batch);
        for (peer, message) in sent {
            self.ask(peer, &message);
        }
    }

    fn ban(&mut self, ctx: &mut EventContext, peer: PeerId, reason: ByeReason) {
        self.blamed.push((peer.0, reason));
        self.peers.ban(ctx, peer, reason);
    }

    fn ask(&mut self, peer: PeerId, message: &PeerMessage) {
        self.attempts += usize::from(matches!(message, PeerMessage::Find { .. }));
        if let PeerMessage::WantBodies { points, .. } = message {
            points.iter().for_each(|point| *self.asked.entry(*point).or_default() += 1);
            self.asked_of.insert(peer);
            self.most_asked_at_once = self.most_asked_at_once.max(points.len());
        }
        let behaviour = self.natures.get(&peer).cloned().unwrap_or(Behaviour::Stalls);
        let late = matches!(behaviour, Behaviour::Drips(_));
        if let Some(answer) = answer(genesis(&self.builder.network), &behaviour, message) {
            let trip = if late { ANSWER_MS - 100 } else { self.trip_ms };
            self.under_way.push((self.ms + trip, peer, answer));
        }
    }

    fn join(&mut self, id: u64, number: u8, tip: Tip, behaviour: Behaviour) {
        self.natures.insert(PeerId(id), behaviour);
        self.event(|test, ctx| {
            assert!(test.builder.connect(&mut test.peers, ctx, id, number, true));
            test.show(id, tip);
        });
    }

    fn show(&mut self, id: u64, tip: Tip) {
        self.peers.peer_mut(PeerId(id)).expect("connected").tip = Some(tip);
        self.sync.on_tip_moved(PeerId(id));
    }

    fn receive(&mut self, from: PeerId, message: &PeerMessage) {
        if self.peers.get(from).is_none() {
            return;
        }
        self.event(|test, ctx| match message {
            PeerMessage::Intersect { request, point } => {
                let wrong = test.sync.on_intersect(ctx, from, *request, *point, &test.chain);
                wrong.into_iter().for_each(|reason| test.ban(ctx, from, reason));
            }
            PeerMessage::Headers { request, headers } => {
                let verdict = test.sync.on_headers(ctx, from, *request, headers, &mut test.chain);
                verdict.err().into_iter().for_each(|reason| test.ban(ctx, from, reason));
            }
            PeerMessage::Bodies { request, bodies } => {
                let (peers, chain) = (&mut test.peers, &mut test.chain);
                if test.sync.on_bodies(ctx, from, *request, bodies, peers, chain).is_err() {
                    test.ban(ctx, from, ByeReason::Invalid);
                }
            }
            PeerMessage::Gone { request } => {
                test.sync.on_not_found(ctx.now, from, *request, &mut test.peers);
            }
            _ => panic!("{message:?} is no answer"),
        });
    }

    /// Lets time pass until our chain ends with the last block of `goal`. Returns how long that
    /// took.
    fn run(&mut self, goal: &[Block], most_ms: u64) -> Option<u64> {
        let goal = goal.last().map(|block| block.header.point());
        let since = self.ms;
        while self.ms < since + most_ms {
            if goal == Some(self.chain.tip().point) {
                return Some(self.ms - since);
            }
            let busy = self.sync.has_unchecked_headers() || self.chain.has_work();
            let next = self.under_way.iter().map(|(ms, ..)| *ms).min().unwrap_or(u64::MAX);
            if busy || next > self.ms {
                let wake = if busy { self.ms } else { self.sync.due().0.max(self.ms + 1) };
                self.ms = next.min(wake).min(since + most_ms);
            }
            let due = self.under_way.iter().position(|(ms, ..)| *ms <= self.ms);
            match due.filter(|_| !busy) {
                Some(at) => {
                    let (_, peer, message) = self.under_way.remove(at);
                    self.receive(peer, &message);
                }
                None => self.event(|_, _| {}),
            }
        }
        None
    }
}

fn index_in(blocks: &[Block], point: &Point) -> Option<usize> {
    let index = usize::try_from(point.height.0).ok()?.checked_sub(1)?;
    blocks.get(index).filter(|block| block.header.point() == *point).map(|_| index)
}

fn answer(first: Point, behaviour: &Behaviour, message: &PeerMessage) -> Option<PeerMessage> {
    let (blocks, most, hollow) = match behaviour {
        Behaviour::Honest(blocks) => (blocks, HEADERS_MAX, false),
        Behaviour::Drips(blocks) => (blocks, 1, false),
        Behaviour::Hollow(blocks) => (blocks, HEADERS_MAX, true),
        Behaviour::Gone => (&Rc::default(), 0, true),
        Behaviour::Stalls => return None,
    };
    let index_of = |point: &Point| index_in(blocks, point);
    Some(match message {
        PeerMessage::Find { request, locator } => {
            let point = *locator.iter().find(|point| index_of(point).is_some()).unwrap_or(&first);
            PeerMessage::Intersect { request: *request, point }
        }
        PeerMessage::WantHeaders { request, above } => {
            let from = if *above == first { Some(0) } else { index_of(above).map(|it| it + 1) };
            match from.filter(|_| most > 0) {
                Some(from) => {
                    let headers = blocks[from..].iter().take(most).map(|it| it.header.clone());
                    PeerMessage::Headers { request: *request, headers: headers.collect() }
                }
                None => PeerMessage::Gone { request: *request },
            }
        }
        PeerMessage::WantBodies { request, points } => {
            let found = points.iter().map_while(|point| index_of(point).filter(|_| !hollow));
            let bodies: Vec<_> = found.take(most).map(|it| blocks[it].messages.clone()).collect();
            match bodies.is_empty() {
                true => PeerMessage::Gone { request: *request },
                false => PeerMessage::Bodies { request: *request, bodies },
            }
        }
        _ => return None,
    })
}

#[test]
fn each_block_is_fetched_once_and_from_several_peers() {
    let mut test = Fixture::for_unsealed(700);
    let blocks = test.line(0, 1, 700);
    for id in 2..=4 {
        let number = u8::try_from(id).expect("few");
        test.join(id, number, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    }
    assert!(test.run(&blocks, 60_000).is_some());
    assert!(test.asked.values().all(|times| *times == 1), "nothing is fetched twice");
    assert_eq!((test.asked.len(), test.asked_of.len()), (700, 3));
    assert_eq!(test.blamed, []);
    assert!(!test.sync.is_running());
    assert!(test.sync.due() > Monotonic(test.ms), "no timer runs on");
}

#[test]
fn fewer_bodies_are_asked_for_at_once_among_thousands() {
    for (voter_count, at_once) in [(400, 64), (4_096, 20)] {
        let mut test = Fixture { voter_count, ..Fixture::for_unsealed(200) };
        let blocks = test.line(0, 1, 200);
        test.join(2, 2, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
        assert!(test.run(&blocks, 60_000).is_some());
        assert!((at_once / 2..=at_once).contains(&test.most_asked_at_once), "among {voter_count}");
    }
}

#[test]
fn peer_without_the_blocks_is_passed_over_and_not_blamed() {
    let mut test = Fixture::for_unsealed(100);
    let blocks = test.line(0, 1, 100);
    test.join(2, 2, tip_at(tip_of(&blocks).point, 900), Behaviour::Gone);
    test.join(3, 3, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    assert!(test.run(&blocks, 20_000).is_some());
    assert_eq!(test.blamed, []);
}

#[test]
fn peer_that_does_not_deliver_its_tip_is_passed_over_and_not_blamed() {
    for moves in [false, true] {
        let mut test = Fixture::new();
        let blocks = test.line(0, 1, 30);
        let lie = Point { height: Height(99), hash: BlockHash(Hash([9; 32])) };
        test.join(2, 2, tip_at(lie, 99), Behaviour::Honest(blocks.clone()));
        if moves {
            test.event(|test, _| test.show(2, tip_of(&blocks)));
        }
        test.join(3, 3, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
        assert!(test.run(&blocks, 20_000).is_some());
        assert_eq!(test.blamed, []);
    }
}

#[test]
fn peer_with_unlinked_headers_or_foreign_bodies_is_blamed() {
    let mut test = Fixture::new();
    let blocks = test.line(0, 1, 30);
    test.join(2, 2, tip_of(&blocks), Behaviour::Stalls);
    let headers: Vec<_> = blocks.iter().skip(1).map(|block| block.header.clone()).collect();
    let start = genesis(&test.builder.network);
    test.receive(PeerId(2), &PeerMessage::Intersect { request: 1, point: start });
    test.receive(PeerId(2), &PeerMessage::Headers { request: 2, headers });
    assert_eq!(test.blamed, [(2, ByeReason::Invalid)], "the first header is left out");

    test.blamed.clear();
    test.join(3, 3, tip_of(&blocks), Behaviour::Stalls);
    let elsewhere = Point { height: Height(1), hash: BlockHash(Hash([9; 32])) };
    test.receive(PeerId(3), &PeerMessage::Intersect { request: 3, point: elsewhere });
    assert_eq!(test.blamed, [(3, ByeReason::Protocol)], "a point that was not among those sent");
}

#[test]
fn wrong_bodies_are_an_error_and_late_ones_are_not() {
    let mut test = Fixture::new();
    let blocks = test.line(0, 1, 30);
    test.join(2, 2, tip_of(&blocks), Behaviour::Hollow(blocks.clone()));
    test.join(3, 3, tip_of(&blocks), Behaviour::Stalls);
    assert_eq!(test.run(&blocks, 3_000), None);
    let number = test.sync.bodies.get(&PeerId(3)).expect("asked").number;
    let wrong = vec![vec![test.builder.heartbeat(&fixture::key(2), Round(0), 1)]];
    test.event(|test, ctx| {
        let (peers, chain) = (&mut test.peers, &mut test.chain);
        let mut take = |number| test.sync.on_bodies(ctx, PeerId(3), number, &wrong, peers, chain);
        let late = take(number + 1);
        assert_eq!(late, Ok(false), "another request");
        let verdict = take(number);
        assert_eq!(verdict, Err(Refusal::MessagesRoot));
        let again = take(number);
        assert_eq!(again, Ok(false), "it is answered");
    });
}

#[test]
fn blocks_owed_by_a_disconnected_peer_are_asked_from_others() {
    let mut test = Fixture::for_unsealed(300);
    let blocks = test.line(0, 1, 300);
    test.join(2, 2, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    test.join(3, 3, tip_at(tip_of(&blocks).point, 300), Behaviour::Stalls);
    test.run(&blocks, 1_000);
    assert!(test.sync.bodies.contains_key(&PeerId(3)));
    test.event(|test, ctx| test.peers.on_disconnected(ctx, PeerId(3), Blame::None));
    let took = test.run(&blocks, 60_000).expect("the other has them");
    assert!(took < ANSWER_MS, "without waiting for the time to be up: {took}");
}

#[test]
fn sync_finishes_despite_three_stalling_peers_with_the_best_tips() {
    sync_despite_three_stalling_peers(Fixture::for_unsealed(768), 768);
    sync_despite_three_stalling_peers(Fixture::with_rules_1(), 2_400);
}

fn sync_despite_three_stalling_peers(mut test: Fixture, length: usize) {
    let blocks = test.line(0, 1, length);
    for id in 2..=4 {
        let lie = Point { height: Height(9_999), hash: BlockHash(Hash([9; 32])) };
        test.join(id, u8::try_from(id).expect("few"), tip_at(lie, 9_999), Behaviour::Stalls);
    }
    test.join(5, 5, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    let took = test.run(&blocks, 10 * 60_000).expect("one is honest");
    assert!(took < 12 * ANSWER_MS, "each costs its waiting time a few times only: {took}");
}

#[test]
fn sync_turns_to_others_when_a_peer_sends_single_blocks() {
    let mut test = Fixture::for_unsealed(400);
    let blocks = test.line(0, 1, 400);
    let lie = tip_at(Point { height: Height(9_999), hash: BlockHash(Hash([9; 32])) }, 9_999);
    test.join(2, 2, lie, Behaviour::Drips(blocks.clone()));
    test.join(3, 3, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    let took = test.run(&blocks, 10 * 60_000).expect("one is honest");
    assert!(took < 6 * ANSWER_MS, "{took}");
}

#[test]
fn better_of_two_chains_of_equal_weight_is_fetched() {
    let mut test = Fixture::new();
    // Both chains have one block in each of the same rounds. The better chain has them in earlier
    // slots.
    let (better, ours) = (test.line(0, 19, 8), test.line(1, 19, 8));
    test.join(2, 2, tip_of(&ours), Behaviour::Honest(ours.clone()));
    assert!(test.run(&ours, 20_000).is_some());
    let weight = test.chain.tip().weight;
    test.join(3, 3, tip_at(tip_of(&better).point, weight), Behaviour::Honest(better.clone()));
    assert!(test.run(&better, 20_000).is_some());
}

/// A network that stands still shows no new tip, so the peer has to be asked about the same one.
#[test]
fn peer_is_asked_again_about_a_tip_whose_blocks_we_have_lost() {
    let mut test = Fixture::new();
    let blocks = test.line(0, 1, 9);
    test.join(2, 2, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    assert!(test.run(&blocks, 5_000).is_some());
    test.disk = Disk::default();
    test.chain = test.builder.chain(&test.disk);
    assert!(test.run(&blocks, 60_000).is_some());
}
