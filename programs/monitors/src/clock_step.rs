//! Notices when the board's clock is set.
//!
//! A board cannot tell whether its clock was wrong before a step or is wrong after it: one without a
//! battery starts in the past. So time that a step has skipped never counts as time that has passed,
//! and no decision waits for a date in the future.

use hypernode_core::types::clock::Timestamp;

/// If two inputs lie further apart than this, the clock was set or the machine was suspended.
const GAP_MS_MAX: i64 = 20_000;
/// The clock may go back by this much without any effect.
const SETBACK_MS_MAX: i64 = 1_000;

/// By how many milliseconds the clock was set between two readings, if it was.
pub(crate) fn detect(before: Timestamp, now: Timestamp) -> Option<i64> {
    let step_ms = distance_ms(before, now);
    if (-SETBACK_MS_MAX..=GAP_MS_MAX).contains(&step_ms) { None } else { Some(step_ms) }
}

/// The milliseconds from one time to another, which are negative if that is earlier.
pub(crate) fn distance_ms(from: Timestamp, to: Timestamp) -> i64 {
    let forward_ms = i64::try_from(to.since(from)).unwrap_or(i64::MAX);
    let backward_ms = i64::try_from(from.since(to)).unwrap_or(i64::MAX);
    forward_ms - backward_ms
}

pub(crate) fn shift(at: Timestamp, ms: i64) -> Timestamp {
    Timestamp(at.0.saturating_add_signed(ms))
}
