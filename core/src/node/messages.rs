//! Signed messages of masternodes, which wait in the mempool for a block: how they come from peers and clients, and our own
//! heartbeat.

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::{Consumer, EventContext};
use crate::contract::note::Note;
use crate::contract::tables::{self, Reader, Table};
use crate::rules::beacon::commitment_to;
use crate::rules::refusal::Refusal;
use crate::types::clock::{Now, Round};
use crate::types::decision::Decision;
use crate::types::hash::TxId;
use crate::types::message::{ByeReason, Message};
use crate::types::sign::{ProtectionState, SignRecord};
use crate::types::tx::{Body, Tx};
use crate::types::version;

/// Submitted messages that are kept on disk. One masternode can send far fewer in two rounds.
const SUBMITTED_MAX: usize = 4_096;
/// How many masternodes this one can serve at once. Its heartbeat says so.
const CAPACITY: u16 = 96;

impl Node {
    /// A peer has proven who it is. Tells it where our chain ends and which messages wait for a block. If it is a masternode, it
    /// also gets our votes.
    pub(super) fn greet(&mut self, ctx: &mut EventContext, peer: PeerId) {
        ctx.out.send(peer, Message::Floor(self.past.floor.height));
        let tip = self.own_tip(ctx.now);
        ctx.out.send(peer, Message::Tip(tip));
        if self.is_masternode() {
            self.relay.greet(ctx, peer, &self.mempool);
        }
        if let Some(masternode) = self.peers.get(peer).filter(|peer| peer.masternode) {
            self.introduce(ctx, masternode);
            self.consensus.greet(ctx, peer);
            self.greet_watcher(ctx, peer);
        }
        self.sync.wake();
    }

    /// A peer announces messages that it holds. We ask for those that we lack.
    pub(super) fn announced(&mut self, ctx: &mut EventContext, from: PeerId, ids: &[TxId]) {
        if self.peers.get(from).is_some_and(|peer| peer.masternode) {
            self.relay.announced(ctx, from, ids, &self.mempool, &mut self.peers);
        }
    }

    /// A peer delivers messages that we have asked for. Those that this event may not verify any more are asked for again.
    pub(super) fn delivered(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        list: &[Tx],
        bytes: u32,
    ) {
        let ids: Vec<TxId> = list.iter().map(Tx::id).collect();
        if !self.relay.delivered(ctx, from, &ids, &mut self.peers) {
            self.peers.ban(ctx, from, ByeReason::Protocol);
            return;
        }
        self.peers.answered(from, true, bytes);
        for (at, (id, tx)) in ids.iter().copied().zip(list).enumerate() {
            if ctx.budget.left_for(Consumer::Messages) < tx.signature_count() {
                self.relay.put_off(ctx, &ids[at..]);
                return;
            }
            match self.accept(ctx, id, tx) {
                Ok(()) => self.relay.accepted_from(id, from),
                Err(why) => {
                    // We may be behind the switch to rules 2.
                    let is_of_rules_2 = why == Refusal::Record
                        && matches!(&tx.body, Body::Record(it) if it.is_valid_by(true));
                    let is_provable = why.is_provable() && !is_of_rules_2;
                    if !is_provable {
                        self.relay.keep_for_blocks(id, tx);
                    }
                    self.relay.refused(&id, why);
                    self.sync.wake();
                    if is_provable {
                        self.peers.ban(ctx, from, ByeReason::Invalid);
                        return;
                    }
                    // What we asked for is free, but what is of no use is not: or one masternode could have us read a hundred
                    // thousand variants of its heartbeat a second.
                    if !self.peers.charge(ctx, from, 0) {
                        return;
                    }
                }
            }
        }
    }

    /// A client submits a message. It is refused, or it is written to disk and passed on to peers.
    pub(super) fn submit(&mut self, ctx: &mut EventContext, tx: Tx) -> Result<TxId, Refusal> {
        let id = tx.id();
        if self.submitted.len() >= SUBMITTED_MAX {
            return Err(Refusal::PoolFull);
        }
        self.accept(ctx, id, &tx)?;
        ctx.db.put(Table::Pool, tables::pool_key(tx.round, &id), &tx);
        self.submitted.insert(id, tx.round);
        Ok(id)
    }

    /// Sends our heartbeat of this round if it is time, and with it our reports on the tests of the last round.
    pub(super) fn heartbeat(&mut self, ctx: &mut EventContext) {
        let Some((round, _)) = self.network.clock.at(ctx.now.wall) else { return };
        if self.duty.has_sent(round) || round < self.network.first_round {
            return;
        }
        let wakes = self.waking.is_wanted
            || self.waking.expects_newcomers(round)
            || self.waking.awaits_vote(self.signed.vote)
            || self.chain.sealed().state.active_at(&self.own).is_none();
        if !wakes && !self.chain.beats(round).has(round) {
            return;
        }
        let may_sign =
            self.signed.protection == ProtectionState::Proven && self.knows_rules_of(round);
        if !self.may_send() || !may_sign || self.timekeeper.distrust().is_some() {
            return;
        }
        if self.duty.heartbeat(ctx.now, round, &self.network, ctx.out.is_guarded()) {
            self.waking.is_wanted = false;
            self.send_heartbeat(ctx, round);
            self.send_test_reports(ctx, round);
        }
    }

    /// Sends our heartbeat, the message which says that we run. It also contains the hash of a secret. If we forge a block two
    /// rounds later, that block reveals the secret (§6).
    pub(super) fn send_heartbeat(&mut self, ctx: &mut EventContext, round: Round) {
        let secret = self
            .chain
            .beats(round)
            .due_of(round)
            .map(|due| self.verifier.secret_of(&self.key, &self.network.id(), due));
        let commitment = secret.as_ref().map(commitment_to).unwrap_or_default();
        let body = Body::Heartbeat { version: version::OWN, commitment, capacity: CAPACITY };
        let tx = Tx::sign(round, body, &self.key, &self.network, &self.verifier);
        // We must remember this heartbeat, whatever happens to the database. If our clock is ahead now, it is for a round that is still to come. In
        // that round a peer may show it to us, and we would think that another node signs with our key.
        if self.signed.heartbeat < Some(round) {
            let record = SignRecord::Heartbeat(round);
            let Ok(signed) = self.signed.admit(record) else { return };
            self.signed = signed;
            ctx.out.guard(record);
        }
        // After a restart, this heartbeat may be in the chain already. Then it is refused, and nothing is lost.
        let _ = self.accept(ctx, tx.id(), &tx);
    }

    /// Our operator votes on a decision.
    pub(super) fn vote_on(
        &mut self,
        ctx: &mut EventContext,
        decision: Decision,
        is_for: bool,
    ) -> Result<(), Refusal> {
        let round = self.voting_round(ctx.now);
        if !self.may_send() {
            return Err(Refusal::Unregistered);
        }
        self.ballot.vote(ctx, (decision, is_for), round, self.network.source)
    }

    /// Before the network starts, a vote waits for the first round.
    pub(super) fn voting_round(&self, now: Now) -> Round {
        self.network.clock.at(now.wall).map_or(self.network.first_round, |(round, _)| round)
    }

    /// Sends our ballot as long as the sealed state does not show it.
    pub(super) fn send_ballot(&mut self, ctx: &mut EventContext) {
        let Some((round, _)) = self.network.clock.at(ctx.now.wall) else { return };
        if !self.follow_seats(ctx) {
            return;
        }
        let sealed = self.chain.sealed().clone();
        self.ballot.follow(ctx, &sealed, round, &self.network);
        let may_sign = !self.is_signing_blocked() && self.timekeeper.distrust().is_none();
        let may_sign = may_sign && self.knows_rules_of(round);
        if round < self.network.first_round || !self.may_send() || !may_sign {
            return;
        }
        self.look_at_versions(ctx.now, round);
        let whole = self.ballot.whole(&sealed, round, &self.network);
        if let Some(decisions) = self.ballot.due_as(ctx, &sealed.state, round, whole) {
            let body = Body::Ballot(decisions);
            let tx = Tx::sign(round, body, &self.key, &self.network, &self.verifier);
            // If the chain or the mempool has another ballot of ours for this round, the next round has room for this one.
            let _ = self.accept(ctx, tx.id(), &tx);
        }
    }

    /// Whether blocks take our messages.
    pub(super) fn may_send(&self) -> bool {
        self.chain.sealed().state.may_send(&self.own, &self.network)
    }

    /// Takes messages that were submitted before a restart back into the mempool. Those that it refuses now are in the chain
    /// already, or too old.
    pub(super) fn load_submitted(&mut self, now: Now, db: &dyn Reader) {
        for (_, value) in tables::entries(db, Table::Pool, Vec::new()) {
            if let Some(tx) = tables::parse::<Tx>(&value) {
                let id = tx.id();
                self.submitted.insert(id, tx.round);
                let rules = self.chain.rules();
                let _ = self.mempool.accept(id, tx, now.wall, self.chain.state(), &rules);
            }
        }
    }

    /// Forgets submitted messages whose rounds are over.
    pub(super) fn expire_submitted(&mut self, ctx: &mut EventContext, round: Round) {
        self.submitted.retain(|id, of| {
            let keep = of.next() >= round;
            if !keep {
                ctx.db.delete(Table::Pool, tables::pool_key(*of, id));
            }
            keep
        });
    }

    /// Verifies a message and takes it into the mempool, unless we hold it already. A masternode then announces it to peers.
    pub(super) fn accept(
        &mut self,
        ctx: &mut EventContext,
        id: TxId,
        tx: &Tx,
    ) -> Result<(), Refusal> {
        if self.mempool.contains(&id) {
            return Ok(());
        }
        ctx.budget.spend(tx.signature_count());
        let rules = self.chain.rules();
        self.mempool.accept(id, tx.clone(), ctx.now.wall, self.chain.state(), &rules)?;
        ctx.out.note(Note::MessageAccepted { id });
        if self.is_masternode() {
            self.relay.accepted(ctx.now.mono, id);
            if self.chain.is_paced() && matches!(tx.body, Body::Record(_)) {
                self.relay.hurry(ctx.now.mono);
            }
        }
        Ok(())
    }
}
