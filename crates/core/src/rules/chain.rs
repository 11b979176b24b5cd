//! Fork choice: which of two chains through the last seal is better (`docs/protocol.md` §9).
//!
//! The better chain is the one on which more jurors took part: for each round its distinct forgers
//! are counted, and the counts added up. An attacker with a few keys cannot fake that. Between
//! equal chains the greater height decides; then, at the first block in which they differ, the
//! earlier slot; and last the lower hash there. The hash comes last because a forger can try
//! millions of blocks until one has a low hash.

use std::cmp::Ordering;

use crate::types::clock::{Round, Slot};
use crate::types::hash::BlockHash;
use crate::types::point::Point;

/// The weight and height of a chain, which decide first. Greater is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChainWeight {
    /// The number of distinct forgers in each round, summed over all rounds.
    pub weight: u64,
    /// Height of the last block.
    pub height: u64,
}

/// The first block in which two chains differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FirstDivergentBlock {
    pub round: Round,
    pub slot: Slot,
    pub hash: BlockHash,
}

impl ChainWeight {
    /// The weight and the height of a chain that ends at `point`.
    pub fn new(weight: u64, point: &Point) -> ChainWeight {
        ChainWeight { weight, height: point.height.0 }
    }
}

/// Compares two chains of the same weight and height by their first blocks that differ: `Greater`
/// when `a` is better.
pub(crate) fn compare_forks(a: &FirstDivergentBlock, b: &FirstDivergentBlock) -> Ordering {
    (b.round, b.slot).cmp(&(a.round, a.slot)).then_with(|| b.hash.cmp(&a.hash))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::hash::Hash;

    #[test]
    fn fork_with_earlier_slot_wins_and_hash_decides_only_between_equal_slots() {
        let fork = |round, slot, byte| FirstDivergentBlock {
            round: Round(round),
            slot: Slot(slot),
            hash: BlockHash(Hash([byte; 32])),
        };
        assert_eq!(compare_forks(&fork(1, 2, 9), &fork(1, 3, 1)), Ordering::Greater);
        assert_eq!(compare_forks(&fork(2, 0, 1), &fork(1, 3, 9)), Ordering::Less);
        assert_eq!(compare_forks(&fork(1, 2, 1), &fork(1, 2, 9)), Ordering::Greater);
        assert_eq!(compare_forks(&fork(1, 2, 1), &fork(1, 2, 1)), Ordering::Equal);
    }
}
