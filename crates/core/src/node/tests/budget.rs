//! However much peers send at once, one event verifies a bounded number of signatures
//! (`docs/protocol.md` §11).

use std::collections::BTreeSet;

use super::*;
use crate::contract::event_context::SIGNATURES_PER_EVENT_MAX;
use crate::fixture::ChainBuilder;
use crate::node::hostile::open;
use crate::types::evidence::Evidence;
use crate::types::hash::TxId;
use crate::types::message::ByeReason;
use crate::types::tx::{Body, Tx};

/// The round in which the node runs. It leaves enough earlier rounds to make many different pieces
/// of evidence.
const ROUND: u64 = 30;
const PEER: PeerId = PeerId(9);

/// A masternode with an empty signature cache, connected to one peer that the test plays.
struct Fixture {
    builder: ChainBuilder,
    node: Node,
    disk: Disk,
    now_ms: u64,
    /// The most signatures that one event has verified.
    most: u64,
    sent: Vec<PeerMessage>,
    closed: Option<ByeReason>,
}

impl Fixture {
    fn new() -> Fixture {
        let builder = ChainBuilder::new(network(4));
        let disk = Disk::default();
        let now_ms = ROUND * 6 * SLOT_MS + 10;
        let node = open(&builder, &disk, now(&builder, now_ms));
        let mut test =
            Fixture { builder, node, disk, now_ms, most: 0, sent: Vec::new(), closed: None };
        let (endpoint, channel) = (fixture::endpoint(2), Hash([9; 32]));
        test.handle(Input::Connected { peer: PEER, endpoint, dialled: false, channel });
        let hello = test.builder.hello(&fixture::key(2), channel, false);
        test.say(PeerMessage::Hello(hello));
        test
    }

    fn say(&mut self, message: PeerMessage) {
        let bytes = u32::try_from(message.to_frame().len()).expect("short");
        self.handle(Input::Received { peer: PEER, message: Rc::new(message), bytes });
    }

    fn handle(&mut self, event: Input) {
        let before = self.node.replica.verifier.checks();
        let outputs =
            self.node.step(now(&self.builder, self.now_ms), event, Vec::new(), &self.disk);
        self.most = self.most.max(self.node.replica.verifier.checks() - before);
        for output in outputs {
            match output {
                Output::Persist(batch) => self.disk.write(batch),
                Output::Send { message, .. } => self.sent.push((*message).clone()),
                Output::Close { reason, .. } => self.closed = Some(reason),
                Output::Guard(_)
                | Output::Dial { .. }
                | Output::DialMember { .. }
                | Output::Punch { .. }
                | Output::OpenRelay { .. }
                | Output::DialRelay { .. }
                | Output::Resolve { .. }
                | Output::Reply { .. }
                | Output::Note(_)
                | Output::Stop(_)
                | Output::Append(_)
                | Output::Flush
                | Output::Intake => {}
            }
        }
    }

    /// Evidence that founder 3 or 4 has forged twice in one of the last rounds.
    fn evidence(&self, number: u64) -> Tx {
        let (round, offender) =
            (Round(ROUND - number / 2), if number.is_multiple_of(2) { 3 } else { 4 });
        let header = |later| {
            let mut header = self.builder.header(round);
            header.timestamp = header.timestamp.plus(later);
            header.forger = fixture::key(offender).public();
            header.sign(&fixture::key(offender), &self.builder.network, &self.builder.verifier)
        };
        let evidence = Evidence::of_blocks(&header(1), &header(2)).expect("they differ");
        let body = Body::Equivocation(Box::new(evidence));
        let (network, verifier) = (&self.builder.network, &self.builder.verifier);
        Tx::sign(Round(ROUND), body, &fixture::key(2), network, verifier)
    }
}

fn now(builder: &ChainBuilder, ms: u64) -> Now {
    let wall = Timestamp(builder.network.clock.origin.0 + ms);
    Now { wall, mono: Monotonic(ms), synchronised: true }
}

#[test]
fn messages_with_many_signatures_are_taken_in_over_several_events() {
    let mut test = Fixture::new();
    let all: Vec<Tx> = (0..46).map(|number| test.evidence(number)).collect();
    test.say(PeerMessage::Have(all.iter().map(Tx::id).collect()));
    let mut answered = 0;
    for _ in 0..200 {
        let wanted: Vec<PeerMessage> = std::mem::take(&mut test.sent);
        for message in wanted {
            let PeerMessage::Want(ids) = message else { continue };
            let ids: BTreeSet<TxId> = ids.into_iter().collect();
            let list = all.iter().filter(|tx| ids.contains(&tx.id())).cloned().collect();
            test.say(PeerMessage::Messages(list));
            answered += 1;
        }
        test.now_ms += 50;
        test.handle(Input::Wake);
    }
    println!("{answered} answers, at most {} signatures in an event", test.most);
    assert_eq!(test.closed, None);
    let held =
        all.iter().filter(|tx| test.node.replica.blocks.mempool().contains(&tx.id())).count();
    assert_eq!(held, all.len());
    assert!(test.most <= SIGNATURES_PER_EVENT_MAX as u64, "{}", test.most);
}

/// Each variant of the heartbeat has a different commitment and a valid signature, but a block can
/// take only one.
#[test]
fn masternode_that_delivers_endless_variants_of_its_heartbeat_is_closed() {
    let mut test = Fixture::new();
    let variant = |number: u64| {
        let commitment = hash("variant", &[&number.to_be_bytes()]);
        let body = Body::Heartbeat { version: 1, commitment, seal_tag: 1 };
        let (network, verifier) = (&test.builder.network, &test.builder.verifier);
        Tx::sign(Round(ROUND), body, &fixture::key(2), network, verifier)
    };
    let all: Vec<Tx> = (0..8_000).map(variant).collect();
    for some in all.chunks(32) {
        test.say(PeerMessage::Have(some.iter().map(Tx::id).collect()));
        if test.closed.is_none() {
            test.say(PeerMessage::Messages(some.to_vec()));
        }
    }
    assert_eq!(test.closed, Some(ByeReason::Budget));
}

/// Each request names one large message as often as it may, so 2 KB of request cause 45 KB of
/// answer.
#[test]
fn masternode_that_asks_for_much_more_than_it_sends_is_closed() {
    let mut test = Fixture::new();
    let evidence = test.evidence(0);
    test.say(PeerMessage::Have(vec![evidence.id()]));
    test.say(PeerMessage::Messages(vec![evidence.clone()]));
    assert!(test.node.replica.blocks.mempool().contains(&evidence.id()));
    test.sent.clear();
    let asked = (0..2_000).take_while(|_| {
        test.say(PeerMessage::Want(vec![evidence.id(); 64]));
        test.closed.is_none()
    });
    let asked = asked.count();
    assert_eq!(test.closed, Some(ByeReason::Budget));
    let bytes: usize = test.sent.iter().map(|message| message.to_frame().len()).sum();
    println!("{bytes} bytes for {asked} questions");
}
