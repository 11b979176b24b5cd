//! What a job has reported, and when its next report is due.
//!
//! A job is down when it reports a failure, or when its deadline has passed and a roll call after
//! that was answered. It is up again with its next success, also if another run has started since.
//!
//! The deadline is the next run after the last report, plus the grace time. A cron line means what
//! it does in Debian's cron: a fixed time in a skipped hour runs when that hour ends, and one in a
//! repeated hour runs once. A period of whole days gets the hour that daylight saving adds in the
//! owner's time zone.

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};

use crate::calendar::Calendar;
use crate::clock_step::shift;
use crate::definition::Definition;
use crate::probe::TargetError;

/// How long the boards may take to agree that a run has not finished.
const VERDICT_MS_MAX: u64 = 60_000;

/// What a job says with a ping.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobSignal {
    Started,
    Succeeded,
    /// The job has failed, with this exit code if it has given one.
    Failed(Option<u8>),
    /// The job only sends a log, which changes nothing.
    Log,
}

/// The latest reports of a job, at whichever member they arrived.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JobReports {
    started_at: Option<Timestamp>,
    pub ended_at: Option<Timestamp>,
    /// What was wrong at `ended_at`, if anything.
    pub failure: Option<TargetError>,
}

impl JobSignal {
    /// Parses what follows the secret in a ping URL: nothing, `start`, `fail`, `log` or a number.
    pub fn parse(text: &str) -> Option<JobSignal> {
        Some(match text {
            "" => JobSignal::Succeeded,
            "start" => JobSignal::Started,
            "fail" => JobSignal::Failed(None),
            "log" => JobSignal::Log,
            code => match code.parse().ok()? {
                0 => JobSignal::Succeeded,
                code => JobSignal::Failed(Some(code)),
            },
        })
    }
}

impl JobReports {
    /// Records a ping that has arrived at this board.
    pub(crate) fn record(&mut self, now: Timestamp, signal: JobSignal, grace_ms: u64) {
        // The ping before may have arrived at a board whose clock is ahead of ours.
        let at = Some(now.max(self.latest_at().plus(1)));
        let awaits_end =
            self.is_running() && now.since(self.latest_at()) < grace_ms + VERDICT_MS_MAX;
        match signal {
            // A job that crashes and starts again must not put off its deadline.
            JobSignal::Started if awaits_end => {}
            JobSignal::Started => self.started_at = at,
            JobSignal::Succeeded => {
                self.ended_at = at;
                self.failure = None;
            }
            JobSignal::Failed(code) => {
                self.ended_at = at;
                self.failure = Some(TargetError::JobFailed(code));
            }
            JobSignal::Log => {}
        }
    }

    /// Takes in what another member knows. Returns whether any of it was new.
    pub(crate) fn merge(&mut self, other: JobReports) -> bool {
        let before = *self;
        self.started_at = self.started_at.max(other.started_at);
        if other.ended_at > self.ended_at {
            self.ended_at = other.ended_at;
            self.failure = other.failure;
        }
        *self != before
    }

    pub(crate) fn latest_at(&self) -> Timestamp {
        self.started_at.max(self.ended_at).unwrap_or_default()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.started_at > self.ended_at
    }

    pub(crate) fn shifted(self, ms: i64) -> JobReports {
        let started_at = self.started_at.map(|at| shift(at, ms));
        let ended_at = self.ended_at.map(|at| shift(at, ms));
        JobReports { started_at, ended_at, ..self }
    }

    /// From when the job counts as down, and why, if its period begins no earlier than `from`.
    pub(crate) fn deadline(
        &self,
        from: Timestamp,
        definition: &Definition,
        calendar: &Calendar,
    ) -> (Timestamp, TargetError) {
        let last = self.ended_at.unwrap_or_default();
        let late_at = calendar.next_run(definition, last.max(from)).plus(definition.timeout_ms());
        let unfinished_at = self.latest_at().max(from).plus(definition.timeout_ms());
        // The end of a run may have been lost in our own outage, but not in a change of settings.
        let is_running =
            self.is_running() && (self.latest_at() >= from || from == definition.since);
        match self.failure {
            Some(failure) => (last, failure),
            None if is_running && unfinished_at < late_at => {
                (unfinished_at, TargetError::JobUnfinished)
            }
            None => (late_at, TargetError::JobLate),
        }
    }
}
