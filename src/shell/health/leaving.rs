//! How far a member is that leaves because its owner wants that. The core knows only that the
//! member was dropped, and would report that as a fault.

use hypernode_core::contract::status::{Standing, Status};
use hypernode_core::monitor::health::{Health, Reason, Verdict};
use serde::Serialize;

use crate::shell::engine::Engine;

/// The stages of leaving a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Leaving {
    /// The members have not decided yet.
    Asked,
    /// The node is no member any more, but seals need its vote.
    StillNeeded,
    Left,
}

impl Leaving {
    /// `None` unless the owner has asked to leave.
    pub(crate) fn of(engine: &Engine, status: &Status) -> Option<Leaving> {
        match status.standing.filter(|_| engine.has_asked_to_leave)? {
            Standing::Observer => None,
            Standing::Member => Some(Leaving::Asked),
            Standing::StillNeeded => Some(Leaving::StillNeeded),
            Standing::Former => Some(Leaving::Left),
        }
    }

    /// Turns the fault of having been dropped into a hint. Its code stays, since programs know it.
    pub(super) fn reword(self, verdict: &mut Verdict) {
        let (code, text) = match self {
            Leaving::Asked => return,
            Leaving::StillNeeded => (
                "still_needed",
                "this node is leaving, but its vote is still needed for seals: keep it running until it has left",
            ),
            Leaving::Left => ("dropped", "this node has left the network, and may be switched off"),
        };
        // Nothing else matters about a node that has left.
        verdict.reasons.retain(|it| it.code != code && self != Leaving::Left);
        let hint = Reason::new(code, text).with_health(Health::Healthy);
        verdict.reasons.insert(0, hint);
        verdict.health = verdict.reasons.iter().map(|it| it.health).fold(Health::Healthy, Ord::max);
    }
}
