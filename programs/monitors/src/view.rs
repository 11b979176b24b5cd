//! Describes monitors for the API.

use std::collections::BTreeMap;

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::key::PublicKey;

use crate::catalog::Catalog;
use crate::definition::{Check, MonitorId};
use crate::document::{
    HomeDocument, MonitorDocument, MonitorState, MonitorSummary, PeriodDocument,
};
use crate::homes::Homes;
use crate::incidents::IncidentLog;
use crate::probe::{Outcome, ProbeError};
use crate::probe_schedule::FIRST_CHECK_MS;
use crate::surroundings::MemberNames;
use crate::tracker::{PROBERS_MAX, Tracker};

/// How long a new monitor waits for homes that have not offered their help yet.
const WAIT_FOR_HELPERS_MS: u64 = 4_000;
/// The most incidents of a monitor that are shown in a list, and for a single monitor.
const INCIDENTS_IN_LIST_MAX: usize = 5;
const INCIDENTS_MAX: usize = 100;

/// A read-only view of all monitors at one moment.
pub struct MonitorsView<'a> {
    pub(crate) now: Timestamp,
    pub(crate) trackers: &'a BTreeMap<MonitorId, Tracker>,
    pub(crate) catalog: &'a Catalog,
    pub(crate) homes: &'a Homes,
    pub(crate) incidents: &'a IncidentLog,
    pub(crate) name_of: MemberNames<'a>,
}

/// How much of a monitor's past a document holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryDepth {
    None,
    ForList,
    Full,
}

impl MonitorsView<'_> {
    /// The ids of all monitors with their owners: ours first, and then by member and name.
    pub fn ids(&self) -> Vec<(MonitorId, PublicKey)> {
        let mut all: Vec<&Tracker> = self.trackers.values().collect();
        all.sort_by_cached_key(|tracker| {
            (
                tracker.owner != self.homes.own_key,
                self.name(&tracker.owner),
                tracker.definition.name.to_lowercase(),
            )
        });
        all.into_iter().map(|tracker| (tracker.id, tracker.owner)).collect()
    }

    /// The document of one monitor, without its secret ping path.
    pub fn describe(&self, id: &MonitorId, depth: HistoryDepth) -> Option<MonitorDocument> {
        let tracker = self.trackers.get(id)?;
        let Tracker { definition, lasting, uptime, .. } = tracker;
        let is_waiting_job =
            definition.is_job() && !definition.paused && lasting.job.reports().failure.is_none();
        let times = if depth == HistoryDepth::None || definition.is_job() {
            Vec::new()
        } else {
            uptime
                .recent_probes
                .iter()
                .filter_map(|(at, time_ms)| Some((*at, (*time_ms)?)))
                .collect()
        };
        Some(MonitorDocument {
            summary: self.summarise(tracker, depth),
            own: tracker.owner == self.homes.own_key,
            target: definition.check.to_string(),
            json_value: match &definition.check {
                Check::Http { json, .. } => json.as_ref().map(ToString::to_string),
                _ => None,
            },
            maintenance: definition.timing.maintenance.as_ref().map(ToString::to_string),
            definition: definition.clone(),
            sealed: self.catalog.is_sealed(&tracker.owner, id),
            reason: match (tracker.state, &lasting.incident) {
                (MonitorState::Down, Some(incident)) => {
                    Some(tracker.findings.latest_problem().unwrap_or(incident.problem).to_string())
                }
                (MonitorState::Unknown, _) => Some(self.why_unknown(tracker)),
                (MonitorState::Paused, _) if !definition.paused => {
                    Some("it is in its maintenance window".to_owned())
                }
                _ => None,
            },
            is_checking: self.is_checking(tracker),
            homes: self.describe_homes(tracker),
            certificate_ends: tracker.findings.certificate_ends(),
            last_report: lasting.job.reports().ended_at,
            deadline: is_waiting_job.then(|| tracker.deadline()),
            ping_path: None,
            times,
        })
    }

    fn summarise(&self, tracker: &Tracker, depth: HistoryDepth) -> MonitorSummary {
        let down_since = match &tracker.lasting.incident {
            Some(incident) if tracker.state == MonitorState::Down => Some(incident.since),
            _ => None,
        };
        let mut summary = MonitorSummary {
            name: tracker.definition.name.clone(),
            member: self.name(&tracker.owner),
            state: tracker.state,
            down_since,
            hours: Vec::new(),
            days: Vec::new(),
            incidents: Vec::new(),
            probes: None,
        };
        if depth == HistoryDepth::None {
            return summary;
        }
        summary.incidents =
            self.incidents.list(tracker.id, &tracker.owner, &self.homes.own_key, self.name_of);
        summary.days = tracker.uptime.days.describe(self.now);
        if is_first_day(&summary.days) {
            let recent = tracker.uptime.recent_probes.iter();
            summary.probes = Some(recent.map(|(at, time_ms)| (*at, time_ms.is_some())).collect());
        }
        if depth == HistoryDepth::Full {
            summary.hours = tracker.uptime.hours.describe(self.now);
            summary.incidents.truncate(INCIDENTS_MAX);
        } else {
            summary.incidents.truncate(INCIDENTS_IN_LIST_MAX);
        }
        summary
    }

    /// The homes that probe the target, and those that have tried and cannot.
    fn describe_homes(&self, tracker: &Tracker) -> Vec<HomeDocument> {
        let helpers = self.homes.helpers_of(&tracker.owner);
        let mut helpers: Vec<_> =
            helpers.iter().filter_map(|home| self.describe_home(tracker, home)).collect();
        helpers.sort_by(|one, other| one.member.cmp(&other.member));
        self.describe_home(tracker, &tracker.owner).into_iter().chain(helpers).collect()
    }

    fn describe_home(&self, tracker: &Tracker, home: &PublicKey) -> Option<HomeDocument> {
        let unable =
            tracker.heard.get(home).filter(|heard| !heard.is_up() && heard.problem().is_none());
        let heard = tracker.findings.0.get(home).or(unable);
        let (state, time_ms, reason) = match heard.map(|heard| heard.observation.outcome) {
            Some(Outcome::Up { time_ms, .. }) => (MonitorState::Up, Some(time_ms), None),
            Some(Outcome::Down(why)) => (MonitorState::Down, None, Some(why.to_string())),
            Some(Outcome::Unable(why)) => {
                (MonitorState::Unknown, None, Some(explain(why, &tracker.definition.check)))
            }
            None if tracker.probers.contains(home) => {
                (MonitorState::Unknown, None, Some("it has not had its turn yet".to_owned()))
            }
            None => return None,
        };
        Some(HomeDocument {
            member: self.name(home),
            state,
            at: heard.map(|heard| heard.at),
            time_ms,
            reason,
        })
    }

    fn why_unknown(&self, tracker: &Tracker) -> String {
        let Tracker { definition, owner, .. } = tracker;
        // The owner's own error comes first, since that is the one which the owner can fix.
        let mut heard = tracker.heard.get(owner).into_iter().chain(tracker.heard.values());
        let probe_error = heard.find_map(|heard| match heard.observation.outcome {
            Outcome::Unable(probe_error) => Some(probe_error),
            Outcome::Up { .. } | Outcome::Down(_) => None,
        });
        let is_ours_at_home = definition.home && *owner == self.homes.own_key;
        if self.homes.line.is_down && !is_ours_at_home {
            "this home's internet is down".to_owned()
        } else if !self.homes.has_say() && !is_ours_at_home && !self.is_checking(tracker) {
            "this board reaches no other member".to_owned()
        } else if definition.is_job() && self.now >= tracker.deadline() {
            "the members are comparing the job's reports".to_owned()
        } else if definition.is_job() && tracker.lasting.job.reports().ended_at.is_some() {
            "the job has not reported again yet".to_owned()
        } else if definition.is_job() {
            "the job has not reported yet".to_owned()
        } else if let Some(problem) = tracker.findings.latest_problem() {
            format!("one probe has failed, and a second must confirm that {problem}")
        } else if !tracker.probers.is_empty() || self.is_checking(tracker) {
            "there is no result yet".to_owned()
        } else if let Some(probe_error) = probe_error {
            explain(probe_error, &definition.check)
        } else if definition.is_owner_only() && self.homes.offer_of(owner).is_none() {
            format!("only {} can probe it, and that board does not answer", self.name(owner))
        } else {
            "no board probes it: `hypernode watch` is not running".to_owned()
        }
    }

    fn is_checking(&self, tracker: &Tracker) -> bool {
        let Tracker { definition, probers, findings, .. } = tracker;
        let age_ms = tracker.age_ms(self.now);
        let hoped_for = if definition.is_owner_only() {
            1
        } else {
            PROBERS_MAX.min(1 + self.homes.connected_count())
        };
        let awaits_result = probers
            .iter()
            .any(|home| !findings.0.contains_key(home) && !tracker.passed.contains_key(home));
        // A record that had to wait is no longer young when the probers are first chosen.
        let awaits_first_step = !tracker.calendar.is_loaded;
        let is_open = awaits_first_step
            || (probers.len() < hoped_for && age_ms < WAIT_FOR_HELPERS_MS)
            || awaits_result
            || (!probers.is_empty() && tracker.state == MonitorState::Unknown);
        is_open && age_ms < FIRST_CHECK_MS && !definition.is_job() && !tracker.is_paused()
    }

    fn name(&self, member: &PublicKey) -> String {
        (self.name_of)(member).unwrap_or_default()
    }
}

/// Puts a probe's error into words. A board without mDNS reports [`ProbeError::System`] for a name
/// in `.local`, since older members could not read a new case.
fn explain(probe_error: ProbeError, check: &Check) -> String {
    let is_local = check
        .host()
        .is_some_and(|host| host.to_ascii_lowercase().trim_end_matches('.').ends_with(".local"));
    if probe_error == ProbeError::System && is_local {
        "this board cannot look up names in .local: use the device's IP address".to_owned()
    } else {
        probe_error.to_string()
    }
}

/// Whether less than a day is known of a monitor, and nothing from before yesterday.
fn is_first_day(days: &[PeriodDocument]) -> bool {
    days.iter().map(known_ms).sum::<u64>() < DAY_MS
        && days.iter().rev().skip(2).all(|day| known_ms(day) == 0)
}

fn known_ms(day: &PeriodDocument) -> u64 {
    (u64::from(day.up_seconds) + u64::from(day.down_seconds)) * 1_000
}
