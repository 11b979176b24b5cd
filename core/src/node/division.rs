//! Judges what the keepers may do when a trust list has voided a restart that some nodes follow
//! (`docs/operate/trust.md`).
//!
//! A further list can name the restart, and then all nodes follow it. That is right while the others
//! stand still. But if they have sealed on, each of them halts. Only a node that has *not* followed
//! the restart can tell the two cases apart, so only such a node advises that list, or lets it be
//! signed. If the others have sealed on, the few that followed the restart need new databases.

use super::restart::{Objection, Standstill};
use super::{Node, RestartRefusal};
use crate::contract::note::Ruling;
use crate::finality::halt::HaltReason;
use crate::report::facts::Division;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Now;
use crate::types::hash::Hash;
use crate::types::network::trust_list::{ListRefusal, RestartRisk, SignedList, TrustList};

/// What a keeper's node checks before a list is signed or sent. Peers check only the signatures, or
/// they could come to different results. `may_halt` is the keeper's word that the restarts which the
/// list adds are wanted, whoever halts.
pub fn check_list(
    node: &Node,
    signed: &SignedList,
    may_halt: bool,
    now: Now,
) -> Result<(), ListRefusal> {
    signed.check(node.network())?;
    let followed = TrustList::after(node.network()).restarts;
    let risk = |id: &Hash| {
        if followed.contains(id) {
            let risk =
                if is_left_behind(node) { RestartRisk::SealedOn } else { RestartRisk::Followed };
            return node.trust.restarts().is_void(id).then_some(risk);
        }
        let restart = node.missed_restarts().find(|it| it.id() == *id);
        restart.map_or(Some(RestartRisk::Unknown), |it| node.risk_of_naming(it, now))
    };
    let mut named = signed.list.restarts.iter().filter(|_| !may_halt);
    named.try_for_each(|id| risk(id).map_or(Ok(()), |it| Err(ListRefusal::AddsRestart(*id, it))))
}

/// Whether a node follows a voided restart, and has proof that the others have gone on without it:
/// a certificate or another restart in its place. It then never seals with them again, unless it
/// gets a new database.
pub fn is_left_behind(node: &Node) -> bool {
    let conflicts = node.replica.blocks.conflicts().list();
    let outsealed = conflicts.iter().filter(|it| it.ruling == Ruling::Listed).map(|it| it.held);
    let replaced = node.trust.restarts().contradiction().map(|[held, _]| held.id());
    let halted_on = node.halted().and_then(|halt| match &halt.reason {
        HaltReason::Listed { listed, .. } => Some(listed.id()),
        _ => None,
    });
    outsealed.chain(replaced).chain(halted_on).any(|id| node.trust.restarts().is_void(&id))
}

/// The ids of the restarts that a node follows, although its trust list has voided them.
pub fn voided_restarts(node: &Node) -> Vec<Hash> {
    node.trust.restarts().unlisted().iter().map(|it| it.checkpoint).collect()
}

impl Node {
    /// How this node and its peers differ in the restarts that they follow, if they do.
    pub(super) fn division(&self, now: Now) -> Option<Division> {
        if !self.trust.restarts().unlisted().is_empty() {
            return Some(if is_left_behind(self) {
                Division::LeftBehind { is_in_file: self.trust.restarts().is_file_voided() }
            } else {
                Division::Follows
            });
        }
        let restart = self.missed_restarts().next()?;
        Some(Division::Missed(restart.id(), self.risk_of_naming(restart, now)))
    }

    /// The voided restarts that connected members follow, and we do not.
    pub(super) fn missed_restarts(&self) -> impl Iterator<Item = &Checkpoint> {
        self.trust.restarts().missed(&self.replica.peers)
    }

    /// Whether we have a seal in the place of a restart that we do not follow.
    pub(super) fn has_sealed_past(&self, restart: &Checkpoint) -> bool {
        self.replica.chain().certified_index() >= restart.index
    }

    /// What speaks against a list that names a restart which we do not follow.
    fn risk_of_naming(&self, restart: &Checkpoint, now: Now) -> Option<RestartRisk> {
        if self.has_sealed_past(restart) {
            return Some(RestartRisk::SealedOn);
        }
        if restart.index > self.replica.chain().certified_index() + 1 {
            return Some(RestartRisk::TooEarly);
        }
        let standstill = Standstill::find(self, &[], true, now);
        Some(match standstill.and_then(|it| it.check_that_nobody_seals(Some(restart))).err()? {
            Objection::Refused(RestartRefusal::VotersPresent) => RestartRisk::VotersPresent,
            Objection::Refused(RestartRefusal::MayBeCutOff) => RestartRisk::MayBeCutOff,
            _ => RestartRisk::TooEarly,
        })
    }
}
