//! How reliable peers have been when we asked them for something, and whom to ask next
//! (`docs/protocol.md` §12).
//!
//! A node that is catching up depends on answers, and some peers may want it to stay behind. They
//! never answer; they hang up just before the deadline, and come back; they answer one question in
//! twenty, or with a single item just before the deadline; they claim the highest tip so that they
//! are asked first. A node that always asks the peer that looks best is helpless against them,
//! since they only have to look best.
//!
//! So a question goes to a peer *drawn by lot* among all that may have the answer. Each key has a
//! **failure score** that makes it less likely to be drawn: a key with score `s` is drawn `1 + s`
//! times less often than a key with score 0.
//!
//! 1. A failure doubles the score and adds 15. It is a failure when an answer is slow, missing or
//!    nearly empty, or when the connection ends while a question is open. A useful answer takes an
//!    eighth of the score away, and 1 more. So a peer that fails once must give some ten useful
//!    answers before it is drawn as often as the others again.
//! 2. The score of a member (a registered masternode) belongs to its key and outlives its
//!    connection, so reconnecting wins nothing.
//! 3. Strangers have as many keys as they like. So each begins with the highest score, and is
//!    forgotten when it leaves.
//!
//! Nobody is left out for good: where only strangers or only unreliable peers have the answer, they
//! are asked.
//!
//! Scores can be manipulated in both directions. A hostile member clears its own with answers that
//! cost it nothing, such as headers that we know already. And it raises those of honest members by
//! making us ask them for bodies that only it has. So now and then a draw ignores the scores
//! ([`Lottery`]). Scores make catching up fast, but it must not depend on them. Rating answers more
//! cleverly would not help, since every such rule has a cheap way around it.
//!
//! Bodies come from several peers at once, in an order that uses the scores, too
//! (`Sync::peers_in_asking_order`).

use std::collections::BTreeMap;

use super::{Peer, Peers};
use crate::contract::event::PeerId;
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;

/// A failure doubles a peer's score, and then adds this much.
const FAILURE_PENALTY: u16 = 15;
/// The score of a stranger, and the most that a member can get: after an outage of our own uplink
/// it must not be worse to be registered than to be a stranger.
const FAILURE_SCORE_MAX: u16 = 255;
/// An answer is slow after a quarter of the time that it may take. The peer may just have a slow
/// uplink, so it is not banned; but its score rises, and others are asked first.
const SLOW_ANSWER_TIMEOUT_DIVISOR: u64 = 4;
/// An answer may take two slots, but not less or more than these bounds. They leave time for the
/// largest answer over a slow uplink.
const ANSWER_TIMEOUT_MIN_MS: u64 = 4_000;
const ANSWER_TIMEOUT_MAX_MS: u64 = 15_000;
/// Once in this many answer timeouts, a draw ignores the scores. It may hit a peer that never
/// answers, which costs one answer time.
const TIMEOUTS_PER_UNIFORM_DRAW: u64 = 4;
/// How many scores are kept. Only those of members outlive a connection, so the table fills up only
/// after members have left the registry.
const SCORED_PEERS_MAX: usize = REGISTRY_MAX;

/// How long a peer may take to answer when we catch up.
pub fn answer_ms(slot_ms: u64) -> u64 {
    (2 * slot_ms).clamp(ANSWER_TIMEOUT_MIN_MS, ANSWER_TIMEOUT_MAX_MS)
}

/// The failure scores of peers. Without an entry, a member has 0 and a stranger
/// [`FAILURE_SCORE_MAX`].
#[derive(Debug, Default)]
pub(crate) struct Reliability {
    failure_scores: BTreeMap<PublicKey, u16>,
}

impl Reliability {
    /// 0 for a peer that has failed nothing lately, 255 at most.
    fn failure_score(&self, peer: &Peer) -> u16 {
        let known = peer.key.and_then(|key| self.failure_scores.get(&key).copied());
        known.unwrap_or(if peer.masternode { 0 } else { FAILURE_SCORE_MAX })
    }

    fn set(&mut self, key: PublicKey, score: u16) {
        if self.failure_scores.len() >= SCORED_PEERS_MAX && !self.failure_scores.contains_key(&key)
        {
            // Forgetting the lowest score changes the draws least.
            let least =
                self.failure_scores.iter().min_by_key(|(_, score)| **score).map(|(key, _)| *key);
            if let Some(key) = least {
                self.failure_scores.remove(&key);
            }
        }
        self.failure_scores.insert(key, score);
    }

    fn record_failure(&mut self, peer: &Peer) {
        let score = (2 * self.failure_score(peer) + FAILURE_PENALTY).min(FAILURE_SCORE_MAX);
        if let Some(key) = peer.key {
            self.set(key, score);
        }
    }

    fn record_success(&mut self, peer: &Peer) {
        let score = self.failure_score(peer);
        let Some(key) = peer.key else { return };
        let lowered = score.saturating_sub(score / 8 + 1);
        if lowered == 0 && peer.masternode {
            self.failure_scores.remove(&key);
        } else {
            self.set(key, lowered);
        }
    }
}

impl Peers {
    /// How much less likely a peer is to be asked, from 0 to 255.
    pub(crate) fn failure_score(&self, peer: &Peer) -> u16 {
        self.reliability.failure_score(peer)
    }

    /// Whether a peer is connected without a relay and has failed nothing lately. While such a peer
    /// has the blocks that we need, none are fetched through a relay, which carries few bytes.
    pub(crate) fn is_reliable_and_direct(&self, peer: &Peer) -> bool {
        peer.relayed.is_none() && self.failure_score(peer) == 0
    }

    /// Updates a peer's score after an answer. `whole` says whether the answer was as complete as
    /// it could be, and `most_ms` is the request's timeout.
    pub fn rate(&mut self, id: PeerId, whole: bool, took_ms: u64, most_ms: u64) {
        let Some(peer) = self.peers.get(&id) else { return };
        if whole && took_ms <= most_ms / SLOW_ANSWER_TIMEOUT_DIVISOR {
            self.reliability.record_success(peer);
        } else {
            self.reliability.record_failure(peer);
        }
    }

    /// Raises the failure score of a peer whose answer was late or useless.
    pub fn failed(&mut self, id: PeerId) {
        if let Some(peer) = self.peers.get(&id) {
            self.reliability.record_failure(peer);
        }
    }

    /// Updates the score of a peer that has disconnected. If it `owes` us an answer, that is a
    /// failure, unless we closed the connection to replace it with another.
    pub fn left(&mut self, closed: &ClosedPeer, owes: bool) {
        let Some(key) = closed.peer.key else { return };
        if !closed.peer.masternode {
            self.reliability.failure_scores.remove(&key);
        } else if owes && !closed.is_rotated {
            self.reliability.record_failure(&closed.peer);
        }
    }

    /// Draws one of these peers. The higher its failure score, the smaller its chance.
    fn draw_by_reliability(&mut self, from: &[PeerId]) -> Option<PeerId> {
        let weights: Vec<u64> = from.iter().map(|id| self.draw_weight(*id)).collect();
        let total: u64 = weights.iter().sum();
        if total == 0 {
            return None;
        }

        let mut ticket = self.rng.below(total);
        for (id, weight) in from.iter().zip(weights) {
            if ticket < weight {
                return Some(*id);
            }
            ticket -= weight;
        }
        None
    }

    /// A peer's chance in a draw, relative to those of the others.
    fn draw_weight(&self, id: PeerId) -> u64 {
        let score = self.peers.get(&id).map_or(FAILURE_SCORE_MAX, |peer| self.failure_score(peer));
        // The division rounds down, which hardly matters with so large a number.
        u64::from(u32::MAX) / (1 + u64::from(score))
    }

    /// Draws a number below `count`, which must not be zero. All have the same chance.
    pub fn draw_evenly(&mut self, count: usize) -> usize {
        self.rng.index(count)
    }
}

/// Draws whom to ask, for one kind of question. Each kind has its own, so that questions of one
/// kind cannot use up the even draws of another.
#[derive(Debug)]
pub struct Lottery {
    answer_timeout_ms: u64,
    /// The first draw after this time gives all members the same chance.
    next_uniform_draw_at: Monotonic,
}

impl Lottery {
    /// `answer_timeout_ms` is how long a peer may take to answer.
    pub fn new(answer_timeout_ms: u64) -> Lottery {
        Lottery { answer_timeout_ms, next_uniform_draw_at: Monotonic(0) }
    }

    /// Draws one of the peers that may have the answer: usually by their failure scores, but now
    /// and then evenly among the members.
    pub fn draw(&mut self, now: Monotonic, from: &[PeerId], peers: &mut Peers) -> Option<PeerId> {
        let members: Vec<PeerId> = from
            .iter()
            .copied()
            .filter(|id| peers.get(*id).is_some_and(|peer| peer.masternode))
            .collect();
        // With a single member there is nothing to be fair about, and the even draw is kept for
        // when a second one has the answer.
        if now < self.next_uniform_draw_at || members.len() < 2 {
            return peers.draw_by_reliability(from);
        }
        self.next_uniform_draw_at = now.plus(TIMEOUTS_PER_UNIFORM_DRAW * self.answer_timeout_ms);
        Some(members[peers.draw_evenly(members.len())])
    }
}

/// A connection that ended during the event.
#[derive(Debug)]
pub struct ClosedPeer {
    pub peer: Peer,
    /// Whether we closed the connection because the dial list has changed, or to make room.
    pub is_rotated: bool,
}

impl ClosedPeer {
    /// Whether either side closed the connection only to replace it with another. That does not
    /// suggest that the peer is down.
    pub(crate) fn is_routine(&self) -> bool {
        self.is_rotated || matches!(self.peer.bye, Some(ByeReason::Rotation | ByeReason::Full))
    }
}

#[cfg(test)]
mod tests;
