//! Decides when a member sends a snapshot so slowly that the next one should be asked.
//!
//! A time limit for each part is not enough: a member that always answers just in time could
//! stretch a download to many hours. A fixed lowest rate would not do either, since our own line
//! may be the slow one. So a download first demands a high rate. If no member reaches it, the next
//! pass over the members demands half of the best rate that one of them has shown.

use std::time::Duration;

/// The rate that the first pass demands, in bytes per second.
const FIRST_RATE: u64 = 256 * 1024;
/// How far a download may fall behind the demanded rate.
const GRACE: Duration = Duration::from_secs(3);

/// The rate below which a download is given up.
#[derive(Debug)]
pub(crate) struct DownloadPace {
    /// In bytes per second, and never 0.
    demanded_rate: u64,
    /// The highest rate among the downloads that this pass has given up.
    best_slow_rate: Option<u64>,
}

impl DownloadPace {
    pub(crate) fn new() -> DownloadPace {
        DownloadPace { demanded_rate: FIRST_RATE, best_slow_rate: None }
    }

    /// Whether to go on with a download that has brought `bytes` in the time `elapsed`.
    pub(crate) fn accepts(&mut self, bytes: u64, elapsed: Duration) -> bool {
        let allowed_ms = bytes.saturating_mul(1000) / self.demanded_rate;
        if elapsed <= GRACE + Duration::from_millis(allowed_ms) {
            return true;
        }
        let rate = bytes / elapsed.as_secs();
        self.best_slow_rate = self.best_slow_rate.max(Some(rate));
        false
    }

    /// Ends a pass in which no member has delivered. Returns whether one was only too slow, so that
    /// another pass with the lowered rate may succeed.
    pub(crate) fn lower_after_pass(&mut self) -> bool {
        let Some(rate) = self.best_slow_rate.take() else { return false };
        self.demanded_rate = (rate / 2).max(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART_BYTES: u64 = 60 * 1024;
    /// The parts of a snapshot of 240 MiB.
    const PARTS: u32 = 4_096;

    /// The minutes that a download takes, from members that need these milliseconds for a part.
    fn minutes(part_ms: &[u64]) -> u64 {
        let (mut pace, mut total) = (DownloadPace::new(), Duration::ZERO);
        loop {
            for part in part_ms.iter().cycle().take(8).map(|ms| Duration::from_millis(*ms)) {
                let is_slow = |n: &u32| !pace.accepts(u64::from(*n) * PART_BYTES, part * *n);
                let given_up_at = (1..PARTS).find(is_slow);
                total += part * given_up_at.unwrap_or(PARTS);
                if given_up_at.is_none() {
                    return total.as_secs() / 60;
                }
            }
            assert!(pace.lower_after_pass());
        }
    }

    #[test]
    fn member_that_answers_just_in_time_costs_only_minutes() {
        for honest_ms in [50, 500, 2_000] {
            assert!(minutes(&[7_900, honest_ms]) <= honest_ms * u64::from(PARTS) / 60_000 + 2);
        }
    }

    #[test]
    fn download_ends_also_if_every_member_is_slow() {
        assert!(minutes(&[7_900]) <= 7_900 * u64::from(PARTS) / 60_000 + 2);
    }
}
