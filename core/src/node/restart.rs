//! Restarts a network whose voters are gone: drafts the checkpoint that the restart keys sign,
//! says whether that is safe, and follows a signed one (`docs/protocol.md` §2).
//!
//! A restart outranks certificates, so one that was not needed halts every node that has sealed in
//! the meantime. That is why the node to which it is given checks the situation first. The nodes
//! that get it from a peer check only the signatures, or they could come to different results.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::Node;
use crate::contract::event_context::EventContext;
use crate::contract::tables::Reader;
use crate::rules::quorum::is_two_thirds;
use crate::rules::sealed::Heard;
use crate::types::checkpoint::Voter;
use crate::types::clock::{Now, Round};
use crate::types::extension::restart::Restart;
use crate::types::key::PublicKey;
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::version::FIRST_WITH_READERS;

/// Seals have stalled when this many finished rounds have none.
const UNSEALED_ROUNDS_MIN: u64 = 2;

/// Why the network should not be restarted from this node now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestartRefusal {
    /// Seals are not overdue.
    NotStalled,
    /// This node has halted, distrusts its clock, or lacks seals or blocks that its peers have.
    NotUpToDate,
    /// No finished round has a block after the last seal.
    NoBlock,
    /// Enough of the voters are running to seal by themselves.
    VotersPresent,
    /// So few voters are heard that the others could be sealing without us.
    MayBeCutOff,
    /// Of the new voters' weight, only `ready` is running a release that follows restarts.
    TooFewFollow { ready: u64, all: u64 },
    /// The checkpoint is not the one that this node computes, or would drop a prepared block.
    Outdated,
}

impl Node {
    /// The network, with the checkpoints of the restarts that this node follows.
    pub fn network(&self) -> &Rc<Network> {
        &self.replica.network
    }

    /// An unsigned restart whose voters are the members that are running. It seals the last
    /// finished round that has blocks, so that all rounds up to it earn their shares. `is_forced`
    /// is the operator's word that the old voters seal nothing.
    pub fn draft_restart(
        &self,
        is_forced: bool,
        now: Now,
        db: &dyn Reader,
    ) -> Result<Restart, RestartRefusal> {
        self.check_stall(is_forced, now)?;
        let chain = self.replica.chain();
        let prepared = self.prepared_block(db).filter(|it| !chain.is_main(it, db));
        let last = || Some(chain.last_before(self.first_unfinished_round(now), db)?.point);
        let stays = |member: &Heard| {
            self.is_running(&member.public_key, now)
                && self.sealed_state().may_send(&member.address, self.network())
        };
        let listed = prepared
            .or_else(last)
            .and_then(|point| chain.checkpoint_with_new_voters(point, stays, &[], db))
            .ok_or(RestartRefusal::NoBlock)?;
        let voters = listed.voters.unwrap_or_default();
        self.check_followers(&voters, now)?;
        Ok(Restart { checkpoint: listed.checkpoint, voters, signatures: BTreeMap::new() })
    }

    /// Checks that a restart that was drafted earlier, perhaps by another node, is still right.
    pub fn check_restart(
        &self,
        restart: &Restart,
        is_forced: bool,
        now: Now,
        db: &dyn Reader,
    ) -> Result<(), RestartRefusal> {
        self.check_stall(is_forced, now)?;
        let (chain, point) = (self.replica.chain(), restart.checkpoint.point());
        let keeps = |prepared: Point| {
            let are_both_main = chain.is_main(&prepared, db) && chain.is_main(&point, db);
            prepared == point || are_both_main && prepared.height < point.height
        };
        let stays = |it: &Heard| restart.voters.iter().any(|new| new.public_key == it.public_key);
        let ours = chain.checkpoint_with_new_voters(point, stays, &[], db);
        if ours != Some(restart.to_listed()) || !self.prepared_block(db).is_none_or(keeps) {
            return Err(RestartRefusal::Outdated);
        }
        self.check_followers(&restart.voters, now)
    }

    /// Hands a new restart's checkpoint to the parts that follow listed checkpoints, or halts if
    /// two restarts contradict each other.
    pub(super) fn follow_restarts(&mut self, ctx: &mut EventContext) {
        let Node { restarts, replica, storage, .. } = self;
        if let Some(checkpoints) = restarts.contradiction() {
            replica.blocks.halt_on_two_restarts(ctx, checkpoints);
        }
        let network = restarts.network();
        if !Rc::ptr_eq(network, &replica.network)
            && replica.blocks.set_network(ctx, network, &replica.verifier)
        {
            replica.network = network.clone();
            storage.set_network(network);
        }
    }

    fn check_stall(&self, is_forced: bool, now: Now) -> Result<(), RestartRefusal> {
        let (replica, chain) = (&self.replica, self.replica.chain());
        let unfinished = self.first_unfinished_round(now);
        if unfinished.0 <= chain.seals().certified().round.0 + UNSEALED_ROUNDS_MIN {
            return Err(RestartRefusal::NotStalled);
        }
        if replica.blocks.halt().is_halted() || !self.signing.is_clock_trusted() {
            return Err(RestartRefusal::NotUpToDate);
        }
        // A peer can claim anything, so the operator may overrule what follows from here on.
        if is_forced {
            return Ok(());
        }
        let mut tips = replica.member_peers().filter_map(|peer| peer.tip);
        if chain.is_behind() || tips.any(|tip| tip.seal.index > chain.certified_index()) {
            return Err(RestartRefusal::NotUpToDate);
        }
        let voters = &self.sealed_state().voters;
        let (running, all) = weigh(voters, |key| self.is_running(key, now));
        match (is_two_thirds(running, all), is_two_thirds(all - running, all)) {
            (true, _) => Err(RestartRefusal::VotersPresent),
            (_, true) => Err(RestartRefusal::MayBeCutOff),
            (false, false) => Ok(()),
        }
    }

    /// Checks that a quorum of the new voters will follow the restart without their owners' help.
    fn check_followers(&self, voters: &[Voter], now: Now) -> Result<(), RestartRefusal> {
        let (peers, versions) = (&self.replica.peers, self.members.versions());
        let follows = |key: &PublicKey| match peers.with_key(key) {
            Some(peer) => peer.knows_readers_and_restarts(),
            None if *key == self.public_key() => true,
            None => versions.runs_version_since(key, FIRST_WITH_READERS).is_some(),
        };
        let (ready, all) = weigh(voters, |key| self.is_running(key, now) && follows(key));
        is_two_thirds(ready, all).then_some(()).ok_or(RestartRefusal::TooFewFollow { ready, all })
    }

    /// Whether a member is connected, or has just sent a heartbeat and was not missed since.
    fn is_running(&self, key: &PublicKey, now: Now) -> bool {
        let replica = &self.replica;
        let has_heartbeat = |round| replica.has_counting_heartbeat(key, round);
        let round = replica.voting_round(now);
        *key == self.public_key()
            || replica.peers.with_key(key).is_some()
            || (has_heartbeat(round) || has_heartbeat(round.previous()))
                && self.presence().away(key).is_none()
    }

    /// The block on which the voters were about to agree, if we have it.
    fn prepared_block(&self, db: &dyn Reader) -> Option<Point> {
        let point = self.signing.consensus().prepared_checkpoint()?.point();
        self.replica.chain().round_of_full(&point, db).map(|_| point)
    }

    fn first_unfinished_round(&self, now: Now) -> Round {
        let round = self.replica.voting_round(now);
        if now.wall >= self.replica.chain().seals().sealable_at(round) {
            round.next()
        } else {
            round
        }
    }
}

/// The weight of the voters that pass `counts`, and that of all.
fn weigh(voters: &[Voter], counts: impl Fn(&PublicKey) -> bool) -> (u64, u64) {
    let weight = |voter: &Voter| u64::from(voter.weight);
    let counted = voters.iter().filter(|voter| counts(&voter.public_key));
    (counted.map(weight).sum(), voters.iter().map(weight).sum())
}
