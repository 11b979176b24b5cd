//! Keeps the latest uptime through a power cut, without wearing out the card.
//!
//! The whole history is written only every two hours. A checkpoint holds each monitor's state and
//! its last few sums, and is saved whenever a state changes. So no state has changed between the last
//! checkpoint and a power cut, and the next run can count that time too.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};

use crate::definition::MonitorId;
use crate::document::MonitorState;
use crate::history::Uptime;
use crate::tracker::Tracker;

/// How often the node must write the history. It is also the longest time between two checkpoints.
pub const HISTORY_SAVE_INTERVAL_MS: u64 = 2 * 3_600_000;
/// The shortest time between two checkpoints, unless an incident begins or ends.
const INTERVAL_MS_MIN: u64 = 15_000;

/// The state and the latest sums of all monitors at one moment.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    pub at: Timestamp,
    monitors: Vec<(MonitorId, MonitorState, Uptime)>,
}

/// Decides when a checkpoint is taken.
#[derive(Default)]
pub(crate) struct Checkpoints {
    /// It is shared with the saved state, which the node copies and compares after each step.
    pub last: Rc<Checkpoint>,
    /// When an incident has last begun or ended.
    pub transition_at: Timestamp,
}

impl Checkpoint {
    /// Adds what the saved history lacks. The last run may have ended before it took a checkpoint.
    pub(crate) fn restore(
        &self,
        last_run: &Range<Timestamp>,
        trackers: &mut BTreeMap<MonitorId, Tracker>,
    ) {
        let ran_until = if last_run.contains(&self.at) { last_run.end } else { self.at };
        let until = ran_until.min(self.at.plus(HISTORY_SAVE_INTERVAL_MS));
        for (id, state, sums) in &self.monitors {
            if let Some(tracker) = trackers.get_mut(id) {
                let mut sums = sums.clone();
                sums.add_time(self.at, until, *state);
                tracker.uptime.raise_to(&sums);
            }
        }
    }
}

impl Checkpoints {
    pub(crate) fn is_due(&self, now: Timestamp, trackers: &BTreeMap<MonitorId, Tracker>) -> bool {
        let saved = self.last.monitors.iter().map(|(id, state, _)| (*id, *state));
        // The node knows only roughly when its power has failed. Pauses that double after an
        // incident make sure that the bad time is not kept without the good time after it.
        let is_unchanged = trackers.values().map(|tracker| (tracker.id, tracker.state)).eq(saved);
        if !is_unchanged && self.transition_at == now {
            return true;
        }
        let interval_ms = if is_unchanged { self.last.at.since(self.transition_at) } else { 0 };
        let interval_ms = interval_ms.clamp(INTERVAL_MS_MIN, HISTORY_SAVE_INTERVAL_MS);
        now.0.abs_diff(self.last.at.0) >= interval_ms
    }

    pub(crate) fn take(&mut self, now: Timestamp, trackers: &mut BTreeMap<MonitorId, Tracker>) {
        let from = Timestamp(now.0.saturating_sub(HISTORY_SAVE_INTERVAL_MS));
        let monitors = trackers
            .values()
            .map(|tracker| (tracker.id, tracker.state, tracker.uptime.sums_since(from)));
        self.last = Rc::new(Checkpoint { at: now, monitors: monitors.collect() });
        for tracker in trackers.values_mut() {
            tracker.checkpointed_reports = tracker.lasting.job.reports();
        }
    }
}
