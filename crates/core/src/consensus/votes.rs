//! All votes of one instance, and how much weight is behind each value (`docs/protocol.md` §10).
//!
//! The algorithm asks after each input whether more than two thirds have voted for something. So
//! the weights are kept up to date with each vote, and are not added up when it asks.
//!
//! The first vote of a voter for a view and step counts, once. If the voter signs another one for
//! the same step, that is reported as an equivocation and does not count.
//!
//! Of each voter we keep only a few votes (`voter_votes.rs`, to be read first). Only votes that we
//! keep have weight: when a later commit takes the place of an earlier one, the weight moves with
//! it. What we ask of peers, and what we answer them, is in `votes/exchange.rs`.

mod exchange;

use std::collections::BTreeMap;
use std::rc::Rc;

use super::voter_votes::{IndexedVote, StepsDone, VoterVotes, VotesByVoter};
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Checkpoint;
use crate::types::hash::Hash;
use crate::types::key::Signature;
use crate::types::seal::{Quorum, Step};

pub(crate) use exchange::{HeldVotes, LackedVotes};

/// The votes of more than two thirds for one value, in one view and step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Agreement {
    pub view: u32,
    pub value: Hash,
    /// The position and signature of each voter, sorted by position.
    pub votes: Vec<(u16, Signature)>,
}

/// The result of adding a vote or a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Added {
    New,
    /// The same vote was stored before.
    Known,
    /// The vote is not from a voter, or is too old to matter.
    Ignored,
    /// Its voter has signed this other vote for the same step before.
    Equivocation(IndexedVote),
}

/// Which voters take part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Turnout {
    /// The positions of the voters that do not take part.
    pub missing: Vec<u16>,
    /// The weight of the voters that take part, in percent of the total, rounded down.
    pub percent: u8,
}

/// The prepares and commits of one consensus instance, with the weight behind each value.
#[derive(Debug, Clone)]
pub struct Votes {
    electorate: Rc<Electorate>,
    /// The present view. `None` before the first one has begun: then all views are later ones.
    view: Option<u32>,
    /// The votes of each voter, by its position in the electorate.
    by_voter: VotesByVoter,
    /// Weight behind each value, and behind nil, in the present view.
    prepare_weights: BTreeMap<Option<Hash>, u64>,
    commit_weights: BTreeMap<Option<Hash>, u64>,
    /// The weight of the voters that have prepared in the current view. A voter that has committed
    /// or is in a later view counts too. At least `weight_past_commit`, at most the total weight.
    weight_past_prepare: u64,
    weight_past_commit: u64,
    /// Weight behind each block in each view. Two commits of a voter count here: that of the
    /// present view, and `VoterVotes::last_commit`. Its commit of the latest view after ours is
    /// kept apart, and does not count yet.
    commit_weights_by_view: BTreeMap<(u32, Hash), u64>,
    /// For each view the weight of the voters that are in it, as far as we have heard.
    weight_by_view: BTreeMap<u32, u64>,
}

impl Agreement {
    /// Converts a quorum whose signatures were verified.
    pub fn of(quorum: &Quorum) -> Agreement {
        let votes = quorum.positions().zip(quorum.signatures.iter().copied()).collect();
        Agreement { view: quorum.view, value: quorum.checkpoint.id(), votes }
    }

    /// The quorum as it is sent, given the checkpoint of the value.
    pub(crate) fn to_quorum(&self, checkpoint: Checkpoint) -> Quorum {
        debug_assert!(self.votes.is_sorted_by(|a, b| a.0 < b.0), "each voter once, by position");
        Quorum::new(checkpoint, self.view, &self.votes)
    }
}

impl Votes {
    /// Creates an empty set of votes, before the first view.
    pub fn new(electorate: Rc<Electorate>) -> Votes {
        let by_voter = VotesByVoter::new(electorate.voters().len());
        Votes {
            electorate,
            view: None,
            by_voter,
            prepare_weights: BTreeMap::new(),
            commit_weights: BTreeMap::new(),
            weight_past_prepare: 0,
            weight_past_commit: 0,
            commit_weights_by_view: BTreeMap::new(),
            weight_by_view: BTreeMap::new(),
        }
    }

    /// Takes in a prepare or a commit.
    pub fn add(&mut self, vote: &IndexedVote) -> Added {
        self.note_view(vote.voter, vote.view);
        if vote.step == Step::Propose {
            return Added::Ignored;
        }
        let Some(of_voter) = self.by_voter.entry(usize::from(vote.voter)) else {
            return Added::Ignored;
        };

        if let Some((value, signature)) = of_voter.stored_vote(self.view, vote.view, vote.step) {
            let first = IndexedVote { value, signature, ..*vote };
            return if value == vote.value { Added::Known } else { Added::Equivocation(first) };
        }

        let signed = (vote.value, vote.signature);
        let done_before = of_voter.steps_done(self.view);
        let weight = self.electorate.weight(vote.voter);
        if self.view == Some(vote.view) {
            of_voter.store_current(vote.step, signed);
            let (past_prepare, past_commit) =
                added_step_weights(done_before, of_voter.steps_done(self.view), weight);
            self.weight_past_prepare += past_prepare;
            self.weight_past_commit += past_commit;

            let counts = match vote.step {
                Step::Prepare => &mut self.prepare_weights,
                Step::Propose | Step::Commit => &mut self.commit_weights,
            };
            *counts.entry(vote.value).or_default() += weight;
            if let (Step::Commit, Some(value)) = (vote.step, vote.value) {
                *self.commit_weights_by_view.entry((vote.view, value)).or_default() += weight;
            }
        } else {
            // `last_commit` can change in two ways. This vote is a commit that takes its place. Or
            // this vote is of a later view than any before, and the commit of the view that was the
            // latest until now moves there. Either way the weight has to follow.
            let before = of_voter.last_commit();
            let kept = of_voter.store_other_view(self.view, vote.view, vote.step, signed);
            if of_voter.last_commit() != before {
                if let Some((view, value, _)) = before {
                    subtract_weight(&mut self.commit_weights_by_view, (view, value), weight);
                }
                if let Some((view, value, _)) = of_voter.last_commit() {
                    *self.commit_weights_by_view.entry((view, value)).or_default() += weight;
                }
            }
            if !kept {
                return Added::Ignored;
            }
        }

        debug_assert!(
            self.weight_past_commit <= self.weight_past_prepare,
            "a commit counts as a prepare"
        );
        debug_assert!(self.weight_past_prepare <= self.electorate.total(), "no voter counts twice");
        Added::New
    }

    /// Whether this very vote is held.
    pub fn holds(&self, vote: &IndexedVote) -> bool {
        self.held(vote) == Some(vote.value)
    }

    /// What the voter of this vote has voted for in the same view and step, as far as we hold it.
    pub fn held(&self, vote: &IndexedVote) -> Option<Option<Hash>> {
        let of_voter = self.by_voter.get(usize::from(vote.voter))?;
        let (value, _) = of_voter.stored_vote(self.view, vote.view, vote.step)?;
        Some(value)
    }

    /// Whether a vote of another view than the present one is worth verifying. `add` does not ask
    /// this: its votes are verified.
    pub(crate) fn is_other_view_useful(&self, vote: &IndexedVote) -> bool {
        let of_voter = self.by_voter.get(usize::from(vote.voter));
        of_voter.is_some_and(|of_voter| of_voter.is_other_view_useful(self.view, vote))
    }

    /// A voter has signed something in a view, so it has come that far.
    pub(crate) fn note_view(&mut self, voter: u16, view: u32) {
        let weight = self.electorate.weight(voter);
        let Some(of_voter) = self.by_voter.entry(usize::from(voter)) else { return };
        if of_voter.highest_view >= Some(view) {
            return;
        }

        let done_before = of_voter.steps_done(self.view);
        let highest_before = of_voter.highest_view.replace(view);
        if let Some(left_view) = highest_before {
            subtract_weight(&mut self.weight_by_view, left_view, weight);
        }

        let (past_prepare, past_commit) =
            added_step_weights(done_before, of_voter.steps_done(self.view), weight);
        self.weight_past_prepare += past_prepare;
        self.weight_past_commit += past_commit;
        *self.weight_by_view.entry(view).or_default() += weight;
    }

    /// Makes a view the present one.
    pub(crate) fn enter_view(&mut self, view: u32) {
        let before = self.view.replace(view);
        for of_voter in self.by_voter.iter_mut() {
            of_voter.enter_view(before, view);
        }
        self.recount(view);
    }

    /// The value, or nil, of which more than two thirds sent a vote of this step in the present
    /// view.
    pub fn quorum(&self, step: Step) -> Option<Option<Hash>> {
        let (value, _) = self
            .weights_by_value(step)
            .iter()
            .find(|(_, weight)| self.electorate.is_quorum(**weight))?;
        Some(*value)
    }

    /// Whether so many have prepared nil in the present view that no value can get a quorum.
    pub(crate) fn is_view_lost(&self) -> bool {
        let nil = self.weights_by_value(Step::Prepare).get(&None).copied().unwrap_or(0);
        !self.electorate.is_quorum(self.electorate.total().saturating_sub(nil))
    }

    /// Whether more than two thirds have done this step of the present view, whatever they voted
    /// for, or are past it.
    pub fn is_past(&self, step: Step) -> bool {
        let weight = match step {
            Step::Propose | Step::Prepare => self.weight_past_prepare,
            Step::Commit => self.weight_past_commit,
        };
        self.electorate.is_quorum(weight)
    }

    /// The blocks to which more than two thirds have committed in one view, be it the present one
    /// or another. If they did so in a later view than ours, we may learn of it only when we get
    /// there. That is soon: more than one third in a later view are enough for us to follow
    /// (`ahead`).
    pub fn committed(&self) -> impl Iterator<Item = (u32, Hash)> + '_ {
        self.commit_weights_by_view
            .iter()
            .filter(|(_, weight)| self.electorate.is_quorum(**weight))
            .map(|(&(view, value), _)| (view, value))
    }

    /// The highest view that more than one third have reached or passed, when it is later than the
    /// present one.
    pub fn ahead(&self) -> Option<u32> {
        let mut weight = 0;
        for (view, of_view) in self.weight_by_view.iter().rev() {
            weight += of_view;
            if Some(*view) <= self.view {
                break;
            }
            if self.electorate.exceeds_one_third(weight) {
                return Some(*view);
            }
        }
        None
    }

    /// The votes for a value, by position.
    pub fn collect(&self, view: u32, step: Step, value: Hash) -> Vec<(u16, Signature)> {
        let mut votes = Vec::new();
        for (voter, of_voter) in (0_u16..).zip(self.by_voter.iter()) {
            if let Some((voted, signature)) = of_voter.stored_vote(self.view, view, step)
                && voted == Some(value)
            {
                votes.push((voter, signature));
            }
        }
        votes
    }

    /// Which voters take part. A voter is missing if nothing has come from it in the present view,
    /// nor in the one before.
    pub fn turnout(&self) -> Turnout {
        let since = self.view.unwrap_or(0).saturating_sub(1);
        self.turnout_without(|of_voter| of_voter.highest_view < Some(since))
    }

    /// Which voters have done the step that the present view waits for. That is the prepare until
    /// more than two thirds have prepared, and then the commit.
    pub fn turnout_of_step(&self) -> Turnout {
        let waits_for_commits = self.is_past(Step::Prepare);
        self.turnout_without(|of_voter| {
            let done = of_voter.steps_done(self.view);
            if waits_for_commits { !done.commit } else { !done.prepare }
        })
    }

    fn turnout_without(&self, is_missing: impl Fn(&VoterVotes) -> bool) -> Turnout {
        let all = (0_u16..).zip(self.by_voter.iter());
        let silent = all.filter(|(_, of_voter)| is_missing(of_voter));
        let missing: Vec<u16> = silent.map(|(voter, _)| voter).collect();
        Turnout { percent: self.percent_without(&missing), missing }
    }

    /// The weight of all voters but these, in percent of the total, rounded down.
    pub(crate) fn percent_without(&self, voters: &[u16]) -> u8 {
        let weight: u64 = voters.iter().map(|voter| self.electorate.weight(*voter)).sum();
        let total = self.electorate.total();
        let percent = ((total - weight) * 100).checked_div(total).unwrap_or(0);
        u8::try_from(percent).expect("a part of the total")
    }

    fn weights_by_value(&self, step: Step) -> &BTreeMap<Option<Hash>, u64> {
        match step {
            Step::Prepare => &self.prepare_weights,
            Step::Propose | Step::Commit => &self.commit_weights,
        }
    }

    /// Adds up all weights anew, after the present view has changed.
    fn recount(&mut self, view: u32) {
        self.prepare_weights.clear();
        self.commit_weights.clear();
        self.commit_weights_by_view.clear();
        self.weight_past_prepare = 0;
        self.weight_past_commit = 0;

        for (voter, of_voter) in (0_u16..).zip(self.by_voter.iter()) {
            let weight = self.electorate.weight(voter);
            let done = of_voter.steps_done(self.view);
            if done.prepare {
                self.weight_past_prepare += weight;
            }
            if done.commit {
                self.weight_past_commit += weight;
            }

            if let Some((value, _)) = of_voter.current.prepare {
                *self.prepare_weights.entry(value).or_default() += weight;
            }
            if let Some((value, _)) = of_voter.current.commit {
                *self.commit_weights.entry(value).or_default() += weight;
                if let Some(value) = value {
                    *self.commit_weights_by_view.entry((view, value)).or_default() += weight;
                }
            }
            if let Some((commit_view, value, _)) = of_voter.last_commit() {
                *self.commit_weights_by_view.entry((commit_view, value)).or_default() += weight;
            }
        }
    }
}

/// What a vote adds to `weight_past_prepare` and `weight_past_commit`, given what its voter had
/// done before it and has done now.
fn added_step_weights(before: StepsDone, after: StepsDone, weight: u64) -> (u64, u64) {
    let past_prepare = if after.prepare && !before.prepare { weight } else { 0 };
    let past_commit = if after.commit && !before.commit { weight } else { 0 };
    (past_prepare, past_commit)
}

/// Subtracts weight from an entry, and removes the entry when it reaches zero.
fn subtract_weight<K: Ord>(weights: &mut BTreeMap<K, u64>, key: K, weight: u64) {
    if let Some(held) = weights.get_mut(&key) {
        debug_assert!(*held >= weight, "only weight that was added is subtracted");
        *held = held.saturating_sub(weight);
        if *held == 0 {
            weights.remove(&key);
        }
    }
}
