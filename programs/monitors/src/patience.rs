//! Holds an alarm or an all-clear back until the target has stayed down, or up, for long enough.
//!
//! A timer is not enough, since the target may have recovered between two probes. So the homes probe
//! once more when the time is over, and only those results end the wait. Patience delays messages
//! only: the state, the uptime and the list of incidents show short faults too.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;

use crate::document::MonitorState;
use crate::probe::TargetError;
use crate::tracker::{Patience, Tracker};

/// How long a probed target must be down unless its owner says otherwise. A job has its grace time.
const DEFAULT_DOWN_AFTER_MS: u64 = 10_000;
/// How long a target that keeps failing must be up before its owner is told.
pub(crate) const FLAPPING_UP_AFTER_MS: u64 = 30 * 60_000;
/// How long we wait for a second home's result. It may have used up its probes of that host.
const SECOND_RESULT_MS_MAX: u64 = 30_000;

impl Tracker {
    /// Follows the monitor's state, and ends the wait once that is proven to have lasted.
    pub(crate) fn review_patience(&mut self, now: Timestamp, own_key: &PublicKey) {
        let is_down = match self.state {
            MonitorState::Down => true,
            MonitorState::Up => false,
            MonitorState::Unknown | MonitorState::Paused => return,
        };
        let patience = &mut self.lasting.patience;
        if patience.is_down != is_down {
            let since = self.lasting.incident.as_ref().map_or(now, |incident| incident.since);
            *patience = Patience { is_down, since, is_waiting: true };
        }
        patience.since = patience.since.min(now);
        let Some(end) = self.patience_end().filter(|end| now >= *end) else { return };
        let results = self.findings.0.iter();
        let mut witnesses =
            results.filter(|(_, heard)| heard.is_up() != is_down && heard.at >= end);
        // Of two homes, one that sees the target work is enough, as it is for the verdict.
        let probers_for_two = if is_down { 2 } else { 3 };
        let needed = if self.probers.len() >= probers_for_two { 2 } else { 1 };
        let has_lasted = self.definition.is_job()
            || self.patience_ms() == 0
            || witnesses.clone().count() >= needed
            || (now.since(end) >= SECOND_RESULT_MS_MAX
                && witnesses.any(|(home, _)| home == own_key || *home == self.owner));
        self.lasting.patience.is_waiting = !has_lasted;
    }

    /// From when a result proves that the state has lasted. `None` if nothing waits for that.
    pub(crate) fn patience_end(&self) -> Option<Timestamp> {
        let patience = self.lasting.patience;
        if !patience.is_waiting {
            return None;
        }
        let length_ms = self.patience_ms();
        let end = patience.since.plus(length_ms);
        if self.definition.is_job() {
            return Some(end);
        }
        let Some(incident) = &self.lasting.incident else { return Some(end) };
        // The target was down already while the first probe waited for it.
        let has_timed_out = matches!(incident.problem, TargetError::Timeout | TargetError::Stalled);
        let waited_ms = if has_timed_out { self.definition.timeout_ms() } else { 0 };
        let end = Timestamp(end.0.saturating_sub(waited_ms));
        // One home can make an incident begin earlier, so the first seconds count from our verdict.
        match length_ms.min(DEFAULT_DOWN_AFTER_MS).saturating_sub(waited_ms) {
            0 => Some(end),
            least_ms => Some(end.max(self.changed_at.plus(least_ms))),
        }
    }

    fn patience_ms(&self) -> u64 {
        let timing = &self.definition.timing;
        if self.lasting.patience.is_down {
            let default_ms = if self.definition.is_job() { 0 } else { DEFAULT_DOWN_AFTER_MS };
            timing.down_after_seconds.map_or(default_ms, to_ms) + self.calendar.unknown_window_ms()
        } else {
            let is_flapping = self.lasting.told.alerted.is_flapping();
            let least_ms = if is_flapping { FLAPPING_UP_AFTER_MS } else { 0 };
            timing.up_after_seconds.map_or(0, to_ms).max(least_ms)
        }
    }
}

fn to_ms(seconds: u32) -> u64 {
    u64::from(seconds) * 1_000
}
