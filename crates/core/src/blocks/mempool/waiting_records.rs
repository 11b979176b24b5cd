//! Records that wait for a block, by sender. So that no sender can starve others, blocks take one
//! record of each in turn, and a full mempool evicts from the sender with the most bytes.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::clock::Round;
use crate::types::hash::TxId;
use crate::types::key::PublicKey;
use crate::types::message::reserve::RefusedAuthors;

#[derive(Debug, Default)]
pub(crate) struct WaitingRecords {
    senders: BTreeMap<PublicKey, SenderQueue>,
    /// The records of these writers stay here, but are offered to no block of ours.
    pub refused: BTreeSet<RefusedAuthors>,
}

/// The waiting records of one sender, by their numbers.
#[derive(Debug, Default)]
struct SenderQueue {
    records: BTreeMap<u64, (Round, TxId)>,
    bytes: usize,
}

impl WaitingRecords {
    pub(crate) fn insert(
        &mut self,
        sender: PublicKey,
        number: u64,
        round: Round,
        id: TxId,
        bytes: usize,
    ) {
        let queue = self.senders.entry(sender).or_default();
        queue.records.insert(number, (round, id));
        queue.bytes += bytes;
    }

    pub(crate) fn remove(&mut self, sender: PublicKey, number: u64, bytes: usize) {
        let Some(queue) = self.senders.get_mut(&sender) else { return };
        if queue.records.remove(&number).is_some() {
            queue.bytes -= bytes;
        }
        if queue.records.is_empty() {
            self.senders.remove(&sender);
        }
    }

    /// Whether no record waits, apart from those of refused writers.
    pub(crate) fn is_empty(&self) -> bool {
        self.unrefused_queues().next().is_none()
    }

    /// How many senders that are not refused have records here.
    pub(crate) fn sender_count(&self) -> usize {
        self.unrefused_queues().count()
    }

    /// For each sender that is not refused, the record that follows its `last` one, if it waits.
    pub(crate) fn next_of_each_sender(
        &self,
        last: impl Fn(&PublicKey) -> u64,
    ) -> impl Iterator<Item = TxId> {
        self.unrefused_queues().filter_map(move |(sender, queue)| {
            let (_, id) = queue.records.get(&(last(sender) + 1))?;
            Some(*id)
        })
    }

    fn unrefused_queues(&self) -> impl Iterator<Item = (&PublicKey, &SenderQueue)> {
        self.senders.iter().filter(|(sender, _)| !self.is_refused(sender))
    }

    fn is_refused(&self, sender: &PublicKey) -> bool {
        self.refused.iter().any(|refused| refused.applies_to_writer(sender))
    }

    /// Number and bytes of all waiting records.
    pub(crate) fn count_and_bytes(&self) -> (usize, usize) {
        let count = self.senders.values().map(|queue| queue.records.len()).sum();
        let bytes = self.senders.values().map(|queue| queue.bytes).sum();
        (count, bytes)
    }

    pub(crate) fn bytes_of(&self, sender: &PublicKey) -> usize {
        self.senders.get(sender).map_or(0, |queue| queue.bytes)
    }

    pub(crate) fn any_sender_exceeds(&self, bytes: usize) -> bool {
        self.senders.values().any(|queue| queue.bytes > bytes)
    }

    /// The record to evict first: the last one of the sender with the most bytes.
    pub(crate) fn next_to_evict(&self) -> Option<TxId> {
        let largest_queue = self.senders.values().max_by_key(|queue| queue.bytes)?;
        largest_queue.records.last_key_value().map(|(_, (_, id))| *id)
    }

    /// The ids in the order for a block: each sender's first record, then each one's second, ...
    pub(crate) fn round_robin(&self) -> Vec<TxId> {
        let mut turns: Vec<(usize, TxId)> = self
            .unrefused_queues()
            .flat_map(|(_, queue)| queue.records.values().map(|(_, id)| *id).enumerate())
            .collect();
        turns.sort_by_key(|(turn, _)| *turn);
        turns.into_iter().map(|(_, id)| id).collect()
    }

    /// The rounds of the records that wait, apart from those of refused writers.
    pub(crate) fn rounds(&self) -> impl Iterator<Item = Round> {
        self.unrefused_queues()
            .flat_map(|(_, queue)| queue.records.values())
            .map(|(round, _)| *round)
    }

    /// The records that no block of this round or the next can hold.
    pub(crate) fn expired_or_early(&self, now: Round) -> impl Iterator<Item = TxId> + '_ {
        self.senders
            .values()
            .flat_map(|queue| queue.records.values())
            .filter(move |(round, _)| round.next() < now || *round > now.next())
            .map(|(_, id)| *id)
    }
}
