//! Limits how often passwords are tried: by each client, and by all together, since a device in the
//! home network can take many addresses.

use std::collections::BTreeMap;

use hypernode_core::types::allowance::Allowance;
use hypernode_core::types::clock::Monotonic;

/// The id of a client on the socket. It has only its own limit, so that guests cannot lock it out.
pub(super) const OWNER_CLIENT: u32 = 0;
const PER_CLIENT: Rate = Rate { burst: 5, interval_ms: 60_000 };
const OVERALL: Rate = Rate { burst: 20, interval_ms: 20_000 };

/// `burst` attempts at once, and then one in each interval.
struct Rate {
    burst: u64,
    interval_ms: u64,
}

/// The attempts that still count.
#[derive(Default)]
pub(super) struct AttemptLimiter {
    /// `OVERALL` bounds this map: an entry needs an attempt in the last five minutes.
    by_client: BTreeMap<u32, Allowance>,
    overall: Allowance,
}

impl AttemptLimiter {
    /// Counts an attempt, or returns how many milliseconds the client must wait. An attempt counts
    /// before its password is checked, so that parallel requests gain nothing.
    pub(super) fn count(&mut self, client: u32, now: Monotonic) -> Result<(), u64> {
        self.by_client.retain(|_, allowance| !allowance.is_full(now.0));
        let own = self.by_client.get(&client).copied().unwrap_or_default();
        let own_at = own.available_at_ms(PER_CLIENT.burst, PER_CLIENT.interval_ms);
        let is_guest = client != OWNER_CLIENT;
        let overall_at = if is_guest {
            self.overall.available_at_ms(OVERALL.burst, OVERALL.interval_ms)
        } else {
            0
        };
        let wait_ms = Monotonic(own_at.max(overall_at)).since(now);
        if wait_ms > 0 {
            return Err(wait_ms);
        }

        self.by_client.entry(client).or_default().spend(now.0, PER_CLIENT.interval_ms);
        if is_guest {
            self.overall.spend(now.0, OVERALL.interval_ms);
        }
        Ok(())
    }

    /// Takes back an attempt that had the right password.
    pub(super) fn refund(&mut self, client: u32) {
        if let Some(own) = self.by_client.get_mut(&client) {
            own.refund(PER_CLIENT.interval_ms);
        }
        if client != OWNER_CLIENT {
            self.overall.refund(OVERALL.interval_ms);
        }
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
        assert_eq!((1..=3_601).filter(each_second).count(), 20 + 180);
        assert!(limiter.by_client.len() <= 3);
    }

    #[test]
    fn guests_do_not_use_up_the_attempts_of_the_socket() {
        let mut limiter = AttemptLimiter::default();
        (1..=20).for_each(|guest| limiter.count(guest, Monotonic(0)).unwrap());
        assert!(limiter.count(21, Monotonic(0)).is_err());

        (0..5).for_each(|_| limiter.count(OWNER_CLIENT, Monotonic(0)).unwrap());
        assert!(limiter.count(OWNER_CLIENT, Monotonic(0)).is_err());
    }
}
