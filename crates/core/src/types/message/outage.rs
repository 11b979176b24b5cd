//! What members tell each other about outages (`docs/protocol.md` §21).
//!
//! Each member keeps a [`Log`] of what it has seen itself, and gives it to the members that it is
//! connected with. Nobody passes on the log of another member, so the connection proves who wrote
//! it.

use serde::{Deserialize, Serialize};

use crate::types::address::Address;
use crate::types::clock::Timestamp;
use crate::types::hash::Hash;

/// The most entries in an outage log. The longest log then takes 24 KiB.
pub(crate) const LOG_ENTRIES_MAX: usize = 200;
/// The most members that [`OutageObservation::Alone`] names.
pub(crate) const LOST_LINKS_MAX: usize = 4;

/// What members tell each other about outages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutageMessage {
    /// The digest of the sender's log. It is sent on a new connection, and whenever the log has
    /// changed.
    Offer(Hash),
    /// Asks for the log that was offered.
    Want,
    /// The sender's outage log, in answer to `Want`.
    Log(Log),
}

/// The outages that one member has seen itself. Outside the entries, it ran and missed nobody.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Log {
    /// The log says nothing about the time before this.
    pub(crate) since: Timestamp,
    /// The entries are sorted, so that equal logs have equal digests.
    pub(crate) entries: Vec<Entry>,
}

/// A span of time in an outage log, and what happened in it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub from: Timestamp,
    /// The end of the span, or `None` while it lasts.
    pub to: Option<Timestamp>,
    pub fact: OutageObservation,
}

/// What the writer of a log says about a span of time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum OutageObservation {
    /// The writer has started at the end of the span, without a clean stop before. The span begins
    /// at the last time at which its database shows it running, which may be long before it went
    /// off.
    Off,
    /// The log's writer was shut down cleanly.
    Stopped,
    /// The writer ran and was connected with no member. `links` are the members whose direct
    /// connections it had just lost.
    Alone { links: Vec<Address> },
    /// The writer knows nothing about this time.
    Unrecorded,
    /// The writer missed a member. `was_heard` says that the span begins when the member was last
    /// heard, and not merely when the writer began to look for it.
    Missed { member: Address, was_heard: bool, said_goodbye: bool },
    /// The log's writer does not know whether this member was online.
    Unsure { member: Address },
}

impl OutageMessage {
    /// Whether no list in the message is longer than it may be.
    pub(super) fn is_within_limits(&self) -> bool {
        let OutageMessage::Log(Log { entries, .. }) = self else { return true };
        entries.len() <= LOG_ENTRIES_MAX
            && entries.iter().all(|entry| entry.fact.is_within_limits())
    }
}

impl OutageObservation {
    fn is_within_limits(&self) -> bool {
        let OutageObservation::Alone { links } = self else { return true };
        links.len() <= LOST_LINKS_MAX
    }

    /// The member that this is about. `None` if it is about the writer.
    pub(crate) fn observed_member(&self) -> Option<Address> {
        match self {
            OutageObservation::Missed { member, .. } | OutageObservation::Unsure { member } => {
                Some(*member)
            }
            OutageObservation::Off
            | OutageObservation::Stopped
            | OutageObservation::Alone { .. }
            | OutageObservation::Unrecorded => None,
        }
    }
}
