//! What the loss of a member means for seals, so that members know it before they vote (`core/src/rules/sealed_state_builder.rs`).

use hypernode_core::rules::quorum::is_two_thirds;
use hypernode_core::types::name::title;

use super::members::{MemberDocument, MemberState, MembersDocument};

impl MembersDocument {
    /// Whether the voters that run could not seal without this node.
    pub(crate) fn needs_own_vote(&self) -> bool {
        let voters = || self.members.iter().chain(&self.leaving).filter(|it| it.votes);
        let own = voters().find(|it| it.address == self.own).map(|it| title(it.name, &it.address));
        needed(voters().collect()).is_none_or(|names| own.is_some_and(|it| names.contains(&it)))
    }

    /// A warning, if seals would be at risk without the member of this address. `is_dropped`: the members drop it, and do not void it.
    pub(crate) fn warning(&self, address: &str, is_dropped: bool) -> Option<String> {
        let gone = self.members.iter().find(|it| it.address == address && it.votes)?;
        let gone = title(gone.name, &gone.address);
        let others = || {
            let known =
                |it: &&MemberDocument| matches!(it.state, MemberState::Up | MemberState::Away);
            self.members.iter().filter(known).filter(|it| it.address != address)
        };
        if needed(others().collect()).is_some_and(|needed| needed.is_empty()) {
            return None;
        }
        if !others().any(|it| it.votes) {
            // Nobody can drop the last voter.
            return None;
        }
        Some(match needed(others().filter(|it| it.votes).collect()).filter(|_| is_dropped) {
            Some(needed) if needed.is_empty() => return None,
            Some(needed) => format!(
                "without {gone} no voter is left to spare: no round can be sealed unless these run: {}",
                needed.join(", ")
            ),
            None => format!(
                "{gone} is still needed after this, because too few other voters run: without its node no round can be sealed"
            ),
        })
    }
}

/// The voters without whom these could not seal. Nothing if they cannot seal as it is.
fn needed(voters: Vec<&MemberDocument>) -> Option<Vec<String>> {
    let weight = |voter: &&MemberDocument| u64::from(voter.weight);
    let all = voters.iter().map(weight).sum();
    let running: Vec<_> = voters.into_iter().filter(|it| it.state == MemberState::Up).collect();
    let present: u64 = running.iter().map(weight).sum();
    let needed = running.iter().filter(|it| !is_two_thirds(present - weight(it), all));
    let mut names: Vec<String> = needed.map(|it| title(it.name, &it.address)).collect();
    names.sort();
    is_two_thirds(present, all).then_some(names)
}
