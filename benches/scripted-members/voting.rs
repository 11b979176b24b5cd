//! The votes of all scripted members on one seal. All agree in view 0.

use std::rc::Rc;

use hypernode_core::rules::quorum::Electorate;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::compact::{
    CompactMessage, EqualVotes, PackedVotes, Positions, VotersTag,
};
use hypernode_core::types::message::{PeerMessage, VOTES_MAX};
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::{Proposal, Quorum, Step, Vote};

use crate::coin::{Coin, NODE};
use crate::gossip;
use crate::peers::Peer;

pub struct Voting {
    pub candidate: Rc<Anchor>,
    /// None if the measured node is the proposer.
    pub proposal: Option<PeerMessage>,
    pub prepares: Votes,
    pub commits: Votes,
}

/// The votes of one step, in the order in which they are cast.
#[derive(Default)]
pub struct Votes {
    votes: Vec<Vote>,
    /// The position of each vote's voter.
    positions: Vec<u16>,
    /// How many of them are cast so far.
    cast: usize,
    quorum_size: usize,
}

impl Voting {
    /// Signs all votes ahead of their time. A seal of the past needs only a quorum of commits.
    pub fn sign(coin: &Coin, sealed: &Anchor, candidate: Anchor, is_past: bool) -> Voting {
        let (network, checkpoint) = (&coin.network, candidate.checkpoint);
        let (voters, value) = (Electorate::new(&sealed.state.voters), Some(checkpoint.id()));
        let sign = |step: Step, position: u16| {
            let number = coin.number_of(&network.address_of(&voters.voter(position)?.public_key));
            let (key, at) = (&coin.keys[number], (checkpoint.index, 0, step));
            (number != NODE).then(|| Vote::sign(at, value, key, network, &coin.verifier))
        };
        let scripted =
            voters.voters().iter().filter(|voter| voter.public_key != coin.keys[NODE].public());
        // The measured node is one more voter.
        let all_voters = scripted.count() + 1;
        let quorum_size = 2 * all_voters / 3 + 1;
        let needed = if is_past { quorum_size } else { all_voters };
        let sign_all = |step: Step| {
            let mut positions: Vec<u16> = (0..).take(voters.voters().len()).collect();
            // Each seal has other signers, as on a real network.
            positions.sort_by_cached_key(|position| {
                hash("signer", &[&checkpoint.block.0.0, &position.to_be_bytes()])
            });
            let signed = positions
                .into_iter()
                .filter_map(|position| Some((sign(step, position)?, position)));
            let mut all: Vec<(Vote, u16)> = signed.take(needed).collect();
            // Signatures are random, so this shuffles the voters.
            all.sort_unstable_by_key(|(vote, _)| vote.signature);
            let (votes, positions) = all.into_iter().unzip();
            Votes { votes, positions, cast: 0, quorum_size }
        };
        let proposer = voters.proposer(network, &sealed.state.beacon, checkpoint.index, 0);
        let proposal = proposer.and_then(|it| sign(Step::Propose, it));
        Voting {
            proposal: proposal.map(|vote| {
                PeerMessage::Proposal(Box::new(Proposal { vote, checkpoint, prepared: None }))
            }),
            prepares: if is_past { Votes::default() } else { sign_all(Step::Prepare) },
            commits: sign_all(Step::Commit),
            candidate: Rc::new(candidate),
        }
    }

    pub fn index(&self) -> SealIndex {
        self.candidate.seal.index
    }

    /// The first votes of a step that make a quorum.
    pub fn quorum(&self, votes: &Votes) -> Quorum {
        let signatures = votes.votes.iter().map(|vote| vote.signature);
        let all = votes.positions.iter().copied().zip(signatures);
        let mut enough: Vec<_> = all.take(votes.quorum_size).collect();
        enough.sort_unstable();
        Quorum::new(self.candidate.checkpoint, 0, &enough)
    }

    /// A peer's request for the votes that it lacks.
    pub fn request(&self, rng: &mut Rng) -> PeerMessage {
        let (prepares, commits) = (self.prepares.held_by_peer(rng), self.commits.held_by_peer(rng));
        PeerMessage::WantVotes { index: self.index(), view: 0, prepares, commits }
    }

    /// The request of a peer that is one answer short of a quorum of commits.
    pub fn last_request(&self) -> PeerMessage {
        let held = self.commits.quorum_size.saturating_sub(VOTES_MAX);
        let commits = bitmap(self.commits.positions[..held].iter().copied());
        let prepares = bitmap(self.prepares.positions.iter().copied());
        PeerMessage::WantVotes { index: self.index(), view: 0, prepares, commits }
    }

    /// Answers the node's request, if it lacks anything.
    pub fn answer(&self, peer: &mut Peer, prepares: &[u8], commits: &[u8]) {
        let lacking = self.prepares.missing_in(prepares).chain(self.commits.missing_in(commits));
        let lacking: Vec<(u16, Vote)> = lacking.take(VOTES_MAX).collect();
        if lacking.is_empty() {
            return;
        }

        peer.link.send_compact(&CompactMessage::Votes(self.pack(lacking)));
    }

    fn pack(&self, mut votes: Vec<(u16, Vote)>) -> PackedVotes {
        votes.sort_unstable_by_key(|(position, vote)| (vote.step, *position));
        let group = |alike: &[(u16, Vote)]| EqualVotes {
            view: 0,
            step: alike[0].1.step,
            value: alike[0].1.value,
            positions: Positions::new(alike.iter().map(|(position, _)| *position).collect()),
            signatures: alike.iter().map(|(_, vote)| vote.signature).collect(),
        };

        PackedVotes {
            voters: VotersTag::of(&self.candidate.checkpoint.signers),
            index: self.index(),
            groups: votes.chunk_by(|one, next| one.1.step == next.1.step).map(group).collect(),
        }
    }
}

impl Votes {
    /// Casts the votes whose time has come, and returns them. All are cast within `length_ms`.
    pub fn cast_due(&mut self, elapsed_ms: u64, length_ms: u64) -> &[Vote] {
        let due = self.votes.len() as u64 * elapsed_ms.min(length_ms) / length_ms;
        let before = self.cast;
        self.cast = before.max(usize::try_from(due).expect("at most the length"));
        &self.votes[before..self.cast]
    }

    pub fn are_all_cast(&self) -> bool {
        self.cast == self.votes.len()
    }

    pub fn is_quorum_cast(&self) -> bool {
        self.cast >= self.quorum_size
    }

    pub fn cast_by(&self, voter: &PublicKey) -> Option<Vote> {
        self.votes[..self.cast].iter().find(|vote| vote.voter == *voter).copied()
    }

    fn missing_in<'a>(&'a self, bitmap: &'a [u8]) -> impl Iterator<Item = (u16, Vote)> + 'a {
        let is_set =
            |at: u16| bitmap.get(usize::from(at / 8)).is_some_and(|it| it >> (at % 8) & 1 == 1);
        let cast = self.votes.iter().zip(&self.positions).take(self.cast);
        cast.filter(move |(_, position)| !is_set(**position))
            .map(|(vote, position)| (*position, *vote))
    }

    fn held_by_peer(&self, rng: &mut Rng) -> Vec<u8> {
        bitmap(self.positions[..self.cast].iter().copied().filter(|_| !gossip::misses_vote(rng)))
    }
}

fn bitmap(positions: impl Iterator<Item = u16>) -> Vec<u8> {
    let mut bitmap = Vec::new();
    for position in positions {
        let byte = usize::from(position / 8);
        bitmap.resize(bitmap.len().max(byte + 1), 0);
        bitmap[byte] |= 1 << (position % 8);
    }
    bitmap
}
