//! How often unreliable peers are drawn, and what makes them so.

use super::{ClosedPeer, FAILURE_SCORE_MAX, SCORED_PEERS_MAX};
use crate::contract::event::{Blame, PeerId};
use crate::fixture::{self, ChainBuilder, Disk};
use crate::p2p::peers::Peers;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;

/// A node's connections, in which the peers numbered up to 9 are masternodes.
struct Fixture {
    builder: ChainBuilder,
    disk: Disk,
    peers: Peers,
    last: u64,
}

impl Fixture {
    fn new() -> Fixture {
        let builder = ChainBuilder::new(fixture::network(9, &[]));
        Fixture { peers: builder.peers(), builder, disk: Disk::default(), last: 0 }
    }

    fn connect(&mut self, number: u8) -> PeerId {
        let mut ctx = fixture::event_context(&self.builder.network, 0, &self.disk);
        self.last += 1;
        assert!(self.builder.connect(&mut self.peers, &mut ctx, self.last, number, false));
        self.gone(false);
        PeerId(self.last)
    }

    fn gone(&mut self, owes: bool) {
        let gone: Vec<ClosedPeer> = self.peers.take_closed();
        gone.iter().for_each(|gone| self.peers.left(gone, owes));
    }

    fn hang_up(&mut self, peer: PeerId, owes: bool) {
        let mut ctx = fixture::event_context(&self.builder.network, 0, &self.disk);
        self.peers.on_disconnected(&mut ctx, peer, Blame::None);
        self.gone(owes);
    }

    fn failure_score(&self, peer: PeerId) -> u16 {
        self.peers.failure_score(self.peers.get(peer).expect("connected"))
    }

    /// How often each of two peers is chosen in a thousand draws.
    fn draws(&mut self, one: PeerId, other: PeerId) -> usize {
        (0..1_000).filter(|_| self.peers.draw_by_reliability(&[one, other]) == Some(one)).count()
    }
}

#[test]
fn masternode_that_hangs_up_with_a_question_open_is_as_unreliable_when_it_comes_back() {
    let mut test = Fixture::new();
    let (mut peer, other) = (test.connect(2), test.connect(3));
    assert!((400..600).contains(&test.draws(peer, other)));
    let mut scores = Vec::new();
    for _ in 0..5 {
        test.hang_up(peer, true);
        peer = test.connect(2);
        scores.push(test.failure_score(peer));
    }
    assert_eq!(scores, [15, 45, 105, 225, FAILURE_SCORE_MAX]);
    assert!(test.draws(peer, other) < 20);
    test.hang_up(peer, false);
    peer = test.connect(2);
    assert_eq!(test.failure_score(peer), FAILURE_SCORE_MAX, "time away changes nothing");
    let answers = (0..).take_while(|_| {
        test.peers.rate(peer, true, 1_000, 4_000);
        test.failure_score(peer) > 0
    });
    assert_eq!(answers.count(), 29, "useful answers do");
}

#[test]
fn connection_that_we_end_for_another_dial_list_is_nobodys_fault() {
    let mut test = Fixture::new();
    for (reason, failure_score) in [(ByeReason::Rotation, 0), (ByeReason::Timeout, 15)] {
        let peer = test.connect(2);
        let mut ctx = fixture::event_context(&test.builder.network, 0, &test.disk);
        test.peers.close(&mut ctx, peer, reason);
        test.gone(true);
        let peer = test.connect(2);
        assert_eq!(test.failure_score(peer), failure_score, "{reason}");
    }
}

#[test]
fn stranger_is_never_drawn_more_often_than_a_masternode_and_wins_nothing_with_a_new_key() {
    let mut test = Fixture::new();
    let (member, stranger) = (test.connect(2), test.connect(20));
    assert!(test.draws(stranger, member) < 20);
    assert_eq!(
        test.peers.draw_by_reliability(&[stranger]),
        Some(stranger),
        "where nobody else has the answer"
    );
    (0..100).for_each(|_| test.peers.rate(stranger, true, 1_000, 4_000));
    assert_eq!(test.failure_score(stranger), 0, "it can earn trust");
    test.hang_up(stranger, true);
    let stranger = test.connect(20);
    assert_eq!(test.failure_score(stranger), FAILURE_SCORE_MAX, "which ends with the connection");
    (0..100).for_each(|_| test.peers.failed(member));
    assert_eq!(test.failure_score(member), FAILURE_SCORE_MAX);
    assert_eq!(test.peers.reliability.failure_scores.len(), 1, "nothing is kept of strangers");
}

#[test]
fn full_score_table_evicts_the_most_reliable_peer() {
    let mut test = Fixture::new();
    let reliability = &mut test.peers.reliability;
    for number in 0..=SCORED_PEERS_MAX {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&(number as u64).to_be_bytes());
        reliability.set(PublicKey(bytes), if number == 7 { 1 } else { 15 });
    }
    assert_eq!(reliability.failure_scores.len(), SCORED_PEERS_MAX);
    assert!(reliability.failure_scores.values().all(|failure_score| *failure_score == 15));
}

#[test]
fn slow_or_partial_answer_counts_as_a_failure() {
    for (whole, took_ms, failure_score) in [(true, 1_000, 0), (true, 1_001, 15), (false, 0, 15)] {
        let mut test = Fixture::new();
        let peer = test.connect(2);
        test.peers.rate(peer, whole, took_ms, 4_000);
        assert_eq!(test.failure_score(peer), failure_score, "{whole}, {took_ms}");
    }
}
