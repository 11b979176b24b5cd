//! The cut-off height: up to which block the PoW ledger decides who is registered in a round
//! (`docs/protocol.md` §5).
//!
//! All nodes should take the registry of a round from the same block of the ledger. "The newest
//! block" would not do: each node has another one at any moment, and the newest blocks can be
//! rolled back. So the cut-off for round r, a period of about an hour, is found in this way:
//!
//! 1. Find the last block that was mined before round r − 1 began. It is an hour old or more when
//!    round r begins on the main network.
//! 2. Go back by `depth` blocks, because the ledger can still roll back its newest ones.
//! 3. Round down to a multiple of `step` (60 on the main network). So a registration may have to
//!    wait for up to `step` − 1 more blocks until it counts. If `step` is 1, nothing is rounded.
//!
//! A node can be sure that it has found the last block of point 1 only when its ledger already
//! holds one that was mined later: see [`RegistryCutoff::is_settled`].

use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::network::{LedgerRules, Network};

/// Finds the cut-off height of one round, called h(r) in §5. `observe` shows it the blocks of the
/// ledger one by one, in ledger order.
#[derive(Debug, Clone)]
pub struct RegistryCutoff {
    /// The start of the round before: blocks mined later do not count. None for round 0, for which
    /// no block counts, and which never settles: its registry are the founders.
    cutoff_time: Option<Timestamp>,
    /// The height of the last ledger block that was mined no later than `cutoff_time`.
    last_height_before_cutoff: u64,
    is_settled: bool,
}

impl RegistryCutoff {
    /// Begins the search for this round, before any block.
    pub fn new(network: &Network, round: Round) -> RegistryCutoff {
        let before = round.0.checked_sub(1);
        let cutoff_time = before.map(|before| network.clock.start_of(Round(before), Slot(0)));
        RegistryCutoff { cutoff_time, last_height_before_cutoff: 0, is_settled: false }
    }

    /// Takes the next block into account. In the ledger only transactions have times, and that of
    /// the transaction with the mining reward counts as the time of the block. The ledger file is
    /// written by other software, so a block may lack such a transaction: it has no time then, and
    /// is skipped.
    pub fn observe(&mut self, height: u64, mined_at: Option<Timestamp>) {
        let (Some(cutoff_time), Some(mined_at)) = (self.cutoff_time, mined_at) else { return };
        if mined_at <= cutoff_time {
            self.last_height_before_cutoff = height;
        } else {
            self.is_settled = true;
        }
    }

    /// Whether a block was seen that was mined too late to count. Before that the height must not
    /// be used, because the ledger of this node may still lack blocks that count.
    ///
    /// Afterwards new blocks do not change the height, as long as the times in the ledger ascend.
    /// If a block with an earlier time follows all the same, the height can still rise, and for a
    /// while nodes may find different registries. This does not split the network: all nodes take
    /// the registry that is in the seal, and a new one is sealed only when voters with more than
    /// two thirds of the weight have found the same.
    pub fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// The cut-off height: `depth` blocks below the last one mined in time, rounded down to a
    /// multiple of `step`. 0 means that no block counts.
    pub fn height(&self, rules: &LedgerRules) -> u64 {
        let step = rules.step.max(1);
        self.last_height_before_cutoff.saturating_sub(rules.depth) / step * step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// The search for round 2, after these blocks. Their times are in milliseconds after the start
    /// of round 1.
    fn cutoff(blocks: &[(u64, Option<i64>)]) -> RegistryCutoff {
        let network = Network::main();
        let start = network.clock.start_of(Round(1), Slot(0)).0;
        let mut cutoff = RegistryCutoff::new(&network, Round(2));
        for (height, ms) in blocks {
            cutoff.observe(
                *height,
                ms.map(|ms| Timestamp(start.checked_add_signed(ms).expect("a time"))),
            );
        }
        cutoff
    }

    #[test]
    fn height_is_lowered_by_depth_and_rounded_down_to_step() {
        for (last, depth, step, height) in [
            (0, 2, 3, 0),
            (1, 2, 3, 0),
            (4, 2, 3, 0),
            (5, 2, 3, 3),
            (7, 2, 3, 3),
            (8, 2, 3, 6),
            (8, 0, 1, 8),
            (89, 30, 60, 0),
            (90, 30, 60, 60),
            (u64::MAX, 0, 1, u64::MAX),
        ] {
            let values = LedgerRules { depth, step, first_height: 1, controller: String::new() };
            let found = cutoff(&[(last, Some(0))]).height(&values);
            assert_eq!(found, height, "{last} {depth} {step}");
        }
    }

    #[test]
    fn last_block_in_time_counts_and_a_later_block_settles_the_height() {
        let values = LedgerRules { depth: 0, step: 1, first_height: 1, controller: String::new() };
        let open = cutoff(&[(1, Some(-1)), (2, Some(0)), (3, None)]);
        assert_eq!((open.height(&values), open.is_settled()), (2, false));
        // The times in a ledger do not always ascend: block 3 is older than block 2.
        let settled = cutoff(&[(1, Some(-1)), (2, Some(1)), (3, Some(0)), (4, Some(1))]);
        assert_eq!((settled.height(&values), settled.is_settled()), (3, true));
        let mut first = RegistryCutoff::new(&Network::main(), Round(0));
        first.observe(1, Some(Timestamp(HOUR)));
        assert_eq!((first.height(&values), first.is_settled()), (0, false));
    }
}
