//! A token bucket that is kept as one number: the time at which it is full again.
//!
//! Each action costs some milliseconds, which move that time on, so nothing needs refilling. An
//! action that costs a minute can happen once a minute on average. The caller sets the size of a
//! burst by how far ahead of the present it lets that time run.

/// A token bucket that starts full. All times given to one allowance must be of the same clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct Allowance {
    full_at_ms: u64,
}

impl Allowance {
    /// How much has been spent and is not yet earned again.
    pub fn used_ms(self, now_ms: u64) -> u64 {
        self.full_at_ms.saturating_sub(now_ms)
    }

    /// Whether all that was spent has come back.
    pub fn is_full(self, now_ms: u64) -> bool {
        self.full_at_ms <= now_ms
    }

    /// The time from which another action is allowed, if `burst` of them may happen at once.
    pub fn available_at_ms(self, burst: u64, cost_ms: u64) -> u64 {
        self.full_at_ms.saturating_sub((burst - 1) * cost_ms)
    }

    /// Spends, whether or not there is enough left.
    pub fn spend(&mut self, now_ms: u64, cost_ms: u64) {
        self.full_at_ms = self.full_at_ms.max(now_ms).saturating_add(cost_ms);
    }

    /// Spends `cost_ms` unless more than `capacity_ms` would then be used. Returns whether it did.
    pub fn try_spend(&mut self, now_ms: u64, cost_ms: u64, capacity_ms: u64) -> bool {
        let fits = self.used_ms(now_ms) + cost_ms <= capacity_ms;
        if fits {
            self.spend(now_ms, cost_ms);
        }
        fits
    }

    /// Gives back what was spent.
    pub fn refund(&mut self, cost_ms: u64) {
        self.full_at_ms = self.full_at_ms.saturating_sub(cost_ms);
    }
}
