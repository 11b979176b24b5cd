//! A change of the registration that the holder has begun. Only the goal is saved. How far it has
//! come is always read from the ledger (`api_types/change.rs`).

use hypernode_core::contract::event::IntendedRegistration;
use serde::{Deserialize, Serialize};

/// What a holder wants to change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// This board takes the place of another one.
    NewBoard,
    /// The same, but somebody else has the key of the other board.
    Stolen,
    /// More coins are to earn.
    TopUp,
    /// The rewards are to go to another address.
    Reward,
    Leave,
}

/// The goal of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeGoal {
    pub kind: ChangeKind,
    /// The address of the node that this one replaces.
    pub old_node: Option<String>,
    pub weight: u8,
    /// Who is to get the rewards, unless the node is given a reward address.
    pub reward: Option<String>,
    /// The reward address that the node had been given before, for a holder who calls it off.
    pub earlier_reward: Option<String>,
    /// The ledger's height at the beginning. Later registrations are not those to be changed.
    pub height: u64,
}

impl ChangeGoal {
    /// Whether the end of a registration is a step of this change. That holds for the registration
    /// that the change began with, and for a later one that has missed the goal, as with a mistyped
    /// address.
    pub(crate) fn has_to_end(&self, since: u64, weight: u8, has_wanted_reward: bool) -> bool {
        let has_missed = match self.kind {
            ChangeKind::Reward => !has_wanted_reward,
            ChangeKind::TopUp => weight < self.weight,
            ChangeKind::NewBoard | ChangeKind::Stolen | ChangeKind::Leave => false,
        };
        since <= self.height || has_missed
    }

    /// Takes note that the holder has given other addresses. A reward address that was cleared must
    /// not come back from the goal: the owner gets the rewards then.
    pub(crate) fn follow_correction(
        &mut self,
        before: &IntendedRegistration,
        after: &IntendedRegistration,
    ) {
        if before.reward.is_some() && after.reward.is_none() {
            self.reward.clone_from(&after.owner);
        }
    }
}

impl ChangeKind {
    pub(crate) fn replaces_board(self) -> bool {
        matches!(self, ChangeKind::NewBoard | ChangeKind::Stolen)
    }
}
