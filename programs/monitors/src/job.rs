//! Jobs that must report in time. Their URLs and rules are those of Healthchecks.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::AHEAD_MS;
use serde::{Deserialize, Serialize};

use crate::calendar::Calendar;
use crate::clock_step::{distance_ms, shift};
use crate::definition::Definition;
use crate::job_proof::JobProof;
use crate::job_reports::JobReports;
use crate::probe::TargetError;

/// All that this board knows about a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Job {
    reports: JobReports,
    /// By how much our clock was set since `reports`. They keep their times, since it may be set back.
    clock_shift_ms: i64,
    /// The job has a whole period from this time, at which it was added, changed or resumed.
    pub period_from: Timestamp,
    /// Whether the job has not succeeded since it went down.
    pub awaits_success: bool,
    /// Only in a saved copy: whether later reports were left out, to spare the card.
    pub is_outdated: bool,
    /// The hash of the secret that `key` belongs to.
    secret_hash: Option<Hash>,
    /// The key that signs the reports, once we have learned it.
    pub key: Option<PublicKey>,
    /// The latest signed reports, to pass on to members that have missed them.
    pub proof: Option<JobProof>,
}

impl Job {
    /// The latest reports. If the clock was set since, they have the earlier of the possible times.
    pub(crate) fn reports(&self) -> JobReports {
        self.reports.shifted(self.clock_shift_ms.min(0))
    }

    /// Whether there are reports whose times are not a guess.
    pub(crate) fn has_reports_to_share(&self) -> bool {
        self.reports != JobReports::default() && !self.has_clock_gone_back()
    }

    pub(crate) fn is_new_proof(&self, proof: &JobProof) -> bool {
        self.has_clock_gone_back()
            || self.proof.is_none_or(|mut held| held.reports.merge(proof.reports))
    }

    /// Takes in reports. Returns whether any of them was new.
    pub(crate) fn merge(&mut self, other: JobReports) -> bool {
        let mut reports = self.reports();
        let has_ended = other.ended_at > reports.ended_at;
        if !reports.merge(other) {
            return false;
        }
        if has_ended && other.failure.is_none() {
            self.awaits_success = false;
        }
        self.clock_shift_ms = if has_ended { 0 } else { self.clock_shift_ms.max(0) };
        self.reports = reports;
        self.proof = None;
        true
    }

    /// From when the job counts as down unless it reports again, and why.
    pub(crate) fn deadline(
        &self,
        definition: &Definition,
        calendar: &Calendar,
    ) -> (Timestamp, TargetError) {
        let reports = match self.reports.failure {
            Some(_) => self.reports(),
            None => self.reports.shifted(self.clock_shift_ms),
        };
        reports.deadline(self.period_from, definition, calendar)
    }

    /// Until when the last report shows that the job works. From then to its deadline it is unknown.
    pub(crate) fn good_until(
        &self,
        definition: &Definition,
        calendar: &Calendar,
    ) -> Option<Timestamp> {
        let reports = self.reports();
        reports.ended_at.map(|at| reports.deadline(at, definition, calendar).0)
    }

    /// A copy to save that has only these earlier reports.
    pub(crate) fn outdated(&self, reports: JobReports) -> Job {
        Job {
            reports,
            is_outdated: true,
            secret_hash: self.secret_hash,
            key: self.key,
            ..Job::default()
        }
    }

    /// Gives the job a whole period from this time. A new secret needs a new key.
    pub(crate) fn begin_period(&mut self, at: Timestamp, secret_hash: Hash) {
        self.period_from = at;
        if self.secret_hash != Some(secret_hash) {
            self.secret_hash = Some(secret_hash);
            self.key = None;
            self.proof = None;
        }
    }

    pub(crate) fn on_clock_step(&mut self, ms: i64) {
        self.clock_shift_ms = self.clock_shift_ms.saturating_add(ms);
        self.period_from = shift(self.period_from, ms);
    }

    /// Treats times in the future as the present. The clock was set while this board was off.
    pub(crate) fn forget_future(&mut self, now: Timestamp) {
        if self.reports().latest_at() >= now.plus(AHEAD_MS) {
            self.clock_shift_ms = distance_ms(self.reports.latest_at(), now);
        }
        self.period_from = self.period_from.min(now);
    }

    fn has_clock_gone_back(&self) -> bool {
        self.reports.latest_at().since(self.reports().latest_at()) > AHEAD_MS
    }
}
