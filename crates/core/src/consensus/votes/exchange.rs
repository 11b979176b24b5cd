//! Which votes a node asks a peer for, and which it sends in answer (`docs/protocol.md` §10).
//!
//! The algorithm's proof assumes that whatever one node has seen reaches all. But a node forgets the
//! others' votes when it restarts, and a voter repeats its own only to its peers. So the nodes in
//! between must pass votes on, whichever view they are in themselves.
//!
//! A request is about one view. For each voter it says whether the asker needs nothing more for that
//! view's prepare, and for its commit. The answer has the other votes of that view. A later vote of
//! the voter stands in for its commit, since it shows as well that the voter has ended the view.

use super::Votes;
use crate::consensus::voter_votes::{IndexedVote, VoterVotes};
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
    /// Those of the view that it has asked about. Its next request shows that it has got them.
    pub of_view: Vec<IndexedVote>,
    /// Those of other views. It may hold them already, which a request cannot always show.
    pub others: Vec<IndexedVote>,
}

impl Votes {
    /// The voters of which we need no vote for this view and step, because we hold it or would not
    /// keep it.
    pub(crate) fn bitmap(&self, view: u32, step: Step) -> Vec<u8> {
        let is_past = Some(view) < self.view;
        let is_held = |of_voter: &VoterVotes| match of_voter.newest(self.view) {
            Some((latest, _)) if latest > view => true,
            newest if is_past => newest >= Some((view, step)),
            _ => of_voter.stored_vote(self.view, view, step).is_some(),
        };

        let mut bytes = Vec::new();
        for (at, _) in self.by_voter.iter().enumerate().filter(|(_, it)| is_held(it)) {
            bytes.resize(at / 8 + 1, 0);
            bytes[at / 8] |= 1 << (at % 8);
        }
        bytes
    }

    /// The view before ours, if peers may need its votes from us. They do not once we hold later
    /// votes of more than a third, since all who get these leave that view.
    pub(crate) fn previous_view_to_relay(&self) -> Option<u32> {
        let previous = self.view?.checked_sub(1)?;
        let has_left = |of_voter: &VoterVotes| {
            of_voter.newest(self.view).is_some_and(|(view, _)| view > previous)
        };

        let left = (0_u16..).zip(self.by_voter.iter()).filter(|(_, of_voter)| has_left(of_voter));
        let weight = left.map(|(voter, _)| self.electorate.weight(voter)).sum();
        (!self.electorate.exceeds_one_third(weight)).then_some(previous)
    }

    /// The votes that a peer lacks, whether it is behind us or ahead.
    pub(crate) fn votes_peer_lacks(&self, held: HeldVotes) -> LackedVotes {
        // A peer that has a voter's commit does not need its next prepare. It does need anything later:
        // members that are two views ahead have dropped the votes for which the peer would wait.
        let next_prepare = (held.view.saturating_add(1), Step::Prepare);

        let mut lacked = LackedVotes::default();
        for (voter, of_voter) in (0_u16..).zip(self.by_voter.iter()) {
            let has_prepare = has_position(held.prepares, voter);
            let has_commit = has_position(held.commits, voter);

            of_voter.for_each(self.view, voter, |vote| {
                let is_held = if vote.step == Step::Commit { has_commit } else { has_prepare };
                let is_needed = match has_commit {
                    true => (vote.view, vote.step) > next_prepare,
                    false => vote.view > held.view,
                };

                if vote.view == held.view {
                    lacked.of_view.extend((!is_held).then_some(vote));
                } else if is_needed || self.may_decide(&vote) {
                    lacked.others.push(vote);
                }
            });
        }
        lacked
    }

    /// Whether this is a commit to a block on which more than a third agree in its view. A peer needs
    /// those in any view: if we have decided and cannot make the seal, we cast no further vote.
    fn may_decide(&self, vote: &IndexedVote) -> bool {
        let value = vote.value.filter(|_| vote.step == Step::Commit);
        let weight = value.and_then(|it| self.commit_weights_by_view.get(&(vote.view, it)));
        weight.is_some_and(|it| self.electorate.exceeds_one_third(*it))
    }
}
