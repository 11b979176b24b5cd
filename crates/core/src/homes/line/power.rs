//! Finds out how the previous run has ended, and when.
//!
//! A board gets no warning of a power cut. So a running node keeps overwriting a small *mark* with
//! the time, and a clean stop says so there. If the last mark is of a running node and the machine
//! has booted since, the power was off. Without a new boot, only the program has crashed.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::verdicts::{LineVerdict, VerdictKind};
use crate::types::clock::{Monotonic, Now, Timestamp};

/// The time between two marks. A power cut is dated to the middle of the interval, so the error is
/// at most half of it. With one disk block for each mark, a day writes less than 5 MiB to the card.
const MARK_INTERVAL_MS: u64 = 70_000;
/// The time between two marks while members are connected. They usually know better when our power
/// failed, so we write to the card less often.
const WITNESSED_MARK_INTERVAL_MS: u64 = 120_000;
/// A member may have last heard us this long before our last mark, since pings are rare.
const PING_GAP_MS: u64 = 30_000;

/// The present boot of the machine.
#[derive(Debug, Clone, Copy, Default)]
pub struct Boot {
    /// The kernel's random id of this boot. Our systemd unit hides it.
    pub id: Option<u64>,
    /// How long the machine had been up when monotonic time began.
    pub age_ms: u64,
}

/// The last sign of life of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunMark {
    at: Timestamp,
    boot_id: Option<u64>,
    uptime_ms: u64,
    /// When the next mark was to follow. 0 after a clean stop.
    interval_ms: u64,
}

/// The time between the previous run and this one.
pub(super) struct Downtime {
    mark: RunMark,
    /// When a friend last heard the previous run.
    heard_at: Option<Timestamp>,
}

impl Boot {
    fn uptime_ms(self, now: Now) -> u64 {
        self.age_ms.saturating_add(now.mono.0)
    }

    fn time(self, now: Now) -> Timestamp {
        Timestamp(now.wall.0.saturating_sub(self.uptime_ms(now)))
    }
}

impl RunMark {
    /// From the machine's boot to this mark.
    pub(super) fn powered_time(self) -> Range<Timestamp> {
        Timestamp(self.at.0.saturating_sub(self.uptime_ms))..self.at
    }

    pub(super) fn running(now: Now, boot: Boot, has_witness: bool) -> RunMark {
        let interval_ms = if has_witness { WITNESSED_MARK_INTERVAL_MS } else { MARK_INTERVAL_MS };
        RunMark { interval_ms, ..RunMark::stopped(now, boot) }
    }

    pub(super) fn stopped(now: Now, boot: Boot) -> RunMark {
        RunMark { at: now.wall, boot_id: boot.id, uptime_ms: boot.uptime_ms(now), interval_ms: 0 }
    }

    pub(super) fn interval_ms(self) -> u64 {
        self.interval_ms
    }

    pub(super) fn is_followed_by_power_cut(self, boot: Boot, now: Now) -> bool {
        let has_booted = match self.boot_id.zip(boot.id) {
            Some((before, present)) => before != present,
            None => boot.age_ms < self.uptime_ms || boot.time(now) > self.at,
        };
        has_booted && self.interval_ms > 0
    }
}

impl Downtime {
    pub(super) fn after(mark: RunMark) -> Downtime {
        Downtime { mark, heard_at: None }
    }

    /// Takes the time at which a friend last heard us, if our mark agrees with it.
    pub(super) fn on_witness(&mut self, heard_at: Timestamp) {
        let RunMark { at, interval_ms, .. } = self.mark;
        if at.since(heard_at) <= PING_GAP_MS && heard_at.since(at) <= interval_ms {
            self.heard_at = self.heard_at.max(Some(heard_at.max(at)));
        }
    }

    pub(super) fn has_witness(&self) -> bool {
        self.heard_at.is_some()
    }

    /// Says why the node did not run, and from when to when. The clock must be right by now.
    pub(super) fn verdict(&self, now: Now, boot: Boot, started_at: Monotonic) -> LineVerdict {
        let mark = self.mark;
        let started = now.wall_time_of(started_at);
        let (kind, to) = if !mark.is_followed_by_power_cut(boot, now) {
            (VerdictKind::Stopped, started)
        } else if boot.time(now) > mark.at {
            // The power was back at the boot, however late the node was started.
            (VerdictKind::PowerOff, boot.time(now))
        } else {
            (VerdictKind::PowerOff, started)
        };
        let estimate = mark.at.plus(mark.interval_ms.min(to.since(mark.at)) / 2);
        LineVerdict { kind, from: self.heard_at.unwrap_or(estimate).min(to), to: Some(to) }
    }
}
