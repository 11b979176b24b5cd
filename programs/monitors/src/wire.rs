//! What the monitors of two members tell each other (`docs/protocol/23-monitors.md`).
//!
//! The connection proves who is speaking, so only the reports of jobs are signed. A frame is a list
//! of separately encoded items, so that a node can skip those of a later release.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::codec;
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::definition::MonitorId;
use crate::history::Uptime;
use crate::job_proof::JobProof;
use crate::job_reports::JobReports;
use crate::verdict::Observation;

/// A frame is closed once it has so many bytes. With one more item it stays below 64 KiB.
const FRAME_BYTES_FULL: usize = 48 * 1024;
/// The most items in a frame.
const FRAME_ITEMS_MAX: usize = 512;

/// One statement in a frame. New kinds go at the end.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum FrameItem {
    Offer(Offer),
    /// Asks for all that the receiver knows at first hand.
    WantAll,
    /// Asks for a [`FrameItem::Present`] with this time, at once.
    RollCall(Timestamp),
    Present(Timestamp),
    /// A record of the sender that changes a monitor, and is not sealed yet.
    Unsealed {
        number: u64,
        text: String,
    },
    /// News about the monitor with this id, whose definition has this `since`.
    About(MonitorId, Timestamp, MonitorNews),
    /// Ignored. It keeps the numbers of the cases after it.
    Current,
    /// Asks for the sums of all monitors from this time on.
    WantUptime(Timestamp),
    Uptime(MonitorId, Uptime),
}

/// What a member does for monitors at present, and whom it has asked for help with its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offer {
    pub probes_own: bool,
    pub probes_for_others: bool,
    pub helpers: Vec<PublicKey>,
    /// The owners to whom the member can send alerts.
    pub can_alert: Vec<PublicKey>,
    /// The owners to whom the member is sending an alert right now.
    pub is_alerting: Vec<PublicKey>,
}

/// What a member says about one monitor.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum MonitorNews {
    /// The sender's latest probe, which ended `age_ms` ago.
    Observed {
        observation: Observation,
        age_ms: u64,
    },
    /// The sender leaves the turn that began at this time to the next home.
    Passed(Timestamp),
    Job(JobReports),
    /// Ignored. It keeps the numbers of the cases after it.
    Alerted,
    Told(Claim),
    /// The key that signs the job's reports.
    JobKey(PublicKey),
    /// The job's signed reports. They are fresh if the sender has just been pinged.
    Pinged {
        proof: JobProof,
        is_fresh: bool,
    },
}

/// A member's word on what a monitor's owner has been told.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Claim {
    pub alerted: Alerted,
    /// Whether `alerted` is an alarm that the member has sent itself.
    pub has_sent_alarm: bool,
    /// Whether the member has sent the alert just now, whatever its clock says.
    pub is_fresh: bool,
}

/// What a monitor's owner has been told, by whichever member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Alerted {
    /// When the last alert was written. Of two values the later one counts.
    pub at: Timestamp,
    /// The beginning of the last incident that the owner has heard of.
    pub incident_since: Timestamp,
    /// Whether the owner still believes that the target is down.
    pub is_down: bool,
    pub certificate_warned_at: Timestamp,
    /// How many incidents were announced on the UTC day of `at`.
    pub alarms_that_day: u8,
}

/// Packs items into as many frames as they need.
pub(crate) fn encode(items: &[FrameItem]) -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    let mut frame = Vec::new();
    let mut bytes = 0;
    for (index, item) in items.iter().map(codec::encode).enumerate() {
        bytes += item.len();
        frame.push(item);
        let is_last = index + 1 == items.len();
        if is_last || bytes >= FRAME_BYTES_FULL || frame.len() == FRAME_ITEMS_MAX {
            frames.push(codec::encode(&std::mem::take(&mut frame)));
            bytes = 0;
        }
    }
    frames
}

/// The items of a frame that this release understands.
pub(crate) fn decode(frame: &[u8]) -> impl Iterator<Item = FrameItem> {
    let items: Vec<&[u8]> = postcard::from_bytes(frame).unwrap_or_default();
    items.into_iter().take(FRAME_ITEMS_MAX).filter_map(|item| postcard::from_bytes(item).ok())
}
