//! The state of one monitor on this board: what the homes have seen, and whether it is down.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::compact::CollectTree;
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::allowance::Allowance;
use crate::definition::{Definition, MonitorId};
use crate::document::MonitorState;
use crate::history::Uptime;
use crate::homes::Homes;
use crate::job::JobReports;
use crate::probe::Outcome;
use crate::verdict::{Findings, Heard, Observation, OpenIncident};
use crate::wire::{Alerted, FrameItem, MonitorNews};

/// How many homes probe a target.
pub(crate) const PROBERS_MAX: usize = 3;
/// An observation counts until its home's next turn, and this much longer.
const OBSERVATION_SLACK_MS: u64 = 60_000;
/// A home that was unable to probe is asked again after one interval, or after this at the latest.
const UNABLE_MS_MAX: u64 = 5 * 60_000;
/// How long the other homes may take to confirm a result.
const CONFIRMATION_MS_MAX: u64 = 30_000;
/// The successes of a job that runs more often than this are not saved, to spare the card.
const SAVED_JOB_EVERY_MS_MIN: u64 = 60 * 60_000;

/// One monitor and all that this board knows about it.
pub(crate) struct Tracker {
    pub id: MonitorId,
    pub owner: PublicKey,
    pub definition: Definition,
    pub state: MonitorState,
    pub lasting: LastingState,
    pub uptime: Uptime,
    /// The homes that probe the target at present. The owner comes first if it is one of them.
    pub probers: Vec<PublicKey>,
    /// The latest observation of the owner and of each helper, however old.
    pub heard: BTreeMap<PublicKey, Heard>,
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
}

/// The part of a monitor's state that survives a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastingState {
    pub incident: Option<OpenIncident>,
    /// Whether the last incident was opened while our own line may have been dead.
    pub is_doubtful: bool,
    pub alerted: Alerted,
    /// An incident that has ended before the owner could be told, and when it has ended.
    pub untold: Option<(OpenIncident, Timestamp)>,
    pub reports: JobReports,
}

/// The beginning or the end of an incident.
pub(crate) struct Transition {
    pub incident: OpenIncident,
    pub ended_at: Option<Timestamp>,
}

impl Tracker {
    pub(crate) fn new(owner: PublicKey, definition: Definition) -> Tracker {
        Tracker {
            id: MonitorId::new(&owner, &definition.name),
            owner,
            state: if definition.paused { MonitorState::Paused } else { MonitorState::Unknown },
            definition,
            lasting: LastingState::default(),
            uptime: Uptime::default(),
            probers: Vec::new(),
            heard: BTreeMap::new(),
            findings: Findings::default(),
            passed: BTreeMap::new(),
            checks: BTreeMap::new(),
            host_owner_count: 1,
            changed_at: Timestamp(0),
            probed_at: Timestamp(0),
        }
    }

    /// Whether a member is the owner or one of its helpers.
    pub(crate) fn is_in_team(&self, member: &PublicKey, homes: &Homes) -> bool {
        *member == self.owner || homes.helpers_of(&self.owner).contains(member)
    }

    /// Wraps news about this monitor for a frame.
    pub(crate) fn about(&self, news: MonitorNews) -> FrameItem {
        FrameItem::About(self.id, self.definition.since, news)
    }

    /// What we tell a member that has connected.
    pub(crate) fn greeting(&self, now: Timestamp, own_key: &PublicKey) -> Vec<FrameItem> {
        let observed = self.heard.get(own_key).map(|Heard { observation, at, .. }| {
            self.about(MonitorNews::Observed { observation: *observation, age_ms: now.since(*at) })
        });
        observed.into_iter().chain(self.lasting_news()).collect()
    }

    /// The job's reports and what the owner has been told, as far as there is any of that.
    pub(crate) fn lasting_news(&self) -> impl Iterator<Item = FrameItem> {
        let LastingState { alerted, reports, .. } = self.lasting;
        let news = [
            (reports != JobReports::default()).then_some(MonitorNews::Job(reports)),
            (alerted != Alerted::default()).then_some(MonitorNews::Alerted(alerted)),
        ];
        news.into_iter().flatten().map(|news| self.about(news))
    }

    /// Whether a recent result contradicts the state, and some home has yet to probe after it.
    pub(crate) fn is_awaiting_confirmation(&self, now: Timestamp) -> bool {
        let Some(at) = self.findings.latest(self.lasting.incident.is_some()) else { return false };
        let is_awaited = |home| self.findings.0.get(home).is_none_or(|heard| heard.at < at);
        now.since(at) < CONFIRMATION_MS_MAX
            && (self.probers.len() == 1 || self.probers.iter().any(is_awaited))
    }

    /// Forgets all that depends on the clock having run steadily.
    pub(crate) fn forget_recent_times(&mut self) {
        self.heard.clear();
        self.checks.clear();
        self.uptime.recent_times.clear();
        (self.changed_at, self.probed_at) = Default::default();
    }

    /// Stores the result of a home's probe, which has ended at `at`.
    pub(crate) fn observe(&mut self, home: PublicKey, observation: Observation, at: Timestamp) {
        let before = self.heard.get(&home);
        if before.is_some_and(|it| it.observation.started_at == observation.started_at) {
            return;
        }
        let mut last_up_at = before.map(|it| it.last_up_at).unwrap_or_default();
        if let Outcome::Up { time_ms, .. } = observation.outcome {
            last_up_at = at;
            self.uptime.add_response_time(at, time_ms);
        }
        self.heard.insert(home, Heard { observation, at, last_up_at });
    }

    /// The state that is written to the card when it changes.
    pub(crate) fn state_to_save(&self) -> LastingState {
        let mut state = self.lasting.clone();
        if self.definition.every_ms() < SAVED_JOB_EVERY_MS_MIN && state.incident.is_none() {
            state.reports = JobReports::default();
        }
        state
    }

    /// Brings the state up to date. Returns the incident that has just begun or ended, if any.
    pub(crate) fn review(&mut self, now: Timestamp, homes: &mut Homes) -> Option<Transition> {
        if self.definition.paused {
            return None;
        }
        let transition = match self.definition.is_job() {
            true => self.review_job(now, homes),
            false => self.review_probes(now, homes),
        };
        if let Some(Transition { incident, ended_at }) = &transition {
            self.changed_at = now;
            self.checks.clear();
            self.lasting.incident = ended_at.is_none().then(|| incident.clone());
            if ended_at.is_none() {
                self.lasting.is_doubtful = homes.is_cut_off() && !self.definition.home;
            }
        }
        self.state = self.present_state(now);
        transition
    }

    fn present_state(&self, now: Timestamp) -> MonitorState {
        let LastingState { incident, reports, .. } = &self.lasting;
        let is_up = incident.is_none();
        let is_known = match self.definition.is_job() {
            true => {
                !is_up || reports.ended_at.is_some() && now < reports.deadline(&self.definition).0
            }
            false => self.findings.latest(is_up).is_some(),
        };
        match (is_known, is_up) {
            (true, true) => MonitorState::Up,
            (true, false) => MonitorState::Down,
            (false, _) => MonitorState::Unknown,
        }
    }

    fn review_probes(&mut self, now: Timestamp, homes: &Homes) -> Option<Transition> {
        let (owner, helpers) = (self.owner, homes.helpers_of(&self.owner));
        self.heard.retain(|home, _| *home == owner || helpers.contains(home));
        self.checks.retain(|home, _| *home == owner || helpers.contains(home));
        self.passed.retain(|home, _| helpers.contains(home));
        self.probers = self.choose_probers(now, homes);
        let lifetime_ms = PROBERS_MAX as u64 * self.definition.every_ms() + OBSERVATION_SLACK_MS;
        let current = self.heard.iter().filter(|(home, heard)| {
            self.probers.contains(home)
                && now.since(heard.at) <= lifetime_ms
                && (heard.is_up() || heard.problem().is_some())
        });
        self.findings = Findings(current.map(|(home, heard)| (*home, *heard)).collect_tree());
        let Some(incident) = &self.lasting.incident else {
            let timeout_ms = self.definition.timeout_ms();
            let incident = self.findings.proven_incident(self.probers.len(), timeout_ms)?;
            return Some(Transition { incident, ended_at: None });
        };
        let is_over = homes.has_caught_up(now) && self.findings.proves_recovery(self.changed_at);
        is_over.then(|| Transition { incident: incident.clone(), ended_at: Some(now) })
    }

    /// The first three of the owner and its helpers that can probe now. Each monitor has its own
    /// order of helpers, so that they share the work.
    fn choose_probers(&self, now: Timestamp, homes: &Homes) -> Vec<PublicKey> {
        if !homes.has_say() && !self.definition.home {
            return Vec::new();
        }
        let helpers = match self.definition.is_owner_only() {
            true => &[],
            false => homes.helpers_of(&self.owner),
        };
        let first = usize::from(self.id.0[0]) % helpers.len().max(1);
        let can_probe = |home: &PublicKey| {
            let is_unable = self.heard.get(home).is_some_and(|heard| {
                matches!(heard.observation.outcome, Outcome::Unable(_))
                    && now.since(heard.at) < self.definition.every_ms().min(UNABLE_MS_MAX)
            });
            let offer = homes.offer_of(home).filter(|_| !is_unable);
            offer.is_some_and(|it| it.probes_for_others || it.probes_own && *home == self.owner)
        };
        let team = [&self.owner].into_iter().chain(&helpers[first..]).chain(&helpers[..first]);
        team.copied().filter(can_probe).take(PROBERS_MAX).collect()
    }

    fn review_job(&mut self, now: Timestamp, homes: &mut Homes) -> Option<Transition> {
        let LastingState { incident, reports, .. } = &self.lasting;
        let (deadline, problem) = reports.deadline(&self.definition);
        let is_overdue = now >= deadline || reports.failure.is_some();
        if let Some(incident) = incident {
            let ended_at = reports.ended_at.filter(|_| !is_overdue && !reports.is_running())?;
            let ended_at = Some(ended_at.max(incident.since));
            return Some(Transition { incident: incident.clone(), ended_at });
        }
        // The reports of a frequent job are lost if all boards restart, so it gets a new period.
        let allowed_ms = self.definition.every_ms() + self.definition.timeout_ms();
        let may_be_forgotten = self.definition.every_ms() < SAVED_JOB_EVERY_MS_MIN
            && reports.ended_at.is_none()
            && homes.started_at > self.definition.since.plus(self.definition.timeout_ms())
            && now.since(homes.started_at) < allowed_ms;
        // The job may have reported to another board, which we would not hear over a dead line.
        let is_certain = reports.failure.is_some()
            || is_overdue
                && !may_be_forgotten
                && homes.has_caught_up(now)
                && homes.check_line(now, now, deadline) == Some(true);
        let incident = OpenIncident { since: deadline, problem, seen_from: vec![homes.own_key] };
        is_certain.then_some(Transition { incident, ended_at: None })
    }
}
