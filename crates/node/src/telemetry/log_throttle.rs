//! Throttles log lines that peers can trigger at will: only the 1st, 2nd, 4th, 8th … is logged.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Monotonic;

/// The count of a kind of event is reset after this long without one.
const RESET_AFTER_QUIET_MS: u64 = 60 * 60_000;

/// Counts events by kind, so that only the 1st, 2nd, 4th, 8th … of each is logged.
#[derive(Debug, Default)]
pub struct LogThrottle {
    counts_by_kind: BTreeMap<&'static str, (u64, Monotonic)>,
}

impl LogThrottle {
    /// Counts an event. Returns the count of its kind if it should be logged, and `None` otherwise.
    pub fn count(&mut self, kind: &'static str, now: Monotonic) -> Option<u64> {
        let (count, last) = self.counts_by_kind.entry(kind).or_insert((0, now));
        if now.since(*last) >= RESET_AFTER_QUIET_MS {
            *count = 0;
        }
        *count += 1;
        *last = now;
        count.is_power_of_two().then_some(*count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_is_logged_ever_more_seldom_until_it_has_been_quiet() {
        let mut log_throttle = LogThrottle::default();
        let said: Vec<u64> =
            (0..1_000).filter_map(|ms| log_throttle.count("flood", Monotonic(ms))).collect();
        assert_eq!(said, [1, 2, 4, 8, 16, 32, 64, 128, 256, 512]);
        assert_eq!(log_throttle.count("other", Monotonic(1_000)), Some(1), "each kind for itself");
        assert_eq!(log_throttle.count("flood", Monotonic(999 + RESET_AFTER_QUIET_MS - 1)), None);
        assert_eq!(log_throttle.count("flood", Monotonic(999 + 2 * RESET_AFTER_QUIET_MS)), Some(1));
    }
}
