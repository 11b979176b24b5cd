//! Asks peers for the votes that we lack, and answers their requests (`docs/protocol.md` §10).
//!
//! Votes that are passed on unasked reach most nodes, and only once. It is the requests that make
//! sure that all get what they need. A node goes on asking until it has decided, and each of its
//! peers has a turn. Which votes a request is about is in `votes/exchange.rs`.

use super::broadcast::connected_members;
use super::{OpenInstance, VoterInputs};
use crate::consensus::VoteRequest;
use crate::consensus::vote_polling::VotePolling;
use crate::consensus::voter_votes::IndexedVote;
use crate::consensus::votes::{HeldVotes, LackedVotes};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::message::{PeerMessage, VOTES_MAX};
use crate::types::seal::{Step, Vote};

/// What a peer has been sent over its present connection.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Served {
    /// The view of the last proposal that it got unasked, and may have dropped.
    passed_on_view: Option<u32>,
    /// The views of the last proposal and prepare quorum that it got in an answer.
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

    /// A peer has decided, and will send the commits that we lack when we ask. Those are of use
    /// only if we hold the proposal.
    pub(crate) fn await_commits(&mut self, now: Monotonic) {
        let until = now.plus(self.base_timeout_ms() / 2);
        if self.proposal().is_some()
            && let Some(polling) = &mut self.polling
        {
            polling.await_commits(now, until);
        }
    }

    pub(crate) fn awaits_commits_until(&self) -> Option<Monotonic> {
        if self.is_decided() {
            return None;
        }
        self.polling.as_ref()?.awaits_commits_until()
    }

    /// Asks the next peer for votes if that is due (`vote_polling.rs`). Call it only while no votes
    /// wait to be verified, or they would come again.
    pub(crate) fn poll_votes(&mut self, ctx: &mut EventContext, inputs: &VoterInputs) {
        let now = ctx.now.mono;
        let poll_at = self.polling.as_ref().and_then(VotePolling::due);
        if self.is_decided() || poll_at.is_none_or(|at| now < at) {
            return;
        }

        let peer = self.ask_next_peer(ctx, inputs);
        let round_trip_ms = peer.and_then(|id| inputs.peers.get(id)?.round_trip_ms()).unwrap_or(0);
        // The peer chooses its round trip, so a long one counts only if others are slow, too.
        let answer_ms_max = self.base_timeout_ms() / 8 * inputs.peers.patience(now).pow(3);
        let answer_ms = (2 * round_trip_ms).min(answer_ms_max);
        if let Some(polling) = &mut self.polling {
            polling.on_asked(now, peer, answer_ms);
        }
    }

    /// Asks the peer whose turn it is for the votes of our view, and returns that peer.
    pub(super) fn ask_next_peer(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
    ) -> Option<PeerId> {
        let is_stalled = self.timers.is_empty()
            && ctx.now.mono.since(self.last_progress_at) >= self.base_timeout_ms();

        // A node with an open port may have a hundred boards as peers, which know little more than
        // it does. In a stall, the few other nodes with open ports are likelier to have its votes.
        let mut relays = Vec::new();
        if is_stalled {
            let open_ports =
                inputs.peers.masternodes().filter(|peer| peer.has_open_port() == Some(true));
            relays.extend(open_ports.map(|peer| peer.id));
        }

        let members = connected_members(inputs, None);
        let asked_before = self.gossip.last_asked();
        let peer = self.gossip.next_peer_to_ask(&members, &relays, self.base_timeout_ms())?;
        self.ask_about_view(ctx, peer, self.view().unwrap_or(0));

        // Voters may be stuck in the view before, and hear each other only through us. A peer keeps
        // only one request waiting, so this one goes to the peer of the last turn.
        if is_stalled
            && let Some(asked_before) = asked_before
            && asked_before != peer
            && members.contains(&asked_before)
            && let Some(view) = self.instance.votes().previous_view_to_relay()
        {
            self.ask_about_view(ctx, asked_before, view);
        }
        Some(peer)
    }

    fn ask_about_view(&self, ctx: &mut EventContext, peer: PeerId, view: u32) {
        let votes = self.instance.votes();
        let has_quorum = self.view() == Some(view) && votes.quorum(Step::Prepare).is_some();

        // Once we hold a quorum, we claim to hold all prepares. Further ones would add nothing, and
        // they are a sixth of all signatures.
        let prepares = if self.polling.is_some() && has_quorum {
            vec![u8::MAX; self.electorate.voters().len().div_ceil(8)]
        } else {
            votes.bitmap(view, Step::Prepare)
        };
        let commits = votes.bitmap(view, Step::Commit);
        ctx.out.send(peer, PeerMessage::WantVotes { index: self.index, view, prepares, commits });
    }

    /// As many of the votes that a peer lacks as fit into one answer. Those of its view come first.
    pub(crate) fn votes_for_answer(&mut self, held: HeldVotes) -> Vec<IndexedVote> {
        let LackedVotes { mut of_view, mut others } = self.instance.votes().votes_peer_lacks(held);
        self.gossip.pick_some(&mut of_view, VOTES_MAX);
        self.gossip.pick_some(&mut others, VOTES_MAX - of_view.len());
        of_view.append(&mut others);
        of_view
    }

    /// Sends a peer that asks for votes the proposal of its view, and our highest prepare quorum if
    /// that is of another view, because the votes do not show it.
    pub(crate) fn serve_proposal_and_quorum(
        &mut self,
        ctx: &mut EventContext,
        request: &VoteRequest,
    ) {
        let to = request.from;
        let view = request.held.view;
        let mut served = self.served.get(&to).copied().unwrap_or_default();

        if let Some(proposal) = self.proposal()
            && proposal.vote.view == view
        {
            // Its prepare alone would not show that the peer has the proposal, since it may have
            // restarted. But then this would be another connection.
            let peer_has_proposal = served.passed_on_view == Some(view)
                && request.key.is_some_and(|key| self.has_prepared(key, &proposal.vote));
            if !peer_has_proposal && served.proposal_view != Some(view) {
                served.proposal_view = Some(view);
                ctx.out.send(to, PeerMessage::Proposal(Box::new(proposal.clone())));
            }
        }

        if let Some(quorum) = &self.highest_prepare_quorum
            && quorum.view != view
            && served.quorum_view != Some(quorum.view)
        {
            served.quorum_view = Some(quorum.view);
            ctx.out.send(to, PeerMessage::Prepared(Box::new(quorum.clone())));
        }

        if !self.has_few_voters() {
            self.served.insert(to, served);
        }
    }

    /// Whether we hold a voter's prepare for what this vote proposes.
    fn has_prepared(&self, voter: PublicKey, proposed: &Vote) -> bool {
        let prepare = Vote { step: Step::Prepare, voter, ..*proposed };
        IndexedVote::of(&prepare, &self.electorate)
            .is_some_and(|indexed| self.instance.holds(&indexed))
    }

    /// Notes that the proposal of a view has gone over the connections to these peers.
    pub(super) fn note_proposal_passed_on(&mut self, view: u32, peers: &[PeerId]) {
        if self.has_few_voters() {
            return;
        }
        for peer in peers {
            self.served.entry(*peer).or_default().passed_on_view = Some(view);
        }
    }

    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        self.served.remove(&peer);
    }
}
