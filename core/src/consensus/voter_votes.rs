//! The votes that we keep of one voter (`docs/protocol.md` §10).
//!
//! A voter can sign votes for as many views as it likes, so we cannot keep all of them. These are
//! enough for the algorithm:
//!
//! - the votes of the present view, on which nearly all rules rest;
//! - the votes of the latest view after it, so that they are here when we get there;
//! - the last commit for a block in any other view, since commits of any view can decide (line 49
//!   of `algorithm.rs`).

use crate::rules::quorum::Electorate;
use crate::types::hash::Hash;
use crate::types::key::Signature;
use crate::types::seal::{Step, Vote};

/// A vote that names its voter by a position in the electorate, and not by its key. A proposal is a
/// vote of the step `Propose`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IndexedVote {
    pub view: u32,
    pub step: Step,
    pub value: Option<Hash>,
    /// The voter's position in the electorate.
    pub voter: u16,
    pub signature: Signature,
}

/// The vote of one voter in one step of one view: its value, or `None` for nil, and its signature.
pub(crate) type SignedValue = (Option<Hash>, Signature);

/// The votes of one voter in one view.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ViewVotes {
    pub prepare: Option<SignedValue>,
    pub commit: Option<SignedValue>,
}

/// The votes that are kept of one voter.
#[derive(Debug, Clone, Default)]
pub(crate) struct VoterVotes {
    /// The voter's votes in the current view.
    pub current: ViewVotes,
    /// The voter's votes in its highest view, if that is above the current one. That is rare, and a
    /// box keeps the entries of thousands of voters small.
    future: Option<(u32, Box<ViewVotes>)>,
    /// The voter's latest commit for a block in any view other than `current` and `future`.
    pub last_commit: Option<(u32, Hash, Signature)>,
    /// The highest view in which the voter is known to have signed. It never decreases.
    pub highest_view: Option<u32>,
}

impl IndexedVote {
    /// Converts a vote from the wire. Returns `None` if its signer is not in the electorate.
    pub fn of(vote: &Vote, electorate: &Electorate) -> Option<IndexedVote> {
        let Vote { view, step, value, signature, .. } = *vote;
        let voter = electorate.position(&vote.voter)?;
        Some(IndexedVote { view, step, value, voter, signature })
    }

    /// The vote as it is sent, with the key of its voter.
    pub(crate) fn to_vote(self, index: u64, electorate: &Electorate) -> Option<Vote> {
        let IndexedVote { view, step, value, signature, .. } = self;
        let voter = electorate.voter(self.voter)?.public_key;
        Some(Vote { index, view, step, value, voter, signature })
    }
}

impl VoterVotes {
    /// The stored vote of this voter for a view and step. `now` is the current view.
    pub(crate) fn stored_vote(
        &self,
        now: Option<u32>,
        view: u32,
        step: Step,
    ) -> Option<SignedValue> {
        match (&self.future, self.last_commit) {
            _ if now == Some(view) => self.current.get(step),
            (Some((later, votes)), _) if *later == view => votes.get(step),
            (_, Some((last, value, signature))) if last == view && step == Step::Commit => {
                Some((Some(value), signature))
            }
            _ => None,
        }
    }

    /// Whether the voter has prepared in the present view, and whether it has committed. Whoever
    /// has committed has prepared before, and whoever is in a later view has done both, even if we
    /// lack those votes.
    pub(crate) fn prepare_and_commit_done(&self, now: Option<u32>) -> [bool; 2] {
        let has_committed = self.highest_view > now || self.current.commit.is_some();
        [has_committed || self.current.prepare.is_some(), has_committed]
    }

    /// Keeps a vote of another view than the present one, which is `now`; false when it is too old
    /// to matter. The caller has made sure that we hold no other vote of this view and step.
    pub(crate) fn store_other_view(
        &mut self,
        now: Option<u32>,
        view: u32,
        step: Step,
        signed: SignedValue,
    ) -> bool {
        match &mut self.future {
            Some((later, votes)) if *later == view => *votes.entry(step) = Some(signed),
            later if Some(view) > now && later.as_ref().is_none_or(|(later, _)| *later < view) => {
                let mut votes = Box::<ViewVotes>::default();
                *votes.entry(step) = Some(signed);
                if let Some((left, votes)) = later.replace((view, votes)) {
                    self.update_last_commit(left, votes.commit);
                }
            }
            _ => return step == Step::Commit && self.update_last_commit(view, Some(signed)),
        }
        true
    }

    /// Whether a vote of an earlier view than the present one tells us anything: it is a later
    /// commit for a block than the one that we keep, or the first sign that its voter has come as
    /// far as this view.
    pub(crate) fn is_past_vote_useful(&self, view: u32, step: Step, value: Option<Hash>) -> bool {
        let is_commit = step == Step::Commit && value.is_some();
        self.highest_view < Some(view)
            || is_commit && self.last_commit.as_ref().is_none_or(|(last, ..)| *last < view)
    }

    /// The present view was `before` and is `view` now: puts the votes where they belong.
    pub(crate) fn enter_view(&mut self, before: Option<u32>, view: u32) {
        let left = std::mem::take(&mut self.current);
        if let Some((_, value, signature)) = self.last_commit.take_if(|(last, ..)| *last == view) {
            self.current.commit = Some((Some(value), signature));
        }
        if let Some(before) = before {
            self.update_last_commit(before, left.commit);
        }
        if let Some((later, votes)) = self.future.take_if(|(later, _)| *later <= view) {
            if later == view {
                self.current = *votes;
            } else {
                self.update_last_commit(later, votes.commit);
            }
        }
    }

    /// Keeps a commit of a view that is neither the present one nor the latest, if it is for a
    /// block and later than the one kept so far.
    fn update_last_commit(&mut self, view: u32, commit: Option<SignedValue>) -> bool {
        match commit {
            Some((Some(value), signature))
                if self.last_commit.is_none_or(|(last, ..)| last < view) =>
            {
                self.last_commit = Some((view, value, signature));
                true
            }
            _ => false,
        }
    }
}

impl ViewVotes {
    /// The vote for a step; proposals are kept elsewhere (`proposals.rs`).
    pub(crate) fn get(&self, step: Step) -> Option<SignedValue> {
        match step {
            Step::Propose => None,
            Step::Prepare => self.prepare,
            Step::Commit => self.commit,
        }
    }

    /// Where the vote of a step is kept.
    pub(crate) fn entry(&mut self, step: Step) -> &mut Option<SignedValue> {
        match step {
            Step::Prepare => &mut self.prepare,
            Step::Propose | Step::Commit => &mut self.commit,
        }
    }

    /// Both votes, with the view and the voter to which they belong.
    pub(crate) fn votes(self, view: u32, voter: u16) -> impl Iterator<Item = IndexedVote> {
        [Step::Prepare, Step::Commit].into_iter().filter_map(move |step| {
            let (value, signature) = self.get(step)?;
            Some(IndexedVote { view, step, value, voter, signature })
        })
    }
}
