//! Votes, proposals and prepare quorums that wait until their signatures are verified
//! (`docs/protocol.md` §11).
//!
//! A signature takes time, and peers may send more of them than we can verify. If we verified all
//! at once, nothing else would happen meanwhile. So one event verifies only a few, and the next
//! event follows immediately. A quorum can have 4,096 signatures: it is verified in pieces, and
//! stays at the head of the queue until it is done.
//!
//! The queue is bounded, as a whole and for each peer, so that one peer cannot take all places.
//! What finds no place is dropped. Voters repeat their votes, so it comes again.
//!
//! Signatures are checked in batches, and one by one if a batch fails. Among 64 or more voters, a
//! vote waits up to 10 ms for others to share its batch.

use std::collections::{BTreeSet, VecDeque};

use crate::contract::event::PeerId;
use crate::rules::quorum::Electorate;
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::QUORUM_BYTES_MAX;
use crate::types::network::Network;
use crate::types::seal::{Proposal, Quorum, Step, Vote};

/// The capacity of the queue: both votes of 2,048 voters in one view.
const QUEUED_ITEMS_MAX: usize = 4_096;
/// The most queued items from one peer: the votes of one answer, and as many forwarded ones.
const QUEUED_ITEMS_PER_PEER_MAX: usize = 512;
/// The most queued items from one peer that contain a quorum, which takes up to 258 KiB.
const QUEUED_QUORUMS_PER_PEER_MAX: usize = 2;
const QUEUED_QUORUMS_MAX: usize = 32;
/// The most memory that the verification queue takes. A queued vote takes less than 512 bytes.
pub const VERIFICATION_QUEUE_BYTES: usize =
    QUEUED_ITEMS_MAX * 512 + QUEUED_QUORUMS_MAX * QUORUM_BYTES_MAX;

/// A consensus message from a peer whose signatures have to be verified.
#[derive(Debug, Clone)]
pub(crate) enum ConsensusItem {
    Vote(Vote),
    Proposal(Box<Proposal>),
    Prepared(Box<Quorum>),
}

/// A consensus message with the result of verifying its signatures.
#[derive(Debug)]
pub(crate) struct CheckedItem {
    pub from: PeerId,
    pub item: ConsensusItem,
    pub signatures: SignatureCheck,
}

/// Whether the signatures of an item are valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignatureCheck {
    Valid,
    /// The signature of the vote or proposal itself is invalid. Honest nodes verify it before they
    /// forward it, so the sender is to blame.
    Forged,
    /// The prepare quorum in it is not one of our voters. This may be nobody's fault: a quorum
    /// names its voters by position, and after a network has split, the honest peers of the other
    /// half have other voters at these positions.
    OtherElectorate,
}

#[derive(Debug)]
struct QueuedItem {
    from: PeerId,
    item: ConsensusItem,
    /// How many signatures of its quorum are verified already.
    verified_signatures: usize,
}

/// Unverified consensus messages in order of arrival, at most `QUEUED_ITEMS_MAX` of them.
#[derive(Debug, Default)]
pub(crate) struct VerificationQueue {
    waiting: VecDeque<QueuedItem>,
}

impl ConsensusItem {
    fn has_quorum(&self) -> bool {
        match self {
            ConsensusItem::Vote(_) => false,
            ConsensusItem::Proposal(proposal) => proposal.prepared.is_some(),
            ConsensusItem::Prepared(_) => true,
        }
    }
}

impl CheckedItem {
    /// Who has signed this vote or proposal, if its signature is valid.
    pub(crate) fn valid_signer(&self) -> Option<PublicKey> {
        let signer = match &self.item {
            ConsensusItem::Vote(vote) => vote.voter,
            ConsensusItem::Proposal(proposal) => proposal.vote.voter,
            ConsensusItem::Prepared(_) => return None,
        };
        (self.signatures == SignatureCheck::Valid).then_some(signer)
    }
}

impl VerificationQueue {
    /// Queues an item, or drops it if the queue or the peer's share of it is full.
    pub(crate) fn push(&mut self, from: PeerId, item: ConsensusItem) {
        let has_room =
            self.has_room(from) && (!item.has_quorum() || self.has_room_for_quorum(from));
        if has_room {
            self.waiting.push_back(QueuedItem { from, item, verified_signatures: 0 });
        }
    }

    fn has_room(&self, from: PeerId) -> bool {
        // While the queue is this short, there is no need to count the peer's items.
        if self.len() < QUEUED_ITEMS_PER_PEER_MAX {
            return true;
        }
        let of_peer = self.waiting.iter().filter(|waiting| waiting.from == from);
        self.len() < QUEUED_ITEMS_MAX && of_peer.count() < QUEUED_ITEMS_PER_PEER_MAX
    }

    fn has_room_for_quorum(&self, from: PeerId) -> bool {
        let quorums = self.waiting.iter().filter(|waiting| waiting.item.has_quorum());
        let of_peer = quorums.clone().filter(|waiting| waiting.from == from);
        quorums.count() < QUEUED_QUORUMS_MAX && of_peer.count() < QUEUED_QUORUMS_PER_PEER_MAX
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn remove_peer(&mut self, peer: PeerId) {
        self.waiting.retain(|waiting| waiting.from != peer);
    }

    pub(crate) fn into_items(self) -> impl Iterator<Item = (PeerId, ConsensusItem)> {
        self.waiting.into_iter().map(|waiting| (waiting.from, waiting.item))
    }

    pub(crate) fn clear(&mut self) {
        self.waiting.clear();
    }

    /// Checks in one batch the votes at the head of the queue that `verify_next` would verify.
    pub(crate) fn check_votes_ahead(
        &self,
        most: usize,
        is_vote_useful: impl Fn(&Vote) -> bool,
        network: &Network,
        verifier: &Verifier,
    ) {
        let votes = self.waiting.iter().map_while(|waiting| match &waiting.item {
            ConsensusItem::Vote(vote) => Some(vote),
            ConsensusItem::Proposal(_) | ConsensusItem::Prepared(_) => None,
        });
        // A voter's first vote may make its others useless.
        let mut seen: BTreeSet<PublicKey> = BTreeSet::new();
        let useful = votes.filter(|vote| is_vote_useful(vote));
        let first_of_each_voter = useful.filter(|vote| seen.insert(vote.voter));
        verifier.check_ahead(first_of_each_voter.take(most).map(|vote| vote.claim(network)));
    }

    /// Verifies what waits until one item is finished, and returns that. `None` when the queue is
    /// empty, or when `left`, the number of signatures that this event may still verify, is used
    /// up. A vote that has become useless while it waited is dropped and costs no verification.
    pub(crate) fn verify_next(
        &mut self,
        left: &mut usize,
        is_vote_useful: impl Fn(&Vote) -> bool,
        electorate: &Electorate,
        network: &Network,
        verifier: &Verifier,
    ) -> Option<CheckedItem> {
        while *left > 0 {
            let mut waiting = self.waiting.pop_front()?;
            let done = &mut waiting.verified_signatures;
            let verdict = match &waiting.item {
                ConsensusItem::Vote(vote) if !is_vote_useful(vote) => continue,
                ConsensusItem::Vote(vote) => Some(check_vote(vote, network, verifier, left)),
                ConsensusItem::Proposal(proposal) => {
                    let vote = check_vote(&proposal.vote, network, verifier, left);
                    match &proposal.prepared {
                        Some(quorum) if vote == SignatureCheck::Valid => {
                            check_quorum(quorum, electorate, done, left, network, verifier)
                        }
                        _ => Some(vote),
                    }
                }
                ConsensusItem::Prepared(quorum) => {
                    check_quorum(quorum, electorate, done, left, network, verifier)
                }
            };

            let Some(signatures) = verdict else {
                self.waiting.push_front(waiting);
                return None;
            };
            return Some(CheckedItem { from: waiting.from, item: waiting.item, signatures });
        }
        None
    }
}

fn check_vote(
    vote: &Vote,
    network: &Network,
    verifier: &Verifier,
    left: &mut usize,
) -> SignatureCheck {
    *left = left.saturating_sub(1);
    if vote.is_signed(network, verifier) { SignatureCheck::Valid } else { SignatureCheck::Forged }
}

/// Verifies a quorum, beginning where the last event stopped. `None` while there are signatures
/// left to verify.
fn check_quorum(
    quorum: &Quorum,
    electorate: &Electorate,
    done: &mut usize,
    left: &mut usize,
    network: &Network,
    verifier: &Verifier,
) -> Option<SignatureCheck> {
    if electorate.check_weight(quorum).is_err() {
        return Some(SignatureCheck::OtherElectorate);
    }
    match electorate.verify_within_budget(quorum, Step::Prepare, done, left, network, verifier) {
        Ok(true) => Some(SignatureCheck::Valid),
        Ok(false) => None,
        Err(_) => Some(SignatureCheck::OtherElectorate),
    }
}
