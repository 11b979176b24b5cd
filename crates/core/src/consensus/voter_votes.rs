//! The votes that we keep of one voter (`docs/protocol.md` §10).
//!
//! A voter can sign votes for as many views as it likes, so we cannot keep all of them. These are
//! enough for the algorithm:
//!
//! - the votes of the present view, on which nearly all rules rest;
//! - the votes of the latest view after it, so that they are here when we get there;
//! - the last commit for a block in any other view, since commits of any view can decide (line 49
//!   of `algorithm.rs`).
//!
//! Our peers need one more: the voter's newest vote, if that is of the view before ours. A peer
//! that has restarted may still be in that view, and may hear the other voters only through us.
//! Earlier views are of no use to anybody. More than two thirds have ended the view before ours,
//! and all who are further behind follow them there (line 55).

use crate::rules::quorum::Electorate;
use crate::types::clock::SealIndex;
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

/// The steps of the present view that a voter has done.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StepsDone {
    pub prepare: bool,
    pub commit: bool,
}

/// The votes that are kept of one voter.
#[derive(Debug, Clone, Default)]
pub(crate) struct VoterVotes {
    /// The voter's votes in the current view.
    pub current: ViewVotes,
    /// The voter's votes in its highest view, if that is above the current one. That is rare, and a
    /// box keeps the entries of thousands of voters small.
    future: Option<(u32, Box<ViewVotes>)>,
    /// The voter's newest vote, if that is of the view before the current one. Invariant: this is
    /// `None` if `current` or `future` has a vote.
    previous: Option<Box<(Step, SignedValue)>>,
    /// The voter's latest commit for a block in any view other than `current` and `future`. It
    /// has a box, too, since most instances end in their first view.
    last_commit: Option<Box<(u32, Hash, Signature)>>,
    /// The highest view in which the voter is known to have signed. It never decreases.
    pub highest_view: Option<u32>,
}

/// The votes of all voters, by their positions. They take no memory until the first one comes,
/// since an instance is open for a whole round before that.
#[derive(Debug, Clone)]
pub(crate) struct VotesByVoter {
    count: usize,
    /// Empty, or with `count` entries.
    entries: Vec<VoterVotes>,
    blank: VoterVotes,
}

impl VotesByVoter {
    pub(crate) fn new(count: usize) -> VotesByVoter {
        VotesByVoter { count, entries: Vec::new(), blank: VoterVotes::default() }
    }

    pub(crate) fn get(&self, at: usize) -> Option<&VoterVotes> {
        (at < self.count).then(|| self.entries.get(at).unwrap_or(&self.blank))
    }

    pub(crate) fn entry(&mut self, at: usize) -> Option<&mut VoterVotes> {
        self.entries.resize_with(self.count, VoterVotes::default);
        self.entries.get_mut(at)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &VoterVotes> + Clone {
        self.entries.iter().chain(std::iter::repeat(&self.blank)).take(self.count)
    }

    /// All entries, unless no voter was heard yet.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut VoterVotes> {
        self.entries.iter_mut()
    }
}

impl IndexedVote {
    /// Converts a vote from the wire. Returns `None` if its signer is not in the electorate.
    pub fn of(vote: &Vote, electorate: &Electorate) -> Option<IndexedVote> {
        let Vote { view, step, value, signature, .. } = *vote;
        let voter = electorate.position(&vote.voter)?;
        Some(IndexedVote { view, step, value, voter, signature })
    }

    /// The vote as it is sent, with the key of its voter.
    pub(crate) fn to_vote(self, index: SealIndex, electorate: &Electorate) -> Option<Vote> {
        let IndexedVote { view, step, value, signature, .. } = self;
        let voter = electorate.voter(self.voter)?.public_key;
        Some(Vote { index, view, step, value, voter, signature })
    }
}

impl VoterVotes {
    /// The view, value and signature of the latest commit that is kept of another view.
    pub(crate) fn last_commit(&self) -> Option<(u32, Hash, Signature)> {
        self.last_commit.as_deref().copied()
    }

    /// The stored vote of this voter for a view and step. `present` is the view that we are in.
    pub(crate) fn stored_vote(
        &self,
        present: Option<u32>,
        view: u32,
        step: Step,
    ) -> Option<SignedValue> {
        if present == Some(view) {
            return self.current.get(step);
        }
        if let Some((later, votes)) = &self.future
            && *later == view
        {
            return votes.get(step);
        }
        if step == Step::Commit
            && let Some((commit_view, value, signature)) = self.last_commit()
            && commit_view == view
        {
            return Some((Some(value), signature));
        }
        if is_previous(present, view)
            && let Some(&(kept_step, signed)) = self.previous.as_deref()
            && kept_step == step
        {
            return Some(signed);
        }
        None
    }

    /// The view and step of the newest vote that we keep, not counting `last_commit`.
    pub(crate) fn newest(&self, present: Option<u32>) -> Option<(u32, Step)> {
        if let Some((view, votes)) = &self.future {
            return Some((*view, votes.last_step()?));
        }
        if let Some((step, _)) = self.previous.as_deref() {
            return Some((previous_view(present)?, *step));
        }
        Some((present?, self.current.last_step()?))
    }

    /// Calls `visit` with each vote that we keep. `voter` is the position of this voter.
    pub(crate) fn for_each(
        &self,
        present: Option<u32>,
        voter: u16,
        mut visit: impl FnMut(IndexedVote),
    ) {
        if let Some(view) = present {
            self.current.for_each(view, voter, &mut visit);
        }
        if let Some((view, votes)) = &self.future {
            votes.for_each(*view, voter, &mut visit);
        }

        let mut previous = None;
        if let Some(&(step, (value, signature))) = self.previous.as_deref()
            && let Some(view) = previous_view(present)
        {
            visit(IndexedVote { view, step, value, voter, signature });
            previous = Some((view, step));
        }
        // The last commit may be the very vote that we have just visited.
        if let Some((view, value, signature)) = self.last_commit()
            && previous != Some((view, Step::Commit))
        {
            visit(IndexedVote { view, step: Step::Commit, value: Some(value), voter, signature });
        }
    }

    /// Whether the voter has prepared in the present view, and whether it has committed. Whoever
    /// has committed has prepared before, and whoever is in a later view has done both, even if we
    /// lack those votes.
    pub(crate) fn steps_done(&self, present: Option<u32>) -> StepsDone {
        let has_committed = self.highest_view > present || self.current.commit.is_some();
        StepsDone {
            prepare: has_committed || self.current.prepare.is_some(),
            commit: has_committed,
        }
    }

    /// Keeps a vote of the present view.
    pub(crate) fn store_current(&mut self, step: Step, signed: SignedValue) {
        *self.current.entry(step) = Some(signed);
        self.previous = None;
    }

    /// Keeps a vote of another view than the `present` one. Returns false when it is too old to
    /// matter. The caller has made sure that we hold no other vote of this view and step.
    pub(crate) fn store_other_view(
        &mut self,
        present: Option<u32>,
        view: u32,
        step: Step,
        signed: SignedValue,
    ) -> bool {
        if let Some((later, votes)) = &mut self.future
            && *later == view
        {
            *votes.entry(step) = Some(signed);
            return true;
        }

        let is_highest_future =
            Some(view) > present && self.future.as_ref().is_none_or(|(later, _)| *later < view);
        if is_highest_future {
            let mut votes = Box::<ViewVotes>::default();
            *votes.entry(step) = Some(signed);
            self.previous = None;
            if let Some((replaced_view, replaced)) = self.future.replace((view, votes)) {
                self.update_last_commit(replaced_view, replaced.commit);
            }
            return true;
        }

        let mut is_kept = false;
        if is_previous(present, view) && self.newest(present) < Some((view, step)) {
            self.previous = Some(Box::new((step, signed)));
            is_kept = true;
        }
        if step == Step::Commit {
            is_kept |= self.update_last_commit(view, Some(signed));
        }
        is_kept
    }

    /// Whether a vote of another view than the present one, which we do not hold, tells us
    /// anything. It does if we would keep it, or if it is the first sign that its voter has come so
    /// far.
    pub(crate) fn is_other_view_useful(&self, present: Option<u32>, vote: &IndexedVote) -> bool {
        let IndexedVote { view, step, value, .. } = *vote;
        let is_kept = if Some(view) > present {
            self.future.as_ref().is_none_or(|(later, _)| *later <= view)
        } else {
            is_previous(present, view) && self.newest(present) < Some((view, step))
        };
        let is_last_commit = step == Step::Commit
            && value.is_some()
            && self.last_commit().is_none_or(|(last, ..)| last < view);
        is_kept || is_last_commit || self.highest_view < Some(view)
    }

    /// The present view was `before` and is `view` now: puts the votes where they belong.
    pub(crate) fn enter_view(&mut self, before: Option<u32>, view: u32) {
        if let Some((newest_view, step)) = self.newest(before)
            && is_previous(Some(view), newest_view)
            && let Some(signed) = self.stored_vote(before, newest_view, step)
        {
            self.previous = Some(Box::new((step, signed)));
        } else {
            self.previous = None;
        }

        let votes_before = std::mem::take(&mut self.current);
        if let Some((commit_view, value, signature)) = self.last_commit()
            && commit_view == view
        {
            self.last_commit = None;
            self.store_current(Step::Commit, (Some(value), signature));
        }
        if let Some(before) = before {
            self.update_last_commit(before, votes_before.commit);
        }
        let reached_future = self.future.take_if(|(later, _)| *later <= view);
        if let Some((later, votes)) = reached_future {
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
        let Some((Some(value), signature)) = commit else { return false };
        if self.last_commit().is_some_and(|(last, ..)| last >= view) {
            return false;
        }
        self.last_commit = Some(Box::new((view, value, signature)));
        true
    }
}

/// The view before the present one, if there is one.
fn previous_view(present: Option<u32>) -> Option<u32> {
    present?.checked_sub(1)
}

fn is_previous(present: Option<u32>, view: u32) -> bool {
    previous_view(present) == Some(view)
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

    /// Calls `visit` with the prepare and then the commit, as votes of this view and voter.
    fn for_each(&self, view: u32, voter: u16, visit: &mut impl FnMut(IndexedVote)) {
        for step in [Step::Prepare, Step::Commit] {
            if let Some((value, signature)) = self.get(step) {
                visit(IndexedVote { view, step, value, voter, signature });
            }
        }
    }

    /// Where the vote of a step is kept.
    fn entry(&mut self, step: Step) -> &mut Option<SignedValue> {
        match step {
            Step::Prepare => &mut self.prepare,
            Step::Propose | Step::Commit => &mut self.commit,
        }
    }

    fn last_step(&self) -> Option<Step> {
        match (&self.prepare, &self.commit) {
            (_, Some(_)) => Some(Step::Commit),
            (Some(_), None) => Some(Step::Prepare),
            (None, None) => None,
        }
    }
}
