//! A token bucket: how much of a node's time others may take. Units are earned at a steady rate and
//! may be saved up to a burst.
//!
//! A peer that has spent more than it had must wait until the missing units are earned. Its
//! connection is not closed for that: while we do not read, TCP makes the sender wait, and that
//! costs us nothing.

use std::time::{Duration, Instant};

/// A token bucket that can go into debt. The rate is passed with each call, because it may depend
/// on how many peers share it.
#[derive(Debug, Clone, Copy)]
pub struct TokenBucket {
    /// The balance in thousandths of a unit. It is negative while the bucket is in debt.
    balance_milliunits: i64,
    last_refill: Instant,
}

/// The refill rate and the capacity of a token bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    pub units_per_second: u32,
    /// The most units that the bucket can hold.
    pub burst: u32,
}

/// The clock by which token buckets fill.
#[allow(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub fn now() -> Instant {
    Instant::now()
}

impl TokenBucket {
    /// Creates a bucket that holds `units`.
    pub fn new(now: Instant, units: u32) -> TokenBucket {
        TokenBucket { balance_milliunits: 1_000 * i64::from(units), last_refill: now }
    }

    /// Charges `units` for work already done. Returns how long it takes until the bucket is out of
    /// debt.
    pub fn spend(&mut self, now: Instant, units: u32, rate: Rate) -> Duration {
        let passed_ms = u32::try_from(now.saturating_duration_since(self.last_refill).as_millis());
        let passed_ms = passed_ms.unwrap_or(u32::MAX);
        // Advance by whole milliseconds, so that the remainder counts in the next call.
        self.last_refill += Duration::from_millis(passed_ms.into());
        let per_second = i64::from(rate.units_per_second.max(1));
        let earned =
            self.balance_milliunits.saturating_add(i64::from(passed_ms).saturating_mul(per_second));
        self.balance_milliunits =
            earned.min(1_000 * i64::from(rate.burst)) - 1_000 * i64::from(units);
        let debt = self.balance_milliunits.min(0).unsigned_abs();
        Duration::from_millis(debt.div_ceil(per_second.unsigned_abs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate { units_per_second: 100, burst: 50 };

    #[test]
    fn spending_beyond_the_burst_waits_until_it_is_earned() {
        let start = now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut bucket = TokenBucket::new(start, 20);
        assert_eq!(bucket.spend(at(0), 20, RATE), Duration::ZERO);
        assert_eq!(bucket.spend(at(0), 5, RATE), Duration::from_millis(50));
        assert_eq!(bucket.spend(at(50), 1, RATE), Duration::from_millis(10));
        // An hour earns no more than may be saved.
        assert_eq!(bucket.spend(at(3_600_000), 50, RATE), Duration::ZERO);
        assert_eq!(bucket.spend(at(3_600_000), 1, RATE), Duration::from_millis(10));
    }

    #[test]
    fn fractions_of_a_millisecond_are_not_lost() {
        let start = now();
        let mut bucket = TokenBucket::new(start, 0);
        // 1,000 payments of a tenth of what is earned meanwhile.
        let waits = (1..=10_000).filter(|step| {
            let units = u32::from(step % 1_000 == 0);
            !bucket.spend(start + Duration::from_micros(100 * step), units, RATE).is_zero()
        });
        assert_eq!(waits.count(), 0);
    }
}
