//! Restarts a network whose voters are gone: drafts the checkpoint that the restart keys sign,
//! and says whether that is safe (`docs/protocol.md` §2).
//!
//! A restart outranks certificates, so one that was not needed halts every node that has sealed in
//! the meantime. That is why each keeper's node checks the situation before a key signs. Nodes
//! that get it from a peer check only the signatures, or they could come to different results.
//!
//! A node whose own chain is in dispute drafts no restart. It needs a list first (`division.rs`).
//!
//! The restart's block can also be a prepared one beside the best chain.
//!
//! A restart could instead be a row in the PoW ledger that yields to certificates. But then one
//! late certificate, or one orphaned row, would split honest nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use super::replica::Replica;
use crate::contract::tables::DbView;
use crate::rules::quorum::exceeds_two_thirds;
use crate::types::address::Address;
use crate::types::checkpoint::{Checkpoint, Voter};
use crate::types::clock::{Now, Round, Timestamp};
use crate::types::key::PublicKey;
use crate::types::message::restart::Restart;
use crate::types::message::trust::TrustSummary;
use crate::types::network::trust_list::RESTARTS_MAX;
use crate::types::point::Point;

/// Seals have stalled when this many finished rounds have none.
const UNSEALED_ROUNDS_MIN: u64 = 2;

/// Why the network should not be restarted from this node now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartRefusal {
    /// Seals are not overdue.
    NotStalled,
    /// This node has halted, distrusts its clock, or lacks seals or blocks that its peers have.
    NotUpToDate,
    /// No finished round has a block after the last seal.
    NoBlock,
    /// Enough of the voters are voting to seal by themselves.
    VotersPresent,
    /// So few voters are heard that the others could be sealing without us.
    MayBeCutOff,
    /// Of the new voters' weight, only `ready` is running and would follow the restart.
    TooFewFollow { ready: u64, all: u64 },
    /// The checkpoint is not the one that this node computes, or would drop a prepared block.
    Outdated,
    /// The voting has only just begun at this node, so it cannot tell who is mute.
    VotesPending,
    /// This node's chain is in dispute. The keepers must first sign its next trust list.
    NeedsList,
    /// A list is needed, but this node could not vote on its own chain afterwards.
    CannotVote,
    /// Members show so many seals that a restart would undo.
    UndoesSeals(u64),
    /// Nodes store only this many restarts, and have them all.
    TooMany(usize),
    /// Of the weight that could vote, the restart keeps no quorum.
    LeavesOut { kept: u64, all: u64 },
}

/// What one node sees of a standstill.
pub struct Standstill<'a> {
    node: &'a Node,
    now: Now,
    /// The members that get no vote even if they run: mute voters, and whom the operator names.
    left_out: BTreeSet<Address>,
}

impl Replica {
    pub(super) fn have_seals_stalled(&self, now: Now) -> bool {
        let sealed_round = self.chain().seals().certified().round;
        self.first_unfinished_round(now).0 > sealed_round.0 + UNSEALED_ROUNDS_MIN
    }

    fn first_unfinished_round(&self, now: Now) -> Round {
        let round = self.voting_round(now);
        let is_finished = now.wall >= self.chain().seals().sealable_at(round);
        if is_finished { round.next() } else { round }
    }
}

impl Node {
    /// The present voters that a restart would not count on, unless the operator leaves out more.
    pub(super) fn voters_that_would_not_vote(&self, now: Now) -> Vec<Voter> {
        let mut standstill = Standstill { node: self, now, left_out: BTreeSet::new() };
        // Only members are sent votes.
        if self.replica.is_masternode() {
            let mute = self.signing.consensus().absent_voters(now.mono).unwrap_or_default();
            standstill.left_out.extend(mute.iter().map(|key| self.network().address_of(key)));
        }

        let voters = self.sealed_state().voters.iter();
        voters.filter(|voter| !standstill.would_vote(&voter.public_key)).copied().collect()
    }
}

/// How far a node is from a standstill.
#[derive(Debug, Clone, Copy)]
pub struct SealingState {
    pub newest: Checkpoint,
    /// When seals will have stalled, if no other one comes.
    pub stalls_at: Timestamp,
}

impl SealingState {
    /// Where this node stands.
    pub fn of(node: &Node) -> SealingState {
        let seals = node.replica.chain().seals();
        let newest = *seals.certified();
        SealingState {
            newest,
            stalls_at: seals.sealable_at(Round(newest.round.0 + UNSEALED_ROUNDS_MIN)),
        }
    }
}

impl<'a> Standstill<'a> {
    /// Fails unless a restart is needed, and this node can judge one. `is_forced` is the operator's
    /// word that the old voters seal nothing.
    pub fn find(
        node: &'a Node,
        without: &[Address],
        is_forced: bool,
        now: Now,
    ) -> Result<Standstill<'a>, RestartRefusal> {
        let replica = &node.replica;
        let consensus = node.signing.consensus();
        if node.needs_list(now) {
            let can_vote = replica.is_masternode()
                && node.signing.can_vote_on_own_chain(replica)
                && !node.is_restart_ignored();
            return Err(if can_vote {
                RestartRefusal::NeedsList
            } else {
                RestartRefusal::CannotVote
            });
        }
        if !replica.have_seals_stalled(now) {
            return Err(RestartRefusal::NotStalled);
        }
        if replica.blocks.halt().is_halted() || !node.signing.is_clock_trusted() {
            return Err(RestartRefusal::NotUpToDate);
        }
        if !node.trust.restarts().has_room() {
            return Err(RestartRefusal::TooMany(RESTARTS_MAX));
        }

        let mut standstill = Standstill { node, now, left_out: BTreeSet::new() };
        standstill.left_out.extend(without);
        // Only members are sent votes.
        if replica.is_masternode() && consensus.is_voting() {
            let mute = consensus.absent_voters(now.mono).ok_or(RestartRefusal::VotesPending)?;
            standstill.left_out.extend(mute.iter().map(|key| node.network().address_of(key)));
        }

        // A peer can claim anything, so the operator may overrule what rests on that.
        if !is_forced {
            standstill.check_that_nobody_seals()?;
        }
        Ok(standstill)
    }

    /// How many seals of other members a restart would undo.
    pub fn seals_to_undo(&self) -> Option<u64> {
        self.node.seals_to_undo(self.now)
    }

    /// The members that would vote, and that a restart leaves out.
    pub fn left_out_by(&self, restart: &Restart, db: &dyn DbView) -> Vec<Voter> {
        let Some(mut ours) = self.draft_at(restart.checkpoint.point(), db) else {
            return Vec::new();
        };
        let kept = keys_of(&restart.voters);
        ours.voters.retain(|voter| !kept.contains(&voter.public_key));
        ours.voters
    }

    /// An unsigned restart whose voters are all members that would vote. It seals the last finished
    /// round that has blocks, so that all rounds up to it earn their shares.
    fn draft(&self, db: &dyn DbView) -> Result<Restart, RestartRefusal> {
        let point = self.block_to_seal(db).ok_or(RestartRefusal::NoBlock)?;
        let restart = self.draft_at(point, db).ok_or(RestartRefusal::NoBlock)?;
        self.check_followers(&restart.voters)?;
        Ok(restart)
    }

    /// The block that a draft seals. A prepared block beside our chain comes first. Otherwise it is
    /// our last block of a finished round.
    fn block_to_seal(&self, db: &dyn DbView) -> Option<Point> {
        let replica = &self.node.replica;
        let chain = replica.chain();
        if let Some(prepared) = self.prepared_block(db)
            && !chain.is_main(&prepared, db)
        {
            return Some(prepared);
        }

        let last = chain.last_before(replica.first_unfinished_round(self.now), db)?;
        Some(last.point)
    }

    /// Checks that a restart fits our chain, and that its voters would seal.
    fn check(&self, restart: &Restart, db: &dyn DbView) -> Result<(), RestartRefusal> {
        let chain = self.node.replica.chain();
        let point = restart.checkpoint.point();
        let voters = keys_of(&restart.voters);
        let ours = chain.checkpoint_with_new_voters(
            point,
            |member| voters.contains(&member.public_key),
            &[],
            db,
        );
        if ours != Some(restart.to_listed()) || !self.includes_prepared_block(point, db) {
            return Err(RestartRefusal::Outdated);
        }
        self.check_followers(&restart.voters)
    }

    /// Whether the chain that ends at `point` has the prepared block. True if there is none.
    fn includes_prepared_block(&self, point: Point, db: &dyn DbView) -> bool {
        let Some(prepared) = self.prepared_block(db) else { return true };
        let chain = self.node.replica.chain();
        let are_both_main = chain.is_main(&prepared, db) && chain.is_main(&point, db);
        prepared == point || (are_both_main && prepared.height < point.height)
    }

    /// What a keeper's node does with a request: it checks the given restart, or else drafts one.
    pub fn examine(
        &self,
        given: Option<&Restart>,
        db: &dyn DbView,
    ) -> Result<Restart, RestartRefusal> {
        let restart = match given {
            Some(restart) => restart.clone(),
            None => self.draft(db)?,
        };
        if restart.missing_signatures(self.node.network()) == 0 {
            self.check(&restart, db)?;
        } else {
            self.check_before_signing(&restart, db)?;
        }
        Ok(restart)
    }

    /// Like `check`, and also refuses a restart with which its author would take the network over.
    fn check_before_signing(
        &self,
        restart: &Restart,
        db: &dyn DbView,
    ) -> Result<(), RestartRefusal> {
        self.check(restart, db)?;
        let ours = self.draft_at(restart.checkpoint.point(), db).ok_or(RestartRefusal::Outdated)?;
        let voters = keys_of(&restart.voters);
        let (kept, all) = tally_weight(&ours.voters, |key| voters.contains(key));
        if !exceeds_two_thirds(kept, all) {
            return Err(RestartRefusal::LeavesOut { kept, all });
        }
        Ok(())
    }

    fn draft_at(&self, point: Point, db: &dyn DbView) -> Option<Restart> {
        let node = self.node;
        let listed = node.replica.chain().checkpoint_with_new_voters(
            point,
            |member| {
                self.would_vote(&member.public_key)
                    && node.sealed_state().may_send(&member.address, node.network())
            },
            &[],
            db,
        )?;
        Some(Restart {
            checkpoint: listed.checkpoint,
            voters: listed.voters?,
            signatures: BTreeMap::new(),
        })
    }

    /// Checks that the old voters have not sealed on, and cannot do so.
    fn check_that_nobody_seals(&self) -> Result<(), RestartRefusal> {
        let replica = &self.node.replica;
        if replica.chain().is_behind() {
            return Err(RestartRefusal::NotUpToDate);
        }
        if let Some(seals) = self.seals_to_undo() {
            return Err(RestartRefusal::UndoesSeals(seals));
        }

        let (voting, all) =
            tally_weight(&replica.sealed_state().voters, |key| self.would_vote(key));
        if exceeds_two_thirds(voting, all) {
            return Err(RestartRefusal::VotersPresent);
        }
        if exceeds_two_thirds(all - voting, all) {
            return Err(RestartRefusal::MayBeCutOff);
        }
        Ok(())
    }

    /// Checks that a quorum of the new voters will follow the restart without their owners' help.
    fn check_followers(&self, voters: &[Voter]) -> Result<(), RestartRefusal> {
        let ours = TrustSummary::of(self.node.network());
        let (ready, all) =
            tally_weight(voters, |key| self.would_vote(key) && self.would_follow(key, &ours));
        if !exceeds_two_thirds(ready, all) {
            return Err(RestartRefusal::TooFewFollow { ready, all });
        }
        Ok(())
    }

    /// Whether a member would take a restart that is signed under our trust list.
    fn would_follow(&self, key: &PublicKey, ours: &TrustSummary) -> bool {
        let node = self.node;
        match node.replica.peers.with_key(key) {
            Some(peer) => peer.trust.is_none_or(|theirs| theirs.takes_restarts_of(ours)),
            None if *key == node.public_key() => true,
            None => node.members.versions().updated_since(key).is_some(),
        }
    }

    /// Whether a member runs and signs. A voter shows that it signs by not being mute. Any other
    /// member shows it by its heartbeat.
    fn would_vote(&self, key: &PublicKey) -> bool {
        let node = self.node;
        if self.left_out.contains(&node.network().address_of(key)) {
            return false;
        }

        // A member with a newer seal than ours has gone on to another chain, whatever it voted
        // before.
        let peer = node.replica.peers.with_key(key);
        let ours = node.replica.chain().certified_index();
        if let Some(peer) = peer
            && let Some(tip) = peer.tip
            && tip.seal.index > ours
        {
            return false;
        }

        let is_connected = *key == node.public_key() || peer.is_some();
        if self.has_recent_heartbeat(key) {
            is_connected || node.presence().away(key).is_none()
        } else {
            is_connected && has_voter(&node.sealed_state().voters, key)
        }
    }

    fn has_recent_heartbeat(&self, key: &PublicKey) -> bool {
        let replica = &self.node.replica;
        let round = replica.voting_round(self.now);
        [round, round.previous()]
            .into_iter()
            .any(|round| replica.has_counting_heartbeat(key, round))
    }

    /// The block on which the voters were about to agree, if we have it.
    fn prepared_block(&self, db: &dyn DbView) -> Option<Point> {
        let point = self.node.signing.consensus().prepared_checkpoint()?.point();
        let has_block = self.node.replica.chain().round_of_full(&point, db).is_some();
        has_block.then_some(point)
    }
}

fn has_voter(voters: &[Voter], key: &PublicKey) -> bool {
    voters.iter().any(|voter| voter.public_key == *key)
}

fn keys_of(voters: &[Voter]) -> BTreeSet<PublicKey> {
    voters.iter().map(|voter| voter.public_key).collect()
}

/// The weight of the voters that pass `counts`, and that of all.
fn tally_weight(voters: &[Voter], counts: impl Fn(&PublicKey) -> bool) -> (u64, u64) {
    let mut counted = 0;
    let mut all = 0;
    for voter in voters {
        all += u64::from(voter.weight);
        if counts(&voter.public_key) {
            counted += u64::from(voter.weight);
        }
    }
    (counted, all)
}
