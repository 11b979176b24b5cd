//! Records that wait for a block, by sender. Nobody may keep others waiting by writing much: blocks take one record of each sender in
//! turn, and when there is no room, whoever has most here loses its last one.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::clock::Round;
use crate::types::extension::reserve::Refused;
use crate::types::hash::TxId;
use crate::types::key::PublicKey;

/// The waiting records of all senders.
#[derive(Debug, Default)]
pub struct WaitingRecords {
    senders: BTreeMap<PublicKey, Queue>,
    /// The records of these writers stay here, but are offered to no block of ours.
    pub refused: BTreeSet<Refused>,
}

/// The waiting records of one sender, by their numbers.
#[derive(Debug, Default)]
struct Queue {
    records: BTreeMap<u64, (Round, TxId)>,
    bytes: usize,
}

impl WaitingRecords {
    pub fn insert(&mut self, (sender, number): (PublicKey, u64), of: (Round, TxId), bytes: usize) {
        let queue = self.senders.entry(sender).or_default();
        queue.records.insert(number, of);
        queue.bytes += bytes;
    }

    pub fn remove(&mut self, (sender, number): (PublicKey, u64), bytes: usize) {
        let Some(queue) = self.senders.get_mut(&sender) else { return };
        if queue.records.remove(&number).is_some() {
            queue.bytes -= bytes;
        }
        if queue.records.is_empty() {
            self.senders.remove(&sender);
        }
    }

    /// Whether none is offered to a block.
    pub fn is_empty(&self) -> bool {
        self.offered().next().is_none()
    }

    fn offered(&self) -> impl Iterator<Item = &Queue> {
        let is_refused = |sender| self.refused.iter().any(|it| it.covers(sender));
        self.senders.iter().filter(move |(sender, _)| !is_refused(sender)).map(|(_, queue)| queue)
    }

    /// Number and bytes of all of them.
    pub fn size(&self) -> (usize, usize) {
        let queues = self.senders.values();
        queues.fold((0, 0), |(count, bytes), it| (count + it.records.len(), bytes + it.bytes))
    }

    /// The bytes of one sender's.
    pub fn bytes_of(&self, sender: &PublicKey) -> usize {
        self.senders.get(sender).map_or(0, |queue| queue.bytes)
    }

    /// Whether some sender has more than so many bytes here.
    pub fn anybody_has_more(&self, bytes: usize) -> bool {
        self.senders.values().any(|queue| queue.bytes > bytes)
    }

    /// The last record of the sender that has most.
    pub fn surplus(&self) -> Option<TxId> {
        let most = self.senders.values().max_by_key(|queue| queue.bytes)?;
        most.records.last_key_value().map(|(_, (_, id))| *id)
    }

    /// Those that are offered, in the order in which a block takes them: the first of each sender, then the second of each, and so on.
    pub fn in_turn(&self) -> Vec<TxId> {
        let mut turns: Vec<(usize, TxId)> = self
            .offered()
            .flat_map(|queue| queue.records.values().map(|(_, id)| *id).enumerate())
            .collect();
        turns.sort_by_key(|(turn, _)| *turn);
        turns.into_iter().map(|(_, id)| id).collect()
    }

    /// Those that no block of this round or the next can hold.
    pub fn out_of_time(&self, now: Round) -> impl Iterator<Item = TxId> + '_ {
        let all = self.senders.values().flat_map(|queue| queue.records.values());
        let is_in_time = move |round: Round| round.next() >= now && round <= now.next();
        all.filter(move |(round, _)| !is_in_time(*round)).map(|(_, id)| *id)
    }
}
