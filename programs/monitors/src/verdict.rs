//! Decides from the probes of several homes whether a target is down.
//!
//! Each board decides for itself, so one liar can neither raise an alarm nor end one. Counting two
//! failures is not enough: homes probe in turns, so one home's bad moment is still its latest
//! result when another home has one. Two failures *agree* only if they are close in time, and if
//! neither home has seen the target work since the other's failure.
//!
//! Two failures are an alarm, also if one is a lie and the other a bad route. A line that returns
//! within 4 s of a failure passes for a bad route. On a board that has neither members nor servers
//! to test its line with, a dead line passes for a dead target.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::probe::{Outcome, TargetError};

/// Two failures can agree if they lie no further apart than the probe's time limit and this.
const AGREEMENT_SLACK_MS: u64 = 10_000;

/// The result of one home's probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Observation {
    /// When the probe began, by that home's clock.
    pub started_at: Timestamp,
    pub outcome: Outcome,
    /// Whether the home had failed before, and has tried again because no other home could.
    pub is_lone_retry: bool,
    /// The beginning of the incident that was open at that home. With it, a board that has just
    /// started joins the incident.
    pub down_since: Option<Timestamp>,
}

/// A home's latest observation, with times by our own clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LatestObservation {
    pub observation: Observation,
    pub at: Timestamp,
    /// When we last heard from that home that the target works.
    pub last_up_at: Timestamp,
}

/// An incident that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenIncident {
    pub since: Timestamp,
    pub problem: TargetError,
    pub seen_from: Vec<PublicKey>,
}

/// The current observations of the homes that probe one target.
#[derive(Debug, Default)]
pub(crate) struct Findings(pub BTreeMap<PublicKey, LatestObservation>);

impl LatestObservation {
    pub(crate) fn is_up(&self) -> bool {
        matches!(self.observation.outcome, Outcome::Up { .. })
    }

    pub(crate) fn problem(&self) -> Option<TargetError> {
        if let Outcome::Down(problem) = self.observation.outcome { Some(problem) } else { None }
    }

    fn agrees_with(&self, other: &LatestObservation, timeout_ms: u64) -> bool {
        let is_close = self.at.0.abs_diff(other.at.0) <= timeout_ms + AGREEMENT_SLACK_MS;
        let is_known =
            self.observation.down_since.is_some() || other.observation.down_since.is_some();
        (is_close || is_known) && self.at > other.last_up_at && other.at > self.last_up_at
    }
}

impl Findings {
    /// The incident that the failures prove, if any. `home_count` is how many homes can probe.
    pub(crate) fn proven_incident(
        &self,
        home_count: usize,
        timeout_ms: u64,
    ) -> Option<OpenIncident> {
        let confirmed: Vec<_> = self
            .failures()
            .filter(|(home, one)| match home_count {
                1 => one.observation.is_lone_retry,
                _ => self.failures().any(|(other_home, other)| {
                    other_home != *home && one.agrees_with(other, timeout_ms)
                }),
            })
            .collect();
        let first = confirmed.iter().map(|(_, heard)| heard).min_by_key(|heard| heard.at)?;
        // The first probe may have met the target while it was dying, and have seen something else.
        let last = confirmed.iter().map(|(_, heard)| heard).max_by_key(|heard| heard.at)?;
        let known = confirmed.iter().filter_map(|(_, heard)| heard.observation.down_since).max();
        let last_up_at = confirmed.iter().map(|(_, heard)| heard.last_up_at).max()?;
        Some(OpenIncident {
            since: known.filter(|since| (last_up_at..first.at).contains(since)).unwrap_or(first.at),
            problem: last.problem()?,
            seen_from: confirmed.iter().map(|(home, _)| **home).collect(),
        })
    }

    /// Whether an incident that this board opened at `opened_at` is over.
    pub(crate) fn proves_recovery(&self, opened_at: Timestamp) -> bool {
        self.failures().count() < 2 && self.latest(true).is_some_and(|at| at > opened_at)
    }

    /// When the latest success was heard, or the latest failure.
    pub(crate) fn latest(&self, is_up: bool) -> Option<Timestamp> {
        self.0.values().filter(|heard| heard.is_up() == is_up).map(|heard| heard.at).max()
    }

    pub(crate) fn latest_problem(&self) -> Option<TargetError> {
        self.failures().max_by_key(|(_, heard)| heard.at)?.1.problem()
    }

    /// When the target's certificate ends. After a renewal, one home sees the later date first.
    pub(crate) fn certificate_ends(&self) -> Option<Timestamp> {
        let ends = self.0.values().filter_map(|heard| match heard.observation.outcome {
            Outcome::Up { certificate_ends, .. } => certificate_ends,
            Outcome::Down(_) | Outcome::Unable(_) => None,
        });
        ends.max()
    }

    fn failures(&self) -> impl Iterator<Item = (&PublicKey, &LatestObservation)> {
        self.0.iter().filter(|(_, heard)| heard.problem().is_some())
    }
}
