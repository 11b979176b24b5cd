//! Stretches the time limits of connections while they keep running out.
//!
//! A time-out throws a connection away, and the next connection costs a handshake and a greeting.
//! If the cause is a lack of CPU time, that makes it worse. So each time-out makes the following
//! limits longer, as in Lifeguard (Dadgar, Phillips and Currey 2018). The first time-out is not
//! delayed. Neither is TCP's own, which is what notices a board without power.

use crate::types::clock::Monotonic;

/// The most by which a limit is multiplied.
pub(super) const PATIENCE_MAX: u64 = 4;
/// For how long a time-out counts.
const TIMEOUT_MEMORY_MS: u64 = 2 * 60_000;

#[derive(Debug, Default)]
pub(super) struct Patience {
    /// When the limits are back to normal.
    normal_at: Monotonic,
}

impl Patience {
    /// By how much limits are multiplied, from 1 to [`PATIENCE_MAX`].
    pub(super) fn factor(&self, now: Monotonic) -> u64 {
        (1 + self.normal_at.since(now).div_ceil(TIMEOUT_MEMORY_MS)).min(PATIENCE_MAX)
    }

    pub(super) fn record_timeout(&mut self, now: Monotonic) {
        let latest = now.plus(PATIENCE_MAX * TIMEOUT_MEMORY_MS);
        self.normal_at = self.normal_at.max(now).plus(TIMEOUT_MEMORY_MS).min(latest);
    }
}
