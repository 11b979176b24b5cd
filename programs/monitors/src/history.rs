//! How long a monitor was up and down in each hour and day, and how fast its target answered.

use std::collections::VecDeque;

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use serde::{Deserialize, Serialize};

use crate::document::{IncidentDocument, MonitorState, PeriodDocument};

/// How many single response times are kept.
const RECENT_TIMES_MAX: usize = 60;

/// The past of one monitor, as this board has seen it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Uptime {
    pub hours: Periods<{ DAY_MS / 24 }, 24>,
    pub days: Periods<DAY_MS, 30>,
    /// The last response times, the oldest first.
    #[serde(skip)]
    pub recent_times: VecDeque<(Timestamp, u32)>,
}

/// Sums for at most `COUNT` periods of `LENGTH_MS`, in the order in which they were begun.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Periods<const LENGTH_MS: u64, const COUNT: usize>(VecDeque<PeriodSums>);

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct PeriodSums {
    /// The number of the period, counted from 1970.
    number: u64,
    up_seconds: u32,
    down_seconds: u32,
    response_ms: u32,
    responses: u32,
}

impl Uptime {
    /// Counts the last `seconds` for this state.
    pub(crate) fn add_time(&mut self, now: Timestamp, state: MonitorState, seconds: u32) {
        for sums in [self.hours.at(now), self.days.at(now)] {
            match state {
                MonitorState::Up => sums.up_seconds = sums.up_seconds.saturating_add(seconds),
                MonitorState::Down => sums.down_seconds = sums.down_seconds.saturating_add(seconds),
                MonitorState::Unknown | MonitorState::Paused => {}
            }
        }
    }

    /// Counts a successful probe, unless it is older than the last one.
    pub(crate) fn add_response_time(&mut self, at: Timestamp, time_ms: u32) {
        if self.recent_times.back().is_some_and(|(last, _)| at < *last) {
            return;
        }
        if self.recent_times.len() == RECENT_TIMES_MAX {
            self.recent_times.pop_front();
        }
        self.recent_times.push_back((at, time_ms));
        for sums in [self.hours.at(at), self.days.at(at)] {
            sums.response_ms = sums.response_ms.saturating_add(time_ms);
            sums.responses = sums.responses.saturating_add(1);
        }
    }
}

impl<const LENGTH_MS: u64, const COUNT: usize> Periods<LENGTH_MS, COUNT> {
    fn at(&mut self, time: Timestamp) -> &mut PeriodSums {
        let number = time.0 / LENGTH_MS;
        let index = self.0.iter().rposition(|sums| sums.number == number).unwrap_or_else(|| {
            if self.0.len() >= COUNT {
                self.0.pop_front();
            }
            self.0.push_back(PeriodSums { number, ..PeriodSums::default() });
            self.0.len() - 1
        });
        &mut self.0[index]
    }

    /// The last `COUNT` periods. Incidents fill in the times at which this board was off.
    pub(crate) fn describe(
        &self,
        now: Timestamp,
        incidents: &[IncidentDocument],
    ) -> Vec<PeriodDocument> {
        let last = now.0 / LENGTH_MS;
        let describe = |number: u64| {
            let sums = self.0.iter().find(|it| it.number == number).copied().unwrap_or_default();
            let from = Timestamp(number * LENGTH_MS);
            let to = from.plus(LENGTH_MS).min(now);
            let overlaps =
                incidents.iter().filter_map(|it| Some(it.to?.min(to).since(it.from.max(from))));
            let seconds = |ms: u64| u32::try_from(ms.min(LENGTH_MS) / 1_000).unwrap_or(u32::MAX);
            let down_seconds = sums.down_seconds.max(seconds(overlaps.sum()));
            let up_seconds = sums.up_seconds.min(seconds(LENGTH_MS).saturating_sub(down_seconds));
            let time_ms = sums.response_ms.checked_div(sums.responses);
            PeriodDocument { from, up_seconds, down_seconds, time_ms }
        };
        (last.saturating_sub(COUNT as u64 - 1)..=last).map(describe).collect()
    }
}
