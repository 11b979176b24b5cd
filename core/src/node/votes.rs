//! Connects the voting on seals (`consensus.rs`) with the rest of the node: votes that peers send come in here, and a
//! decision of the voters becomes a seal.

use std::rc::Rc;

use super::Node;
use crate::consensus::{Outcome, VoterInputs};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::finality::certificates::SealVerdict;
use crate::rules::sealed::SealedState;
use crate::types::clock::Monotonic;
use crate::types::evidence::Evidence;
use crate::types::message::{ByeReason, Message};
use crate::types::seal::{Quorum, Seal, Vote};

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
            has_waiting_record: self.mempool.has_waiting_record(),
            is_away: &|member| self.presence.away(member).is_some(),
        };
        let outcomes = self.consensus.tick(ctx, &inputs, &mut self.signed);
        let (wanted, proposer) = self.consensus.wanted_block(&self.chain).unzip();
        if self.chain.want(wanted) {
            self.sync.want(wanted, proposer.flatten());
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

    /// More than two thirds have committed to a checkpoint. Their votes are its certificate, from which we make the seal.
    fn decided(
        &mut self,
        ctx: &mut EventContext,
        certificate: Quorum,
        state: Option<Rc<SealedState>>,
    ) {
        let checkpoint = certificate.checkpoint;
        let before = *self.chain.newest_certified();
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
                if !checkpoint.is_quick() {
                    let end = self.chain.finish_of(checkpoint.round);
                    self.consensus.decided(checkpoint.index, ctx.now.wall.since(end));
                }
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
