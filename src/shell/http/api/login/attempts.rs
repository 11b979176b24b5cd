//! Limits how often passwords are tried: by each client, and by all together, since a device in the
//! home network can take many addresses.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Monotonic;

const PER_CLIENT: Rate = Rate { burst: 5, interval_ms: 60_000 };
const OVERALL: Rate = Rate { burst: 20, interval_ms: 20_000 };

/// `burst` attempts at once, and then one in each interval.
struct Rate {
    burst: u64,
    interval_ms: u64,
}

/// The attempts that still count. Each moves a time forward by its rate's interval, and when that
/// time has come, all are forgotten.
#[derive(Default)]
pub(super) struct AttemptLimiter {
    /// `OVERALL` bounds this map: an entry needs an attempt in the last five minutes.
    forgotten_at: BTreeMap<u32, Monotonic>,
    all_forgotten_at: Monotonic,
}

impl Rate {
    fn wait_ms(&self, forgotten_at: Monotonic, now: Monotonic) -> u64 {
        forgotten_at.since(now).saturating_sub((self.burst - 1) * self.interval_ms)
    }
}

impl AttemptLimiter {
    /// Counts an attempt, or returns how many milliseconds the client must wait. An attempt counts
    /// before its password is checked, so that parallel requests gain nothing.
    pub(super) fn count(&mut self, client: u32, now: Monotonic) -> Result<(), u64> {
        self.forgotten_at.retain(|_, at| *at > now);
        let own = self.forgotten_at.get(&client).copied().unwrap_or(now);
        let all = self.all_forgotten_at.max(now);
        if let wait_ms @ 1.. = PER_CLIENT.wait_ms(own, now).max(OVERALL.wait_ms(all, now)) {
            return Err(wait_ms);
        }
        self.forgotten_at.insert(client, own.plus(PER_CLIENT.interval_ms));
        self.all_forgotten_at = all.plus(OVERALL.interval_ms);
        Ok(())
    }

    /// Takes back an attempt that had the right password.
    pub(super) fn refund(&mut self, client: u32) {
        if let Some(own) = self.forgotten_at.get_mut(&client) {
            own.0 = own.0.saturating_sub(PER_CLIENT.interval_ms);
        }
        self.all_forgotten_at.0 = self.all_forgotten_at.0.saturating_sub(OVERALL.interval_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_gets_five_attempts_and_then_one_a_minute() {
        let mut limiter = AttemptLimiter::default();
        (0..5).for_each(|_| limiter.count(1, Monotonic(0)).unwrap());
        assert_eq!(limiter.count(1, Monotonic(1_000)), Err(59_000));
        assert_eq!(limiter.count(2, Monotonic(1_000)), Ok(()));
        assert_eq!(limiter.count(1, Monotonic(60_000)), Ok(()));
        assert_eq!(limiter.count(1, Monotonic(60_000)), Err(60_000));
        limiter.refund(1);
        assert_eq!(limiter.count(1, Monotonic(60_000)), Ok(()));
    }

    #[test]
    fn many_addresses_share_one_limit_and_fill_no_memory() {
        let mut limiter = AttemptLimiter::default();
        let each_second = |it: &u32| limiter.count(*it, Monotonic(u64::from(*it) * 1_000)).is_ok();
        assert_eq!((0..=3_600).filter(each_second).count(), 20 + 180);
        assert!(limiter.forgotten_at.len() <= 3);
    }
}
