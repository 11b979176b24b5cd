//! What the monitors keep on a board's card. The node encodes these types with postcard, so a
//! change to one of them, or to a type within, is a new format.

use std::collections::{BTreeMap, VecDeque};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::definition::MonitorId;
use crate::history::Uptime;
use crate::record::IncidentReport;
use crate::tracker::LastingState;

/// Who helps whom, open incidents, what owners have been told, and when jobs have reported.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedState {
    pub(crate) helpers: BTreeMap<PublicKey, Vec<PublicKey>>,
    /// The state of each monitor that has any, with the `since` of its definition.
    pub(crate) monitors: Vec<(MonitorId, Timestamp, LastingState)>,
    pub(crate) unwritten: VecDeque<IncidentReport>,
}

/// The hourly and daily sums of each monitor.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SavedHistory(pub(crate) Vec<(MonitorId, Uptime)>);
