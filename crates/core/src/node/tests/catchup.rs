//! Tests that a node catches up through seals, also if peers lie, lag behind, lack blocks or leave.

mod halt;
mod liars;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::super::Node;
use crate::contract::event::{Blame, Input, Output, PeerId};
use crate::contract::note::{Note, Ruling};
use crate::fetch::serve;
use crate::fetch::sync::WINDOW_MAX;
use crate::finality::certificates::AddSealResult;
use crate::fixture::single_node::SingleNode;
use crate::fixture::{self, ChainBuilder, Disk, key};
use crate::types::block::Block;
use crate::types::clock::{Height, Monotonic, Now, Round, SealIndex, Slot};
use crate::types::hash::{BlockHash, Hash, TxId};
use crate::types::key::Verifier;
use crate::types::message::{ByeReason, PeerMessage, Tip};
use crate::types::network::Network;
use crate::types::point::Point;

const ALL: [u8; 5] = [1, 2, 3, 4, 5];
/// The round-trip time between the node and a peer.
const TRIP_MS: u64 = 50;

const EDITS: [(&str, &str); 5] = [
    ("slot_seconds = 180", "slot_seconds = 2"),
    // Blocks are only in the first three. The others make room for 36 unsealed blocks.
    ("slots = 19", "slots = 12"),
    fixture::NO_MEMBER_TESTS,
    ("activity_rounds = 3", "activity_rounds = 2"),
    ("voting_rounds = 168", "voting_rounds = 2"),
];

fn network() -> Rc<Network> {
    fixture::busy_network(5, &EDITS)
}

/// Builds a chain of `sealed` sealed rounds, followed by `unsealed` rounds without a seal.
fn single_node(sealed: u64, unsealed: u64) -> SingleNode {
    single_node_on(network(), sealed, unsealed)
}

fn single_node_on(network: Rc<Network>, sealed: u64, unsealed: u64) -> SingleNode {
    let mut single_node = SingleNode::new(network);
    for round in 1..=sealed {
        single_node.round(round, &[0, 1, 2], &ALL);
        single_node.seal();
    }
    for round in sealed + 1..=sealed + unsealed {
        single_node.round(round, &[0, 1, 2], &ALL);
    }
    single_node
}

/// A scripted peer that answers the node's sync requests.
struct Server {
    single_node: SingleNode,
    /// If set, the peer serves headers and bodies from this chain instead of the one that it
    /// announces.
    forged: Option<SingleNode>,
    tip: Option<Tip>,
    gone: bool,
}

impl Server {
    fn honest(single_node: SingleNode) -> Server {
        Server { single_node, forged: None, tip: None, gone: false }
    }

    fn tip(&self) -> Tip {
        let best = self.single_node.chain.tip();
        let (round, slot) = best.at.unwrap_or_default();
        let (point, weight) = (best.point, best.weight);
        let seal = self.single_node.certificates.last().seal();
        self.tip.unwrap_or(Tip { point, round, slot, weight, seal, forger: None })
    }

    fn answer(&mut self, message: &PeerMessage) -> Vec<PeerMessage> {
        let asks_for_seals = matches!(message, PeerMessage::WantSeals { .. });
        let from = match &mut self.forged {
            Some(forged) if !asks_for_seals => forged,
            _ => &mut self.single_node,
        };
        let SingleNode { builder, disk, chain, .. } = &*from;
        vec![match message {
            PeerMessage::WantSeals { request, after } => {
                let mut ctx = fixture::event_context(&builder.network, 1, disk);
                serve::send_seals(&mut ctx, PeerId(0), *request, *after);
                fixture::sent(&mut ctx).remove(0).1
            }
            PeerMessage::Find { request, .. }
            | PeerMessage::WantHeaders { request, .. }
            | PeerMessage::WantBodies { request, .. }
                if self.gone =>
            {
                PeerMessage::Gone { request: *request }
            }
            PeerMessage::Find { request, locator } => {
                serve::common_point(disk, *request, locator, chain)
            }
            PeerMessage::WantHeaders { request, above } => {
                serve::headers(disk, *request, above, chain)
            }
            PeerMessage::WantBodies { request, points } => serve::bodies(disk, *request, points),
            _ => return Vec::new(),
        }]
    }
}

struct World {
    builder: ChainBuilder,
    node: Node,
    disk: Disk,
    servers: BTreeMap<PeerId, Server>,
    ms: u64,
    under_way: Vec<(u64, PeerId, PeerMessage)>,
    closed: Vec<(PeerId, ByeReason)>,
    bodies: BTreeMap<Point, u32>,
    headers_wanted: u32,
    /// The ids of the messages that the node has announced to peers.
    announced: BTreeSet<TxId>,
    /// The conflicting certificates that the node has reported, by seal index.
    conflicts: Vec<(SealIndex, Ruling)>,
}

fn open(builder: &ChainBuilder, disk: &Disk, now: Now) -> Node {
    // This key is not registered, so the node is an observer.
    let mut setup = fixture::setup(&builder.network, 30, Hash([1; 32]), disk);
    setup.verifier = builder.verifier.clone();
    Node::open(setup, now, disk).expect("the disk is whole")
}

fn at(network: &Network, ms: u64) -> Now {
    let wall = network.clock.start_of(Round(100_000), Slot(0)).plus(ms);
    Now { wall, mono: Monotonic(ms + 1_000), synchronised: true }
}

impl World {
    fn new(disk: Disk) -> World {
        World::on(network(), disk)
    }

    fn on(network: Rc<Network>, disk: Disk) -> World {
        let builder = ChainBuilder::new(network);
        let node = open(&builder, &disk, at(&builder.network, 0));
        World {
            node,
            disk,
            servers: BTreeMap::new(),
            ms: 0,
            under_way: Vec::new(),
            closed: Vec::new(),
            bodies: BTreeMap::new(),
            headers_wanted: 0,
            announced: BTreeSet::new(),
            conflicts: Vec::new(),
            builder,
        }
    }

    /// Restarts the node, and reconnects its peers.
    fn restart(&mut self) {
        self.builder.verifier = Verifier::default();
        self.node = open(&self.builder, &self.disk, at(&self.builder.network, self.ms));
        self.under_way.clear();
        for peer in self.servers.keys().copied().collect::<Vec<_>>() {
            self.greet(peer);
        }
    }

    fn handle(&mut self, event: Input) {
        let now = at(&self.builder.network, self.ms);
        let outputs = self.node.step(now, event, Vec::new(), &self.disk);
        self.perform(outputs);
    }

    fn perform(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Guard(record) => {
                    self.disk.signed.admit(record).expect("nothing is signed twice");
                }
                Output::Persist(batch) => self.disk.write(batch),
                Output::Send { peers, message } => {
                    for peer in peers {
                        self.send(peer, &message);
                    }
                }
                Output::Close { peer, reason } => self.closed.push((peer, reason)),
                Output::Stop(_) => panic!("no peer has our key: {output:?}"),
                Output::Note(Note::SealConflict { index, ruling }) => {
                    self.conflicts.push((index, ruling));
                }
                Output::Dial { .. }
                | Output::DialMember { .. }
                | Output::Punch { .. }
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
        assert!(
            fixture::headers_ahead(self.node.replica.chain()) <= WINDOW_MAX + 512,
            "a window, and what came with it"
        );
    }

    fn send(&mut self, peer: PeerId, message: &PeerMessage) {
        if let PeerMessage::WantBodies { points, .. } = message {
            points.iter().for_each(|point| *self.bodies.entry(*point).or_default() += 1);
        }
        if let PeerMessage::Have(ids) = message {
            self.announced.extend(ids);
        }
        self.headers_wanted += u32::from(matches!(message, PeerMessage::WantHeaders { .. }));
        if let Some(server) = self.servers.get_mut(&peer) {
            let answers = server.answer(message).into_iter();
            self.under_way.extend(answers.map(|answer| (self.ms + TRIP_MS, peer, answer)));
        }
    }

    fn receive(&mut self, peer: PeerId, message: PeerMessage) {
        if self.closed.iter().all(|(other, _)| *other != peer) {
            let bytes = u32::try_from(message.to_frame().len()).expect("short");
            self.handle(Input::Received { peer, message: Rc::new(message), bytes });
        }
    }

    /// Connects `server` with the key of founder `number`, and sends its tip.
    fn join(&mut self, number: u8, server: Server) -> PeerId {
        let peer = PeerId(u64::from(number));
        self.servers.insert(peer, server);
        self.greet(peer);
        peer
    }

    fn greet(&mut self, peer: PeerId) {
        let number = u8::try_from(peer.0).expect("few");
        let channel = Hash([number; 32]);
        let endpoint = fixture::endpoint(number);
        self.handle(Input::Connected { peer, endpoint, dialled: false, channel });
        let hello = self.builder.hello(&key(number), channel, false);
        self.receive(peer, PeerMessage::Hello(hello));
        self.show(peer);
    }

    fn show(&mut self, peer: PeerId) {
        let tip = self.servers[&peer].tip();
        self.receive(peer, PeerMessage::Tip(tip));
    }

    fn leave(&mut self, peer: PeerId) {
        self.servers.remove(&peer);
        self.handle(Input::Disconnected { peer, fault: Blame::None });
    }

    /// Runs until `until` holds, for at most `most_ms`. Returns whether it holds.
    fn run(&mut self, most_ms: u64, until: impl Fn(&World) -> bool) -> bool {
        let end = self.ms + most_ms;
        while self.ms < end {
            if until(self) {
                return true;
            }
            let due = self.node.next_wake().0.saturating_sub(1_000);
            let next = self.under_way.iter().map(|(ms, ..)| *ms).min();
            self.ms = due.min(next.unwrap_or(end)).clamp(self.ms, end);
            match self.under_way.iter().position(|(ms, ..)| *ms <= self.ms) {
                Some(first) if due > self.ms || next <= Some(due) => {
                    let (_, peer, message) = self.under_way.remove(first);
                    self.receive(peer, message);
                }
                _ => self.handle(Input::Wake),
            }
        }
        until(self)
    }

    fn is_at(&self, tip: &Tip) -> bool {
        let chain = self.node.replica.chain();
        chain.tip().point == tip.point && chain.sealed().seal == tip.seal
    }

    /// The peers that the node has disconnected and why, apart from time-outs.
    fn blamed(&self) -> Vec<(PeerId, ByeReason)> {
        let closed = self.closed.iter().copied();
        closed.filter(|(_, reason)| *reason != ByeReason::Timeout).collect()
    }
}

#[test]
fn newcomer_catches_up_through_thirty_seals() {
    catches_up_through_thirty_seals(&network());
    catches_up_through_thirty_seals(&fixture::coin_network(5, &EDITS));
}

fn catches_up_through_thirty_seals(network: &Rc<Network>) {
    let mut world = World::on(network.clone(), Disk::default());
    let [first, second, third] = [(); 3].map(|()| single_node_on(network.clone(), 30, 2));
    let first = Server::honest(first);
    let tip = first.tip();
    let check = |single_node: &SingleNode, height: u64, verifier: &Verifier| {
        let point = single_node.chain.main_at(Height(height), &single_node.disk).expect("there");
        let body = crate::contract::tables::body(&single_node.disk, &point).expect("there");
        body.iter().all(|tx| verifier.knows_claim(&tx.claim(&single_node.builder.network)))
    };
    world.join(1, first);
    world.join(2, Server::honest(second));
    assert!(world.run(20_000, |world| world.is_at(&tip)));
    assert!(world.ms < 3_000, "{} ms", world.ms);
    assert_eq!(world.blamed(), []);
    assert!(world.bodies.values().all(|times| *times == 1), "nothing is fetched twice");
    assert_eq!(world.bodies.len(), 96);
    assert!(world.headers_wanted <= 3, "{} questions", world.headers_wanted);
    // Signatures of messages were verified only above the last seal. Below it, hashes were enough.
    let verifier = &world.builder.verifier;
    assert!(!check(&third, 88, verifier) && check(&third, 91, verifier));
    assert!(world.disk.entries == third.disk.entries, "the same records");
    assert!(!world.node.replica.chain().awaits_seal());
}

#[test]
fn node_restarted_while_catching_up_continues_where_it_was() {
    let mut world = World::new(Disk::default());
    let server = Server::honest(single_node(30, 2));
    let tip = server.tip();
    world.join(1, server);
    let mut restarts = 0;
    for goal in [0, 5, 20, 50, 89, 92] {
        assert!(world.run(20_000, |world| world.node.replica.chain().tip().point.height.0 >= goal));
        world.restart();
        restarts += 1;
    }
    assert!(world.run(20_000, |world| world.is_at(&tip)));
    assert_eq!((restarts, world.blamed()), (6, vec![]));
}

/// Builds a chain whose only seal comes after `rounds` rounds.
fn stalled(network: &Rc<Network>, rounds: u64) -> SingleNode {
    let mut single_node = SingleNode::new(network.clone());
    for round in 1..=rounds {
        single_node.round(round, &[0, 1, 2], &[]);
    }
    let point = single_node.chain.tip().point;
    while single_node.chain.state_at(&point, &single_node.disk).is_none() {}
    single_node.seal();
    single_node
}

/// Only under rules 1 can so many blocks lie between two seals.
#[test]
fn segment_longer_than_the_window_is_proven_from_its_end() {
    let edits = [&EDITS[..], &[("slots = 12", "slots = 3")]].concat();
    let network = fixture::network_with_rules_1(5, &edits);
    let mut world = World::on(network.clone(), Disk::default());
    let server = Server::honest(stalled(&network, 800));
    let tip = server.tip();
    world.join(1, server);
    // In the middle of the sync the peer leaves, and another one connects.
    assert!(world.run(20_000, |world| fixture::headers_ahead(world.node.replica.chain()) > 600));
    world.leave(PeerId(1));
    world.join(2, Server::honest(stalled(&network, 800)));
    assert!(world.run(60_000, |world| world.is_at(&tip)));
    assert_eq!(world.blamed(), []);
    assert_eq!(world.bodies.len(), 2_400);
    // The 2,400 headers make five batches, and each is fetched twice.
    assert!(world.headers_wanted <= 14, "{} questions", world.headers_wanted);
}

/// Builds a longer, unsealed chain that forks from the sealed one in round 20.
fn fork() -> SingleNode {
    let mut single_node = single_node(19, 0);
    for round in 20..38 {
        single_node.round(round, &[0, 1], &[]);
    }
    single_node
}

#[test]
fn peers_on_a_chain_that_conflicts_with_a_seal_are_ignored_and_not_banned() {
    let honest = single_node(30, 0);
    let mut world = World::new(honest.disk.clone());
    let tip = Server::honest(honest).tip();
    // Two peers have longer chains, and know no seal after round 19.
    let late = world.join(1, Server::honest(fork()));
    let mut heavier = Server::honest(fork());
    heavier.tip = Some(Tip { weight: 10_000, ..heavier.tip() });
    world.join(2, heavier);
    assert!(Server::honest(fork()).tip().point.height > tip.point.height);
    world.run(30_000, |_| false);
    assert!(world.is_at(&tip));
    assert_eq!(world.blamed(), []);
    // New blocks that these peers announce are ignored, too.
    let fork = fork();
    let now = at(&world.builder.network, world.ms);
    let (round, _) = world.builder.network.clock.at(now.wall).expect("after the origin");
    let block = fork.forge((round, Slot(0)), Vec::new(), 1);
    let ids = Vec::new();
    world.receive(late, PeerMessage::NewBlock { header: block.header, ids });
    world.run(10_000, |_| false);
    assert!(world.is_at(&tip));
    assert_eq!(world.blamed(), []);
}

/// Builds two nodes that share five sealed rounds and then fork. The first has sealed two more
/// blocks, which are returned as well. The second has one unsealed block with two other messages.
fn parted() -> (SingleNode, SingleNode, Vec<Block>) {
    let (mut one, mut other) = (single_node(5, 0), single_node(5, 0));
    let blocks = one.round(99_999, &[0, 1], &[1, 2]);
    other.round(99_999, &[2], &[3, 4]);
    one.seal();
    (one, other, blocks)
}

#[test]
fn messages_of_a_fork_that_a_seal_ends_return_to_the_mempool_and_are_announced() {
    let (one, other, _) = parted();
    let tip = Server::honest(parted().0).tip();
    let mut world = World::new(other.disk);
    assert_eq!(world.node.replica.chain().tip().point, other.chain.tip().point);
    assert_eq!(world.node.status(at(&network(), 0)).mempool.messages, 0);
    world.join(1, Server::honest(one));
    assert!(world.run(20_000, |world| world.is_at(&tip)));
    assert_eq!(world.blamed(), []);
    assert_eq!(world.node.replica.chain().tip_count(), 1);
    let waiting: BTreeSet<TxId> = world.node.mempool(10).iter().map(|entry| entry.id).collect();
    assert_eq!(waiting.len(), 2, "{waiting:?}");
    // The messages are announced, because peers that were never on the fork may lack them.
    assert!(world.run(20_000, |world| world.announced == waiting));
}
