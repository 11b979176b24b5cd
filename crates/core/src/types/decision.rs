//! What the members of a network can decide together (`docs/protocol.md` §5).

use serde::{Deserialize, Serialize};

use super::address::Address;
use super::name::Name;
use super::network::{Setting, Source};

/// The most decisions for which a member can vote at the same time.
pub const BALLOT_MAX: usize = 4;

/// A change that takes effect when enough members are for it. It says what is to be the case
/// afterwards, so it does no harm if it is decided twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// This masternode is a member, with this name and weight, and nobody else has the name. So it
    /// also gives a member another name or weight, and a new key to somebody who has lost the old
    /// one.
    Admit { member: Address, name: Name, weight: u8 },
    /// Removes this member from the network.
    Drop { member: Address },
    /// Sets a parameter of the rules to a value.
    Set(Setting),
    /// This masternode counts as not registered, whatever the PoW ledger says.
    Void { member: Address },
    /// Undoes `Void`: the member counts as registered again if the PoW ledger says so.
    Unvoid { member: Address },
}

impl Decision {
    /// The member that this decision concerns, or `None` for a change of a parameter.
    pub fn member(&self) -> Option<&Address> {
        match self {
            Decision::Admit { member, .. }
            | Decision::Drop { member }
            | Decision::Void { member }
            | Decision::Unvoid { member } => Some(member),
            Decision::Set(_) => None,
        }
    }

    /// Whether both are about the same masternode, the same name or the same parameter. Such
    /// decisions exclude each other: a member can be for one of them only, and when one is made,
    /// the votes for the others are void.
    pub fn excludes(&self, other: &Decision) -> bool {
        let is_same_name_or_parameter = match (self, other) {
            (Decision::Admit { name, .. }, Decision::Admit { name: other_name, .. }) => {
                name == other_name
            }
            (Decision::Set(setting), Decision::Set(other_setting)) => {
                setting.parameter == other_setting.parameter
            }
            _ => false,
        };
        let is_same_member = self.member().is_some() && self.member() == other.member();
        is_same_name_or_parameter || is_same_member
    }

    /// Whether the members of a network can decide this at all. Where a PoW ledger says who is
    /// registered, they cannot admit or drop anybody, but they can void a masternode.
    fn is_allowed_for(&self, source: Source) -> bool {
        match self {
            Decision::Admit { weight, .. } => source == Source::Members && (1..=3).contains(weight),
            Decision::Drop { .. } => source == Source::Members,
            Decision::Set(_) => true,
            Decision::Void { .. } | Decision::Unvoid { .. } => source == Source::Ledger,
        }
    }
}

/// Whether a member may vote for all of these decisions at the same time: they are not too many,
/// none excludes another, and all are of a kind that the members of this network can decide.
/// Whether a decision can be carried out is not asked here: that changes with time, and a parameter
/// may be one that only newer versions know.
pub fn is_ballot(decisions: &[Decision], source: Source) -> bool {
    decisions.len() <= BALLOT_MAX
        && decisions.iter().all(|decision| decision.is_allowed_for(source))
        && !has_conflict(decisions)
}

/// Whether one of the decisions excludes another.
fn has_conflict(decisions: &[Decision]) -> bool {
    decisions
        .iter()
        .enumerate()
        .any(|(at, decision)| decisions[..at].iter().any(|earlier| decision.excludes(earlier)))
}
