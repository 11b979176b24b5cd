//! The mempool: all valid messages of the last two rounds that we know (`docs/protocol.md` §7).
//!
//! A usual mempool drops a message when a block has taken it in. This one keeps it until no block
//! can hold it any more, and only marks it as *in the chain*. It is still needed: peers ask for it
//! to complete the same block, and after a reorganisation it may wait for a block again
//! (`docs/protocol/07-messages.md`).
//!
//! There is at most one message per key, and the first one seen stays. Number and bytes are
//! bounded. When there is no room, messages in the chain are dropped first, because the database
//! has them, then records, and heartbeats last. A few members that sign twice on purpose can make
//! thousands of pieces of evidence at once, and whoever is not heard in blocks loses its tickets.
//! So a heartbeat finds room as long as heartbeats alone do not fill the mempool, and a block takes
//! heartbeats first.
//!
//! Among thousands, the heartbeats of two rounds would take megabytes. So there each new one takes
//! the place of its sender's heartbeat of the round before, if the chain has that.

mod pooled_txs;
#[cfg(test)]
mod tests;
mod waiting_records;

use std::collections::{BTreeMap, BTreeSet};

use crate::contract::limits::Limits;
use crate::contract::status::{PoolEntry, PoolStatus};
use crate::rules::names::Names;
use crate::rules::refusal::Refusal;
use crate::rules::state::ChainState;
use crate::rules::validity::{BlockContext, CLOCK_SKEW_MS_MAX, IdentifiedTx, Rules};
use crate::types::block::BlockBody;
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::clock::{Round, Timestamp};
use crate::types::codec;
use crate::types::hash::TxId;
use crate::types::message::reserve::RefusedAuthors;
use crate::types::tx::{Body, Statement, Subject, Tx, TxKey};
use pooled_txs::{PooledTx, PooledTxs};
use waiting_records::WaitingRecords;

/// From so many messages on, a new heartbeat replaces its sender's last one. They are enough for
/// one round of the largest registry, with its test reports.
const REPLACING_MESSAGES_MIN: usize = REGISTRY_MAX + 256;

/// Messages that wait for a block, by the round they are for.
#[derive(Debug, Default)]
struct WaitingTxs {
    ids: BTreeMap<(Round, TxKey), TxId>,
    bytes: usize,
}

/// Groups of messages, the most important first. When there is no room, messages of a later group
/// are dropped for those of an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Priority {
    Heartbeats,
    Others,
    Records,
}

fn priority_of(tx: &Tx) -> Priority {
    match tx.body {
        // Ballots rank with heartbeats: a member has at most one per round, and it must get in.
        Body::Heartbeat { .. } | Body::Ballot(_) => Priority::Heartbeats,
        Body::TestReports(_) | Body::Equivocation(_) => Priority::Others,
        Body::Record(_) => Priority::Records,
    }
}

/// The messages, found by id, by key, and by whether the chain has them.
#[derive(Debug, Default)]
pub struct Mempool {
    limits: Limits,
    txs: PooledTxs,
    /// The encoded size of all messages in `txs`. At most `limits.message_bytes` between calls.
    bytes: usize,
    /// Messages that wait for a block, by their groups.
    waiting_heartbeats: WaitingTxs,
    waiting_others: WaitingTxs,
    records: WaitingRecords,
    /// Messages of rounds before this one have expired.
    expired_before: Round,
}

impl WaitingTxs {
    fn insert(&mut self, tx: &Tx, id: TxId, bytes: usize) {
        self.ids.insert((tx.round, tx.key()), id);
        self.bytes += bytes;
    }

    fn remove(&mut self, tx: &Tx, bytes: usize) {
        self.ids.remove(&(tx.round, tx.key()));
        self.bytes -= bytes;
    }

    /// The ids of the messages for rounds before this one.
    fn before(&self, round: Round) -> impl Iterator<Item = TxId> {
        self.ids.iter().take_while(move |((tx_round, _), _)| *tx_round < round).map(|(_, id)| *id)
    }

    /// The ids of the messages for rounds after this one, the latest first.
    fn after(&self, round: Round) -> impl Iterator<Item = TxId> {
        let latest_first = self.ids.iter().rev();
        latest_first.take_while(move |((tx_round, _), _)| *tx_round > round).map(|(_, id)| *id)
    }

    fn oldest_round(&self) -> Option<Round> {
        self.ids.keys().next().map(|(round, _)| *round)
    }
}

impl Mempool {
    /// Creates an empty mempool.
    pub fn new(limits: Limits) -> Mempool {
        Mempool { limits, ..Mempool::default() }
    }

    /// Creates a mempool that holds the messages of the recent blocks, marked as in the chain.
    pub fn after(recent: &[BlockBody], limits: Limits) -> Mempool {
        let mut mempool = Mempool::new(limits);
        for body in recent {
            mempool.joined(body);
        }
        mempool
    }

    /// Forgets all messages but those of these blocks, the last ones of another chain.
    pub(crate) fn reset_to_blocks(&mut self, recent: &[BlockBody]) {
        *self = Mempool::after(recent, self.limits);
    }

    /// A message by its id, in the chain or not.
    pub fn get(&self, id: &TxId) -> Option<&Tx> {
        self.txs.get(id).map(|held| &held.tx)
    }

    /// A message by its id, if it waits for a block.
    pub fn waiting_tx(&self, id: &TxId) -> Option<&Tx> {
        self.txs.get(id).filter(|held| !held.in_chain).map(|held| &held.tx)
    }

    /// Whether a message is here, in the chain or not.
    pub fn contains(&self, id: &TxId) -> bool {
        self.txs.get(id).is_some()
    }

    /// Whether a message of this key is here, in the chain or not.
    pub(crate) fn contains_key(&self, key: &TxKey) -> bool {
        self.txs.get_by_key(key).is_some()
    }

    /// The id of the message of a key, in the chain or not.
    pub(crate) fn id_of(&self, key: &TxKey) -> Option<TxId> {
        self.txs.get_by_key(key).map(|held| held.id)
    }

    /// Whether no block can take a message of this round any more.
    pub(crate) fn has_expired(&self, round: Round) -> bool {
        round < self.expired_before
    }

    /// The message of a key, and whether the chain has it.
    pub(crate) fn by_key(&self, key: &TxKey) -> Option<(&Tx, bool)> {
        self.txs.get_by_key(key).map(|held| (&held.tx, held.in_chain))
    }

    /// Adds a new message if a block could hold it now or in the next two seconds.
    pub fn accept(
        &mut self,
        id: TxId,
        tx: Tx,
        wall: Timestamp,
        state: &ChainState,
        rules: &Rules,
    ) -> Result<(), Refusal> {
        if self.contains(&id) {
            return Ok(());
        }
        let bytes = self.check_admission(&tx, wall, state, rules)?;
        rules.check_signatures(&tx)?;
        let in_chain = false;
        self.insert(id, tx, bytes, in_chain);
        self.make_room();
        Ok(())
    }

    /// Makes all checks of `accept` but those of signatures, and returns the message's size.
    pub(crate) fn check_admission(
        &self,
        tx: &Tx,
        wall: Timestamp,
        state: &ChainState,
        rules: &Rules,
    ) -> Result<usize, Refusal> {
        let clock = &rules.network.clock;
        let (now, _) = clock.at(wall).ok_or(Refusal::TooEarly)?;
        let (soon, _) = clock.at(wall.plus(CLOCK_SKEW_MS_MAX)).ok_or(Refusal::TooEarly)?;
        if tx.first_round() > soon {
            return Err(Refusal::TooEarly);
        }

        let key = tx.key();
        if self.contains_key(&key) {
            return Err(Refusal::KeyHeld);
        }
        if state.holds(&key) {
            return Err(Refusal::InChain);
        }

        let bytes = codec::encoded_len(tx);
        // Only waiting messages of this group or a more important one count. All others can be
        // evicted to make room.
        let (count, waiting_bytes) = self.waiting_size(priority_of(tx));
        let is_full =
            count >= self.limits.messages || waiting_bytes + bytes > self.limits.message_bytes;
        if priority_of(tx) == Priority::Records {
            let of_sender = self.records.bytes_of(&tx.sender) + bytes;
            if of_sender as u64 > rules.record_quota_bytes(tx, state)? {
                return Err(Refusal::RecordShare);
            }
            // A full mempool makes room by evicting records of the sender with the most bytes. That
            // helps only if it is another sender.
            if is_full && !self.records.any_sender_exceeds(of_sender) {
                return Err(Refusal::PoolFull);
            }
        } else if is_full {
            return Err(Refusal::PoolFull);
        }

        let block = BlockContext { round: now.max(tx.first_round()), seal: state.named() };
        rules.check_message_content(tx, &block, state)?;
        Ok(bytes)
    }

    /// Marks the messages of a block that has joined the best chain as in the chain.
    pub fn joined(&mut self, body: &BlockBody) {
        for (at, tx) in body.messages.iter().enumerate() {
            let is_current = tx.round >= self.expired_before;
            if is_current && self.contains(&body.ids()[at]) {
                self.mark_in_chain(&body.ids()[at], tx);
                continue;
            }

            // We hold this message, or another one with the same key. The chain can hold only one
            // of them, so the other will never get into a block.
            if let Some(id) = self.id_of(&tx.key()) {
                self.remove(&id);
            }
            if is_current {
                let in_chain = true;
                self.insert(body.ids()[at], tx.clone(), codec::encoded_len(tx), in_chain);
                self.make_room();
            }
        }
    }

    /// A block with these messages left the best chain, so they wait for a block again.
    pub fn left(&mut self, body: &BlockBody) {
        for (id, tx) in body.ids().iter().zip(&body.messages) {
            if self.txs.get(id).is_some_and(|held| held.in_chain) {
                self.remove(id);
            }
            if tx.round >= self.expired_before && !self.contains_key(&tx.key()) {
                let in_chain = false;
                self.insert(*id, tx.clone(), codec::encoded_len(tx), in_chain);
                self.make_room();
            }
        }
    }

    /// Drops a message that no block will take.
    pub fn remove(&mut self, id: &TxId) {
        let Some(held) = self.txs.remove(id) else { return };
        self.bytes -= held.bytes;
        if !held.in_chain {
            self.remove_from_waiting(&held.tx, held.bytes);
        }
    }

    /// Drops the waiting message of this key if it is for a later round than `round`.
    pub(crate) fn remove_if_early(&mut self, key: &TxKey, round: Round) {
        let Some(id) = self.id_of(key) else { return };
        if self.waiting_tx(&id).is_some_and(|tx| tx.round > round) {
            self.remove(&id);
        }
    }

    /// Notes that the chain has a message that we hold.
    fn mark_in_chain(&mut self, id: &TxId, tx: &Tx) {
        let Some(held) = self.txs.mark_in_chain(id) else { return };
        let bytes = held.bytes;
        self.remove_from_waiting(tx, bytes);
    }

    fn remove_from_waiting(&mut self, tx: &Tx, bytes: usize) {
        match (priority_of(tx), tx.key()) {
            (_, TxKey::Record { sender, number }) => self.records.remove(sender, number, bytes),
            (Priority::Heartbeats, _) => self.waiting_heartbeats.remove(tx, bytes),
            (Priority::Others | Priority::Records, _) => self.waiting_others.remove(tx, bytes),
        }
    }

    /// A round has begun: drops the messages that no block of this round or a later one may hold.
    pub fn expire(&mut self, round: Round) {
        let first_kept = Round(round.0.saturating_sub(1));
        // The round can decrease, when a clock that was ahead is corrected.
        self.expired_before = first_kept;

        let mut expired: Vec<TxId> = self.waiting_heartbeats.before(first_kept).collect();
        expired.extend(self.waiting_others.before(first_kept));
        let in_chain = self.txs.in_chain().take_while(|held| held.tx.round < first_kept);
        expired.extend(in_chain.map(|held| held.id));

        // A heartbeat that was signed while our clock was ahead has the tag of an old seal. Once
        // its round has come, it would keep out the right heartbeat, which earns shares.
        expired.extend(self.waiting_heartbeats.after(round));

        // Records that were signed for later rounds have to go, too: our clock was ahead then. They
        // would keep the same records from being sent now, because a record has its number whatever
        // the round.
        expired.extend(self.records.expired_or_early(round));

        for id in expired {
            self.remove(&id);
        }
    }

    /// Messages for a block: heartbeats first, and records last.
    pub fn candidates(&self) -> impl Iterator<Item = IdentifiedTx> + '_ {
        self.waiting().filter_map(|id| {
            let tx = self.get(&id)?.clone();
            Some(IdentifiedTx { id, tx })
        })
    }

    /// The ids of the messages that wait for a block: heartbeats first, and records last.
    pub fn waiting(&self) -> impl Iterator<Item = TxId> + '_ {
        let statements =
            self.waiting_heartbeats.ids.values().chain(self.waiting_others.ids.values());
        statements.copied().chain(self.records.round_robin())
    }

    /// The earliest round of the messages that [`Mempool::waiting`] lists.
    pub(crate) fn oldest_waiting_round(&self) -> Option<Round> {
        let groups = [&self.waiting_heartbeats, &self.waiting_others];
        let statements = groups.into_iter().filter_map(WaitingTxs::oldest_round);
        statements.chain(self.records.rounds()).min()
    }

    /// Number and bytes of the waiting messages in this group and all more important ones.
    fn waiting_size(&self, group: Priority) -> (usize, usize) {
        let mut count = self.waiting_heartbeats.ids.len();
        let mut bytes = self.waiting_heartbeats.bytes;
        if group != Priority::Heartbeats {
            count += self.waiting_others.ids.len();
            bytes += self.waiting_others.bytes;
        }
        if group == Priority::Records {
            let (records, record_bytes) = self.records.count_and_bytes();
            count += records;
            bytes += record_bytes;
        }
        (count, bytes)
    }

    /// From now on the records of these writers do not count as waiting for a block.
    pub(crate) fn set_refused_writers(&mut self, writers: BTreeSet<RefusedAuthors>) {
        self.records.refused = writers;
    }

    pub(crate) fn has_waiting_record(&self) -> bool {
        !self.records.is_empty()
    }

    /// How many members have records that wait for a block.
    pub(crate) fn waiting_writers(&self) -> usize {
        self.records.sender_count()
    }

    /// Whether a message that is no record waits for a block.
    pub(crate) fn has_waiting_statement(&self) -> bool {
        !self.waiting_heartbeats.ids.is_empty() || !self.waiting_others.ids.is_empty()
    }

    /// Whether a block of this round could take a waiting record, after a chain with this state.
    pub(crate) fn has_record_for_block(
        &self,
        round: Round,
        state: &ChainState,
        rules: &Rules,
    ) -> bool {
        for id in self.records.next_of_each_sender(|sender| state.last_record(sender)) {
            let Some(PooledTx { tx, bytes, .. }) = self.txs.get(&id) else { continue };
            let used = state.record_bytes_used_in(round, &tx.sender);
            let is_in_time = (tx.first_round()..=tx.round.next()).contains(&round);
            if is_in_time
                && let Ok(quota) = rules.record_quota_bytes(tx, state)
                && used + *bytes as u64 <= quota
            {
                return true;
            }
        }
        false
    }

    /// Number and bytes of the messages that wait for a block.
    pub fn status(&self) -> PoolStatus {
        let (messages, bytes) = self.waiting_size(Priority::Records);
        PoolStatus { messages: u32::try_from(messages).expect("bounded"), bytes: bytes as u64 }
    }

    /// The first `limit` messages that wait for a block.
    pub fn list(&self, names: Names<'_>, limit: usize) -> Vec<PoolEntry> {
        self.candidates()
            .take(limit)
            .map(|IdentifiedTx { id, tx }| {
                let kind = tx.body.kind().to_owned();
                let (sender, sender_name) = names.of(&tx.sender);
                PoolEntry { id, kind, round: tx.round, sender, sender_name }
            })
            .collect()
    }

    fn insert(&mut self, id: TxId, tx: Tx, bytes: usize, in_chain: bool) {
        if self.txs.len() >= REPLACING_MESSAGES_MIN {
            self.drop_replaced_heartbeat(&tx);
        }

        self.bytes += bytes;
        if !in_chain {
            match (priority_of(&tx), tx.key()) {
                (_, TxKey::Record { sender, number }) => {
                    self.records.insert(sender, number, tx.round, id, bytes);
                }
                (Priority::Heartbeats, _) => self.waiting_heartbeats.insert(&tx, id, bytes),
                (Priority::Others | Priority::Records, _) => {
                    self.waiting_others.insert(&tx, id, bytes)
                }
            }
        }
        self.txs.insert(PooledTx { id, tx, bytes, in_chain });
    }

    /// If `tx` is a heartbeat of the present round, drops its sender's of the round before. That of
    /// another member must stay, since a restart goes by it until a newer one comes.
    fn drop_replaced_heartbeat(&mut self, tx: &Tx) {
        let round = self.expired_before;
        if !matches!(tx.body, Body::Heartbeat { .. }) || tx.round != round.next() {
            return;
        }
        let older = Statement { round, sender: tx.sender, subject: Subject::Heartbeat };
        let Some(held) = self.txs.get_by_key(&TxKey::Statement(older)) else { return };
        let id = held.id;
        if held.in_chain {
            self.remove(&id);
        }
    }

    /// Drops messages until the mempool is within its bounds. Messages in the chain go first, then
    /// records, then the other waiting messages, the oldest first, and heartbeats last.
    fn make_room(&mut self) {
        while self.txs.len() > self.limits.messages || self.bytes > self.limits.message_bytes {
            let Some(id) = self.next_to_evict() else { break };
            self.remove(&id);
        }
    }

    fn next_to_evict(&self) -> Option<TxId> {
        if let Some(held) = self.txs.in_chain().next() {
            return Some(held.id);
        }
        if let Some(id) = self.records.next_to_evict() {
            return Some(id);
        }
        self.waiting_others.ids.values().chain(self.waiting_heartbeats.ids.values()).next().copied()
    }
}
