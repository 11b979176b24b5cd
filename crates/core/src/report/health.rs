//! The result of judging a node: its health, and the reasons for it.

use serde::{Deserialize, Serialize};

/// The health of a node, ordered from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// The node does its work, and its network makes progress.
    Healthy,
    /// The node has just started, or still listens before it signs, or its network is new.
    Starting,
    /// The node is fetching blocks that others have.
    Syncing,
    /// The node or its network is not doing its work.
    Degraded,
    /// The node has seen a safety violation, and signs nothing until its operator decides.
    Halted,
    /// The node's disk has failed. The node retries by itself.
    StorageFailed,
}

/// One finding about a node's health that its operator should know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    /// A stable identifier of the reason, for programs.
    pub code: String,
    /// The health that follows from this reason alone; `healthy` for a hint.
    pub health: Health,
    /// A sentence for the operator: the event, its meaning, and the action to take.
    pub text: String,
}

/// The health of a node, and all reasons for it, the worst first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    pub health: Health,
    pub reasons: Vec<Reason>,
}

impl Health {
    /// The name of this health in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Health::Healthy => "healthy",
            Health::Starting => "starting",
            Health::Syncing => "syncing",
            Health::Degraded => "degraded",
            Health::Halted => "halted",
            Health::StorageFailed => "storage_failed",
        }
    }
}

impl Reason {
    /// Makes this reason milder or worse than its code usually is.
    pub fn with_health(self, health: Health) -> Reason {
        Reason { health, ..self }
    }
}

impl Verdict {
    pub(crate) fn new(mut reasons: Vec<Reason>) -> Verdict {
        reasons.sort_by_key(|reason| std::cmp::Reverse(reason.health));
        let health = reasons.first().map_or(Health::Healthy, |reason| reason.health);
        Verdict { health, reasons }
    }

    /// The verdict for a node whose storage has failed, and which therefore has no status.
    pub fn storage_failed(cause: &str, action: &str) -> Verdict {
        let text = format!("{cause}: the node has stopped its work and tries again; {action}");
        Verdict::new(vec![Reason::new("storage", text)])
    }
}
