//! The proposals of one instance, and what we think of them (`docs/protocol.md` §10).
//!
//! A proposer may sign as many proposals as it likes, so we cannot keep them all. We keep at most
//! two for each of the last `PAST_VIEWS_KEPT` views. Of the views to come, we keep only one view
//! for each proposer.

use std::collections::BTreeMap;

use super::voter_votes::IndexedVote;
use super::votes::Added;
use crate::types::hash::Hash;

/// Views up to the present one whose proposals are kept. We may still get the commits that decide
/// an earlier view, and then we need its proposal. On the main network this many views take hours.
/// If the commits are later than that, we learn of the decision from peers that have the finished
/// seal.
pub(crate) const PAST_VIEWS_KEPT: u32 = 64;

/// Values kept of one view. An honest proposer signs one. If a view has two, the voters may still
/// agree on the second, so we keep that as well.
pub(crate) const VALUES_PER_VIEW_MAX: usize = 2;

/// What we think of a proposed checkpoint (`proposal_check.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// We cannot say yet, most often because its block is not here. We do not vote on it before the
    /// time-out.
    Unknown,
    /// The checkpoint's round is sealed or still runs, or its block has another round or height.
    Wrong,
    /// The block may be sealed, but the checkpoint is not the one that we would propose. That is
    /// enough if more than two thirds have prepared it in an earlier view.
    Sound,
    /// The checkpoint is exactly the one that we would propose ourselves.
    Acceptable,
}

/// A proposed value, with our verdict on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Proposed {
    pub value: Hash,
    /// The view of the prepare quorum that came with the proposal, if one did.
    pub prepared: Option<u32>,
    pub verdict: Verdict,
}

/// The proposals that one consensus instance has stored.
#[derive(Debug, Clone, Default)]
pub struct Proposals {
    /// The proposals by view, in order of arrival. Each list has 1 to `VALUES_PER_VIEW_MAX`
    /// entries.
    views: BTreeMap<u32, Vec<(IndexedVote, Proposed)>>,
}

impl Proposals {
    /// Takes in a proposal by the proposer of its view. `present` is the view that we are in. If we
    /// hold the proposal already, it gets the new verdict, and the prepare quorum if that is later.
    pub fn add(&mut self, vote: &IndexedVote, proposed: Proposed, present: Option<u32>) -> Added {
        if let Some(held) = self.views.get_mut(&vote.view) {
            if let Some((_, old)) = held.iter_mut().find(|(_, old)| old.value == proposed.value) {
                *old = Proposed { prepared: old.prepared.max(proposed.prepared), ..proposed };
                return Added::Known;
            }
            let (first, _) = held[0];
            if held.len() < VALUES_PER_VIEW_MAX {
                held.push((*vote, proposed));
            }
            return Added::Equivocation(first);
        }

        if Some(vote.view) > present {
            // Keep only one future proposal for each proposer: that of the highest view.
            let future_view = self.views.iter().find_map(|(view, held)| {
                let (first, _) = &held[0];
                (Some(*view) > present && first.voter == vote.voter).then_some(*view)
            });
            match future_view {
                Some(later) if later > vote.view => return Added::Ignored,
                Some(earlier) => {
                    self.views.remove(&earlier);
                }
                None => {}
            }
        } else if present.is_some_and(|present| present - vote.view >= PAST_VIEWS_KEPT) {
            return Added::Ignored;
        }

        self.views.insert(vote.view, vec![(*vote, proposed)]);
        Added::New
    }

    /// Gives all proposals of a value another verdict.
    pub fn judge(&mut self, value: Hash, verdict: Verdict) {
        for (_, proposed) in self.views.values_mut().flatten() {
            if proposed.value == value {
                proposed.verdict = verdict;
            }
        }
    }

    /// Gives the proposal of a value in one view another verdict.
    pub(crate) fn judge_in_view(&mut self, view: u32, value: Hash, verdict: Verdict) {
        let Some(held) = self.views.get_mut(&view) else { return };
        for (_, proposed) in held {
            if proposed.value == value {
                proposed.verdict = verdict;
            }
        }
    }

    /// The present view is `view` now: drops proposals that are too old.
    pub(crate) fn enter_view(&mut self, view: u32) {
        self.views.retain(|held_view, _| view.saturating_sub(*held_view) < PAST_VIEWS_KEPT);
    }

    /// The proposals of a view, in order of arrival.
    pub fn of_view(&self, view: u32) -> impl Iterator<Item = Proposed> + '_ {
        self.views.get(&view).into_iter().flatten().map(|(_, proposed)| *proposed)
    }

    /// All proposals kept, with their views.
    pub fn all(&self) -> impl Iterator<Item = (u32, Proposed)> + '_ {
        self.views
            .iter()
            .flat_map(|(view, held)| held.iter().map(move |(_, proposed)| (*view, *proposed)))
    }
}
