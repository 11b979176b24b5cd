//! Tests a node whose peers send random messages at random times. It must not panic, exceed its
//! bounds or wake in a busy loop, and it must reopen with the same tip.

use std::rc::Rc;

use super::Node;
use crate::contract::discovery::DialError;
use crate::contract::event::{Blame, Input, Output, PeerId, Request, RequestId};
use crate::contract::event_context::SIGNATURES_PER_EVENT_MAX;
use crate::contract::tables;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::types::block::{Block, messages_root};
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Monotonic, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::codec;
use crate::types::hash::{BlockHash, Hash, TxId};
use crate::types::key::Signature;
use crate::types::message::compact::VotersTag;
use crate::types::message::{ByeReason, PeerMessage, Tip};
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::rng::Rng;
use crate::types::seal::{Quorum, Seal, Step, Vote};
use crate::types::tx::Tx;
use noise::Content;

mod noise;

const FOUNDERS: u8 = 4;
const SLOT_MS: u64 = 2_000;
const SHORT_ROUNDS: [(&str, &str); 2] =
    [("slot_seconds = 180", "slot_seconds = 2"), ("slots = 19", "slots = 5")];
/// How many times in a row the node may ask for an immediate wake before that counts as a busy
/// loop.
const AT_ONCE_MAX: u32 = 500;

struct Fixture {
    builder: ChainBuilder,
    node: Node,
    disk: Disk,
    rng: Rng,
    wall_ms: u64,
    mono_ms: u64,
    next_peer: u64,
    /// The open connections, each with its handshake hash and whether the node has dialled it.
    peers: Vec<(PeerId, Hash, bool)>,
    /// All blocks that the test has forged, on any fork.
    blocks: Vec<Block>,
    requests: Vec<u32>,
    /// The peer and the request number of the node's last request for seals.
    asked: Option<(PeerId, u32)>,
    at_once: u32,
}

/// Opens the node of founder 1 on this disk.
pub(super) fn open(builder: &ChainBuilder, disk: &Disk, now: Now) -> Node {
    let setup = fixture::setup(&builder.network, 1, Hash([1; 32]), disk);
    Node::open(setup, now, disk).expect("the disk is whole")
}

impl Fixture {
    fn new(network: Rc<Network>, seed: &str) -> Fixture {
        let builder = ChainBuilder::new(network);
        let disk = Disk::default();
        let wall_ms = builder.network.clock.origin.0 + 7 * 6 * SLOT_MS;
        let now = Now { wall: Timestamp(wall_ms), mono: Monotonic(0), synchronised: true };
        Fixture {
            node: open(&builder, &disk, now),
            rng: Rng::from_text(seed),
            builder,
            disk,
            wall_ms,
            mono_ms: 0,
            next_peer: 1,
            peers: Vec::new(),
            blocks: Vec::new(),
            requests: vec![1],
            asked: None,
            at_once: 0,
        }
    }

    fn now(&self) -> Now {
        let (wall, mono) = (Timestamp(self.wall_ms), Monotonic(self.mono_ms));
        Now { wall, mono, synchronised: true }
    }

    fn handle(&mut self, input: impl Into<Input>) {
        let before = self.node.replica.verifier.checks();
        let outputs = self.node.step(self.now(), input.into(), Vec::new(), &self.disk);
        let checks = self.node.replica.verifier.checks() - before;
        assert!(checks <= SIGNATURES_PER_EVENT_MAX as u64, "{checks} signatures in one event");

        let mut dialled = Vec::new();
        for output in outputs {
            match output {
                Output::Guard(record) => {
                    let admitted = self.disk.signed.admit(record);
                    self.disk.signed = admitted.expect("nothing is signed twice");
                }
                Output::Persist(batch) => self.disk.write(batch),
                Output::Send { peers, message } => {
                    if let PeerMessage::WantSeals { request, .. } = &*message {
                        self.asked = Some((peers[0], *request));
                    }
                    let frame = message.to_frame();
                    let back = PeerMessage::from_body(frame[0], &frame[5..]);
                    assert_eq!(back, Ok(Some((*message).clone())), "what we send can be read");
                    self.remember_request(&message);
                }
                Output::Close { peer, .. } => self.peers.retain(|(id, ..)| *id != peer),
                Output::Dial { endpoint } | Output::DialMember { endpoint } => {
                    dialled.push(endpoint)
                }
                Output::Stop(_) => panic!("no peer has our key: {output:?}"),
                Output::Punch { .. }
                | Output::OpenRelay { .. }
                | Output::DialRelay { .. }
                | Output::Resolve { .. }
                | Output::Reply { .. }
                | Output::Note(_)
                | Output::Append(_)
                | Output::Flush
                | Output::Intake => {}
            }
        }

        self.check();

        for endpoint in dialled {
            if self.rng.one_in(2) {
                self.handle(Input::DialFailed { endpoint, why: DialError::Refused });
            }
        }
    }

    fn remember_request(&mut self, message: &PeerMessage) {
        if let PeerMessage::WantBodies { request, .. }
        | PeerMessage::Find { request, .. }
        | PeerMessage::WantSeals { request, .. }
        | PeerMessage::WantHeaders { request, .. } = message
        {
            self.requests.push(*request);
        }
        if self.requests.len() > 8 {
            self.requests.remove(0);
        }
    }

    fn check(&mut self) {
        let status = self.node.status(self.now());
        assert!(status.chain_tips <= 65 && status.mempool.messages <= 16_384);
        assert!(self.node.peers(self.now()).len() <= 200);
        self.at_once =
            if self.node.next_wake() <= Monotonic(self.mono_ms) { self.at_once + 1 } else { 0 };
        assert!(self.at_once < AT_ONCE_MAX, "a timer that never rests");
    }

    fn step(&mut self) {
        if self.node.next_wake() <= Monotonic(self.mono_ms) && !self.rng.one_in(4) {
            return self.handle(Input::Wake);
        }

        if let Some((peer, request)) = self.asked.take() {
            // Answer most requests for seals. Random messages rarely get a seal through, because
            // unrequested seals end the connection.
            if self.peers.iter().any(|(id, ..)| *id == peer) && !self.rng.one_in(4) {
                let message = PeerMessage::Seals { request, seals: self.seals() };
                let bytes = u32::try_from(message.to_frame().len()).expect("short");
                return self.handle(Input::Received { peer, message: Rc::new(message), bytes });
            }
        }

        match self.rng.below(40) {
            0 | 1 => self.connect(),
            2..=5 => self.greet(),
            6 => {
                if let Some((peer, ..)) = self.pick_peer() {
                    self.peers.retain(|(id, ..)| *id != peer);
                    let faults = [Blame::None, Blame::Malformed, Blame::Stuck, Blame::Damaged];
                    let fault = faults[self.rng.index(faults.len())];
                    self.handle(Input::Disconnected { peer, fault });
                }
            }
            7..=11 => {
                let ms = self.rng.below(700);
                self.wall_ms += ms;
                self.mono_ms += ms;
                self.handle(Input::Wake);
            }
            12 => {
                // Let up to 30 s pass, and set the wall clock up to 2 s forward or back.
                let (step, pause) = (self.rng.below(4_000), self.rng.below(30_000));
                self.wall_ms = self.wall_ms + step + pause - 2_000;
                self.mono_ms += pause;
                self.handle(Input::Wake);
            }
            13 => {
                let tx = self.message();
                let (id, request) = (RequestId(1), Request::Submit(Box::new(tx)));
                self.handle(Input::Request { id, request });
            }
            14 => self.restart(),
            15..=19 => self.forge(),
            _ => {
                if let Some((peer, ..)) = self.pick_peer() {
                    let message = self.random_peer_message();
                    let bytes = u32::try_from(message.to_frame().len()).expect("short");
                    self.handle(Input::Received { peer, message: Rc::new(message), bytes });
                }
            }
        }
    }

    fn pick_peer(&mut self) -> Option<(PeerId, Hash, bool)> {
        let length = self.peers.len();
        (length > 0).then(|| self.peers[self.rng.index(length)])
    }

    fn connect(&mut self) {
        let peer = PeerId(self.next_peer);
        self.next_peer += 1;
        let (channel, dialled) = (Hash([self.byte(250); 32]), self.rng.one_in(2));
        let endpoint = fixture::endpoint(2 + self.byte(8));
        self.peers.push((peer, channel, dialled));
        self.handle(Input::Connected { peer, endpoint, dialled, channel });
    }

    fn greet(&mut self) {
        let Some((peer, channel, dialled)) = self.pick_peer() else { return };
        let key = fixture::key(1 + self.byte(10));
        let role = if self.rng.one_in(8) { !dialled } else { dialled };
        let hello = self.builder.hello(&key, channel, role);
        let message = Rc::new(PeerMessage::Hello(hello));
        self.handle(Input::Received { peer, message, bytes: 150 });
    }

    /// Takes a step, and sends noise from a peer that has greeted. Returns false if there is none.
    fn step_with_noise(&mut self, content: Content) -> bool {
        self.step();
        if self.peers.len() < 3 {
            self.connect();
        }
        if self.node.replica.peers.ready().next().is_none() {
            self.greet();
        }

        let ready = Vec::from_iter(self.node.replica.peers.ready().map(|peer| peer.id));
        if ready.is_empty() {
            return false;
        }
        let peer = ready[self.rng.index(ready.len())];

        let familiar = self.familiar_values();
        let frame = noise::draw(content, peer, &familiar, &mut self.rng);
        self.handle(frame);
        true
    }

    /// The encodings of things that the node knows.
    fn familiar_values(&mut self) -> Vec<Vec<u8>> {
        let key = fixture::key(1 + self.byte(FOUNDERS.into()));
        let seal = *self.node.replica.blocks.certificates().last();
        let round = self.builder.network.clock.at(Timestamp(self.wall_ms)).map(|(round, _)| round);
        vec![
            codec::encode(&key.public()),
            codec::encode(&self.builder.address(&key)),
            codec::encode(&self.point()),
            codec::encode(&seal),
            codec::encode(&VotersTag::of(&seal.voters)),
            codec::encode(&round.unwrap_or(Round(0))),
            codec::encode(&self.wall_ms),
            codec::encode(&"anna"),
            codec::encode(&self.requests.last().copied().unwrap_or_default()),
        ]
    }

    fn restart(&mut self) {
        let (before, busy) =
            (*self.node.replica.chain().tip(), self.node.replica.chain().has_work());
        self.node = open(&self.builder, &self.disk, self.now());
        assert_eq!(*self.node.replica.chain().tip(), before, "the disk opens as it was left");
        assert!(
            busy || !self.node.replica.chain().has_work(),
            "and nothing better was forgotten before"
        );
        self.peers.clear();
        self.at_once = 0;
    }

    /// Forges a block with the key of its slot's juror, on the node's tip or on a random earlier
    /// block.
    fn forge(&mut self) {
        let best = *self.node.replica.chain().tip();
        let (parent, state) = match self.rng.below(3) {
            0 if !self.blocks.is_empty() => {
                let at = self.rng.index(self.blocks.len());
                (fixture::end_of(&self.blocks[at]), self.builder.state())
            }
            _ => (best, self.node.replica.chain().state().clone()),
        };

        let Some((round, slot)) = self.builder.network.clock.at(Timestamp(self.wall_ms)) else {
            return;
        };
        let (round, slot) = match self.rng.below(6) {
            0 => (Round(round.0 + self.rng.below(2)), Slot(u32::from(self.byte(5)))),
            1 => (Round(round.0.saturating_sub(self.rng.below(4))), Slot(u32::from(self.byte(5)))),
            _ => (round, slot),
        };

        // The builder knows no state but that of genesis.
        let is_known = state.anchor_of(round) == self.builder.anchor.seal;
        if !is_known || slot.0 >= 5 || parent.at.is_some_and(|at| at >= (round, slot)) {
            return;
        }

        // Skip the node's own slots, because it stops when it sees that its key signs elsewhere.
        let own = self.builder.address(&fixture::key(1));
        let plan =
            self.builder.plans.at(&self.builder.anchor.seal, round).expect("genesis is known");
        if plan.juror(slot) == Some(&own) {
            return;
        }

        let key = fixture::key(2 + self.byte(3));
        let seal_tag = u16::from(self.byte(3));
        let messages = vec![self.builder.heartbeat(&key, round, seal_tag)];
        let after = 1 + self.rng.below(1_900);
        self.blocks.push(self.builder.block(&parent, &state, (round, slot), messages, after));
    }

    fn byte(&mut self, below: u64) -> u8 {
        u8::try_from(self.rng.below(below)).expect("below 256")
    }

    fn message(&mut self) -> Tx {
        let now = self.builder.network.clock.at(Timestamp(self.wall_ms));
        let round =
            Round(now.map_or(0, |(round, _)| round.0 + 1).saturating_sub(self.rng.below(4)));
        let key = fixture::key(2 + self.byte(5));
        let seal_tag = u16::from(self.byte(3));
        let mut tx = self.builder.heartbeat(&key, round, seal_tag);
        match self.rng.below(12) {
            0 => tx.sender = fixture::key(2).public(),
            1 => tx.round = Round(u64::MAX),
            _ => {}
        }
        tx
    }

    fn ids(&mut self) -> Vec<TxId> {
        (0..=self.rng.below(4)).map(|_| self.message().id()).collect()
    }

    fn point(&mut self) -> Point {
        let height = [0, 1, 3, u64::MAX][self.rng.index(4)];
        let any = Point { height: Height(height), hash: BlockHash(Hash([self.byte(9); 32])) };
        match self.rng.below(4) {
            0 => any,
            1 => self.node.replica.chain().tip().point,
            _ => self.block().map_or(any, |block| block.header.point()),
        }
    }

    fn block(&mut self) -> Option<Block> {
        let length = self.blocks.len();
        let recent = length.saturating_sub(12);
        (length > 0).then(|| self.blocks[recent + self.rng.index(length - recent)].clone())
    }

    fn tip(&mut self) -> Tip {
        let weight = [0, 5, 40, u64::MAX][self.rng.index(4)];
        let slot = Slot([0, 3, u32::MAX][self.rng.index(3)]);
        let round = Round([0, 8, u64::MAX][self.rng.index(3)]);
        let index = SealIndex([0, 1, 4, u64::MAX][self.rng.index(4)]);
        let seal = SealRef { index, checkpoint: Hash([7; 32]) };
        Tip { point: self.point(), round, slot, weight, seal, forger: None }
    }

    /// Makes a random list of seals, which may validly extend the node's seals or be invalid.
    fn seals(&mut self) -> Vec<Seal> {
        let held = *self.node.replica.blocks.certificates().last();
        let point = self.point();
        let state = self.node.replica.chain().state_at(&point, &self.disk);
        let mut checkpoint = match state {
            Some(state) => state.checkpoint(held.index + 1, point.height, point.hash),
            None => Checkpoint { index: held.index + self.rng.below(3), ..held },
        };

        let mut is_corrupted = true;
        match self.rng.below(8) {
            0 => checkpoint.height = Height(u64::MAX),
            1 => checkpoint.voters = Hash([1; 32]),
            2 => checkpoint.index = SealIndex::MAX,
            _ => is_corrupted = false,
        }

        // The three other founders are a quorum. A corrupted checkpoint gets at most two of their
        // votes, so it is never certified. Any other mostly gets all three.
        let count = if is_corrupted {
            self.rng.index(3)
        } else if self.rng.one_in(4) {
            self.rng.index(4)
        } else {
            3
        };
        let electorate = self.node.replica.blocks.certificates().electorate().clone();
        let at = (checkpoint.index, 0, Step::Commit);
        let (network, verifier) = (&self.builder.network, &self.builder.verifier);
        let mut votes: Vec<(u16, Signature)> = (2..=FOUNDERS)
            .map(fixture::key)
            .filter_map(|key| {
                let vote = Vote::sign(at, Some(checkpoint.id()), &key, network, verifier);
                Some((electorate.position(&key.public())?, vote.signature))
            })
            .take(count)
            .collect();
        votes.sort_unstable_by_key(|(at, _)| *at);

        let certificate = Quorum::new(checkpoint, 0, &votes);
        let voters = self.rng.one_in(6).then(|| electorate.voters().to_vec());
        let known = tables::seal(&self.disk, held.index).map(|stored| stored.seal);
        let first = known.filter(|_| self.rng.one_in(2));
        first.into_iter().chain([Seal { certificate, registry: None, voters }]).collect()
    }

    /// Draws a message of gossip or sync, which mixes real blocks and requests with extreme values.
    fn random_peer_message(&mut self) -> PeerMessage {
        let request = self.requests[self.rng.index(self.requests.len())];
        let points = (0..=self.rng.below(3)).map(|_| self.point()).collect();
        let first = self.rng.index(self.blocks.len().max(1));
        let count = 1 + self.rng.index(6);
        let stretch: Vec<Block> = self.blocks.iter().skip(first).take(count).cloned().collect();

        match self.rng.below(25) {
            0 => PeerMessage::Ping { nonce: 1 },
            1 => PeerMessage::Pong { nonce: self.rng.below(3), clock: Timestamp(u64::MAX) },
            2..=4 => PeerMessage::Tip(self.tip()),
            5 => PeerMessage::Have(self.ids()),
            6 => PeerMessage::Want(self.ids()),
            7 => PeerMessage::Messages((0..self.rng.below(3)).map(|_| self.message()).collect()),
            8..=12 => match self.block() {
                Some(mut block) => {
                    let mut ids: Vec<TxId> = block.messages.iter().map(Tx::id).collect();
                    // Five of twelve announcements are spoiled.
                    match self.rng.below(12) {
                        0 => ids.clear(),
                        1 => block.header.header.slot = Slot(u32::MAX),
                        2 => block.header.header.round = Round(u64::MAX),
                        3 => block.header.header.height = Height(u64::MAX),
                        4 => block.header.header.messages_root = messages_root(&[]),
                        _ => {}
                    }
                    PeerMessage::NewBlock { header: block.header, ids }
                }
                None => PeerMessage::Gone { request },
            },
            13 => PeerMessage::WantBodies { request, points },
            14 | 15 => {
                let bodies: Vec<_> = stretch.into_iter().map(|block| block.messages).collect();
                if bodies.is_empty() {
                    return PeerMessage::Gone { request };
                }
                PeerMessage::Bodies { request, bodies }
            }
            16 => PeerMessage::Find { request, locator: points },
            17 => PeerMessage::Intersect { request, point: self.point() },
            18 if request.is_multiple_of(2) => {
                PeerMessage::WantAncestors { request, of: self.point() }
            }
            18 => PeerMessage::WantHeaders { request, above: self.point() },
            19 | 20 => {
                let headers = stretch.into_iter().map(|block| block.header).collect();
                PeerMessage::Headers { request, headers }
            }
            21 => PeerMessage::Seals { request, seals: self.seals() },
            22 => {
                let after = [0, 1, u64::MAX][self.rng.index(3)];
                PeerMessage::WantSeals { request, after: SealIndex(after) }
            }
            23 => {
                let (index, part) = (self.rng.below(3), [0, 1, u32::MAX][self.rng.index(3)]);
                PeerMessage::WantState { request, index: SealIndex(index), part }
            }
            _ => match self.rng.below(2) {
                0 => PeerMessage::Gone { request },
                _ => PeerMessage::Bye(ByeReason::Stopping),
            },
        }
    }
}

#[test]
fn node_survives_any_messages_in_any_order() {
    let (mut grown, mut sealed) = (0, 0);
    // Few chains get a seal, and which ones depends on the id of the network. A full run goes on
    // until one has.
    let (seeds, is_full) = (hypernode_seeds::seeds(0..8), hypernode_seeds::is_full_run());
    for seed in seeds.start..seeds.end + 56 {
        if seed >= seeds.end && (sealed > 0 || !is_full) {
            break;
        }
        let make = if seed % 2 == 0 { fixture::network } else { fixture::coin_network };
        let mut test = Fixture::new(make(FOUNDERS, &SHORT_ROUNDS), &format!("hostile {seed}"));
        for _ in 0..1_500 {
            test.step();
        }
        let mut last = *test.node.replica.chain().tip();
        while test.node.replica.chain().has_work() {
            test.handle(Input::Wake);
            last = *test.node.replica.chain().tip();
        }
        test.node = open(&test.builder, &test.disk, test.now());
        assert_eq!(*test.node.replica.chain().tip(), last, "seed {seed}");
        grown += last.point.height.0;
        sealed += test.node.replica.chain().sealed().seal.index.0;
    }
    if is_full {
        assert!(grown > 25 && sealed > 0, "chains grow meanwhile: {grown} blocks, {sealed} seals");
    }
}

#[test]
fn node_survives_frames_of_every_kind() {
    let networks = [fixture::coin_network, fixture::network, fixture::network_with_rules_1]
        .map(|make| make(FOUNDERS, &SHORT_ROUNDS));

    for seed in hypernode_seeds::seeds(0..10) {
        let network = &networks[usize::try_from(seed).unwrap() % networks.len()];
        for content in Content::all() {
            // Much of the noise gets its sender banned, so each content meets a new node.
            let mut test = Fixture::new(network.clone(), &format!("{content:?} {seed}"));
            let sent = (0..40).filter(|_| test.step_with_noise(content)).count();
            assert!(sent > 0, "no peer could send {content:?} with seed {seed}");
        }
    }
}
