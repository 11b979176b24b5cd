//! How long a monitor was up and down in each hour and day, and how fast its target answered.
//!
//! Only time that somebody has watched is counted. A board that was away takes both the good and the
//! bad time from the other homes. The list of incidents would give it the bad time alone.

use std::collections::VecDeque;

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::document::{MonitorState, PeriodDocument};

/// How many single results are kept.
const RECENT_PROBES_MAX: usize = 60;
const HOUR_MS: u64 = DAY_MS / 24;

/// When each probe or run of a job has ended, and its milliseconds unless it has failed.
pub(crate) type RecentProbes = VecDeque<(Timestamp, Option<u32>)>;

/// The past of one monitor, as this board has seen it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Uptime {
    pub hours: Periods<HOUR_MS, 24>,
    pub days: Periods<DAY_MS, 30>,
    /// The last results, the oldest first.
    #[serde(skip)]
    pub recent_probes: RecentProbes,
}

/// The sums that other homes have sent. Time counts once two of them have reported it.
#[derive(Default)]
pub(crate) struct ReportedUptime {
    homes: Vec<PublicKey>,
    highest: Uptime,
}

/// Sums for at most `COUNT` periods of `LENGTH_MS`, in the order in which they were begun.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Periods<const LENGTH_MS: u64, const COUNT: usize>(VecDeque<PeriodSums>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PeriodSums {
    /// The number of the period, counted from 1970.
    number: u64,
    up_seconds: u32,
    down_seconds: u32,
    response_ms: u32,
    responses: u32,
}

impl Uptime {
    /// Counts the time between two moments for this state.
    pub(crate) fn add_time(&mut self, mut from: Timestamp, to: Timestamp, state: MonitorState) {
        while from < to && matches!(state, MonitorState::Up | MonitorState::Down) {
            let end = to.min(from.plus(HOUR_MS - from.0 % HOUR_MS));
            let seconds = u32::try_from(end.0 / 1_000 - from.0 / 1_000).unwrap_or(0);
            for sums in [self.hours.at(from), self.days.at(from)] {
                let is_up = state == MonitorState::Up;
                let sum = if is_up { &mut sums.up_seconds } else { &mut sums.down_seconds };
                *sum = sum.saturating_add(seconds);
            }
            from = end;
        }
    }

    /// Notes the result of a probe or a job, unless it is older than the last one.
    pub(crate) fn add_result(&mut self, now: Timestamp, at: Timestamp, time_ms: Option<u32>) {
        self.recent_probes.retain(|(at, _)| *at <= now);
        if self.recent_probes.back().is_some_and(|(last, _)| at < *last) {
            return;
        }
        if self.recent_probes.len() >= RECENT_PROBES_MAX {
            self.recent_probes.pop_front();
        }
        self.recent_probes.push_back((at, time_ms));
    }

    /// Counts a successful probe for the mean time.
    pub(crate) fn add_response_time(&mut self, now: Timestamp, time_ms: u32) {
        for sums in [self.hours.at(now), self.days.at(now)] {
            sums.response_ms = sums.response_ms.saturating_add(time_ms);
            sums.responses = sums.responses.saturating_add(1);
        }
    }

    /// The sums of the periods that end after this time.
    pub(crate) fn sums_since(&self, from: Timestamp) -> Uptime {
        Uptime { hours: self.hours.since(from), days: self.days.since(from), ..Uptime::default() }
    }

    /// Takes each sum of another count of the same time that is higher than ours.
    pub(crate) fn raise_to(&mut self, other: &Uptime) {
        self.hours.raise_to(&other.hours);
        self.days.raise_to(&other.days);
    }
}

impl ReportedUptime {
    /// Takes in a home's sums, and returns as much of them as another home has reported too. With
    /// `is_no_other`, no other home could confirm them, and they are returned in full.
    pub(crate) fn confirm(&mut self, home: PublicKey, sums: &Uptime, is_no_other: bool) -> Uptime {
        if self.homes.contains(&home) {
            *self = ReportedUptime::default();
        }
        let limit = if is_no_other { sums } else { &self.highest };
        let hours = sums.hours.limited_by(&limit.hours);
        let days = sums.days.limited_by(&limit.days);
        self.homes.push(home);
        self.highest.raise_to(sums);
        Uptime { hours, days, ..Uptime::default() }
    }
}

impl<const LENGTH_MS: u64, const COUNT: usize> Periods<LENGTH_MS, COUNT> {
    fn at(&mut self, time: Timestamp) -> &mut PeriodSums {
        let number = time.0 / LENGTH_MS;
        if let Some(index) = self.0.iter().rposition(|sums| sums.number == number) {
            return &mut self.0[index];
        }
        if self.0.len() >= COUNT {
            // A clock that is far behind must not evict the newest period.
            let farthest =
                (0..COUNT / 2).max_by_key(|index| self.0[*index].number.abs_diff(number));
            self.0.remove(farthest.unwrap_or(0));
        }
        let index = self.0.len();
        self.0.push_back(PeriodSums { number, ..PeriodSums::default() });
        &mut self.0[index]
    }

    fn find(&self, number: u64) -> Option<&PeriodSums> {
        self.0.iter().take(COUNT).find(|sums| sums.number == number)
    }

    fn since(&self, from: Timestamp) -> Self {
        Periods(self.0.iter().filter(|sums| sums.number >= from.0 / LENGTH_MS).copied().collect())
    }

    fn raise_to(&mut self, other: &Self) {
        for other in other.0.iter().take(COUNT) {
            let sums = self.at(Timestamp(other.number.saturating_mul(LENGTH_MS)));
            sums.up_seconds = sums.up_seconds.max(other.up_seconds);
            sums.down_seconds = sums.down_seconds.max(other.down_seconds);
            if other.responses > sums.responses {
                sums.response_ms = other.response_ms;
                sums.responses = other.responses;
            }
        }
    }

    fn limited_by(&self, limits: &Self) -> Self {
        let limited = self.0.iter().take(COUNT).filter_map(|sums| {
            let limit = limits.find(sums.number)?;
            Some(PeriodSums {
                number: sums.number,
                up_seconds: sums.up_seconds.min(limit.up_seconds),
                down_seconds: sums.down_seconds.min(limit.down_seconds),
                ..PeriodSums::default()
            })
        });
        Periods(limited.collect())
    }

    /// The last `COUNT` periods.
    pub(crate) fn describe(&self, now: Timestamp) -> Vec<PeriodDocument> {
        let last = now.0 / LENGTH_MS;
        let first = last.saturating_sub(COUNT as u64 - 1);
        let length = u32::try_from(LENGTH_MS / 1_000).unwrap_or(0);
        let periods = (first..=last).map(|number| {
            let sums = self.find(number).copied().unwrap_or_default();
            let down_seconds = sums.down_seconds.min(length);
            PeriodDocument {
                from: Timestamp(number * LENGTH_MS),
                up_seconds: sums.up_seconds.min(length - down_seconds),
                down_seconds,
                time_ms: sums.response_ms.checked_div(sums.responses),
            }
        });
        periods.collect()
    }
}
