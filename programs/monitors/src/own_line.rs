//! What the monitors and the node's test of its own line tell each other.
//!
//! An answer from another home proves that our line works. A board that gets none holds each failure
//! of a public target back until the node has tested the line.

use hypernode_core::types::clock::Timestamp;

/// A failure counts after this time even without a verdict, so that it cannot be held for ever.
const VERDICT_MS_MAX: u64 = 90_000;

/// What the node knows about this home's line to the internet.
#[derive(Debug, Clone, Copy)]
pub struct OwnLine {
    pub is_down: bool,
    /// Whether the node has servers with which it can test the line.
    pub is_testable: bool,
    /// Whether the other members share this line, so that their answers prove nothing.
    pub are_members_at_home: bool,
    /// A probe that began at or before this time may have met a dead line.
    pub void_until: Timestamp,
    /// The line has worked after this time, or cannot be tested.
    pub cleared_until: Timestamp,
}

/// What this board's probes say about its line.
#[derive(Debug, Clone, Default)]
pub struct LineEvidence {
    /// The time of the newest failure that waits for a test of the line.
    pub doubt_at: Option<Timestamp>,
    /// The start of the newest successful probe of a public target.
    pub answered_at: Option<Timestamp>,
    /// The hosts and TCP ports of our own public targets, except those with an alarm.
    pub hosts: Vec<(String, u16)>,
}

impl OwnLine {
    /// A line that cannot be tested, and is taken to work.
    pub fn untested(now: Timestamp) -> OwnLine {
        OwnLine {
            is_down: false,
            is_testable: false,
            are_members_at_home: false,
            void_until: Timestamp(0),
            cleared_until: now,
        }
    }

    /// Whether the line is known to have been dead at some time since `from`.
    pub(crate) fn was_dead_since(&self, now: Timestamp, from: Timestamp) -> bool {
        self.is_down || (from..=now).contains(&self.void_until)
    }

    /// Whether a failure at this time needs no test any more.
    pub(crate) fn has_cleared(&self, now: Timestamp, at: Timestamp) -> bool {
        at <= self.cleared_until || now.since(at) >= VERDICT_MS_MAX
    }
}
