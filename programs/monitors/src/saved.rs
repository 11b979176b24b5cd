//! What the monitors keep on a board's card. It is encoded with postcard, so a change to one of
//! these types, or to a type within, is a new format.
//!
//! Each file has two parts. A file of release 0.3.0 has only the first. The second part of the state
//! holds all of it, so the first is written empty.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::codec;
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::checkpoint::Checkpoint;
use crate::definition::MonitorId;
use crate::history::{RecentProbes, Uptime};
use crate::job::Job;
use crate::job_reports::JobReports;
use crate::record::IncidentReport;
use crate::told::Told;
use crate::tracker::{self, Patience};
use crate::verdict::OpenIncident;
use crate::wire::Alerted;

/// Who helps whom, open incidents, what owners have been told, and when jobs have reported.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedState {
    pub(crate) helpers: BTreeMap<PublicKey, Vec<PublicKey>>,
    /// The state of each monitor that has any, with the `since` of its definition.
    pub(crate) monitors: Vec<(MonitorId, Timestamp, tracker::LastingState)>,
    pub(crate) unwritten: VecDeque<IncidentReport>,
    /// Has its place in the stored format, and is never read.
    pub(crate) unused: Vec<PublicKey>,
    pub(crate) checkpoint: Rc<Checkpoint>,
}

/// The hourly and daily sums of each monitor, and its last probes.
#[derive(Debug, Clone, Default)]
pub struct SavedHistory(pub(crate) Vec<(MonitorId, Uptime)>);

/// The first three fields of [`SavedState`], as 0.3.0 has them.
type OldSavedState = (
    BTreeMap<PublicKey, Vec<PublicKey>>,
    Vec<(MonitorId, Timestamp, LastingState)>,
    VecDeque<IncidentReport>,
);

/// [`tracker::LastingState`] as 0.3.0 has it.
#[derive(Serialize, Deserialize)]
struct LastingState {
    incident: Option<OpenIncident>,
    is_doubtful: bool,
    alerted: Alerted,
    untold: Option<(OpenIncident, Timestamp)>,
    reports: JobReports,
}

impl SavedState {
    /// The contents of the file.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(&(OldSavedState::default(), self))
    }

    /// Reads a file of any release. `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<SavedState> {
        let ((helpers, monitors, unwritten), rest): (OldSavedState, _) =
            postcard::take_from_bytes(bytes).ok()?;
        if let Ok(state) = codec::decode_start(rest) {
            return Some(state);
        }
        let monitors = monitors.into_iter().map(|(id, since, lasting)| (id, since, lasting.into()));
        Some(SavedState { helpers, monitors: monitors.collect(), unwritten, ..Self::default() })
    }
}

impl SavedHistory {
    /// The contents of the file.
    pub fn encode(&self) -> Vec<u8> {
        let probes: Vec<_> = self.0.iter().map(|(_, uptime)| &uptime.recent_probes).collect();
        codec::encode(&(&self.0, probes))
    }

    /// Reads a file of any release. `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<SavedHistory> {
        let (mut all, rest): (Vec<(MonitorId, Uptime)>, _) =
            postcard::take_from_bytes(bytes).ok()?;
        let probes: Vec<RecentProbes> = codec::decode_start(rest).unwrap_or_default();
        for ((_, uptime), probes) in all.iter_mut().zip(probes) {
            uptime.recent_probes = probes;
        }
        Some(SavedHistory(all))
    }
}

impl From<LastingState> for tracker::LastingState {
    fn from(old: LastingState) -> tracker::LastingState {
        let LastingState { incident, is_doubtful, alerted, untold, reports } = old;
        let mut job = Job::default();
        job.merge(reports);
        let patience = Patience { is_down: incident.is_some(), ..Patience::default() };
        let told = Told { alerted, ..Told::default() };
        tracker::LastingState { incident, is_doubtful, told, untold, patience, job }
    }
}
