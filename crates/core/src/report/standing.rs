//! What an owner is told when the node has lost its place among the members.

use serde::Serialize;

use super::facts::Facts;
use super::health::{Health, Reason};
use super::holder::Stage;
use crate::contract::status::{Standing, Status};

/// The stages of leaving a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Leaving {
    /// The members have not decided yet.
    Asked,
    /// The node is no member any more, but seals need its vote.
    StillNeeded,
    Left,
}

impl Leaving {
    /// `None` unless the owner has asked to leave.
    pub fn of(facts: &Facts) -> Option<Leaving> {
        if !facts.board.has_asked_to_leave {
            return None;
        }
        match facts.status.standing? {
            Standing::Observer => None,
            Standing::Member => Some(Leaving::Asked),
            Standing::StillNeeded => Some(Leaving::StillNeeded),
            Standing::Former => Some(Leaving::Left),
        }
    }

    /// The hint for a node that leaves by its owner's wish. It has the same code as for a node that
    /// is dropped against its will, because programs already know that code.
    pub(super) fn hint(self) -> Option<Reason> {
        let (code, text) = match self {
            Leaving::Asked => return None,
            Leaving::StillNeeded => (
                "still_needed",
                "this node is leaving, but its vote is still needed for seals: keep it running until it has left",
            ),
            Leaving::Left => ("dropped", "this node has left the network, and may be switched off"),
        };
        Some(Reason::new(code, text).with_health(Health::Healthy))
    }
}

pub(super) fn has_lost_membership(status: &Status) -> bool {
    // While blocks are fetched, the newest seal here may be older than a later admission.
    let is_known = !status.is_fetching() || is_dropped_and_refused(status);
    is_known && matches!(status.standing, Some(Standing::StillNeeded | Standing::Former))
}

/// Why a node that was a member is not one any more. `None` if its owner wants that, or has
/// registered it again.
pub(super) fn describe_loss(facts: &Facts) -> Option<Reason> {
    let status = &facts.status;
    let registration = facts.holder.as_ref().map(|holder| &holder.registration);
    let is_registered_again =
        registration.is_some_and(|registration| registration.stage == Stage::Seen);
    if facts.board.has_asked_to_leave || is_registered_again {
        return None;
    }

    let (what, advice) = match status.ledger {
        Some(_) => (
            "this node has lost its registration",
            "`hypernode registry explain` shows what the ledger says, and `hypernode members` whether it was voided",
        ),
        None => (
            "the members have dropped this node, or given its place to another key",
            "to come back, ask them to admit it again",
        ),
    };

    let (code, text) = match status.standing? {
        Standing::Observer | Standing::Member => return None,
        Standing::StillNeeded => (
            "still_needed",
            format!(
                "{what}, but its vote is still needed for seals: keep it running until `status` says that it is no member"
            ),
        ),
        Standing::Former => (
            "dropped",
            format!(
                "{what}: it is no member any more, signs nothing, and may be switched off; {advice}"
            ),
        ),
    };
    match registration {
        Some(registration) => Some(Reason::new(code, registration.text())),
        None => Some(Reason::new(code, text)),
    }
}

/// Whether the node was a member of a private network, and is refused blocks now.
pub(super) fn is_dropped_and_refused(status: &Status) -> bool {
    status.standing.is_some_and(|standing| standing.is_dropped_and_refused(status.sync.refused))
}
