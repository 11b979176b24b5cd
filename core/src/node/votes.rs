//! Connects the voting on seals (`machine/consensus.rs`) with the rest of the node: votes that peers send come in here, and a
//! decision of the voters becomes a seal.

use std::rc::Rc;

use super::Node;
use crate::machine::certificates::SealVerdict;
use crate::machine::consensus::{Outcome, VoterInputs};
use crate::machine::event::PeerId;
use crate::machine::event_context::EventContext;
use crate::machine::note::Note;
use crate::machine::tables::Reader;
use crate::rules::sealed::SealedState;
use crate::types::clock::Monotonic;
use crate::types::evidence::Evidence;
use crate::types::header::SignedHeader;
use crate::types::message::{ByeReason, Message};
use crate::types::point::Point;
use crate::types::seal::{Quorum, Seal, Vote};

/// How many blocks in a row we show of a fork on which voters agree. Most forks are a block or two long.
pub(super) const BRANCH_MAX: usize = 8;

impl Node {
    /// A peer has sent a vote, a proposal or a prepare quorum. Only masternodes vote and pass votes on, so others are ignored.
    pub(super) fn receive_votes(&mut self, now: Monotonic, from: PeerId, message: &Message) {
        if !self.peers.get(from).is_some_and(|peer| peer.masternode) {
            return;
        }
        if let Message::Proposal(proposal) = message {
            self.consensus.proposal(now, from, proposal);
        } else if let Message::Prepared(quorum) = message {
            self.consensus.prepared(from, quorum);
        } else {
            message.votes().iter().for_each(|vote| self.consensus.vote(now, from, vote));
        }
    }

    /// Lets the voting do what has become possible, and carries out what it reports. Runs after each event.
    pub(super) fn settle_votes(&mut self, ctx: &mut EventContext) {
        let inputs = VoterInputs {
            chain: &self.chain,
            ledger: &self.ledger,
            peers: &self.peers,
            certificates: &self.certificates,
            may_sign: self.timekeeper.distrust().is_none()
                && !self.is_signing_blocked()
                && !self.chain.needs_update(),
        };
        let outcomes = self.consensus.tick(ctx, &inputs, &mut self.signed);
        if self.chain.want(self.consensus.needed_block()) {
            self.sync.wake();
        }
        for outcome in outcomes {
            match outcome {
                Outcome::Decided(certificate, state) => self.decided(ctx, certificate, state),
                // Every instance begins with view 0. Only a later one is worth a note: the view before it has failed.
                Outcome::Entered { view: 0, .. } => {}
                Outcome::Entered { index, view } => {
                    ctx.out.note(Note::ViewEntered { index, view });
                }
                Outcome::Equivocation(first, second) => self.vote_equivocation(ctx, first, second),
                Outcome::Ban(peer) => self.peers.ban(ctx, peer, ByeReason::Invalid),
            }
        }
    }

    /// A peer has asked for votes in a later view than the first, so the voters could not agree at once. Perhaps the peer lacks
    /// the block that has a prepare quorum. If that block is on a fork that is no better than the peer's chain, the peer would
    /// never fetch it by itself. So we send it the last blocks of that fork, and before them a part of the earlier ones.
    pub(super) fn send_prepared_fork(
        &mut self,
        ctx: &mut EventContext,
        to: PeerId,
        index: u64,
        view: u32,
    ) {
        let Some(point) = self.consensus.prepared_block(index, view) else { return };
        if self.chain.is_main(&point, &ctx.db)
            && self.peers.get(to).is_none_or(|it| it.has_block(&point.hash))
        {
            return;
        }
        let earlier = self.earlier_part_of_fork(&point, view, &ctx.db);
        for header in earlier.into_iter().chain(self.chain.branch(&point, BRANCH_MAX, &ctx.db)) {
            // A block is announced with the ids of its messages. We know them only if we have its body.
            let Some(body) = ctx.db.body(&header.point()) else { continue };
            let (header, ids) = ((*header).clone(), body.ids().to_vec());
            ctx.out.send(to, Message::NewBlock { header, ids });
        }
        // The peer takes an announced block for our tip. If it thought that we are on another chain than it is, it might not
        // forge. So we tell it our real tip.
        let tip = self.own_tip(ctx.now);
        ctx.out.send(to, Message::Tip(tip));
    }

    /// A fork that has grown while the network was split can be longer than `BRANCH_MAX`. A peer cannot use its last blocks without
    /// the earlier ones, and those may be too many for one answer. So we cut them into parts, and return another part for each view,
    /// from the lowest to the highest and then again. Views go on as long as the peer lacks the block, so it gets all of them.
    fn earlier_part_of_fork(
        &self,
        end: &Point,
        view: u32,
        db: &dyn Reader,
    ) -> Vec<Rc<SignedHeader>> {
        let fork = self.chain.fork_up_to(end, db);
        let mut parts = fork[..fork.len().saturating_sub(BRANCH_MAX)].chunks(BRANCH_MAX);
        let turn = usize::try_from(view).ok().and_then(|view| view.checked_rem(parts.len()));
        match turn.and_then(|turn| parts.nth(turn)) {
            Some(part @ [.., last]) => self.chain.branch(last, part.len(), db),
            Some([]) | None => Vec::new(),
        }
    }

    /// More than two thirds have committed to a checkpoint. Their votes are its certificate, from which we make the seal.
    fn decided(
        &mut self,
        ctx: &mut EventContext,
        certificate: Quorum,
        state: Option<Rc<SealedState>>,
    ) {
        let checkpoint = certificate.checkpoint;
        let before = *self.certificates.certified();
        if before == checkpoint || self.halted().is_some() {
            return;
        }
        let (registry, voters) =
            if (checkpoint.registry, checkpoint.voters) == (before.registry, before.voters) {
                (None, None)
            } else {
                // The seal must contain the registry and the next voters if they have changed. They are in the state after the
                // block. If we lack the block, we get the whole seal from peers that have it.
                let computed = || self.chain.state_at(&checkpoint.point(), &ctx.db).map(Rc::new);
                let state = state.or_else(computed);
                let Some(state) = state.filter(|state| state.digest() == checkpoint.state) else {
                    return;
                };
                (
                    (checkpoint.registry != before.registry).then(|| state.registry.clone()),
                    (checkpoint.voters != before.voters).then(|| state.voters.clone()),
                )
            };
        let seal = Seal { certificate, registry, voters };
        match self.certificates.add(ctx, seal) {
            SealVerdict::Added => {
                let end = self.network.clock.end_of_forging(checkpoint.round);
                self.consensus.decided(checkpoint.index, ctx.now.wall.since(end));
                self.certify(ctx);
            }
            SealVerdict::Conflict(conflict) => self.conflict(ctx, &conflict),
            SealVerdict::Known | SealVerdict::Gap | SealVerdict::Refused(_) => {}
        }
    }

    /// A voter has signed two votes for one step. We keep them as evidence, and send both to all masternodes once, because some
    /// may have seen only one of them.
    fn vote_equivocation(&mut self, ctx: &mut EventContext, first: Vote, second: Vote) {
        let Some(evidence) = Evidence::of_votes(&first, &second) else { return };
        if self.keep_evidence(ctx, evidence) {
            let peers: Vec<PeerId> =
                self.peers.ready().filter(|peer| peer.masternode).map(|peer| peer.id).collect();
            for vote in [first, second] {
                ctx.out.broadcast(peers.clone(), Message::Vote(vote));
            }
        }
    }
}
