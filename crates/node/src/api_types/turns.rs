//! What became of this node's turns, as the sealed chain says.

use hypernode_core::report::turns::{PastTurn, TurnCounts, TurnOutcome};
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_units::date::format_to_second;
use serde::{Deserialize, Serialize};

/// The node's past turns. The counts are of those that were not sealed here when the process
/// started, so they include the turns that passed while it was off.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TurnsDocument {
    #[serde(flatten)]
    pub counts: TurnCounts,
    /// How many of the listed blocks wait for a seal.
    pub pending: u64,
    /// The newest 64 turns, and up to 64 older ones that were lost or missed. Oldest first.
    pub recent: Vec<PastTurn>,
}

impl TurnsDocument {
    /// Adds the turns of open rounds to the `counts` of the sealed ones.
    pub(crate) fn new(mut counts: TurnCounts, recent: Vec<PastTurn>) -> TurnsDocument {
        for turn in recent.iter().filter(|turn| !turn.sealed) {
            counts.add(turn);
        }
        let pending =
            recent.iter().filter(|turn| turn.outcome == TurnOutcome::Pending).count() as u64;
        TurnsDocument { counts, pending, recent }
    }

    /// A sentence about the newest failed turn, if it was within a day or no turn has followed it.
    pub fn describe_last_failure(&self, now: Timestamp) -> Option<String> {
        let turn = self.recent.iter().rfind(|turn| turn.has_failed())?;
        let is_news = now.since(turn.starts_at) <= DAY_MS || self.recent.last() == Some(turn);
        if !is_news {
            return None;
        }

        let what = if turn.outcome == TurnOutcome::Lost { "lost a block" } else { "missed a turn" };
        let time = format_to_second(turn.starts_at);
        let cause = turn.cause()?;
        Some(format!("It {what} at {time}: {cause}."))
    }
}
