//! When a job is expected, and when a target is in maintenance.
//!
//! Both follow local time, in which a day can have 23 or 25 hours. The rules of a time zone are in
//! a file, so the node looks them up and passes them in.
//!
//! A maintenance window keeps its length when the clocks change in the middle of it.

use std::cell::Cell;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Seconds};
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_units::local_time::to_zoned;
use jiff::tz::TimeZone;

use crate::definition::Definition;
use crate::notation::longest_period;
use crate::surroundings::Surroundings;

/// The most that daylight saving adds to a period.
const DAYLIGHT_SAVING_MS: u64 = 3_600_000;
/// A report this long before a scheduled time is that run's, since the job's clock may be ahead.
const EARLY_REPORT_MS: u64 = 5_000;

/// The times that a line of a crontab names.
pub(crate) struct Schedule {
    cron: Cron,
    zone: TimeZone,
    /// The start and the result of the last search. Each step asks the same again.
    last_search: Cell<(Timestamp, Timestamp)>,
}

/// The schedules of one monitor. One that this board cannot read is `None`, and is then replaced by
/// a cautious estimate, so that the alarm comes late rather than falsely or never.
#[derive(Default)]
pub(crate) struct Calendar {
    runs: Option<Box<Schedule>>,
    windows: Option<Box<Schedule>>,
    window_ms: u64,
    /// The zone in which a period of whole days is counted.
    pub zone: Option<TimeZone>,
    pub is_loaded: bool,
}

/// Why a line of a crontab is not valid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CronError {
    #[error("@reboot names no time")]
    Reboot,
    #[error("it needs 5 fields, and has {0}")]
    FieldCount(usize),
    /// The parser's own words.
    #[error("{0}")]
    Syntax(String),
    #[error("that day never comes")]
    NeverRuns,
}

impl Schedule {
    /// Parses five fields, or a name such as `@daily`, with the meaning that Debian's cron gives it.
    pub(crate) fn parse(line: &str, zone: TimeZone) -> Result<Schedule, CronError> {
        let fields: Vec<&str> = line.split_whitespace().collect();
        // Either of the two days is enough for cron, unless one begins with a star, as `*/2` does.
        let needs_both_days = match fields[..] {
            [_, _, day, _, weekday] => day.starts_with('*') || weekday.starts_with('*'),
            ["@reboot"] => return Err(CronError::Reboot),
            [name] if name.starts_with('@') => false,
            _ => return Err(CronError::FieldCount(fields.len())),
        };
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .dom_and_dow(needs_both_days)
            .sloppy_ranges(true)
            .fixed_time_rule(FixedTimeRule::NoWildcard);
        let cron = parser.build().parse(line).map_err(|error| {
            CronError::Syntax(error.to_string().trim_start_matches("Component error: ").to_owned())
        })?;
        let schedule = Schedule { cron, zone, last_search: Cell::default() };
        schedule.next_after(Timestamp(0)).ok_or(CronError::NeverRuns)?;
        Ok(schedule)
    }

    /// The schedule of a line, or `None` if this board cannot read it or does not know its zone.
    fn load(line: &str, zone: Option<&TimeZone>) -> Option<Box<Schedule>> {
        Schedule::parse(line, zone?.clone()).ok().map(Box::new)
    }

    /// The first scheduled time that is later than `at`.
    pub(crate) fn next_after(&self, at: Timestamp) -> Option<Timestamp> {
        let (from, found) = self.last_search.get();
        if (from..found).contains(&at) {
            return Some(found);
        }
        let next = self.cron.find_next_occurrence(&to_zoned(at, &self.zone), false).ok()?;
        let next = Timestamp::from_secs(u64::try_from(next.timestamp().as_second()).ok()?);
        self.last_search.set((at, next));
        Some(next)
    }
}

impl Calendar {
    pub(crate) fn load(definition: &Definition, node: &Surroundings<'_>) -> Calendar {
        let timing = &definition.timing;
        let zone = match timing.time_zone.as_deref() {
            Some(name) => (node.find_zone)(name),
            None => Some(TimeZone::UTC),
        };
        let maintenance = timing.maintenance.as_ref();
        Calendar {
            runs: timing.cron.as_deref().and_then(|line| Schedule::load(line, zone.as_ref())),
            windows: maintenance.and_then(|window| Schedule::load(&window.cron, zone.as_ref())),
            window_ms: maintenance.map_or(0, |window| u64::from(window.seconds) * 1_000),
            zone,
            is_loaded: true,
        }
    }

    /// The end of the maintenance window that `at` lies in, if any.
    pub(crate) fn window_end(&self, at: Timestamp) -> Option<Timestamp> {
        let earliest = Timestamp(at.0.saturating_sub(self.window_ms));
        let start = self.windows.as_ref()?.next_after(earliest)?;
        (start <= at).then(|| start.plus(self.window_ms))
    }

    /// The length of the maintenance window if this board cannot tell when it is, or else 0.
    pub(crate) fn unknown_window_ms(&self) -> u64 {
        if self.windows.is_none() { self.window_ms } else { 0 }
    }

    /// When a job that has reported at `last` is expected again.
    pub(crate) fn next_run(&self, definition: &Definition, last: Timestamp) -> Timestamp {
        // Release 0.3.0 has stored a month as 30.44 days.
        let period_ms = u64::from(longest_period(definition.every_seconds)) * 1_000;
        let plain = last.plus(period_ms);
        let next = match (&definition.timing.cron, &self.zone) {
            (Some(_), _) => {
                let runs = self.runs.as_ref();
                let next = runs.and_then(|runs| runs.next_after(last.plus(EARLY_REPORT_MS)));
                next.unwrap_or(plain.plus(DAYLIGHT_SAVING_MS))
            }
            (None, Some(zone)) if period_ms % DAY_MS == 0 => {
                let before = to_zoned(last, zone).offset();
                let after = to_zoned(plain.plus(DAYLIGHT_SAVING_MS), zone).offset();
                let set_back_seconds = before.seconds() - after.seconds();
                plain.plus(u64::try_from(set_back_seconds).unwrap_or(0) * 1_000)
            }
            (None, _) => plain,
        };
        // A frequent job may skip its runs during maintenance. A rare one gets only as long again
        // as the window, or a job that always runs in the window would never be missed.
        self.window_end(next).map_or(next, |end| end.plus(period_ms.min(self.window_ms)))
    }
}
