//! On a coin's network, heartbeats are announced and asked for by number.

use std::rc::Rc;
use std::slice::from_ref;

use super::{ANSWER_MS, BATCH_MS, Fixture, SHORT_SLOTS, START};
use crate::blocks::mempool::Mempool;
use crate::blocks::relay::Relay;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::fixture;
use crate::p2p::peers::Peers;
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Round, SealIndex, Slot};
use crate::types::message::compact::{CompactMessage, Positions, Series, VotersTag};
use crate::types::message::{PeerMessage, Tip};
use crate::types::tx::{Subject, Tx};

impl Fixture {
    /// The peers 2 to 4 have our seal, and 5 has another one.
    fn of_coin() -> Fixture {
        let mut test = Fixture::on(fixture::coin_network(9, &[SHORT_SLOTS]));
        let ours = test.builder.anchor.checkpoint;
        let voters = Rc::new(Electorate::new(&test.builder.anchor.state.voters));
        test.relay.numbering.follow(&ours, &voters);

        for peer in 2..=4 {
            test.peers.set_tip(PeerId(peer), tip_at(&ours));
        }
        test.peers.set_tip(PeerId(5), tip_at(&fixture::checkpoint(SealIndex(1), 1)));
        test
    }

    /// The number of a heartbeat.
    fn number(&self, tx: &Tx) -> (Series, Positions) {
        let anchor = &self.builder.anchor;
        let voters = VotersTag::of(&anchor.checkpoint.voters);
        let position = Electorate::new(&anchor.state.voters).position(&tx.sender).unwrap();
        let series = Series { voters, round: tx.round, subject: Subject::Heartbeat };
        (series, Positions::new(vec![position]))
    }

    fn request_for(&self, peer: u64, tx: &Tx) -> Vec<(PeerId, CompactMessage)> {
        let (series, positions) = self.number(tx);
        vec![(PeerId(peer), CompactMessage::Want(series, positions))]
    }

    /// Runs one event and a tick, and returns the compact messages that were sent.
    fn compact_at(
        &mut self,
        ms: u64,
        act: impl FnOnce(&mut Relay, &mut EventContext, &Mempool, &mut Peers),
    ) -> Vec<(PeerId, CompactMessage)> {
        let mut ctx = fixture::event_context(&self.builder.network, START + ms, &self.disk);
        act(&mut self.relay, &mut ctx, &self.mempool, &mut self.peers);
        self.relay.tick(&mut ctx, &self.mempool, &mut self.peers);
        fixture::sent_compact(&mut ctx)
    }

    fn have_number(&mut self, from: u64, tx: &Tx) -> Vec<(PeerId, CompactMessage)> {
        let (series, positions) = self.number(tx);
        self.compact_at(0, |relay, ctx, mempool, peers| {
            let lacking = relay.lacking(&series, &positions, mempool);
            relay.fetch(ctx, PeerId(from), &lacking, peers);
        })
    }
}

fn tip_at(seal: &Checkpoint) -> Tip {
    let (point, seal) = (seal.point(), seal.seal());
    Tip { point, round: Round(0), slot: Slot(0), weight: 0, seal, forger: None }
}

#[test]
fn only_peers_with_our_seal_get_numbers() {
    let mut test = Fixture::of_coin();
    let tx = test.tx(7);
    test.take(0, &tx, None);
    let (series, positions) = test.number(&tx);
    let numbered =
        [2, 3, 4].map(|it| (PeerId(it), CompactMessage::Have(series, positions.clone())));
    assert_eq!(test.compact_at(BATCH_MS, |_, _, _, _| {}), numbered);
    assert_eq!(test.relay.ids_of(&series, &positions, &test.mempool), [tx.id()]);

    let next = test.tx(8);
    test.take(BATCH_MS, &next, None);
    let mut by_id = test.tick(2 * BATCH_MS);
    by_id.retain(|(_, message)| !matches!(message, PeerMessage::Compact(_)));
    assert_eq!(by_id, [(5, PeerMessage::Have(vec![next.id()]))]);
}

#[test]
fn number_is_asked_from_one_peer_at_a_time_and_not_once_the_message_is_here() {
    let mut test = Fixture::of_coin();
    let tx = test.tx(7);
    assert_eq!(test.have_number(2, &tx), test.request_for(2, &tx));
    assert_eq!(test.have_number(3, &tx), []);
    assert_eq!(test.compact_at(ANSWER_MS, |_, _, _, _| {}), test.request_for(3, &tx));

    test.take(ANSWER_MS, &tx, Some(3));
    assert_eq!(test.relay.tx_fetcher.tx_and_announcement_counts(), (0, 0));
    assert_eq!(test.have_number(4, &tx), []);
}

#[test]
fn peer_that_answers_with_another_or_a_refused_message_keeps_nobody_unheard() {
    let mut test = Fixture::of_coin();
    let (wanted, other) = (test.tx(7), test.tx(8));
    for peer in 2..=4 {
        test.have_number(peer, &wanted);
    }

    let asked = test.compact_at(1, |relay, ctx, _, peers| {
        assert!(!relay.on_delivered(ctx, PeerId(2), &[other.id()], from_ref(&other), peers));
        relay.on_disconnected(ctx.now.mono, PeerId(2));
    });
    assert_eq!(asked, test.request_for(3, &wanted));

    let asked = test.compact_at(2, |relay, ctx, _, peers| {
        assert!(relay.on_delivered(ctx, PeerId(3), &[wanted.id()], from_ref(&wanted), peers));
        relay.on_refused_from(ctx.now.mono, &wanted, PeerId(3));
    });
    assert_eq!(asked, test.request_for(4, &wanted));
}

#[test]
fn numbers_of_the_former_voters_are_understood_and_older_ones_are_not() {
    let mut test = Fixture::of_coin();
    let (series, positions) = test.number(&test.tx(7));
    let fewer = Rc::new(Electorate::new(&test.builder.anchor.state.voters[..1]));

    test.relay.numbering.follow(&fixture::checkpoint(SealIndex(1), 1), &fewer);
    assert_eq!(test.relay.lacking(&series, &positions, &test.mempool).len(), 1);

    test.relay.numbering.follow(&fixture::checkpoint(SealIndex(2), 2), &fewer);
    assert_eq!(test.relay.lacking(&series, &positions, &test.mempool), []);
}
