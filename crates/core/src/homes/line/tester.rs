//! Decides when our line is tested, and whether it is down.
//!
//! Any answer from the internet proves that the line works. One silent server proves nothing, so
//! the line is down only when two independent *witnesses* are silent. Most owners have chosen just
//! one server, so the lost members, the name servers and the time servers count as witnesses too.
//! Without a doubt there is no test: an idle board calls nobody.

use serde::{Deserialize, Serialize};

use super::observations::{Observations, ProbeEvidence};
use crate::types::clock::{Monotonic, Now, Timestamp};

const WITNESSES_NEEDED: usize = 2;
/// The pause between tests while the line is down, or members have just been lost.
const SHORT_PAUSE_MS: u64 = 10_000;
/// While members stay lost, the pause is a tenth of that time, up to this limit.
const LONG_PAUSE_MS: u64 = 5 * 60_000;
/// Doubts cause at most one test in this time.
const PAUSE_MIN_MS: u64 = 2_000;
/// A probe usually waits this long for its answer, so the line was dead before the doubt arose.
const NOTICE_MS: u64 = 10_000;
/// An outage is dated at most this long before the first sign of it.
const BACKDATE_MAX_MS: u64 = 40_000;

/// What is known about our own connection to the internet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LineState {
    Works,
    /// There is a doubt, which a test is about to settle.
    Testing,
    Down,
    /// There was no reason for a test, or too few servers to call.
    #[default]
    #[serde(other)]
    Unknown,
}

/// What a test of the line has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TestResult {
    Answered,
    Silent {
        /// How many different servers of monitors were called.
        targets: usize,
        /// How many other witnesses were silent: the contact's server, and the name servers.
        others: usize,
        /// Whether one server is in both counts.
        is_contact_a_target: bool,
    },
}

#[derive(Default)]
pub(super) struct Tester {
    started_at: Monotonic,
    /// When the line was last known to work.
    proven_at: Option<Monotonic>,
    /// The first and the newest doubt that neither a proof nor a test has settled.
    doubts: Option<(Monotonic, Monotonic)>,
    /// The start of the last test that found too few witnesses to decide anything.
    undecided_at: Option<Monotonic>,
    /// The start of the last test that failed: enough witnesses were called, and all were silent.
    failed_at: Option<Monotonic>,
    down_since: Option<Monotonic>,
    /// When the line last came back, or else our start.
    returned_at: Monotonic,
    ended_outage: Option<(Monotonic, Monotonic)>,
    testing_since: Option<Monotonic>,
    last_test_end: Option<Monotonic>,
    lost_members_at: Option<Monotonic>,
    are_members_witness: bool,
    has_failed_probe: bool,
    /// The witnesses that need no test: the time servers, and a lost route.
    passive_witnesses: usize,
    /// Whether a test could find enough witnesses, if a probe fails.
    can_decide: bool,
    has_hosts: bool,
    /// Whether there is a route to the internet. `None` until there has been one.
    has_route: Option<bool>,
    /// The probes' last answer that was taken in, so that a step of the clock does not make it new.
    seen_answer: Option<Timestamp>,
}

impl Tester {
    pub(super) fn new(now: Monotonic) -> Tester {
        Tester { started_at: now, returned_at: now, ..Tester::default() }
    }

    /// Counts the line as down until something answers, because it was down when the last run
    /// ended.
    pub(super) fn resume_outage(&mut self) {
        self.down_since = Some(self.started_at);
    }

    pub(super) fn state(&self) -> LineState {
        if self.down_since.is_some() {
            LineState::Down
        } else if self.doubts.is_some() {
            LineState::Testing
        } else if self.proven_at > self.undecided_at && self.proven_at >= self.lost_members_at {
            LineState::Works
        } else {
            LineState::Unknown
        }
    }

    pub(super) fn can_decide(&self) -> bool {
        self.can_decide
    }

    pub(super) fn has_worked(&self) -> bool {
        self.proven_at.is_some()
    }

    pub(super) fn down_since(&self) -> Option<Monotonic> {
        self.down_since
    }

    pub(super) fn returned_at(&self) -> Monotonic {
        self.returned_at
    }

    pub(super) fn take_ended_outage(&mut self) -> Option<(Monotonic, Monotonic)> {
        self.ended_outage.take()
    }

    /// Until when the line may have been dead.
    pub(super) fn void_until(&self, now: Monotonic) -> Option<Monotonic> {
        if self.down_since.is_some() {
            Some(now)
        } else if self.returned_at > self.started_at {
            Some(self.returned_at)
        } else {
            None
        }
    }

    /// Until when the line is not to blame, as far as we can ever know.
    pub(super) fn cleared_until(&self, now: Monotonic) -> Option<Monotonic> {
        if self.can_decide { self.proven_at.max(self.undecided_at) } else { Some(now) }
    }

    pub(super) fn doubt(&mut self, at: Monotonic) {
        if Some(at) > self.proven_at.max(self.undecided_at) {
            let (first, newest) = self.doubts.unwrap_or((at, at));
            self.doubts = Some((first.min(at), newest.max(at)));
        }
    }

    pub(super) fn observe(
        &mut self,
        now: Now,
        observed: &Observations,
        evidence: &ProbeEvidence,
        lost_members_at: Option<Monotonic>,
        are_members_witness: bool,
    ) {
        let had_route = self.has_route;
        if observed.has_route || had_route.is_some() {
            self.has_route = Some(observed.has_route);
        }
        let has_lost_route = self.has_route == Some(false);

        self.lost_members_at = lost_members_at;
        self.are_members_witness = are_members_witness;
        self.has_hosts = observed.host_count > 0;
        self.passive_witnesses = usize::from(!observed.is_clock_right && self.has_hosts)
            + usize::from(has_lost_route) * WITNESSES_NEEDED;
        let targets = evidence.hosts.len();
        let possible_witnesses =
            observed.host_count + usize::from(targets == 0) + self.passive_witnesses;
        self.can_decide = possible_witnesses >= WITNESSES_NEEDED;

        let new_answer = evidence.answered_at.filter(|at| Some(*at) != self.seen_answer);
        self.seen_answer = evidence.answered_at;
        let answered = new_answer.map(|at| monotonic_time_of(at, now));
        let heard = observed.links.iter().filter(|link| link.is_remote).map(|link| link.heard_at);
        if let Some(at) = heard.chain(answered).max() {
            self.on_proof(at);
        }

        if self.can_decide
            && let Some(failed_at) = evidence.doubt_at
        {
            self.has_failed_probe = true;
            // The two clocks are rounded apart, and a proof must be later than the failure by both.
            self.doubt(monotonic_time_of(failed_at.plus(2), now));
        } else if self.doubts.is_none() {
            self.has_failed_probe = false;
        }
        if let Some(at) = lost_members_at {
            self.doubt(at);
        }
        if has_lost_route && had_route == Some(true) {
            self.doubt(now.mono);
        }
    }

    pub(super) fn start_test_if_due(&mut self, now: Monotonic) -> bool {
        let pause_ms = if self.down_since.is_some() {
            SHORT_PAUSE_MS
        } else if self.doubts.is_some() {
            PAUSE_MIN_MS
        } else if self.has_hosts
            && let Some(lost_at) = self.lost_members_at
        {
            let lost_for_ms = now.since(lost_at.max(self.returned_at));
            (lost_for_ms / 10).clamp(SHORT_PAUSE_MS, LONG_PAUSE_MS)
        } else {
            return false;
        };
        let is_due = self.testing_since.is_none()
            && self.last_test_end.is_none_or(|end| now.since(end) >= pause_ms);
        if is_due {
            self.testing_since = Some(now);
        }
        is_due
    }

    pub(super) fn on_result(&mut self, now: Monotonic, result: TestResult) {
        let Some(began) = self.testing_since.take() else { return };
        self.last_test_end = Some(now);
        let TestResult::Silent { targets, others, is_contact_a_target } = result else {
            self.on_proof(now);
            return;
        };
        if self.proven_at >= Some(began) {
            return;
        }

        // A failed probe may be of one of the targets that were called.
        let targets_silent =
            targets.max(usize::from(self.has_failed_probe)) - usize::from(is_contact_a_target);
        // And a target may stand in the home of the lost member, so that both are one witness.
        let called = targets_silent.max(usize::from(self.are_members_witness)) + others;
        let is_still_down = self.down_since.is_some() && targets + others > 0;
        if called + self.passive_witnesses < WITNESSES_NEEDED && !is_still_down {
            self.undecided_at = Some(began);
            self.end_trouble(began);
            return;
        }

        // One lost packet must not become an outage, so it takes a second failed test. Lost members
        // confirm the first, since a connection ends only after many lost packets.
        let is_confirmed = self.are_members_witness || self.is_failing();
        self.failed_at = Some(began);
        self.doubt(began);
        if is_confirmed && self.down_since.is_none() {
            self.down_since = Some(self.estimate_beginning(began));
        }
    }

    fn is_failing(&self) -> bool {
        self.failed_at >= Some(self.returned_at)
    }

    /// The line has died between its last proof and the first doubt.
    fn estimate_beginning(&self, tested_at: Monotonic) -> Monotonic {
        let doubted = self.doubts.map_or(tested_at, |(first, _)| first);
        let gap_ms = doubted.since(self.proven_at.unwrap_or(self.started_at));
        if self.proven_at.is_none() && gap_ms <= 2 * BACKDATE_MAX_MS {
            return self.returned_at;
        }
        // Members date a loss from the last frame, and our verdict should agree with theirs.
        let back_ms = if self.are_members_witness { gap_ms } else { (gap_ms + NOTICE_MS) / 2 };
        Monotonic(doubted.0 - back_ms.min(gap_ms).min(BACKDATE_MAX_MS)).max(self.returned_at)
    }

    fn on_proof(&mut self, at: Monotonic) {
        if Some(at) > self.proven_at.max(self.failed_at) {
            self.proven_at = Some(at);
            self.end_trouble(at);
        }
    }

    /// Ends the outage, and the doubts that arose until `at`.
    fn end_trouble(&mut self, at: Monotonic) {
        self.doubts = match self.doubts {
            Some((_, newest)) if newest > at => Some((newest, newest)),
            _ => None,
        };
        if self.is_failing() || self.down_since.is_some() {
            self.returned_at = at;
        }
        if let Some(since) = self.down_since.take() {
            self.ended_outage = Some((since, at));
        }
    }
}

/// The monotonic time at which the wall clock showed `at`.
fn monotonic_time_of(at: Timestamp, now: Now) -> Monotonic {
    Monotonic(now.mono.0.saturating_sub(now.wall.since(at)))
}
