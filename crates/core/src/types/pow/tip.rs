//! Whether a PoW ledger is still growing.
//!
//! No fixed age fits all coins: Bismuth has a block a minute, and Bitcoin's median time is an hour
//! behind the clock. So the age of the newest block is compared with the ledger's own pace.
//! A running node also watches the height (`crates/core/src/coin/registry/growth.rs`), and so knows sooner.

use serde::{Deserialize, Serialize};

use crate::types::clock::{DAY_MS, Timestamp, words};

/// A ledger is stale when this many blocks should have come, and none has.
const STALE_AFTER_BLOCKS: u64 = 20;
/// By how many usual pauses between blocks the date of a block may lag behind its arrival. Where
/// the date is a median time, as in Bitcoin, a lag of five is normal.
const DATE_LAG_BLOCKS_MAX: u64 = 20;
/// No ledger is stale before this age, since a PoW node needs time to restart.
const STALE_AFTER_MIN_MS: u64 = 60_000;
/// A pause counts as at most this many usual ones, so that a past outage does not distort the pace.
const PAUSE_MEDIANS_MAX: u64 = 8;

/// The newest block of a ledger, and the pace of the blocks before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerTip {
    pub height: u64,
    pub mined_at: Timestamp,
    /// The average time between blocks.
    pub block_ms: u64,
}

impl LedgerTip {
    /// From how many blocks the pace is taken.
    pub const SAMPLE_BLOCKS: usize = 64;

    /// Takes the tip's height and the times of blocks, the newest first. `None` without any time.
    pub fn new(height: u64, times: impl Iterator<Item = Timestamp>) -> Option<LedgerTip> {
        let times: Vec<Timestamp> = times.take(LedgerTip::SAMPLE_BLOCKS).collect();
        let mut pauses: Vec<u64> = times.windows(2).map(|pair| pair[0].since(pair[1])).collect();
        pauses.sort();
        let median = pauses.get(pauses.len().saturating_sub(1) / 2).copied().unwrap_or(0);
        let pause_max = PAUSE_MEDIANS_MAX * median.clamp(1_000, DAY_MS);
        let sum: u64 = pauses.iter().map(|pause| pause_max.min(*pause)).sum();
        let block_ms = sum / pauses.len().max(1) as u64;
        Some(LedgerTip { height, mined_at: *times.first()?, block_ms })
    }

    /// Says how old the ledger is, as in "its newest block, 812, is 3 min old".
    pub fn describe_age(&self, now: Timestamp) -> String {
        let age = words(now.since(self.mined_at).max(1_000));
        format!("its newest block, {}, is {age} old", self.height)
    }

    /// Whether the newest block's date is recent enough for a ledger that still grows.
    pub fn is_fresh(&self, now: Timestamp, round_ms: u64) -> bool {
        let blocks = STALE_AFTER_BLOCKS + DATE_LAG_BLOCKS_MAX;
        now.since(self.mined_at) <= self.time_limit_ms(blocks, round_ms)
    }

    /// For how long the height of a fresh ledger may stand still.
    pub(crate) fn longest_pause_ms(&self, round_ms: u64) -> u64 {
        self.time_limit_ms(STALE_AFTER_BLOCKS, round_ms)
    }

    /// The time of so many blocks, but at least a round: a shorter pause delays no registration.
    fn time_limit_ms(&self, blocks: u64, round_ms: u64) -> u64 {
        self.block_ms.saturating_mul(blocks).max(round_ms).clamp(STALE_AFTER_MIN_MS, DAY_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;

    #[test]
    fn age_is_judged_by_the_usual_pace_and_not_by_a_past_outage() {
        let newest = 30 * DAY_MS;
        let is_fresh_after_an_hour = |age_of: fn(u64) -> u64| {
            let tip = LedgerTip::new(99, (0..99).map(|it| Timestamp(newest - age_of(it))));
            tip.unwrap().is_fresh(Timestamp(newest + 60 * MINUTE), MINUTE)
        };
        assert!(is_fresh_after_an_hour(|block| block * 10 * MINUTE));
        assert!(!is_fresh_after_an_hour(|block| block * MINUTE));
        assert!(!is_fresh_after_an_hour(|block| block * MINUTE + block.min(1) * 7 * DAY_MS));
    }
}
