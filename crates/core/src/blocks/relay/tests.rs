//! Each message is asked from one peer at a time, and no peer can keep us from getting the messages
//! of others.

mod numbered;

use std::rc::Rc;

use super::{
    ANNOUNCEMENTS_MAX, OPEN_REQUESTS_PER_PEER_MAX, REFUSED_TXS_MAX, Relay, TX_IDS_PER_REQUEST_MAX,
};
use crate::blocks::mempool::Mempool;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::fixture::{self, ChainBuilder, Disk, sent};
use crate::p2p::peers::Peers;
use crate::rules::refusal::Refusal;
use crate::types::clock::{Height, Monotonic, Round};
use crate::types::hash::{BlockHash, Hash, TxId, hash};
use crate::types::message::{IDS_MAX, PeerMessage};
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::tx::Tx;

const SLOT_MS: u64 = 2_000;
const SHORT_SLOTS: (&str, &str) = ("slot_seconds = 180", "slot_seconds = 2");
const ANSWER_MS: u64 = 500;
const BATCH_MS: u64 = 20;
/// The time of round 5.
const START: u64 = 5 * 20 * SLOT_MS;

struct Fixture {
    builder: ChainBuilder,
    disk: Disk,
    peers: Peers,
    mempool: Mempool,
    relay: Relay,
}

impl Fixture {
    /// A relay with four connections, to the masternodes 2 to 5.
    fn new() -> Fixture {
        Fixture::on(fixture::busy_network(9, &[SHORT_SLOTS]))
    }

    fn on(network: Rc<Network>) -> Fixture {
        let builder = ChainBuilder::new(network);
        let (disk, mut peers) = (Disk::default(), builder.peers());
        for number in 2..=5 {
            let mut ctx = fixture::event_context(&builder.network, START, &disk);
            assert!(builder.connect(&mut peers, &mut ctx, u64::from(number), number, true));
        }
        Fixture { peers, disk, builder, mempool: Mempool::default(), relay: Relay::new(SLOT_MS) }
    }

    fn at(
        &mut self,
        ms: u64,
        act: impl FnOnce(&mut Relay, &mut EventContext, &mut Mempool, &mut Peers),
    ) -> Vec<(u64, PeerMessage)> {
        let mut ctx = fixture::event_context(&self.builder.network, START + ms, &self.disk);
        act(&mut self.relay, &mut ctx, &mut self.mempool, &mut self.peers);
        sent(&mut ctx).into_iter().map(|(peer, message)| (peer.0, message)).collect()
    }

    fn have(&mut self, ms: u64, from: u64, ids: &[TxId]) -> Vec<(u64, PeerMessage)> {
        self.at(ms, |relay, ctx, mempool, peers| {
            relay.on_announced(ctx, PeerId(from), ids, mempool, peers)
        })
    }

    /// A peer answers the oldest request with these messages. Returns what is asked next, or none
    /// if the answer was not accepted.
    fn answer(&mut self, ms: u64, from: u64, ids: &[TxId]) -> Option<Vec<(u64, PeerMessage)>> {
        let mut is_answer = false;
        let asked = self.at(ms, |relay, ctx, mempool, peers| {
            is_answer = relay.on_delivered(ctx, PeerId(from), ids, &[], peers);
            ids.iter().for_each(|id| relay.on_refused(id, Refusal::PoolFull));
            relay.tick(ctx, mempool, peers);
        });
        is_answer.then_some(asked)
    }

    fn disconnect(&mut self, ms: u64, peer: u64) -> Vec<(u64, PeerMessage)> {
        self.at(ms, |relay, ctx, mempool, peers| {
            peers.on_disconnected(ctx, PeerId(peer), crate::contract::event::Blame::None);
            relay.on_disconnected(ctx.now.mono, PeerId(peer));
            relay.tick(ctx, mempool, peers);
        })
    }

    fn tick(&mut self, ms: u64) -> Vec<(u64, PeerMessage)> {
        self.at(ms, |relay, ctx, mempool, peers| relay.tick(ctx, mempool, peers))
    }

    fn tx(&self, number: u8) -> Tx {
        self.builder.heartbeat(&fixture::key(number), Round(5), 1)
    }

    /// Takes a valid message into the mempool, as the node does.
    fn take(&mut self, ms: u64, tx: &Tx, from: Option<u64>) {
        let wall = fixture::event_context(&self.builder.network, START + ms, &self.disk).now.wall;
        let (id, rules) = (tx.id(), self.builder.rules());
        let taken = self.mempool.accept(id, tx.clone(), wall, &self.builder.state(), &rules);
        taken.expect("it is valid");
        self.relay.on_accepted(Monotonic(START + ms), id);
        if let Some(peer) = from {
            self.relay.on_accepted_from(id, tx, PeerId(peer));
        }
    }
}

fn id(number: u32) -> TxId {
    TxId(hash("id", &[&number.to_be_bytes()]))
}

fn want(peer: u64, ids: &[TxId]) -> (u64, PeerMessage) {
    (peer, PeerMessage::Want(ids.to_vec()))
}

#[test]
fn message_is_asked_from_one_peer_at_a_time_until_nobody_is_left() {
    let mut test = Fixture::new();
    assert_eq!(test.have(0, 2, &[id(1)]), [want(2, &[id(1)])]);
    assert_eq!(test.have(1, 3, &[id(1)]), []);
    assert_eq!(test.have(2, 4, &[id(1)]), []);
    assert_eq!(test.tick(ANSWER_MS - 1), []);
    assert_eq!(test.tick(ANSWER_MS), [want(3, &[id(1)])]);
    assert_eq!(test.tick(2 * ANSWER_MS), [want(4, &[id(1)])]);
    assert_eq!(test.tick(3 * ANSWER_MS), []);
    assert_eq!(test.relay.tx_fetcher.tx_and_announcement_counts(), (0, 0));
    assert_eq!(test.relay.due(), None, "nothing is left to wait for");
}

#[test]
fn timer_stops_when_the_last_body_is_here() {
    let mut test = Fixture::new();
    let tx = test.tx(2);
    test.have(0, 2, &[tx.id()]);
    test.take(10, &tx, Some(2));
    test.tick(10 + BATCH_MS);
    test.tick(ANSWER_MS);
    assert_eq!(test.relay.due(), None);
    assert_eq!(test.have(600, 3, &[tx.id()]), [], "it is held");
}

#[test]
fn another_holder_is_asked_at_once_when_a_peer_disconnects() {
    let mut test = Fixture::new();
    test.have(0, 2, &[id(1)]);
    test.have(1, 3, &[id(1)]);
    assert_eq!(test.disconnect(2, 2), [want(3, &[id(1)])]);
}

#[test]
fn another_holder_is_asked_at_once_after_an_answer_without_the_message() {
    let mut test = Fixture::new();
    test.have(0, 2, &[id(1), id(2)]);
    test.have(1, 3, &[id(1), id(2)]);
    assert_eq!(test.answer(2, 2, &[id(2)]), Some(vec![want(3, &[id(1)])]));
}

#[test]
fn peer_is_asked_for_more_as_it_answers() {
    let mut test = Fixture::new();
    let all: Vec<TxId> = (0..1_000).map(id).collect();
    let mut asked = Vec::new();
    for part in all.chunks(IDS_MAX) {
        asked.extend(test.have(0, 2, part));
    }
    assert_eq!(asked.len(), OPEN_REQUESTS_PER_PEER_MAX, "it owes no more answers at once");
    let mut delivered = 0;
    while let Some((2, PeerMessage::Want(ids))) = (!asked.is_empty()).then(|| asked.remove(0)) {
        assert!(ids.len() <= TX_IDS_PER_REQUEST_MAX);
        delivered += ids.len();
        asked.extend(test.answer(1, 2, &ids).expect("it was asked"));
    }
    assert_eq!(delivered, all.len(), "without waiting for any timer");
    assert_eq!(test.relay.tx_fetcher.tx_and_announcement_counts(), (0, 0));
}

#[test]
fn messages_that_nobody_asked_for_are_reported() {
    let mut test = Fixture::new();
    assert_eq!(test.answer(0, 2, &[]), None);
    test.have(0, 2, &[id(1)]);
    assert_eq!(test.answer(0, 2, &[id(1)]), Some(vec![]));
    assert_eq!(test.answer(0, 2, &[id(1)]), None, "once is enough");
    test.have(0, 2, &[id(2)]);
    assert_eq!(test.answer(0, 2, &[id(3)]), None, "something else");

    test.have(0, 3, &[id(2)]);
    assert_eq!(test.disconnect(1, 2), [want(3, &[id(2)])], "the request is not forgotten");
}

#[test]
fn made_up_announcements_displace_only_those_of_their_sender() {
    let mut test = Fixture::new();
    // The peer with the most announcements loses one, also when two flood the table together.
    let count = u32::try_from(ANNOUNCEMENTS_MAX).expect("small");
    for part in (1..count).map(id).collect::<Vec<_>>().chunks(IDS_MAX) {
        for flooder in [2, 3] {
            test.have(0, flooder, part);
        }
    }
    assert_eq!(test.relay.tx_fetcher.tx_and_announcement_counts().1, ANNOUNCEMENTS_MAX);
    let honest: Vec<TxId> = (1..=64).map(|number| id(count + number)).collect();
    let asked = test.have(1, 4, &honest);
    assert_eq!(asked.len(), honest.len() / TX_IDS_PER_REQUEST_MAX);
    assert_eq!(test.relay.tx_fetcher.tx_and_announcement_counts().1, ANNOUNCEMENTS_MAX);
    // They are late: what they announced is forgotten, and nothing more of them is stored until
    // they answer.
    test.tick(ANSWER_MS);
    assert_eq!(
        test.relay.tx_fetcher.tx_and_announcement_counts(),
        (64, 64),
        "those of the honest one have a moment left"
    );
    assert_eq!(test.have(ANSWER_MS, 2, &[id(0)]), []);
    assert_eq!(test.relay.tx_fetcher.tx_and_announcement_counts(), (64, 64));
    assert_eq!(test.answer(ANSWER_MS, 2, &[]), Some(vec![]));
    assert_eq!(test.have(ANSWER_MS, 2, &[id(0)]), [want(2, &[id(0)])]);
}

#[test]
fn whoever_delivers_is_asked_before_those_who_only_announce() {
    let mut test = Fixture::new();
    test.have(0, 5, &[id(1)]);
    test.answer(0, 5, &[id(1)]);
    test.relay.tx_fetcher.credit_valid_delivery(PeerId(5));
    // Three announce a message before it can have come to them, and then again and again.
    for announcer in [2, 3, 4, 5, 2, 3, 4] {
        test.have(1, announcer, &[id(2)]);
    }
    assert_eq!(test.tick(1 + ANSWER_MS), [want(5, &[id(2)])]);
}

#[test]
fn peer_can_delay_a_message_once_however_much_it_delivers_otherwise() {
    let mut test = Fixture::new();
    for announcer in [2, 3, 5] {
        test.have(0, announcer, &[id(1)]);
    }
    let credit = |test: &mut Fixture| {
        for peer in [2, 3].repeat(100) {
            test.relay.tx_fetcher.credit_valid_delivery(PeerId(peer));
        }
    };
    credit(&mut test);
    assert_eq!(test.tick(ANSWER_MS), [want(3, &[id(1)])]);
    assert_eq!(test.have(ANSWER_MS + 1, 2, &[id(1)]), []);
    credit(&mut test);
    assert_eq!(test.tick(2 * ANSWER_MS), [want(5, &[id(1)])]);
}

#[test]
fn refused_message_is_not_asked_for_again_unless_it_may_become_valid() {
    let mut test = Fixture::new();
    test.have(0, 2, &[id(1), id(2)]);
    test.relay.on_refused(&id(1), Refusal::KeyHeld);
    test.relay.on_refused(&id(2), Refusal::PoolFull);
    assert_eq!(test.have(1, 3, &[id(1), id(2)]), [want(3, &[id(2)])]);
    for number in 0..2 * u32::try_from(REFUSED_TXS_MAX).expect("small") {
        test.relay.on_refused(&id(number / 2), Refusal::Expired);
    }
    assert_eq!(test.relay.refused.len(), REFUSED_TXS_MAX);
}

#[test]
fn announcements_are_sent_together_and_not_to_peers_that_have_the_message() {
    let mut test = Fixture::new();
    let (one, two) = (test.tx(2), test.tx(3));
    test.take(0, &one, Some(2));
    test.take(5, &two, Some(3));
    assert_eq!(test.tick(BATCH_MS - 1), []);
    let mut told = test.tick(BATCH_MS);
    told.sort_by_key(|(peer, _)| *peer);
    let both = PeerMessage::Have(vec![one.id(), two.id()]);
    let expected = [
        (2, PeerMessage::Have(vec![two.id()])),
        (3, PeerMessage::Have(vec![one.id()])),
        (4, both.clone()),
        (5, both),
    ];
    assert_eq!(told, expected);
    let answered = test.at(30, |relay, ctx, mempool, _| {
        relay.serve_txs(ctx, PeerId(4), &[one.id(), id(7)], mempool);
    });
    assert_eq!(answered, [(4, PeerMessage::Messages(vec![one.clone()]))], "what it holds of it");
}

#[test]
fn announced_block_is_completed_from_the_mempool_or_left_to_sync() {
    let mut test = Fixture::new();
    let (mut one, mut two) = (test.tx(2), test.tx(3));
    // The ids of a block ascend.
    if one.id() > two.id() {
        std::mem::swap(&mut one, &mut two);
    }
    test.take(0, &one, None);
    let point = Point { height: Height(1), hash: BlockHash(Hash([1; 32])) };
    let ids = vec![one.id(), two.id()];
    let whole = vec![one.clone()];
    let announce = |test: &mut Fixture, ms, ids: Vec<TxId>| {
        let mut found = None;
        let asked = test.at(ms, |relay, ctx, mempool, peers| {
            found = relay.on_block_announced(ctx, PeerId(2), point, ids, mempool, peers);
        });
        (found, asked)
    };
    assert_eq!(announce(&mut test, 1, vec![one.id()]), (Some(whole), vec![]));
    assert_eq!(announce(&mut test, 2, ids.clone()), (None, vec![want(2, &[two.id()])]));
    assert!(test.relay.is_pending(&point.hash));
    assert_eq!(test.relay.take_completed(&test.mempool), []);
    test.take(100, &two, Some(2));
    assert_eq!(test.relay.take_completed(&test.mempool), [(point, vec![one, two.clone()])]);
    assert!(!test.relay.has_pending_blocks());
    test.mempool.remove(&two.id());
    // The mempool holds another message of the same sender for the same key, and the block has this
    // one all the same.
    announce(&mut test, 200, ids.clone());
    test.relay.keep_for_pending_blocks(two.id(), &two);
    test.relay.on_refused(&two.id(), Refusal::KeyHeld);
    assert_eq!(test.relay.take_completed(&test.mempool).len(), 1);
    announce(&mut test, 1_000, ids);
    test.tick(1_000 + 2 * ANSWER_MS - 1);
    assert!(test.relay.is_pending(&point.hash));
    test.tick(1_000 + 2 * ANSWER_MS);
    assert!(!test.relay.is_pending(&point.hash), "sync takes over");
}
