//! Chooses the peers to which we forward votes, and when we ask for missing ones (§10).
//!
//! A voter sends its vote to all its peers. If each of them did the same, everybody would get it
//! from every peer. So they forward it to a few random peers. That leaves out some nodes for each
//! vote, and those request it without waiting for a time-out.
//!
//! A node that is connected with all voters passes votes on only to peers that have lately asked it
//! for some: the others get them first hand.

use crate::contract::event::PeerId;
use crate::types::clock::Monotonic;
use crate::types::hash::hash;
use crate::types::key::PublicKey;
use crate::types::rng::Rng;

/// The number of peers to which we forward another voter's vote.
const FANOUT: usize = 3;
/// After voting, we first request missing votes after the base time-out divided by this.
const FIRST_REQUEST_DELAY_DIVISOR: u64 = 32;

/// The state of forwarding and requesting votes in one instance.
pub(crate) struct VoteGossip {
    rng: Rng,
    /// The peer that we asked last.
    last_asked: Option<PeerId>,
    /// When we last voted, and how many milliseconds after that we next request missing votes.
    vote_request_timer: Option<(Monotonic, u64)>,
}

impl VoteGossip {
    /// The seed need not be secret: an attacker who predicts our choices can only delay a vote.
    pub(crate) fn new(index: u64, own: Option<PublicKey>) -> VoteGossip {
        let seed =
            hash("gossip", &[&index.to_be_bytes(), &own.map(|key| key.0).unwrap_or_default()]);
        VoteGossip { rng: Rng::new(&seed), last_asked: None, vote_request_timer: None }
    }

    /// Picks those of these members to which we forward a vote.
    pub(crate) fn pick_recipients(&mut self, mut others: Vec<PeerId>) -> Vec<PeerId> {
        while others.len() > FANOUT {
            others.swap_remove(self.rng.index(others.len()));
        }
        others
    }

    /// Schedules requests for missing votes if some voters reach us only through other nodes.
    pub(crate) fn schedule_vote_requests(
        &mut self,
        now: Monotonic,
        base_timeout_ms: u64,
        is_relayed: bool,
    ) {
        self.vote_request_timer =
            is_relayed.then(|| (now, base_timeout_ms.div_ceil(FIRST_REQUEST_DELAY_DIVISOR)));
    }

    /// When to request missing votes next, ahead of the regular resending.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.vote_request_timer.map(|(voted, after_ms)| voted.plus(after_ms))
    }

    /// Picks the next peer to ask for votes, round-robin, and doubles the delay of the next
    /// request. Once that reaches `base_timeout_ms`, requests go out only when our votes are
    /// resent.
    pub(crate) fn next_peer_to_ask(
        &mut self,
        members: &[PeerId],
        base_timeout_ms: u64,
    ) -> Option<PeerId> {
        self.vote_request_timer = self
            .vote_request_timer
            .map(|(voted, ms)| (voted, 2 * ms))
            .filter(|(_, ms)| *ms < base_timeout_ms);
        self.last_asked =
            members.iter().find(|peer| Some(**peer) > self.last_asked).or(members.first()).copied();
        self.last_asked
    }
}
