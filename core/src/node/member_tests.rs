//! Connects the tests between members (`monitor/member_tests.rs`) with peers, chain and mempool.

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::monitor::member_tests::LocalData;
use crate::types::clock::Round;
use crate::types::member_test::TestMessage;
use crate::types::tx::{Body, Tx};

impl Node {
    /// Dials our partners when a slot has begun, and asks the questions that are due.
    pub(super) fn run_member_tests(&mut self, ctx: &mut EventContext) {
        let data = LocalData { chain: &self.chain, ledger: &self.ledger };
        if self.member_tests.follow_clock(ctx.now.wall, &self.peers, data) {
            let state = &self.chain.sealed().state;
            let partners =
                self.member_tests.partners().filter_map(|it| self.dial_target(state, it));
            self.peers.set_test_partners(partners.collect());
        }
        self.member_tests.ask(ctx, &self.peers, data);
    }

    /// A peer sends the question of a test, or the answer to ours.
    pub(super) fn receive_test(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &TestMessage,
    ) {
        // This may be our first event in the slot.
        self.run_member_tests(ctx);
        let Some(peer) = self.peers.get(from) else { return };
        match message {
            TestMessage::Question(question) => {
                let data = LocalData { chain: &self.chain, ledger: &self.ledger };
                self.member_tests.answer(ctx, peer, question, data);
            }
            TestMessage::Answer { nonce, answer } => {
                self.member_tests.judge(ctx.now.mono, from, *nonce, answer);
            }
        }
    }

    /// Sends our reports on the round before the present one.
    pub(super) fn send_test_reports(&mut self, ctx: &mut EventContext, present: Round) {
        let Some(round) = present.0.checked_sub(1).map(Round) else { return };
        let anchor = self.chain.state().anchor_of(round);
        let Some(reports) = self.member_tests.take_reports(round, anchor) else { return };
        let body = Body::TestReports(reports);
        let tx = Tx::sign(round, body, &self.key, &self.network, &self.verifier);
        // If the mempool is full, the reports are lost. Nothing depends on them but the figures.
        let _ = self.accept(ctx, tx.id(), &tx);
    }
}
