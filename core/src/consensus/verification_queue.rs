//! Votes, proposals and prepare quorums that wait until their signatures are verified (`docs/protocol.md` §11).
//!
//! A signature takes time, and peers may send more of them than we can verify. If we verified all at once, nothing else would
//! happen meanwhile. So one event verifies only a few, and the next event follows immediately. A quorum can have 4,096
//! signatures: it is verified in pieces, and stays at the head of the queue until it is done.
//!
//! The queue is bounded, as a whole and for each peer, so that one peer cannot take all places. What finds no place is dropped.
//! Voters repeat their votes, so it comes again.

use std::collections::VecDeque;

use crate::contract::event::PeerId;
use crate::rules::quorum::Electorate;
use crate::types::key::Verifier;
use crate::types::message::QUORUM_BYTES_MAX;
use crate::types::network::Network;
use crate::types::seal::{Proposal, Quorum, Step, Vote};

/// Items that may wait in all: both votes of 2,048 voters in one view.
const ITEMS_MAX: usize = 4_096;
/// Items that may wait of one peer: the votes of one answer, and as many that it passes on meanwhile.
const ITEMS_OF_PEER_MAX: usize = 512;
/// Those of them that may contain a quorum, which has up to 258 KiB: of one peer, and of all.
const QUORUMS_OF_PEER_MAX: usize = 2;
const QUORUMS_MAX: usize = 32;
/// Memory that all of this may take. A vote has 200 bytes, and with everything kept about it less than 512.
pub const VERIFICATION_QUEUE_BYTES: usize = ITEMS_MAX * 512 + QUORUMS_MAX * QUORUM_BYTES_MAX;

/// What a peer has sent.
#[derive(Debug, Clone)]
pub enum Item {
    Vote(Vote),
    Proposal(Box<Proposal>),
    Prepared(Box<Quorum>),
}

/// An item whose signatures were looked at.
#[derive(Debug)]
pub struct Checked {
    pub from: PeerId,
    pub item: Item,
    pub signatures: Signatures,
}

/// Whether the signatures of an item are valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signatures {
    /// All of them are.
    Good,
    /// The signature of the vote or proposal itself is not. Honest nodes verify it before they pass it on, so the sender is to
    /// blame.
    Forged,
    /// The prepare quorum in it is not one of our voters. This may be nobody's fault: a quorum names its voters by position, and
    /// after a network has split, the honest peers of the other half have other voters at these positions.
    Foreign,
}

#[derive(Debug)]
struct Waiting {
    from: PeerId,
    item: Item,
    /// How many signatures of its quorum are verified already.
    done: usize,
}

/// The queue, in order of arrival.
#[derive(Debug, Default)]
pub struct VerificationQueue {
    waiting: VecDeque<Waiting>,
}

impl Item {
    fn has_quorum(&self) -> bool {
        match self {
            Item::Vote(_) => false,
            Item::Proposal(proposal) => proposal.prepared.is_some(),
            Item::Prepared(_) => true,
        }
    }
}

impl VerificationQueue {
    /// Puts an item into the queue, or drops it when there is no place.
    pub fn push(&mut self, from: PeerId, item: Item) {
        let of_peer = || self.waiting.iter().filter(|waiting| waiting.from == from);
        let quorums = self.waiting.iter().filter(|waiting| waiting.item.has_quorum()).count();
        let quorums_of_peer = of_peer().filter(|waiting| waiting.item.has_quorum()).count();
        let room = self.waiting.len() < ITEMS_MAX && of_peer().count() < ITEMS_OF_PEER_MAX;
        let fits = quorums < QUORUMS_MAX && quorums_of_peer < QUORUMS_OF_PEER_MAX;
        if room && (fits || !item.has_quorum()) {
            self.waiting.push_back(Waiting { from, item, done: 0 });
        }
    }

    /// How much waits.
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether anything waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Forgets what a peer sent.
    pub fn forget(&mut self, peer: PeerId) {
        self.waiting.retain(|waiting| waiting.from != peer);
    }

    /// All that waits, unverified.
    pub fn into_items(self) -> impl Iterator<Item = (PeerId, Item)> {
        self.waiting.into_iter().map(|waiting| (waiting.from, waiting.item))
    }

    /// Forgets everything: the instance is over.
    pub fn clear(&mut self) {
        self.waiting.clear();
    }

    /// Verifies what waits until one item is finished, and returns that. Nothing when the queue is empty, or when `left`, the
    /// number of signatures that this event may still verify, is used up. A vote that has become useless while it waited is
    /// dropped and costs no verification.
    pub fn next(
        &mut self,
        left: &mut usize,
        is_of_use: impl Fn(&Vote) -> bool,
        (electorate, network, verifier): (&Electorate, &Network, &Verifier),
    ) -> Option<Checked> {
        while *left > 0 {
            let mut waiting = self.waiting.pop_front()?;
            let verdict = match &waiting.item {
                Item::Vote(vote) if !is_of_use(vote) => continue,
                Item::Vote(vote) => Some(check_vote(vote, network, verifier, left)),
                Item::Proposal(proposal) => {
                    let vote = check_vote(&proposal.vote, network, verifier, left);
                    match &proposal.prepared {
                        Some(quorum) if vote == Signatures::Good => {
                            let rest = (network, verifier, left);
                            check_quorum(quorum, electorate, &mut waiting.done, rest)
                        }
                        _ => Some(vote),
                    }
                }
                Item::Prepared(quorum) => {
                    let rest = (network, verifier, left);
                    check_quorum(quorum, electorate, &mut waiting.done, rest)
                }
            };
            let Some(signatures) = verdict else {
                self.waiting.push_front(waiting);
                return None;
            };
            return Some(Checked { from: waiting.from, item: waiting.item, signatures });
        }
        None
    }
}

fn check_vote(vote: &Vote, network: &Network, verifier: &Verifier, left: &mut usize) -> Signatures {
    *left = left.saturating_sub(1);
    if vote.is_signed(network, verifier) { Signatures::Good } else { Signatures::Forged }
}

/// Verifies a quorum, beginning where the last event stopped. Nothing while there are signatures left to verify.
fn check_quorum(
    quorum: &Quorum,
    electorate: &Electorate,
    done: &mut usize,
    (network, verifier, left): (&Network, &Verifier, &mut usize),
) -> Option<Signatures> {
    if electorate.check_weight(quorum).is_err() {
        return Some(Signatures::Foreign);
    }
    match electorate.verify_some(quorum, Step::Prepare, (done, left), network, verifier) {
        Ok(true) => Some(Signatures::Good),
        Ok(false) => None,
        Err(_) => Some(Signatures::Foreign),
    }
}
