//! The limit on how often a member may make us search or forward.

use super::MINUTE_MS;
use crate::types::clock::Monotonic;

/// Counts how often something happens in a minute, which begins with the first time.
#[derive(Debug, Default)]
pub(super) struct MinuteCounter {
    pub(super) window_end: Monotonic,
    count: u32,
}

impl MinuteCounter {
    /// Counts one more, and returns how many there are in this minute.
    pub(super) fn increment(&mut self, now: Monotonic) -> u32 {
        if now >= self.window_end {
            *self = MinuteCounter { window_end: now.plus(MINUTE_MS), count: 0 };
        }
        self.count = self.count.saturating_add(1);
        self.count
    }
}
