//! Jobs that must report in time. Their URLs and rules are those of Healthchecks.

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};

use crate::definition::Definition;
use crate::probe::Problem;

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
    pub failure: Option<Problem>,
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
    pub(crate) fn record(&mut self, now: Timestamp, signal: JobSignal) {
        // The ping before may have arrived at a board whose clock is ahead of ours.
        let at = Some(now.max(self.latest_at().plus(1)));
        match signal {
            JobSignal::Started => self.started_at = at,
            JobSignal::Succeeded => (self.ended_at, self.failure) = (at, None),
            JobSignal::Failed(code) => {
                (self.ended_at, self.failure) = (at, Some(Problem::JobFailed(code)));
            }
            JobSignal::Log => {}
        }
    }

    /// Takes in what another member knows. Returns whether any of it was new.
    pub(crate) fn merge(&mut self, other: JobReports) -> bool {
        let before = *self;
        self.started_at = self.started_at.max(other.started_at);
        if other.ended_at > self.ended_at {
            (self.ended_at, self.failure) = (other.ended_at, other.failure);
        }
        *self != before
    }

    pub(crate) fn latest_at(&self) -> Timestamp {
        self.started_at.max(self.ended_at).unwrap_or_default()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.started_at > self.ended_at
    }

    /// From when the job counts as down unless it reports again, and why.
    pub(crate) fn deadline(&self, definition: &Definition) -> (Timestamp, Problem) {
        let last = self.ended_at.unwrap_or(definition.since);
        let late = last.plus(definition.every_ms() + definition.timeout_ms());
        let unfinished = self.latest_at().plus(definition.timeout_ms());
        match self.failure {
            Some(failure) => (last, failure),
            None if self.is_running() && unfinished < late => (unfinished, Problem::JobUnfinished),
            None => (late, Problem::JobLate),
        }
    }
}
