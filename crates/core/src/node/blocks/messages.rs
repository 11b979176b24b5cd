//! Takes signed messages from peers, from clients and from this node into the mempool, where they
//! wait for a block.

use std::mem::take;

use super::Blocks;
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, SignatureConsumer};
use crate::contract::note::Note;
use crate::contract::tables::{self, DbView, Table};
use crate::p2p::peers::{Peer, Peers};
use crate::rules::refusal::Refusal;
use crate::types::clock::{Now, Round};
use crate::types::codec;
use crate::types::hash::TxId;
use crate::types::message::compact::{PackedVotes, Positions, Series};
use crate::types::message::{
    ByeReason, IDS_MAX, PUSHED_BYTES_MAX, PUSHED_RECORDS_MAX, PeerMessage,
};
use crate::types::network::RuleSet;
use crate::types::seal::Vote;
use crate::types::tx::{Body, Tx, TxKey};

/// How many submitted messages are kept on disk at most. One masternode can send far fewer in two
/// rounds.
const STORED_CLIENT_MESSAGES_MAX: usize = 4_096;

impl Blocks {
    /// Requests the messages that a member has announced, if we lack them.
    pub(in crate::node) fn on_messages_announced(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        ids: &[TxId],
    ) {
        if peers.get(from).is_some_and(|peer| peer.masternode) {
            self.relay.on_announced(ctx, from, ids, &self.mempool, peers);
        }
    }

    /// Requests the messages that a member has announced by number, if we lack them. The member is
    /// charged for as many frames as it would have needed to announce them by id.
    pub(in crate::node) fn on_numbers_announced(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        series: &Series,
        positions: &Positions,
    ) {
        let is_member = peers.get(from).is_some_and(|peer| peer.masternode);
        if !is_member {
            return;
        }
        if peers.charge_frames(ctx, from, positions.count() / IDS_MAX) {
            let lacking = self.relay.lacking(series, positions, &self.mempool);
            self.relay.fetch(ctx, from, &lacking, peers);
        }
    }

    /// Tells a member of the messages that wait for a block, if we are a member too. Strangers are
    /// not told, because they could make us send half a megabyte with each new connection.
    pub(super) fn announce_mempool(&self, ctx: &mut EventContext, peers: &Peers, to: &Peer) {
        if to.masternode && self.is_masternode(peers) {
            self.relay.announce_mempool(ctx, to, &self.mempool, peers);
        }
    }

    /// Translates the numbers of messages into their ids. Messages that the mempool lacks are left
    /// out.
    pub(in crate::node) fn ids_of(&self, series: &Series, positions: &Positions) -> Vec<TxId> {
        self.relay.ids_of(series, positions, &self.mempool)
    }

    pub(in crate::node) fn unpack_votes(&self, votes: &PackedVotes) -> Vec<Vote> {
        self.relay.numbering.unpack(votes)
    }

    /// Verifies the messages that a peer has delivered, and adds them to the mempool. Those that
    /// exceed this event's budget of signature checks are requested again.
    pub(in crate::node) fn on_messages_delivered(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        list: &[Tx],
        bytes: u32,
    ) {
        let ids: Vec<TxId> = list.iter().map(Tx::id).collect();
        if !self.relay.on_delivered(ctx, from, &ids, list, peers) {
            peers.ban(ctx, from, ByeReason::Protocol);
            return;
        }
        let was_asked = true;
        peers.answered(from, was_asked, bytes);
        self.accept_from_peer(ctx, peers, from, &ids, list);
    }

    /// Takes the records that a member has sent unasked. Their bytes are free only if all are new
    /// and valid, since the writer's quota then limits them.
    pub(in crate::node) fn on_records_pushed(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        list: &[Tx],
        bytes: u32,
    ) {
        if !peers.get(from).is_some_and(|peer| peer.masternode) {
            return;
        }
        let ids: Vec<TxId> = list.iter().map(Tx::id).collect();
        let were_new = ids.iter().all(|id| !self.mempool.contains(id));
        self.accept_from_peer(ctx, peers, from, &ids, list);
        let are_new_and_valid = were_new && ids.iter().all(|id| self.mempool.contains(id));
        peers.answered(from, are_new_and_valid, bytes);
    }

    /// Sends our new records to the voters unasked, which saves two hops. A member that is no
    /// voter gets only the announcement. So does a member behind a relay, unless the records are
    /// few and small.
    pub(in crate::node) fn push_records(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        records: Vec<Tx>,
    ) {
        if records.is_empty()
            || !self.chain.seals().uses_quick_seals()
            || !self.is_masternode(peers)
        {
            return;
        }

        let state = &self.chain.sealed().state;
        let voters = self.certificates.electorate();
        let mut may_use_relays = false;
        if peers.masternodes().any(|peer| peer.relayed.is_some()) {
            let bytes = codec::encoded_len(&records);
            may_use_relays = self.relay.spend_relayed_push_budget(ctx.now.mono, bytes);
        }

        let (to, others): (Vec<&Peer>, Vec<&Peer>) = peers.masternodes().partition(|peer| {
            let Some(key) = peer.key else { return false };
            let is_voter = voters.position(&key).is_some() && state.may_read(&key, &self.network);
            is_voter && (may_use_relays || peer.relayed.is_none())
        });

        if !others.is_empty() {
            // The others have to fetch the records, so they must hear of them at once.
            self.relay.announce_now(ctx.now.mono);
        }

        let to: Vec<PeerId> = to.iter().map(|peer| peer.id).collect();
        let mut frame = Vec::new();
        let mut frame_bytes = 0;
        for tx in records {
            let bytes = codec::encoded_len(&tx);
            if frame.len() == PUSHED_RECORDS_MAX || frame_bytes + bytes > PUSHED_BYTES_MAX {
                ctx.out.broadcast(to.clone(), PeerMessage::Records(take(&mut frame)));
                frame_bytes = 0;
            }
            frame.push(tx);
            frame_bytes += bytes;
        }
        ctx.out.broadcast(to, PeerMessage::Records(frame));
    }

    /// Checks in one batch the signatures of the new messages, up to the first that the mempool would
    /// refuse anyway.
    fn check_signatures_ahead(&self, ctx: &EventContext, ids: &[TxId], list: &[Tx]) {
        if list.len() < 2 {
            return;
        }

        let rules = self.chain.rules();
        let state = self.chain.state();
        let new_messages =
            ids.iter().zip(list).filter(|(id, _)| !self.mempool.contains(id)).map(|(_, tx)| tx);
        let checks_left = ctx.budget.left_for(SignatureConsumer::Messages);
        let batch = new_messages.take(checks_left).take_while(|tx| {
            tx.signature_count() == 1
                && self.mempool.check_admission(tx, ctx.now.wall, state, &rules).is_ok()
        });
        rules.verifier.check_ahead(batch.map(|tx| tx.claim(&self.network)));
    }

    /// Verifies a peer's messages, whose ids are given, and adds them to the mempool.
    fn accept_from_peer(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        ids: &[TxId],
        list: &[Tx],
    ) {
        self.check_signatures_ahead(ctx, ids, list);

        for (at, (id, tx)) in ids.iter().copied().zip(list).enumerate() {
            if ctx.budget.left_for(SignatureConsumer::Messages) < tx.signature_count() {
                self.relay.request_again(ctx, &ids[at..], &list[at..]);
                return;
            }

            match self.accept_message(ctx, peers, id, tx) {
                Ok(()) => self.relay.on_accepted_from(id, tx, from),
                Err(why) => {
                    // A record that is valid under rules 2 is not the peer's fault, since our chain
                    // may not have reached those rules yet.
                    let is_of_rules_2 = why == Refusal::Record && is_record_under_rules_2(tx);
                    let is_provable = why.is_provable() && !is_of_rules_2;
                    if !is_provable {
                        self.relay.keep_for_pending_blocks(id, tx);
                    }
                    self.relay.on_refused(&id, why);
                    self.relay.on_refused_from(ctx.now.mono, tx, from);
                    self.sync.wake();

                    if is_provable {
                        peers.ban(ctx, from, ByeReason::Invalid);
                        return;
                    }

                    // A useless message is charged to the peer although we asked for it. Otherwise
                    // one masternode could make us read a hundred thousand variants of its
                    // heartbeat a second.
                    if !peers.charge(ctx, from, 0) {
                        return;
                    }
                }
            }
        }
    }

    /// Sends a peer the messages with these ids, as far as the mempool has them.
    pub(in crate::node) fn serve_messages(
        &mut self,
        ctx: &mut EventContext,
        to: PeerId,
        ids: &[TxId],
    ) {
        self.relay.serve_txs(ctx, to, ids, &self.mempool);
    }

    /// Adds a client's message to the mempool, writes it to disk and announces it to peers, or
    /// returns why it is refused.
    pub(in crate::node) fn submit(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        tx: Tx,
    ) -> Result<TxId, Refusal> {
        let id = tx.id();
        if self.submitted_by_clients.len() >= STORED_CLIENT_MESSAGES_MAX {
            return Err(Refusal::PoolFull);
        }
        self.accept_message(ctx, peers, id, &tx)?;
        ctx.db.put(Table::Pool, tables::pool_key(tx.round, &id), &tx);
        self.submitted_by_clients.insert(id, tx.round);
        Ok(id)
    }

    /// Takes messages that were submitted before a restart back into the mempool. Those that it
    /// refuses now are in the chain already, or too old.
    pub(super) fn restore_client_messages(&mut self, now: Now, db: &dyn DbView) {
        for (_, value) in tables::entries(db, Table::Pool, Vec::new()) {
            if let Some(tx) = tables::parse::<Tx>(&value) {
                let id = tx.id();
                self.submitted_by_clients.insert(id, tx.round);
                let rules = self.chain.rules();
                let _ = self.mempool.accept(id, tx, now.wall, self.chain.state(), &rules);
            }
        }
    }

    /// Forgets the messages that are too old for a block of this round.
    pub(in crate::node) fn expire_messages(&mut self, ctx: &mut EventContext, round: Round) {
        self.mempool.expire(round);
        self.submitted_by_clients.retain(|id, tx_round| {
            let keep = tx_round.next() >= round;
            if !keep {
                ctx.db.delete(Table::Pool, tables::pool_key(*tx_round, id));
            }
            keep
        });
    }

    /// Forgets a waiting message that was signed for a later round, by a clock that was ahead.
    pub(in crate::node) fn forget_early_message(&mut self, key: &TxKey, round: Round) {
        self.mempool.remove_if_early(key, round);
    }

    /// Verifies a message and takes it into the mempool, unless we hold it already. A masternode
    /// then announces it to peers.
    pub(in crate::node) fn accept_message(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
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
        if self.is_masternode(peers) {
            self.relay.on_accepted(ctx.now.mono, id);
            if matches!(tx.body, Body::Record(_)) && self.must_announce_records_at_once(peers) {
                self.relay.announce_now(ctx.now.mono);
            }
        }
        Ok(())
    }

    /// Whether a record may be needed at once by a member to which its writer has not pushed it.
    fn must_announce_records_at_once(&self, peers: &Peers) -> bool {
        if !self.chain.seals().uses_quick_seals() {
            return false;
        }
        if !self.chain.rule_set().writers_push_records() {
            return true;
        }
        let next_index = self.chain.certified_index() + 1;
        let voter_count = self.certificates.electorate().voters().len();
        peers.members_out_of_reach(next_index, voter_count).next().is_some()
    }
}

fn is_record_under_rules_2(tx: &Tx) -> bool {
    matches!(&tx.body, Body::Record(record) if record.is_valid_under(RuleSet::V2))
}
