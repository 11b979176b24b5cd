//! Which votes a node asks a peer for, and which it sends in answer (`docs/protocol.md` §10).
//!
//! The algorithm's proof assumes that whatever one node has seen reaches all. But a node forgets
//! the others' votes when it restarts, and a voter repeats its own only to its peers. So the nodes
//! in between must pass votes on, whichever view they are in themselves.
//!
//! A request is about one view. For each voter it says whether the asker needs nothing more for
//! that view's prepare, and for its commit. The answer has the other votes of that view. A later
//! vote of the voter stands in for its commit, since it shows as well that the voter has ended the
//! view.

use super::Votes;
use crate::consensus::voter_votes::IndexedVote;
use crate::types::seal::{Step, has_position};

/// The votes of one view that a node does not need, as bitmaps of voters.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HeldVotes<'a> {
    pub view: u32,
    pub prepares: &'a [u8],
    pub commits: &'a [u8],
}

/// The votes that we can send a peer.
#[derive(Debug, Default)]
pub(crate) struct LackedVotes {
    /// Votes of the view that the peer has asked about. Its next request shows that it has them.
    pub of_view: Vec<IndexedVote>,
    /// Votes of other views. The peer may hold them already, which a request cannot always show.
    pub others: Vec<IndexedVote>,
}

impl Votes {
    /// The voters of which we need no vote for this view and step, because we hold it or would not
    /// keep it.
    pub(crate) fn bitmap(&self, view: u32, step: Step) -> Vec<u8> {
        let is_past = Some(view) < self.view;
        let mut bytes = Vec::new();
        for (position, of_voter) in self.by_voter.iter().enumerate() {
            let is_held = match of_voter.newest(self.view) {
                Some((latest, _)) if latest > view => true,
                newest if is_past => newest >= Some((view, step)),
                _ => of_voter.stored_vote(self.view, view, step).is_some(),
            };
            if is_held {
                bytes.resize(position / 8 + 1, 0);
                bytes[position / 8] |= 1 << (position % 8);
            }
        }
        bytes
    }

    /// The view before ours, if peers may need its votes from us. They no longer do once we hold
    /// later votes of more than a third, since a peer that gets those votes leaves that view.
    pub(crate) fn previous_view_to_relay(&self) -> Option<u32> {
        let previous = self.view?.checked_sub(1)?;
        let mut weight_beyond = 0;
        for (voter, of_voter) in (0_u16..).zip(self.by_voter.iter()) {
            if of_voter.newest(self.view).is_some_and(|(view, _)| view > previous) {
                weight_beyond += self.electorate.weight(voter);
            }
        }
        (!self.electorate.exceeds_one_third(weight_beyond)).then_some(previous)
    }

    /// The votes that a peer lacks, whether it is behind us or ahead.
    pub(crate) fn votes_peer_lacks(&self, held: HeldVotes) -> LackedVotes {
        // A peer that has a voter's commit does not need its next prepare. It does need anything
        // later: members that are two views ahead have dropped the votes for which the peer would
        // wait.
        let next_prepare = (held.view.saturating_add(1), Step::Prepare);

        let mut lacked = LackedVotes::default();
        for (voter, of_voter) in (0_u16..).zip(self.by_voter.iter()) {
            let has_prepare = has_position(held.prepares, voter);
            let has_commit = has_position(held.commits, voter);

            of_voter.for_each(self.view, voter, |vote| {
                let is_held = if vote.step == Step::Commit { has_commit } else { has_prepare };
                let is_needed = if has_commit {
                    (vote.view, vote.step) > next_prepare
                } else {
                    vote.view > held.view
                };

                if vote.view == held.view {
                    if !is_held {
                        lacked.of_view.push(vote);
                    }
                } else if is_needed || self.may_decide(&vote) {
                    lacked.others.push(vote);
                }
            });
        }
        lacked
    }

    /// Whether this is a commit to a block on which more than a third agree in its view. A peer
    /// needs those in any view: if we have decided and cannot make the seal, we cast no further
    /// vote.
    fn may_decide(&self, vote: &IndexedVote) -> bool {
        let (Step::Commit, Some(value)) = (vote.step, vote.value) else { return false };
        let weight = self.commit_weights_by_view.get(&(vote.view, value));
        weight.is_some_and(|weight| self.electorate.exceeds_one_third(*weight))
    }
}
