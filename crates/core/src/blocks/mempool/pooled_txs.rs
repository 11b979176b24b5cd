//! Holds the messages of the mempool, and finds them by id, by key, and by their round if the chain
//! has them.
//!
//! Three trees would repeat each id and key, and be a third empty: together they would be larger
//! than the heartbeats that they index. So the messages lie side by side, and an index is a sorted
//! list of their positions. An insertion moves a part of that list, which has four bytes for each
//! message.

use std::collections::VecDeque;

use slab::Slab;

use crate::types::clock::Round;
use crate::types::hash::TxId;
use crate::types::tx::{Tx, TxKey};

/// A message in the mempool.
#[derive(Debug)]
pub(super) struct PooledTx {
    pub id: TxId,
    pub tx: Tx,
    /// The size of the encoded message.
    pub bytes: usize,
    /// Whether a block of the best chain holds it.
    pub in_chain: bool,
}

/// The messages with their indexes. No two have the same id or the same key.
#[derive(Debug)]
pub(super) struct PooledTxs {
    txs: Slab<PooledTx>,
    by_id: Index<TxId>,
    by_key: Index<TxKey>,
    /// Has exactly the messages that are in the chain.
    in_chain: Index<(Round, TxId)>,
}

/// Positions of messages in the slab.
#[derive(Debug)]
struct Index<K> {
    /// Sorted by `sort_key` of the messages at these positions.
    positions: VecDeque<u32>,
    sort_key: fn(&PooledTx) -> K,
}

impl Default for PooledTxs {
    fn default() -> PooledTxs {
        PooledTxs {
            txs: Slab::new(),
            by_id: Index::new(|held| held.id),
            by_key: Index::new(|held| held.tx.key()),
            in_chain: Index::new(|held| (held.tx.round, held.id)),
        }
    }
}

impl PooledTxs {
    pub(super) fn len(&self) -> usize {
        self.txs.len()
    }

    pub(super) fn get(&self, id: &TxId) -> Option<&PooledTx> {
        let position = self.by_id.find(id, &self.txs)?;
        Some(&self.txs[position])
    }

    pub(super) fn get_by_key(&self, key: &TxKey) -> Option<&PooledTx> {
        let position = self.by_key.find(key, &self.txs)?;
        Some(&self.txs[position])
    }

    /// The messages that are in the chain, sorted by round and id.
    pub(super) fn in_chain(&self) -> impl Iterator<Item = &PooledTx> {
        self.in_chain.positions.iter().map(|position| &self.txs[*position as usize])
    }

    /// Adds a message. The caller has made sure that none with its key is here.
    pub(super) fn insert(&mut self, held: PooledTx) {
        debug_assert!(self.get_by_key(&held.tx.key()).is_none(), "one message for each key");
        let in_chain = held.in_chain;
        let position = self.txs.insert(held);
        self.by_id.insert(position, &self.txs);
        self.by_key.insert(position, &self.txs);
        if in_chain {
            self.in_chain.insert(position, &self.txs);
        }
    }

    pub(super) fn remove(&mut self, id: &TxId) -> Option<PooledTx> {
        let position = self.by_id.find(id, &self.txs)?;
        self.by_id.remove(position, &self.txs);
        self.by_key.remove(position, &self.txs);
        if self.txs[position].in_chain {
            self.in_chain.remove(position, &self.txs);
        }
        Some(self.txs.remove(position))
    }

    /// Notes that the chain has a message. Returns the message if it was waiting until now.
    pub(super) fn mark_in_chain(&mut self, id: &TxId) -> Option<&PooledTx> {
        let position = self.by_id.find(id, &self.txs)?;
        if self.txs[position].in_chain {
            return None;
        }
        self.txs[position].in_chain = true;
        self.in_chain.insert(position, &self.txs);
        Some(&self.txs[position])
    }
}

impl<K: Ord> Index<K> {
    fn new(sort_key: fn(&PooledTx) -> K) -> Index<K> {
        Index { positions: VecDeque::new(), sort_key }
    }

    /// The position in the slab of the message with this sort key.
    fn find(&self, key: &K, txs: &Slab<PooledTx>) -> Option<usize> {
        let at = self.search(key, txs).ok()?;
        Some(self.positions[at] as usize)
    }

    fn insert(&mut self, position: usize, txs: &Slab<PooledTx>) {
        let key = (self.sort_key)(&txs[position]);
        let (Ok(at) | Err(at)) = self.search(&key, txs);
        self.positions.insert(at, u32::try_from(position).expect("the mempool is bounded"));
    }

    /// The message must still be in the slab.
    fn remove(&mut self, position: usize, txs: &Slab<PooledTx>) {
        let key = (self.sort_key)(&txs[position]);
        if let Ok(at) = self.search(&key, txs) {
            self.positions.remove(at);
        }
    }

    fn search(&self, key: &K, txs: &Slab<PooledTx>) -> Result<usize, usize> {
        self.positions
            .binary_search_by(|position| (self.sort_key)(&txs[*position as usize]).cmp(key))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::key::{PublicKey, Signature};
    use crate::types::rng::Rng;
    use crate::types::tx::Body;

    fn message(number: u8) -> Tx {
        Tx {
            round: Round(u64::from(number % 3)),
            sender: PublicKey([number; 32]),
            body: Body::TestReports(Vec::new()),
            signature: Signature([0; 64]),
        }
    }

    #[test]
    fn indexes_answer_like_a_tree_after_random_changes() {
        let messages: Vec<(TxId, Tx)> = (0..40).map(message).map(|tx| (tx.id(), tx)).collect();
        for seed in hypernode_seeds::seeds(0..5) {
            let mut rng = Rng::from_text(&format!("pooled {seed}"));
            let mut pooled = PooledTxs::default();
            // For each message that is held, whether it is in the chain.
            let mut model: BTreeMap<(Round, TxId), bool> = BTreeMap::new();
            for _ in 0..400 {
                let (id, tx) = &messages[usize::try_from(rng.below(40)).unwrap()];
                let entry = (tx.round, *id);
                match model.get(&entry).copied() {
                    None => {
                        let in_chain = rng.below(2) == 0;
                        pooled.insert(PooledTx { id: *id, tx: tx.clone(), bytes: 0, in_chain });
                        model.insert(entry, in_chain);
                    }
                    Some(was_in_chain) if rng.below(2) == 0 => {
                        assert_eq!(pooled.mark_in_chain(id).is_none(), was_in_chain);
                        model.insert(entry, true);
                    }
                    Some(_) => {
                        assert_eq!(pooled.remove(id).unwrap().tx, *tx);
                        model.remove(&entry);
                    }
                }

                assert_eq!(pooled.len(), model.len());
                for (id, tx) in &messages {
                    let expected = model.get(&(tx.round, *id)).map(|in_chain| (*id, *in_chain));
                    for found in [pooled.get(id), pooled.get_by_key(&tx.key())] {
                        assert_eq!(found.map(|held| (held.id, held.in_chain)), expected);
                    }
                }
                let in_chain = model.iter().filter(|(_, in_chain)| **in_chain);
                assert!(pooled.in_chain().map(|held| held.id).eq(in_chain.map(|((_, id), _)| *id)));
            }
        }
    }
}
