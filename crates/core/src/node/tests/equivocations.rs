//! Tests with a member that signs twice. Three nodes are connected in a line, and the offender, a
//! fourth founder, talks to the middle one. All must learn of the offence, and none may be held up
//! by it.

use super::*;
use crate::contract::discovery::DialError;
use crate::contract::status::Status;
use crate::contract::tables::Overlay;
use crate::fixture::ChainBuilder;
use crate::types::block::messages_root;
use crate::types::clock::SealIndex;
use crate::types::evidence::OffenceKind;
use crate::types::hash::TxId;
use crate::types::header::{Header, SignedHeader};
use crate::types::message::PeerMessage;
use crate::types::seal::Vote;
use crate::types::watch::{LifeSign, WatchMessage};

const OFFENDER: u8 = 4;
const MIDDLE: usize = 1;
const END: usize = 2;
/// The offender's connection.
const STRANGER: PeerId = PeerId(9);

struct Line {
    network: Rc<Network>,
    verifier: Verifier,
    nodes: Vec<Node>,
    disks: Vec<Disk>,
    now_ms: u64,
    /// The messages that the middle node has sent to the end node.
    sent: Vec<PeerMessage>,
}

impl Line {
    fn new() -> Line {
        let network = network(4);
        let (nodes, disks) = (Vec::new(), vec![Disk::default(); 3]);
        let (verifier, now_ms) = (Verifier::default(), network.clock.origin.0);
        let mut line = Line { network, verifier, nodes, disks, now_ms, sent: Vec::new() };
        for number in 1..=3 {
            let seed = hash("line", &[&[number]]);
            let mut setup = fixture::setup(&line.network, number, seed, &line.disks[0]);
            (setup.verifier, setup.listen) = (line.verifier.clone(), fixture::LOOPBACK);
            let disk = &line.disks[0];
            line.nodes.push(Node::open(setup, line.now(), disk).expect("the disk is empty"));
        }
        line.run(500);
        line.connect_offender(MIDDLE);
        line
    }

    fn connect_offender(&mut self, index: usize) {
        let (endpoint, channel) = (fixture::endpoint(OFFENDER), Hash([9; 32]));
        let connected = Input::Connected { peer: STRANGER, endpoint, dialled: false, channel };
        self.deliver(index, connected);
        let hello =
            ChainBuilder::new(self.network.clone()).hello(&fixture::key(OFFENDER), channel, false);
        self.say_to(index, PeerMessage::Hello(hello));
    }

    /// Runs until a slot of the offender has begun, and returns `count` different blocks for it,
    /// the best first.
    fn blocks_of_offender(&mut self, count: u64) -> Vec<SignedHeader> {
        let offender = self.network.address_of(&fixture::key(OFFENDER).public());
        let slots = (0..3).flat_map(|round| (1..5).map(move |slot| (Round(round), Slot(slot))));
        let plan = |round| self.nodes[MIDDLE].replica.chain().plan(round);
        let mut its = slots.filter(|(round, slot)| plan(*round).juror(*slot) == Some(&offender));
        let (round, slot) = its.next().expect("a fourth of the tickets are its");
        let start = self.network.clock.start_of(round, slot).0;
        self.run(start + 100 - self.now_ms);
        let builder = ChainBuilder::new(self.network.clone());
        let chain = self.nodes[MIDDLE].replica.chain();
        let block = |ms| builder.block(chain.tip(), chain.state(), (round, slot), Vec::new(), ms);
        let mut headers: Vec<SignedHeader> = (1..=count).map(|ms| block(ms).header).collect();
        headers.sort_by_key(SignedHeader::hash);
        headers
    }

    fn now(&self) -> Now {
        let mono = Monotonic(self.now_ms + 100_000 - self.network.clock.origin.0);
        Now { wall: Timestamp(self.now_ms), mono, synchronised: true }
    }

    /// Delivers a message from the offender to the middle node.
    fn say(&mut self, message: PeerMessage) {
        self.say_to(MIDDLE, message);
    }

    fn say_to(&mut self, index: usize, message: PeerMessage) {
        let bytes = u32::try_from(message.to_frame().len()).expect("short");
        let message = Rc::new(message);
        self.deliver(index, Input::Received { peer: STRANGER, message, bytes });
    }

    fn deliver(&mut self, index: usize, event: Input) {
        let mut events = VecDeque::from([(index, event)]);
        while let Some((index, event)) = events.pop_front() {
            let now = self.now();
            for output in self.nodes[index].step(now, event, Vec::new(), &self.disks[index]) {
                events.extend(self.perform(index, output));
            }
        }
    }

    /// Carries out a node's output, and returns the resulting events. A neighbour's peer id is its
    /// index plus one.
    fn perform(&mut self, index: usize, output: Output) -> Vec<(usize, Input)> {
        let name = |index: usize| PeerId(index as u64 + 1);
        match output {
            Output::Guard(record) => {
                let admitted = self.disks[index].signed.admit(record);
                self.disks[index].signed = admitted.expect("nothing is signed twice");
            }
            Output::Persist(batch) => self.disks[index].write(batch),
            Output::Send { peers, message } => {
                let bytes = u32::try_from(message.to_frame().len()).expect("short");
                let near = (0..3).filter(|other| peers.contains(&name(*other)));
                if index == MIDDLE && peers.contains(&name(END)) {
                    self.sent.push((*message).clone());
                }
                let event = |message| Input::Received { peer: name(index), message, bytes };
                return near.map(|other| (other, event(message.clone()))).collect();
            }
            Output::Dial { endpoint } | Output::DialMember { endpoint } => {
                let right = u8::try_from(index + 2).expect("few");
                if index == END || endpoint != fixture::endpoint(right) {
                    return vec![(index, Input::DialFailed { endpoint, why: DialError::Refused })];
                }
                let channel = Hash([right; 32]);
                let far = fixture::endpoint(right - 1);
                let connected = |peer, endpoint, dialled| Input::Connected {
                    peer: name(peer),
                    endpoint,
                    dialled,
                    channel,
                };
                return vec![
                    (index, connected(index + 1, endpoint, true)),
                    (index + 1, connected(index, far, false)),
                ];
            }
            // The offender answers no ping, so its connection may be closed.
            Output::Close { peer: STRANGER, .. } => {}
            Output::Close { .. } | Output::Stop(_) => panic!("no reason to close: {output:?}"),
            Output::Resolve { .. } | Output::Reply { .. } | Output::Note(_) => {}
            Output::Punch { .. }
            | Output::OpenRelay { .. }
            | Output::DialRelay { .. }
            | Output::Append(_)
            | Output::Flush
            | Output::Intake => {}
        }
        Vec::new()
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.now_ms += 100;
            for index in 0..self.nodes.len() {
                self.deliver(index, Input::Wake);
            }
        }
    }

    fn status(&self, index: usize) -> Status {
        self.nodes[index].status(self.now())
    }

    /// The offences that a node shows, and whether its chain holds them.
    fn evidence(&self, index: usize) -> Vec<(OffenceKind, bool)> {
        let evidence = self.status(index).evidence;
        let offender = self.network.address_of(&fixture::key(OFFENDER).public()).to_string();
        assert!(evidence.iter().all(|it| it.offender == offender));
        evidence.into_iter().map(|it| (it.kind, it.in_chain)).collect()
    }

    /// Asserts that all nodes have the evidence now, and that within three rounds it is in the
    /// chain and a penalty is sealed.
    fn ends_in_a_penalty(&mut self, kind: OffenceKind) {
        for index in [0, MIDDLE, END] {
            assert_eq!(self.evidence(index), [(kind, false)], "node {index}");
        }
        self.run(3 * 6 * SLOT_MS);
        let address = self.network.address_of(&fixture::key(OFFENDER).public());
        for index in [0, MIDDLE, END] {
            assert_eq!(self.evidence(index), [(kind, true)], "node {index}");
            let sealed = self.nodes[index].replica.chain().sealed();
            assert!(sealed.seal.index > SealIndex::GENESIS, "three of four are enough");
            assert!(sealed.state.penalties.iter().any(|it| it.address == address));
            assert_eq!(self.status(index).tip, self.status(0).tip);
            assert_eq!(self.status(index).duties.missed, 0, "node {index}");
        }
    }
}

/// The message that announces an empty block.
fn announcement(header: &SignedHeader) -> PeerMessage {
    PeerMessage::NewBlock { header: header.clone(), ids: Vec::new() }
}

#[test]
fn both_votes_of_an_equivocation_reach_a_node_that_saw_neither() {
    let mut line = Line::new();
    line.run(2 * SLOT_MS);
    let vote = |byte: u8| {
        let value = Some(Hash([byte; 32]));
        let position = (SealIndex(1), 0, Step::Prepare);
        Vote::sign(position, value, &fixture::key(OFFENDER), &line.network, &line.verifier)
    };
    let (first, second) = (vote(1), vote(2));
    line.say(PeerMessage::Vote(first));
    assert!(line.evidence(MIDDLE).is_empty());
    line.say(PeerMessage::Vote(second));
    let told = line.sent.len();
    line.say(PeerMessage::Vote(second));
    line.say(PeerMessage::Vote(first));
    assert_eq!(line.sent.len(), told, "once");
    line.ends_in_a_penalty(OffenceKind::Votes { index: SealIndex(1) });
}

#[test]
fn second_block_of_a_slot_reaches_a_node_that_saw_only_the_first() {
    let mut line = Line::new();
    let blocks = line.blocks_of_offender(2);
    let (tip, round) = (blocks[0].point(), blocks[0].header.round);
    let shown: Vec<PeerMessage> = blocks.iter().map(announcement).collect();
    line.say(shown[0].clone());
    assert!(line.evidence(MIDDLE).is_empty());
    assert_eq!(line.status(END).tip, line.status(MIDDLE).tip);
    line.say(shown[1].clone());
    let told = |line: &Line| line.sent.iter().filter(|it| **it == shown[1]).count();
    assert_eq!(told(&line), 1);
    line.say(shown[1].clone());
    assert_eq!(told(&line), 1, "once");
    let seen = line.nodes[END].replica.peers.peer_mut(PeerId(2)).and_then(|peer| peer.tip);
    assert_eq!(seen.map(|seen| seen.point), Some(tip), "the other one is not the middle's tip");
    line.ends_in_a_penalty(OffenceKind::Blocks { round });
}

/// The outer nodes get two headers whose messages never come. So they have no room for the real
/// block of that slot, which the middle node follows.
#[test]
fn juror_cannot_stop_the_network_by_giving_nodes_different_blocks_for_its_slot() {
    let mut line = Line::new();
    let real = line.blocks_of_offender(1).remove(0);
    for end in [0, END] {
        line.connect_offender(end);
        for byte in [1, 2] {
            let ids = vec![TxId(Hash([byte; 32]))];
            let header = Header { messages_root: messages_root(&ids), ..real.header.clone() };
            let header = header.sign(&fixture::key(OFFENDER), &line.network, &line.verifier);
            line.say_to(end, PeerMessage::NewBlock { header, ids });
        }
    }
    line.say(announcement(&real));
    let is_followed = |index| line.status(index).tip.point == real.point();
    assert_eq!([0, MIDDLE, END].map(is_followed), [false, true, false]);
    line.ends_in_a_penalty(OffenceKind::Blocks { round: real.header.round });
}

/// If surplus blocks were stored, a juror could fill a disk with blocks for one slot.
#[test]
fn surplus_block_is_not_stored_just_because_sync_has_taken_its_header() {
    let mut line = Line::new();
    let blocks = line.blocks_of_offender(3);
    blocks[..2].iter().for_each(|header| line.say(announcement(header)));
    let (now, db) = (line.now(), Overlay::new(&line.disks[MIDDLE]));
    line.nodes[MIDDLE].replica.blocks.chain_mut().add_header(
        now,
        Rc::new(blocks[2].clone()),
        true,
        &db,
    );
    line.say(announcement(&blocks[2]));
    let stored =
        |it: &SignedHeader| Some(line.nodes[MIDDLE].replica.chain().entry(&it.hash())?.stored);
    assert_eq!(blocks.iter().map(stored).collect::<Vec<_>>(), [true, true, false].map(Some));
}

/// A member that keeps sending new life signs must not make honest nodes disconnect each other for
/// flooding.
#[test]
fn few_of_many_backdated_life_signs_are_passed_on() {
    let mut line = Line::new();
    let before = line.sent.len();
    for second in 1..=100 {
        let identity = (&fixture::key(OFFENDER), &*line.network, &line.verifier);
        let sign = LifeSign::sign(identity, Timestamp(second * 1_000), false, second % 2 == 1);
        line.say(PeerMessage::Watch(Box::new(WatchMessage::LifeSign(sign))));
    }
    let passed_on = line.sent[before..].iter().filter(|it| matches!(it, PeerMessage::Watch(_)));
    assert_eq!(passed_on.count(), 1 + 12, "the first one answers the search for it");
}
