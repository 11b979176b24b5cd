//! Spreads messages and new blocks among peers (`docs/protocol.md` §11).
//!
//! If every node sent each new message to all its peers, everybody would receive it a dozen times.
//! So only the id is announced, and a peer that lacks the message asks for it:
//!
//! 1. A message comes into our mempool. Its id waits a moment for others, and then goes to all
//!    peers that do not have it (`Have`).
//! 2. A peer asks for the messages that it lacks (`Want`), and we send them (`Messages`).
//! 3. The other way round, we ask one peer at a time for a message, and another one only if the
//!    first does not deliver. That is the harder half, because peers can lie: see
//!    `relay/inbound.rs`.
//!
//! On a coin's network the heartbeats of voters are announced and asked for by number instead
//! (`relay/numbering.rs`).
//!
//! A new block travels as its header and the ids of its messages. Most of them are in the mempool
//! of the receiver already, and it asks for the rest. If they do not come in time, `sync` fetches
//! the whole body.
//!
//! On a coin's network a block has the heartbeats of all members, and its ids would come from a
//! dozen peers. So only its forger sends a long list unasked. The others show their new tip, and a
//! peer that lacks the block asks one of them.

mod inbound;
mod numbering;
mod outbound;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::mempool::Mempool;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::rules::refusal::Refusal;
use crate::types::allowance::Allowance;
use crate::types::block::BODY_BYTES_MAX;
use crate::types::clock::Monotonic;
use crate::types::codec;
use crate::types::hash::{BlockHash, TxId};
use crate::types::header::SignedHeader;
use crate::types::message::compact::{Positions, Series};
use crate::types::message::{IDS_MAX, PeerMessage};
use crate::types::point::Point;
use crate::types::record::LONG_CONTENT_MAX;
use crate::types::tx::{Body, TX_BYTES_MAX, Tx};

use inbound::TxFetcher;
use numbering::{Numbering, TxName};

/// The most requests to one peer that may be unanswered at a time (§11).
pub(crate) const OPEN_REQUESTS_PER_PEER_MAX: usize = 10;
/// The most messages in one request (§11). One event verifies at most 64 signatures, some of them
/// reserved for blocks and votes. That is enough for 32 messages with one signature each. Evidence
/// has three, so a part of an answer may have to be requested again (`request_again`).
pub(crate) const TX_IDS_PER_REQUEST_MAX: usize = 32;
/// A `find` with this number asks for the announcement of a block. Other requests count from 1.
pub(crate) const ANNOUNCEMENT_REQUEST: u32 = 0;
/// A block with more messages than this is not pushed to peers that can ask for it, unless we have
/// forged it.
const PUSHED_IDS_MAX: usize = 4;
/// How many announcements of missing messages are remembered, from all peers together. That is
/// enough for a hundred peers with as many messages as each may be asked for at once. An
/// announcement takes up to 200 bytes.
const ANNOUNCEMENTS_MAX: usize = 32_768;
/// Announced blocks that may wait for their messages at the same time. There can be several,
/// because the next juror may announce its block before the last one is complete here.
const PENDING_BLOCKS_MAX: usize = 16;
/// Refused messages that are remembered, so that we do not ask every peer that announces them.
const REFUSED_TXS_MAX: usize = 1_024;
/// For one message, how many of the peers that have it are remembered.
const HOLDERS_PER_TX_MAX: usize = 64;
/// The rate at which records are pushed over a relayed connection. It is an eighth of what such a
/// connection may carry (§18), since votes and fresh reads need the rest.
const RELAYED_PUSH_BYTES_PER_MS: u64 = 2;
/// For how long that rate can be saved up.
const RELAYED_PUSH_BURST_MS: u64 = 8_000;

/// An announced block whose messages are not all here yet.
#[derive(Debug)]
pub(crate) struct PendingBlock {
    pub point: Point,
    pub ids: Vec<TxId>,
    missing: BTreeSet<TxId>,
    /// Messages of the block that the mempool has not accepted.
    outside_pool: BTreeMap<TxId, Tx>,
    outside_pool_bytes: usize,
    /// When the block stops waiting, and is left to sync.
    deadline: Monotonic,
}

/// The announcements to send, the messages to ask for, and the blocks that wait for messages.
#[derive(Default)]
pub(crate) struct Relay {
    /// How long the id of a new message waits for others, so that they go out together.
    announce_delay_ms: u64,
    /// By how much that delay is multiplied, since an overloaded peer needs fewer frames.
    patience: u64,
    /// How long a peer may take to answer before another one is asked.
    answer_timeout_ms: u64,
    unannounced: Vec<TxId>,
    /// For each message in `unannounced`, the peers known to have it. They are not sent its id.
    holders: BTreeMap<TxId, Vec<PeerId>>,
    pub numbering: Numbering,
    /// When the next batch of announcements is sent.
    flush_at: Option<Monotonic>,
    /// Messages that we lack, and whom we have asked for them.
    tx_fetcher: TxFetcher,
    pending: BTreeMap<BlockHash, PendingBlock>,
    refused: VecDeque<TxId>,
    last_asked_block: Option<BlockHash>,
    last_announcement: Option<(BlockHash, PeerMessage)>,
    /// The budget for pushing records over relayed connections.
    relayed_pushes: Allowance,
}

impl Relay {
    /// Announcements wait for a hundredth of a slot. In the first seconds of a round all
    /// masternodes send their heartbeats, and many ids fit into one frame.
    pub(crate) fn new(slot_ms: u64) -> Relay {
        let answer_timeout_ms = (slot_ms / 4).clamp(500, 2_000);
        let announce_delay_ms = (slot_ms / 100).clamp(20, 1_000);
        Relay {
            announce_delay_ms,
            patience: 1,
            answer_timeout_ms,
            tx_fetcher: TxFetcher::new(answer_timeout_ms),
            ..Relay::default()
        }
    }

    /// A message has come into the mempool. It will be announced to all peers that do not have it.
    pub(crate) fn on_accepted(&mut self, now: Monotonic, id: TxId) {
        let announcers = self.tx_fetcher.forget(&TxName::Id(id));
        self.holders.insert(id, announcers);
        self.unannounced.push(id);
        self.flush_at.get_or_insert(now.plus(self.announce_delay_ms * self.patience));
    }

    /// Announces new messages at the end of this event, without waiting for a batch.
    pub(crate) fn announce_now(&mut self, now: Monotonic) {
        self.flush_at = Some(now);
    }

    /// Whether this many bytes may be pushed over relayed connections now. If so, they are counted.
    pub(crate) fn spend_relayed_push_budget(&mut self, now: Monotonic, bytes: usize) -> bool {
        let cost_ms = (bytes as u64).div_ceil(RELAYED_PUSH_BYTES_PER_MS);
        self.relayed_pushes.try_spend(now.0, cost_ms, RELAYED_PUSH_BURST_MS)
    }

    pub(crate) fn on_disconnected(&mut self, now: Monotonic, peer: PeerId) {
        self.tx_fetcher.on_disconnected(now, peer);
    }

    /// A peer announces messages. We ask it for those that we lack, unless another peer has been
    /// asked for them.
    pub(crate) fn on_announced(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        ids: &[TxId],
        mempool: &Mempool,
        peers: &mut Peers,
    ) {
        let mut unknown = Vec::new();
        for id in ids {
            if mempool.contains(id) {
                self.mark_holder(id, from);
            } else if !self.refused.contains(id) {
                unknown.push(TxName::Id(*id));
            }
        }
        self.tx_fetcher.on_announced(ctx, from, &unknown, peers);
    }

    /// The numbers of those announced messages that the mempool lacks and could still take.
    pub(crate) fn lacking(
        &self,
        series: &Series,
        positions: &Positions,
        mempool: &Mempool,
    ) -> Vec<TxName> {
        if mempool.has_expired(series.round) {
            return Vec::new();
        }

        let mut lacking = Vec::new();
        for position in positions.iter() {
            if let Some(key) = self.numbering.key_at(series, position)
                && !mempool.contains_key(&key)
            {
                lacking.push(TxName::Number(*series, position));
            }
        }
        lacking
    }

    /// Asks a peer for messages that it has announced, unless another peer has been asked for them.
    pub(crate) fn fetch(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        names: &[TxName],
        peers: &mut Peers,
    ) {
        self.tx_fetcher.on_announced(ctx, from, names, peers);
    }

    /// The ids of those messages with these numbers that the mempool has.
    pub(crate) fn ids_of(
        &self,
        series: &Series,
        positions: &Positions,
        mempool: &Mempool,
    ) -> Vec<TxId> {
        let keys = positions.iter().filter_map(|position| self.numbering.key_at(series, position));
        keys.filter_map(|key| mempool.id_of(&key)).collect()
    }

    /// Handles a peer's answer to our request for messages, whose ids are given. False if we did
    /// not ask for them.
    pub(crate) fn on_delivered(
        &mut self,
        ctx: &EventContext,
        from: PeerId,
        ids: &[TxId],
        list: &[Tx],
        peers: &mut Peers,
    ) -> bool {
        self.tx_fetcher.on_answer(ctx.now.mono, from, ids, list, &self.numbering, peers)
    }

    /// A message that this peer has delivered was valid, and is in the mempool now.
    pub(crate) fn on_accepted_from(&mut self, id: TxId, tx: &Tx, peer: PeerId) {
        self.tx_fetcher.credit_valid_delivery(peer);
        self.mark_holder(&id, peer);
        for name in self.numbering.names_of(tx).chain([TxName::Id(id)]) {
            self.tx_fetcher.forget(&name);
        }
    }

    /// These messages have come, but the node may not verify any more signatures during this event.
    /// They are not kept, and will be asked for again.
    pub(crate) fn request_again(&mut self, ctx: &EventContext, ids: &[TxId], list: &[Tx]) {
        let numbers = list.iter().flat_map(|tx| self.numbering.names_of(tx));
        for name in numbers.chain(ids.iter().copied().map(TxName::Id)) {
            self.tx_fetcher.request_again(ctx.now.mono, &name);
        }
    }

    /// A peer has delivered a message that was refused. A number does not bind the content as an id
    /// does, so another peer may have a valid message under the same one.
    pub(crate) fn on_refused_from(&mut self, now: Monotonic, tx: &Tx, peer: PeerId) {
        for name in self.numbering.names_of(tx) {
            self.tx_fetcher.ask_another_peer(now, peer, name);
        }
    }

    /// A delivered message is not for the mempool, but blocks that wait here may hold it all the
    /// same. A member can sign two messages for one key and show each to half of the others. If we
    /// did not keep the one in the block, half of them would have to fetch the whole block each
    /// time, and meanwhile the next juror forges on the block before.
    pub(crate) fn keep_for_pending_blocks(&mut self, id: TxId, tx: &Tx) {
        let bytes = codec::encoded_len(tx);
        if bytes > TX_BYTES_MAX + LONG_CONTENT_MAX {
            return;
        }
        for pending in self.pending.values_mut() {
            if pending.outside_pool_bytes + bytes > BODY_BYTES_MAX {
                continue;
            }
            let was_missing = pending.missing.remove(&id);
            if was_missing {
                pending.outside_pool.insert(id, tx.clone());
                pending.outside_pool_bytes += bytes;
            }
        }
    }

    /// A delivered message was refused. From now on we ignore announcements of it, unless it was
    /// only too early or the mempool was full.
    pub(crate) fn on_refused(&mut self, id: &TxId, why: Refusal) {
        self.tx_fetcher.forget(&TxName::Id(*id));
        // Blocks with this message cannot be completed from the mempool any more, so they stop
        // waiting here and are left to `sync`. They are not refused: the mempool has judged the
        // message by our chain, and they may belong to another fork, on which the message is valid.
        self.pending.retain(|_, pending| !pending.missing.contains(id));
        let is_transient = matches!(why, Refusal::TooEarly | Refusal::PoolFull);
        if is_transient || self.refused.contains(id) {
            return;
        }
        if self.refused.len() >= REFUSED_TXS_MAX {
            self.refused.pop_front();
        }
        self.refused.push_back(*id);
    }

    /// Sends announcements that are due, and asks other peers where answers are late.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext, mempool: &Mempool, peers: &mut Peers) {
        self.patience = peers.patience(ctx.now.mono);
        if self.flush_at.is_some_and(|at| ctx.now.mono >= at) {
            self.flush_announcements(ctx, mempool, peers);
        }
        self.tx_fetcher.tick(ctx, peers);
        self.pending.retain(|_, pending| pending.deadline > ctx.now.mono);
    }

    /// When `tick` has to send announcements, or to ask another peer because an answer is late.
    /// Blocks whose time runs out are not counted: while `sync` holds back for such a block, it
    /// wakes the node every second, and `tick` runs, too.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        [self.flush_at, self.tx_fetcher.due()].into_iter().flatten().min()
    }

    /// Whether a block waits here for missing messages, so that `sync` need not fetch its body yet.
    /// A block can also stop waiting without being complete: because its time is over, or because a
    /// message was refused or dropped. Then `sync` fetches the whole body, once we have had the
    /// header for a second.
    pub(crate) fn is_pending(&self, hash: &BlockHash) -> bool {
        self.pending.contains_key(hash)
    }

    /// Asks a peer to announce the block that it has shown as its tip, unless we have just asked
    /// another one. If it does not, `sync` fetches the block.
    pub(crate) fn ask_for_announcement(
        &mut self,
        ctx: &mut EventContext,
        peer: PeerId,
        tip: Point,
    ) {
        if self.last_asked_block != Some(tip.hash) {
            self.last_asked_block = Some(tip.hash);
            ctx.out.send(
                peer,
                PeerMessage::Find { request: ANNOUNCEMENT_REQUEST, locator: vec![tip] },
            );
        }
    }

    /// Announces our new tip, which is one block further, to the peers that do not have this block
    /// and will not ask for it. Returns these peers.
    pub(crate) fn announce_block(
        &mut self,
        ctx: &mut EventContext,
        hash: BlockHash,
        header: &SignedHeader,
        ids: Vec<TxId>,
        peers: &mut Peers,
    ) -> Vec<PeerId> {
        let is_long = ids.len() > PUSHED_IDS_MAX && header.header.forger != peers.own_key();
        let mut to = Vec::new();
        for peer in peers.ready().filter(|peer| !peer.has_block(&hash)) {
            let will_ask = is_long && peers.asks_for_announcements(peer);
            if !will_ask {
                to.push(peer.id);
            }
        }

        for id in &to {
            if let Some(peer) = peers.peer_mut_uncounted(*id) {
                peer.mark_has_block(hash);
            }
        }

        let announcement = PeerMessage::NewBlock { header: header.clone(), ids };
        self.last_announcement = Some((hash, announcement.clone()));
        ctx.out.broadcast(to.clone(), announcement);
        to
    }

    /// Sends a peer our last announcement, if that is of this block.
    pub(crate) fn serve_announcement(&self, ctx: &mut EventContext, to: PeerId, hash: &BlockHash) {
        if let Some((announced, announcement)) = &self.last_announcement
            && announced == hash
        {
            ctx.out.send(to, announcement.clone());
        }
    }

    /// A peer announces a block. Returns its messages when the mempool has them all; otherwise asks
    /// for those that are missing, even for those that we have refused before: they may be valid by
    /// now.
    pub(crate) fn on_block_announced(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        point: Point,
        ids: Vec<TxId>,
        mempool: &Mempool,
        peers: &mut Peers,
    ) -> Option<Vec<Tx>> {
        // The ids of a valid block ascend. Without this check a block could name one long message a
        // thousand times.
        if !ids.is_sorted_by(|one, next| one < next) {
            return None;
        }

        let missing: BTreeSet<TxId> =
            ids.iter().filter(|id| !mempool.contains(id)).copied().collect();
        if missing.is_empty() {
            return collect_messages(&ids, mempool, &BTreeMap::new());
        }

        // If too many blocks wait already, this one is left to `sync`.
        if self.pending.len() < PENDING_BLOCKS_MAX {
            let unknown: Vec<TxName> = missing.iter().copied().map(TxName::Id).collect();
            let deadline = ctx.now.mono.plus(2 * self.answer_timeout_ms);
            let pending = PendingBlock {
                point,
                ids,
                missing,
                outside_pool: BTreeMap::new(),
                outside_pool_bytes: 0,
                deadline,
            };
            self.pending.insert(point.hash, pending);
            self.tx_fetcher.on_announced(ctx, from, &unknown, peers);
        }
        None
    }

    /// Announced blocks whose messages are all here now.
    pub(crate) fn take_completed(&mut self, mempool: &Mempool) -> Vec<(Point, Vec<Tx>)> {
        let mut blocks = Vec::new();
        self.pending.retain(|_, pending| {
            pending.missing.retain(|id| !mempool.contains(id));
            if !pending.missing.is_empty() {
                return true;
            }
            // The mempool may have dropped a message that was here when the block was announced.
            // Then this finds nothing, and the block is left to `sync`.
            if let Some(list) = collect_messages(&pending.ids, mempool, &pending.outside_pool) {
                blocks.push((pending.point, list));
            }
            false
        });
        blocks
    }

    pub(crate) fn has_pending_blocks(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Answers a peer's request with those of the messages that are in the mempool.
    pub(crate) fn serve_txs(
        &mut self,
        ctx: &mut EventContext,
        to: PeerId,
        ids: &[TxId],
        mempool: &Mempool,
    ) {
        let held = ids.iter().filter_map(|id| mempool.get(id));
        // Only `TX_IDS_PER_REQUEST_MAX` records of the maximum length fit into a frame.
        let has_long_record =
            held.clone().any(|tx| matches!(&tx.body, Body::Record(record) if !record.is_valid()));
        let most = if has_long_record { TX_IDS_PER_REQUEST_MAX } else { IDS_MAX };
        let list: Vec<Tx> = held.take(most).cloned().collect();

        for id in ids {
            self.mark_holder(id, to);
        }
        ctx.out.send(to, PeerMessage::Messages(list));
    }
}

/// The messages with these ids, if each is in the mempool or in `outside_pool`.
fn collect_messages(
    ids: &[TxId],
    mempool: &Mempool,
    outside_pool: &BTreeMap<TxId, Tx>,
) -> Option<Vec<Tx>> {
    ids.iter().map(|id| mempool.get(id).or_else(|| outside_pool.get(id)).cloned()).collect()
}
