//! The state of one monitor on this board: what the homes have seen, and whether it is down.

use std::collections::BTreeMap;

use hypernode_core::types::allowance::Allowance;
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::calendar::Calendar;
use crate::clock_step::shift;
use crate::definition::{Check, Definition, MonitorId};
use crate::document::MonitorState;
use crate::history::{ReportedUptime, Uptime};
use crate::homes::Homes;
use crate::job::Job;
use crate::job_reports::JobReports;
use crate::probe::Outcome;
use crate::surroundings::Surroundings;
use crate::told::Told;
use crate::verdict::{Findings, LatestObservation, Observation, OpenIncident};

/// How many homes probe a target.
pub(crate) const PROBERS_MAX: usize = 3;
/// An observation counts until its home's next turn, and this much longer.
const OBSERVATION_SLACK_MS: u64 = 60_000;
/// A home that was unable to probe is asked again after one interval, or after this at the latest.
const UNABLE_MS_MAX: u64 = 5 * 60_000;
/// How long the other homes may take to confirm a result.
const CONFIRMATION_MS_MAX: u64 = 30_000;
/// The successes of a job that runs more often than this are saved only with a checkpoint.
const SAVED_JOB_EVERY_MS_MIN: u64 = 60 * 60_000;
/// After our line has returned, members and jobs get this long to reach us again.
const RECONNECT_MS: u64 = 2 * 60_000;

/// One monitor and all that this board knows about it.
pub(crate) struct Tracker {
    pub id: MonitorId,
    pub owner: PublicKey,
    pub definition: Definition,
    pub state: MonitorState,
    pub lasting: LastingState,
    pub uptime: Uptime,
    pub reported_uptime: ReportedUptime,
    pub calendar: Calendar,
    /// The end of the present maintenance window. Until then the monitor counts as paused.
    pub maintenance_until: Option<Timestamp>,
    /// The homes that probe the target at present. The owner comes first if it is one of them.
    pub probers: Vec<PublicKey>,
    /// The latest observation of the owner and of each helper, however old.
    pub heard: BTreeMap<PublicKey, LatestObservation>,
    /// The part of `heard` that counts. Invariant: all are of `probers`, and none is `Unable`.
    pub findings: Findings,
    /// For each home, the last turn that it has left to the others.
    pub passed: BTreeMap<PublicKey, Timestamp>,
    /// For each home, how often we have probed to check its results since the state has changed.
    pub checks: BTreeMap<PublicKey, Allowance>,
    /// How many members watch the target's host, not counting our own. It is at least one.
    pub host_owner_count: u64,
    /// When this board has last opened or closed an incident.
    pub changed_at: Timestamp,
    /// When this board has last begun a probe.
    pub probed_at: Timestamp,
    /// The last moment at which the monitor was paused. No incident begins before it.
    pub paused_at: Timestamp,
    /// Since when the owner should have an alarm that we cannot be certain was sent.
    pub unconfirmed_since: Option<Timestamp>,
    /// Set if the job's reports and the last alert go to all members with the next step.
    pub unshared: Option<Unshared>,
    /// The job's reports at the last checkpoint.
    pub checkpointed_reports: JobReports,
    /// The members that have sent a false proof for this job. We check no more of theirs.
    pub forgers: Vec<PublicKey>,
}

/// What has happened at this board itself since the last step.
#[derive(Clone, Copy, Default)]
pub(crate) struct Unshared {
    pub has_ping: bool,
    pub has_alert: bool,
}

/// The part of a monitor's state that survives a restart, a pause and a change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastingState {
    pub incident: Option<OpenIncident>,
    /// Whether the last incident was opened while our own line may have been dead.
    pub is_doubtful: bool,
    pub told: Told,
    /// An incident that has ended before the owner could be told, and when it has ended.
    pub untold: Option<(OpenIncident, Timestamp)>,
    pub patience: Patience,
    pub job: Job,
}

/// How long a target has been in its last known state. A pause or a restart does not reset it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Patience {
    pub is_down: bool,
    pub since: Timestamp,
    /// Whether the state has yet to last long enough to be told.
    pub is_waiting: bool,
}

impl Patience {
    /// Whether the target has been down for long enough to alarm its owner.
    pub(crate) fn calls_for_alarm(self) -> bool {
        self.is_down && !self.is_waiting
    }
}

/// The beginning or the end of an incident.
pub(crate) struct Transition {
    pub incident: OpenIncident,
    pub ended_at: Option<Timestamp>,
}

impl Tracker {
    pub(crate) fn new(owner: PublicKey, definition: Definition) -> Tracker {
        let mut tracker = Tracker {
            id: MonitorId::new(&owner, &definition.name),
            owner,
            state: if definition.paused { MonitorState::Paused } else { MonitorState::Unknown },
            definition,
            lasting: LastingState::default(),
            uptime: Uptime::default(),
            reported_uptime: ReportedUptime::default(),
            calendar: Calendar::default(),
            maintenance_until: None,
            probers: Vec::new(),
            heard: BTreeMap::new(),
            findings: Findings::default(),
            passed: BTreeMap::new(),
            checks: BTreeMap::new(),
            host_owner_count: 1,
            changed_at: Timestamp(0),
            probed_at: Timestamp(0),
            paused_at: Timestamp(0),
            unconfirmed_since: None,
            unshared: None,
            checkpointed_reports: JobReports::default(),
            forgers: Vec::new(),
        };
        tracker.begin_period(tracker.definition.since);
        tracker
    }

    /// Takes over what was known under an earlier definition, whose results no longer count.
    pub(crate) fn inherit(&mut self, earlier: LastingState) {
        self.lasting = LastingState { incident: None, ..earlier };
        let job = &mut self.lasting.job;
        job.awaits_success = false;
        if !self.definition.is_job() {
            *job = Job::default();
        }
        self.begin_period(self.definition.since);
    }

    /// Completes a state that was read from the card.
    pub(crate) fn on_restored(&mut self, now: Timestamp) {
        self.lasting.job.is_outdated = false;
        self.checkpointed_reports = self.lasting.job.reports();
        // The last reports of a frequent job may be lost, so it gets a new period.
        if self.definition.every_ms() < SAVED_JOB_EVERY_MS_MIN {
            self.begin_period(now);
        } else if self.lasting.job.period_from == Timestamp(0) {
            self.begin_period(self.definition.since);
        }
    }

    fn begin_period(&mut self, at: Timestamp) {
        if let Check::Job { secret_hash } = self.definition.check {
            self.lasting.job.begin_period(at, secret_hash);
        }
    }

    /// Whether the monitor is paused by its owner, or for maintenance.
    pub(crate) fn is_paused(&self) -> bool {
        self.definition.paused || self.maintenance_until.is_some()
    }

    /// Whether the target is down, and has been for long enough to alarm its owner.
    pub(crate) fn is_alarming(&self) -> bool {
        self.state == MonitorState::Down && self.lasting.patience.calls_for_alarm()
    }

    /// How long ago the monitor was added or changed. A date in the future is not recent either.
    pub(crate) fn age_ms(&self, now: Timestamp) -> u64 {
        now.0.abs_diff(self.definition.since.0)
    }

    /// From when a job counts as down unless it reports again.
    pub(crate) fn deadline(&self) -> Timestamp {
        self.lasting.job.deadline(&self.definition, &self.calendar).0
    }

    /// Whether a member is the owner or one of its helpers.
    pub(crate) fn is_in_team(&self, member: &PublicKey, homes: &Homes) -> bool {
        *member == self.owner || homes.helpers_of(&self.owner).contains(member)
    }

    /// Whether a recent result contradicts the state, and some home has yet to probe after it.
    pub(crate) fn is_awaiting_confirmation(&self, now: Timestamp) -> bool {
        let Some(at) = self.findings.latest(self.lasting.incident.is_some()) else { return false };
        let is_unconfirmed = self.probers.len() == 1
            || self
                .probers
                .iter()
                .any(|home| self.findings.0.get(home).is_none_or(|heard| heard.at < at));
        now.since(at) < CONFIRMATION_MS_MAX && is_unconfirmed
    }

    /// Forgets or corrects all that depends on the clock having run steadily.
    pub(crate) fn on_clock_step(&mut self, ms: i64) {
        self.heard.clear();
        self.checks.clear();
        self.changed_at = Timestamp(0);
        self.probed_at = Timestamp(0);
        self.paused_at = Timestamp(0);
        self.unconfirmed_since = self.unconfirmed_since.map(|at| shift(at, ms));
        let LastingState { told, patience, job, .. } = &mut self.lasting;
        if patience.is_waiting {
            patience.since = shift(patience.since, ms);
        }
        if self.definition.is_job() {
            job.on_clock_step(ms);
        }
        if ms < 0 {
            told.forget_date();
        }
    }

    /// Stores the result of a home's probe, which has ended at `at`.
    pub(crate) fn observe(
        &mut self,
        now: Timestamp,
        home: PublicKey,
        observation: Observation,
        at: Timestamp,
    ) {
        let before = self.heard.get(&home);
        if before.is_some_and(|heard| heard.observation.started_at == observation.started_at) {
            return;
        }
        let mut last_up_at = before.map(|heard| heard.last_up_at).unwrap_or_default();
        match observation.outcome {
            Outcome::Up { time_ms, .. } => {
                last_up_at = at;
                self.uptime.add_response_time(now, time_ms);
                self.uptime.add_result(now, at, Some(time_ms));
            }
            Outcome::Down(_) => self.uptime.add_result(now, at, None),
            Outcome::Unable(_) => {}
        }
        self.heard.insert(home, LatestObservation { observation, at, last_up_at });
    }

    /// The state that is written to the card when it changes.
    pub(crate) fn state_to_save(&self) -> LastingState {
        let mut state = self.lasting.clone();
        let is_frequent = self.definition.every_ms() < SAVED_JOB_EVERY_MS_MIN;
        let has_failed =
            state.job.reports().failure.is_some() || self.checkpointed_reports.failure.is_some();
        if self.definition.is_job() && is_frequent && state.incident.is_none() && !has_failed {
            state.job = state.job.outdated(self.checkpointed_reports);
        }
        state
    }

    /// Brings the state up to date. Returns the incident that has just begun or ended, if any.
    pub(crate) fn review(
        &mut self,
        now: Timestamp,
        homes: &mut Homes,
        node: &Surroundings<'_>,
    ) -> Option<Transition> {
        self.lasting.told.forget_future(now);
        self.lasting.job.forget_future(now);
        self.review_calendar(now, node);
        let transition = if self.is_paused() {
            self.review_pause(now)
        } else if self.definition.is_job() {
            self.review_job(now, homes)
        } else {
            self.review_probes(now, homes)
        };
        let is_wanted =
            node.recipients.get(&self.owner).is_some_and(|recipient| now >= recipient.muted_until);
        if let Some(transition) = &transition {
            self.apply_transition(now, transition, homes, is_wanted);
        }
        self.state = self.present_state(now, homes);
        self.review_patience(now, &homes.own_key);
        let is_unconfirmed = is_wanted
            && self.lasting.patience.calls_for_alarm()
            && !self.lasting.told.is_alarm_certain(&self.owner, &homes.own_key);
        self.unconfirmed_since = is_unconfirmed.then(|| self.unconfirmed_since.unwrap_or(now));
        transition
    }

    fn review_calendar(&mut self, now: Timestamp, node: &Surroundings<'_>) {
        let definition = &self.definition;
        if !self.calendar.is_loaded {
            self.calendar = Calendar::load(definition, node);
        }
        let counts_days = definition.is_job() && definition.every_ms() >= DAY_MS;
        if counts_days && definition.timing.time_zone.is_none() {
            self.calendar.zone = Some((node.zone_of)(&self.owner));
        }
        let window_end = self.calendar.window_end(now);
        self.maintenance_until = if definition.paused { None } else { window_end };
    }

    fn review_pause(&mut self, now: Timestamp) -> Option<Transition> {
        self.heard.clear();
        self.probers.clear();
        self.findings = Findings::default();
        self.paused_at = now;
        Some(Transition { incident: self.lasting.incident.clone()?, ended_at: Some(now) })
    }

    fn apply_transition(
        &mut self,
        now: Timestamp,
        Transition { incident, ended_at }: &Transition,
        homes: &Homes,
        is_wanted: bool,
    ) {
        self.changed_at = now;
        self.checks.clear();
        let lasting = &mut self.lasting;
        lasting.incident = ended_at.is_none().then(|| incident.clone());
        let is_untold = lasting.patience.calls_for_alarm() && !lasting.told.alerted.is_down;
        match ended_at {
            None => lasting.is_doubtful = homes.is_line_in_doubt() && !self.definition.home,
            Some(at) if is_untold && is_wanted && !lasting.is_doubtful => {
                lasting.untold = Some((incident.clone(), *at));
            }
            Some(_) => {}
        }
    }

    fn present_state(&self, now: Timestamp, homes: &Homes) -> MonitorState {
        if self.is_paused() {
            return MonitorState::Paused;
        }
        let is_up = self.lasting.incident.is_none();
        let is_known = if self.definition.is_job() {
            !is_up || self.is_job_well(now)
        } else if is_up && self.lasting.patience.is_down && !homes.has_caught_up(now) {
            // A clock step or a change can end the incident. The recovery still waits for the
            // others.
            false
        } else {
            self.findings.latest(is_up).is_some()
        };
        match (is_known, is_up) {
            (true, true) => MonitorState::Up,
            (true, false) => MonitorState::Down,
            (false, _) => MonitorState::Unknown,
        }
    }

    fn review_probes(&mut self, now: Timestamp, homes: &Homes) -> Option<Transition> {
        let owner = self.owner;
        let helpers = homes.helpers_of(&owner);
        self.heard.retain(|home, _| *home == owner || helpers.contains(home));
        self.checks.retain(|home, _| *home == owner || helpers.contains(home));
        self.passed.retain(|home, _| helpers.contains(home));
        if homes.line.is_down && !self.definition.home {
            self.heard.clear();
        }
        self.probers = self.choose_probers(now, homes);
        let lifetime_ms = PROBERS_MAX as u64 * self.definition.every_ms() + OBSERVATION_SLACK_MS;
        let current = self.heard.iter().filter(|(home, heard)| {
            self.probers.contains(home)
                && now.since(heard.at) <= lifetime_ms
                && (heard.is_up() || heard.problem().is_some())
        });
        self.findings = Findings(current.map(|(home, heard)| (*home, *heard)).collect());
        let Some(incident) = &self.lasting.incident else {
            let timeout_ms = self.definition.timeout_ms();
            let incident = self.findings.proven_incident(self.probers.len(), timeout_ms)?;
            return Some(Transition { incident, ended_at: None });
        };
        let has_recovered =
            homes.has_caught_up(now) && self.findings.proves_recovery(self.changed_at);
        has_recovered.then(|| Transition { incident: incident.clone(), ended_at: Some(now) })
    }

    /// The first three of the owner and its helpers that can probe now. Each monitor has its own
    /// order of helpers, so that they share the work.
    fn choose_probers(&self, now: Timestamp, homes: &Homes) -> Vec<PublicKey> {
        if !homes.has_say() && !self.definition.home {
            return Vec::new();
        }
        let helpers =
            if self.definition.is_owner_only() { &[] } else { homes.helpers_of(&self.owner) };
        let first = usize::from(self.id.0[0]) % helpers.len().max(1);
        let team = [&self.owner].into_iter().chain(&helpers[first..]).chain(&helpers[..first]);
        team.copied().filter(|home| self.can_probe(now, home, homes)).take(PROBERS_MAX).collect()
    }

    fn can_probe(&self, now: Timestamp, home: &PublicKey, homes: &Homes) -> bool {
        let Some(offer) = homes.offer_of(home) else { return false };
        let is_unable = self.heard.get(home).is_some_and(|heard| {
            matches!(heard.observation.outcome, Outcome::Unable(_))
                && now.since(heard.at) < self.definition.every_ms().min(UNABLE_MS_MAX)
        });
        !is_unable && (offer.probes_for_others || (offer.probes_own && *home == self.owner))
    }

    /// Whether the job's last run has succeeded in time. The next may have started already.
    fn is_job_well(&self, now: Timestamp) -> bool {
        let job = &self.lasting.job;
        !job.awaits_success
            && job.reports().failure.is_none()
            && job.good_until(&self.definition, &self.calendar).is_some_and(|at| now < at)
    }

    fn review_job(&mut self, now: Timestamp, homes: &mut Homes) -> Option<Transition> {
        let reports = self.lasting.job.reports();
        if let Some(incident) = &self.lasting.incident {
            let ended_at = reports.ended_at?;
            if !self.is_job_well(now) {
                return None;
            }
            let ended_at = Some(ended_at.max(incident.since));
            return Some(Transition { incident: incident.clone(), ended_at });
        }
        let (deadline, problem) = self.lasting.job.deadline(&self.definition, &self.calendar);
        let is_overdue =
            now >= deadline && would_have_heard(now, deadline, homes) && homes.has_caught_up(now);
        if !is_overdue && reports.failure.is_none() {
            return None;
        }
        self.lasting.job.awaits_success = true;
        let since = deadline.max(self.paused_at).max(self.lasting.job.period_from);
        let incident = OpenIncident { since, problem, seen_from: vec![homes.own_key] };
        Some(Transition { incident, ended_at: None })
    }
}

/// Whether we would have heard of a job's report by its deadline. The job may have reported to
/// another board, which we would not hear over a dead line. This may start a test of the line.
fn would_have_heard(now: Timestamp, deadline: Timestamp, homes: &mut Homes) -> bool {
    let has_line_worked = if homes.is_cut_off() {
        homes.check_failure(now, Timestamp(now.0.saturating_sub(RECONNECT_MS)), deadline)
    } else {
        homes.check_line(now, now, deadline)
    };
    has_line_worked == Some(true)
}
