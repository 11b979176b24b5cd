//! Log throttle: what others can make happen without end is logged the 1st, 2nd, 4th, 8th … time, so that nobody fills the log.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Monotonic;

/// After so long without any of a kind, the next one is the first again.
const QUIET_MS: u64 = 60 * 60_000;

/// Counts of events by kind.
#[derive(Debug, Default)]
pub struct LogThrottle {
    kinds: BTreeMap<&'static str, (u64, Monotonic)>,
}

impl LogThrottle {
    /// Counts an event. Returns how many there were lately when this one is to be logged.
    pub fn count(&mut self, kind: &'static str, now: Monotonic) -> Option<u64> {
        let (count, last) = self.kinds.entry(kind).or_insert((0, now));
        if now.since(*last) >= QUIET_MS {
            *count = 0;
        }
        (*count, *last) = (*count + 1, now);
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
        assert_eq!(log_throttle.count("flood", Monotonic(999 + QUIET_MS - 1)), None);
        assert_eq!(log_throttle.count("flood", Monotonic(999 + 2 * QUIET_MS)), Some(1));
    }
}
