//! Repeats our votes while the voting is stalled, and asks peers for those that we lack.
//!
//! A stall is often caused by a lack of CPU time or bandwidth, and a prepare quorum takes up to
//! 258 KiB. So among many voters each repetition waits longer than the one before, and a quorum goes
//! to one peer at a time.

use super::broadcast::connected_members;
use super::{OpenInstance, VoterInputs};
use crate::consensus::vote_polling::VotePolling;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::types::clock::Monotonic;
use crate::types::extension::relay::FULL_MESH_MEMBERS_MAX;
use crate::types::message::Message;
use crate::types::seal::Step;

/// What a peer has been sent in answer to its requests for votes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Served {
    proposal_view: Option<u32>,
    quorum_view: Option<u32>,
}

impl OpenInstance {
    /// From now on we ask peers for votes, and pass none on unasked.
    pub(crate) fn begin_polling(&mut self, now: Monotonic) {
        let mut polling = VotePolling::new(self.base_timeout_ms().max(1), self.slot_ms);
        if self.started.is_some() {
            // The instance has resumed where it was before the node's start.
            polling.on_news(now, None);
        }
        self.polling = Some(polling);
    }

    /// A peer has decided, and will send the commits that we lack when we ask. Those are of use only
    /// if we hold the proposal.
    pub(crate) fn await_commits(&mut self, now: Monotonic) {
        let until = now.plus(self.base_timeout_ms() / 2);
        let has_proposal = self.proposal().is_some();
        if let Some(polling) = self.polling.as_mut().filter(|_| has_proposal) {
            polling.await_commits(now, until);
        }
    }

    pub(crate) fn awaits_commits_until(&self) -> Option<Monotonic> {
        self.polling.as_ref()?.awaits_commits_until().filter(|_| !self.is_decided())
    }

    /// We have entered a view or cast a vote, so the voting is not stalled.
    pub(super) fn on_own_step(&mut self, now: Monotonic) {
        self.outgoing.schedule_resend(now, self.base_timeout_ms());
        self.polling.iter_mut().for_each(|it| it.on_news(now, None));
    }

    /// Sends our last proposal and votes to these peers, and the highest prepare quorum that we
    /// know.
    pub(crate) fn resend(&self, ctx: &mut EventContext, peers: Vec<PeerId>) {
        self.resend_sparingly(ctx, peers.clone(), peers);
    }

    /// Like `resend`, but what holds a quorum goes only to the `chosen` peers.
    fn resend_sparingly(&self, ctx: &mut EventContext, peers: Vec<PeerId>, chosen: Vec<PeerId>) {
        let (proposal, votes) = self.outgoing.sent();
        if let Some(proposal) = proposal {
            let to = if proposal.prepared.is_some() { &chosen } else { &peers };
            ctx.out.broadcast(to.clone(), Message::Proposal(Box::new(proposal.clone())));
        }
        for vote in votes {
            ctx.out.broadcast(peers.clone(), Message::Vote(*vote));
        }
        if let Some(quorum) = &self.highest_prepare_quorum {
            ctx.out.broadcast(chosen, Message::Prepared(Box::new(quorum.clone())));
        }
    }

    /// Resends our votes when the voting has stalled, since messages may have been lost. Also asks
    /// one peer for the votes that we lack, then or earlier (`gossip.rs`).
    pub(crate) fn resend_if_stalled(&mut self, ctx: &mut EventContext, inputs: &VoterInputs) {
        let is_due = |at: Option<Monotonic>| at.is_some_and(|at| ctx.now.mono >= at);
        let (repeats, asks) = (is_due(self.outgoing.resend_at()), is_due(self.gossip.due()));
        if self.is_decided() || self.started.is_none() || !repeats && !asks {
            return;
        }
        let peers = connected_members(inputs, None);
        let in_turn = self.gossip.next_peer_to_ask(&peers, self.base_timeout_ms());
        if repeats && self.has_few_voters() {
            self.outgoing.schedule_resend(ctx.now.mono, self.base_timeout_ms());
            self.resend(ctx, peers);
        } else if repeats {
            let wait_ms = (2 * self.outgoing.resend_wait_ms()).min(self.slot_ms);
            self.outgoing.schedule_resend(ctx.now.mono, wait_ms);
            self.resend_sparingly(ctx, peers, Vec::from_iter(in_turn));
        }
        if let Some(peer) = in_turn.filter(|_| self.polling.is_none()) {
            self.ask_for_votes(ctx, peer);
        }
    }

    /// Asks the next peer for votes if that is due (`vote_polling.rs`). Call it only while no votes
    /// wait to be verified, or they would come again.
    pub(crate) fn poll_votes(&mut self, ctx: &mut EventContext, inputs: &VoterInputs) {
        let (now, base_ms, is_open) = (ctx.now.mono, self.base_timeout_ms(), !self.is_decided());
        let is_due = |at: Monotonic| at <= now && is_open;
        let Some(polling) = self.polling.as_mut().filter(|it| it.due().is_some_and(is_due)) else {
            return;
        };
        let peer = self.gossip.next_peer_to_ask(&connected_members(inputs, None), base_ms);
        let round_trip_ms = peer.and_then(|it| inputs.peers.get(it)?.round_trip_ms()).unwrap_or(0);
        // The peer chooses its round trip, so a long one counts only if others are slow, too.
        let answer_ms = (2 * round_trip_ms).min(base_ms / 8 * inputs.peers.patience(now).pow(3));
        polling.on_asked(now, peer, answer_ms);
        peer.into_iter().for_each(|peer| self.ask_for_votes(ctx, peer));
    }

    fn ask_for_votes(&self, ctx: &mut EventContext, peer: PeerId) {
        let votes = self.instance.votes();
        // Further prepares would add nothing, and they are a sixth of all signatures.
        let prepares = match self.polling.is_some() && votes.quorum(Step::Prepare).is_some() {
            true => vec![u8::MAX; self.electorate.voters().len().div_ceil(8)],
            false => votes.bitmap(Step::Prepare),
        };
        let (index, view) = (self.index, self.instance.view().unwrap_or(0));
        let commits = votes.bitmap(Step::Commit);
        ctx.out.send(peer, Message::WantVotes { index, view, prepares, commits });
    }

    /// Sends a peer that asks for votes the proposal of its view, and our highest prepare quorum if
    /// that is of another view, because the votes do not show it.
    pub(crate) fn serve_proposal_and_quorum(
        &mut self,
        ctx: &mut EventContext,
        to: PeerId,
        view: u32,
    ) {
        let served = self.served.get(&to).copied().unwrap_or_default();
        let proposal = self.proposal().filter(|it| it.vote.view == view);
        if let Some(proposal) = proposal.filter(|_| served.proposal_view != Some(view)) {
            ctx.out.send(to, Message::Proposal(Box::new(proposal.clone())));
        }
        let quorum = self.highest_prepare_quorum.as_ref().filter(|it| it.view != view);
        if let Some(quorum) = quorum.filter(|it| served.quorum_view != Some(it.view)) {
            ctx.out.send(to, Message::Prepared(Box::new(quorum.clone())));
        }
        if !self.has_few_voters() {
            let proposal_view = proposal.map(|_| view).or(served.proposal_view);
            let quorum_view = quorum.map(|it| it.view).or(served.quorum_view);
            self.served.insert(to, Served { proposal_view, quorum_view });
        }
    }

    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        self.served.remove(&peer);
    }

    fn has_few_voters(&self) -> bool {
        self.electorate.voters().len() <= FULL_MESH_MEMBERS_MAX
    }
}
