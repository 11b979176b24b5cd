//! Which votes and proposals are worth verifying (`docs/protocol.md` §10, §11).
//!
//! To verify a signature costs more than everything else that we do with a vote. So a vote that
//! could change nothing is dropped before that. Votes of later views are limited as well, before
//! and after their signatures are verified (`rate_limit.rs`).
//!
//! We drop a vote that we already hold, and further conflicting votes of a voter that we have
//! caught signing twice. Where proposers forge, we also drop the prepares beyond a quorum. A vote
//! of another view than the present one is taken only if `voter_votes.rs` would keep it, or if it
//! is the first sign that its voter has reached that view.

use super::OpenInstance;
use crate::consensus::voter_votes::IndexedVote;
use crate::types::clock::Monotonic;
use crate::types::network::Network;
use crate::types::seal::{Proposal, Step, Vote};

/// The most proposals that an instance stores for the current view and later ones.
pub(super) const STORED_PROPOSALS_MAX: usize = 4;
/// How often per base time-out a voter may move on to another view that is ahead of ours.
const FUTURE_VIEWS_PER_TIMEOUT: u64 = 2;

impl OpenInstance {
    /// Whether a vote of this instance can change anything, before its signature is verified.
    pub(crate) fn is_vote_useful(&self, now: Monotonic, vote: &Vote) -> bool {
        if vote.index != self.index || vote.step == Step::Propose || self.is_decided() {
            return false;
        }
        let Some(indexed) = IndexedVote::of(vote, &self.electorate) else { return false };
        let votes = self.instance.votes();
        match votes.held(&indexed) {
            // Another vote for the same step proves that the voter cheats. One such proof is
            // enough.
            Some(value) => value != indexed.value && !self.equivocators.contains(&indexed.voter),
            // A prepare beyond the quorum adds nothing, and would cost each write a signature
            // check.
            None if self.instance.view() == Some(indexed.view) => {
                let is_beyond_quorum = self.proposers_forge
                    && vote.step == Step::Prepare
                    && votes.quorum(Step::Prepare).is_some();
                !is_beyond_quorum
            }
            None => {
                let is_past = Some(indexed.view) < self.instance.view();
                votes.is_other_view_useful(&indexed)
                    && (is_past || self.may_admit_future_vote(now, &indexed))
            }
        }
    }

    /// Whether a proposal can change anything, before its signature is verified: it is for the
    /// present view or a later one, its parts belong together, and it is by the right proposer.
    ///
    /// For later views the proposer is not looked up yet. That takes a hash for each voter, and
    /// somebody could send us proposals for one view after another. `handle_proposal` does it when
    /// the signature is verified and `admit` lets the voter go on.
    pub(crate) fn is_proposal_useful(
        &self,
        now: Monotonic,
        proposal: &Proposal,
        network: &Network,
    ) -> bool {
        let vote = &proposal.vote;
        let present_view = self.instance.view();
        let is_past = present_view.is_some_and(|present| vote.view < present);
        if vote.index != self.index || is_past || !is_consistent(proposal) {
            return false;
        }

        let Some(indexed) = IndexedVote::of(vote, &self.electorate) else { return false };
        if !self.has_room_for_proposal(&indexed) || !self.is_new_proposal(proposal) {
            return false;
        }

        if Some(vote.view) > present_view {
            self.may_admit_future_vote(now, &indexed)
        } else {
            self.proposer(network, vote.view) == Some(indexed.voter)
        }
    }

    /// Whether we could keep this proposal, if need be in the place of one for a later view.
    fn has_room_for_proposal(&self, vote: &IndexedVote) -> bool {
        let has_free_place = self.proposals.len() < STORED_PROPOSALS_MAX;
        let holds_later_view = self.proposals.keys().last() > Some(&vote.view);
        (has_free_place || holds_later_view) && !self.instance.is_full(vote)
    }

    /// Whether we do not hold this proposal yet, or only without its prepare quorum or with an
    /// earlier one. A peer that passes a proposal on can remove the quorum, because the proposer
    /// does not sign it.
    pub(super) fn is_new_proposal(&self, proposal: &Proposal) -> bool {
        let prepared_view = proposal.prepared.as_ref().map(|quorum| quorum.view);
        self.instance
            .proposals()
            .of_view(proposal.vote.view)
            .filter(|held| Some(held.value) == proposal.vote.value)
            .all(|held| prepared_view > held.prepared)
    }

    /// Whether to accept a verified vote. One of a future view counts against a rate limit.
    pub(super) fn admit(&mut self, now: Monotonic, vote: &IndexedVote) -> bool {
        if Some(vote.view) <= self.instance.view() {
            return true;
        }
        let pause_ms = self.base_timeout_ms() / FUTURE_VIEWS_PER_TIMEOUT;
        self.rate_limit.admit(vote.voter, vote.view, now, pause_ms)
    }

    /// Whether the rate limit would admit this unverified vote of a future view.
    fn may_admit_future_vote(&self, now: Monotonic, vote: &IndexedVote) -> bool {
        self.rate_limit.may_admit(vote.voter, vote.view, now)
    }
}

/// Whether the parts of a proposal belong together. Its vote must propose its checkpoint. A prepare
/// quorum, if it has one, must be for that checkpoint and of an earlier view.
fn is_consistent(proposal: &Proposal) -> bool {
    let Proposal { vote, checkpoint, prepared } = proposal;
    let proposes_checkpoint = vote.step == Step::Propose
        && vote.index == checkpoint.index
        && vote.value == Some(checkpoint.id());
    if !proposes_checkpoint {
        return false;
    }

    match prepared {
        Some(quorum) => quorum.checkpoint == *checkpoint && quorum.view < vote.view,
        None => true,
    }
}
