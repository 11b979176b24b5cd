//! Our own votes in an instance: those that wait to be signed, and the last ones that were sent
//! (`docs/protocol.md` §10).
//!
//! The algorithm can ask for several votes at once, but one event makes one signature. So the votes
//! wait here and leave one by one, in their order. The last ones are remembered, because they may
//! get lost on the way and have to be sent again.

use std::collections::VecDeque;
use std::rc::Rc;

use super::votes::Agreement;
use crate::types::clock::Monotonic;
use crate::types::seal::{Proposal, Step, Vote};
use crate::types::sign::VoteRecord;

/// The most votes that wait to be signed. An instance produces at most three in a view.
const UNSIGNED_VOTES_MAX: usize = 16;

/// A vote or proposal that is not signed yet, and the prepare quorum that it rests on
/// (`Output::Sign`).
#[derive(Debug, Clone)]
pub(crate) struct UnsignedVote {
    pub record: VoteRecord,
    pub prepared: Option<Rc<Agreement>>,
}

/// Our votes that wait to be signed, and the signed ones that we may have to resend.
#[derive(Debug, Default)]
pub(crate) struct OutgoingVotes {
    unsigned: VecDeque<UnsignedVote>,
    proposal: Option<Proposal>,
    /// Our signed votes of the last view in which we voted, at most one for each step.
    votes: Vec<Vote>,
    resend_at: Option<Monotonic>,
    resend_wait_ms: u64,
}

impl OutgoingVotes {
    pub(crate) fn add(&mut self, vote: UnsignedVote) {
        // Votes of earlier views that still wait have come too late.
        self.unsigned.retain(|other| other.record.view >= vote.record.view);
        if self.unsigned.len() < UNSIGNED_VOTES_MAX {
            self.unsigned.push_back(vote);
        }
    }

    pub(crate) fn has_unsigned(&self) -> bool {
        !self.unsigned.is_empty()
    }

    /// Whether a prepare of ours waits to be signed. It may still wait in the commit step, since
    /// the votes of others move the algorithm on.
    pub(crate) fn has_unsigned_prepare(&self) -> bool {
        self.unsigned.iter().any(|vote| vote.record.step == Step::Prepare)
    }

    pub(crate) fn pop_unsigned(&mut self) -> Option<UnsignedVote> {
        self.unsigned.pop_front()
    }

    /// Puts a vote back to the front, because it cannot be signed yet.
    pub(crate) fn put_back(&mut self, vote: UnsignedVote) {
        self.unsigned.push_front(vote);
    }

    /// Remembers a proposal that we have just signed.
    pub(crate) fn record_proposal(&mut self, proposal: Proposal) {
        self.forget_before(proposal.vote.view);
        self.proposal = Some(proposal);
    }

    /// Remembers a vote that we have just signed.
    pub(crate) fn record_vote(&mut self, vote: Vote) {
        self.forget_before(vote.view);
        self.votes.retain(|other| other.step != vote.step);
        self.votes.push(vote);
        debug_assert!(self.votes.iter().all(|sent| sent.view == vote.view), "we sign in order");
    }

    /// Our last proposal, and our votes of the last view in which we voted.
    pub(crate) fn sent(&self) -> (Option<&Proposal>, &[Vote]) {
        (self.proposal.as_ref(), &self.votes)
    }

    pub(crate) fn schedule_resend(&mut self, now: Monotonic, wait_ms: u64) {
        self.resend_at = Some(now.plus(wait_ms));
        self.resend_wait_ms = wait_ms;
    }

    /// The length of the wait that ends at `resend_at`.
    pub(crate) fn resend_wait_ms(&self) -> u64 {
        self.resend_wait_ms
    }

    /// When our votes are to be sent again, or `None` before the first step.
    pub(crate) fn resend_at(&self) -> Option<Monotonic> {
        self.resend_at
    }

    fn forget_before(&mut self, view: u32) {
        self.votes.retain(|vote| vote.view >= view);
        if self.proposal.as_ref().is_some_and(|proposal| proposal.vote.view < view) {
            self.proposal = None;
        }
    }
}
