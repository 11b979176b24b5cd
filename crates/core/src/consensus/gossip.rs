//! Chooses the peers to which we forward votes, and when we ask for missing ones (§10).
//!
//! A voter sends its vote to all its peers. If each of them forwarded it to all of theirs, every
//! node would get it from every peer. So they forward it to a few random peers. A node that is
//! left out by chance requests the vote without waiting for a time-out.
//!
//! A node that is connected with all voters forwards votes only to peers that have lately asked it
//! for votes. The other peers get them straight from the voters.

use crate::contract::event::PeerId;
use crate::types::clock::{Monotonic, SealIndex};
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
    /// The member and the relay that we have asked last (`next_peer_to_ask`).
    last_member: Option<PeerId>,
    last_relay: Option<PeerId>,
    was_relays_turn: bool,
    /// When we last voted, and how many milliseconds after that we next request missing votes.
    vote_request_timer: Option<(Monotonic, u64)>,
}

impl VoteGossip {
    /// The seed need not be secret: an attacker who predicts our choices can only delay a vote.
    pub(crate) fn new(index: SealIndex, own: Option<PublicKey>) -> VoteGossip {
        let seed =
            hash("gossip", &[&index.to_be_bytes(), &own.map(|key| key.0).unwrap_or_default()]);
        VoteGossip {
            rng: Rng::new(&seed),
            last_member: None,
            last_relay: None,
            was_relays_turn: false,
            vote_request_timer: None,
        }
    }

    /// Picks at most `FANOUT` of these members at random, to forward a vote to them.
    pub(crate) fn pick_recipients(&mut self, mut others: Vec<PeerId>) -> Vec<PeerId> {
        while others.len() > FANOUT {
            others.swap_remove(self.rng.index(others.len()));
        }
        others
    }

    /// Keeps at most `room` of the items, beginning at a random position. If every answer held the
    /// same votes, their weight might be too small to let any node advance.
    pub(crate) fn pick_some<T>(&mut self, items: &mut Vec<T>, room: usize) {
        if items.len() > room {
            let start = self.rng.index(items.len());
            items.rotate_left(start);
            items.truncate(room);
        }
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

    /// The peer that we have asked last.
    pub(crate) fn last_asked(&self) -> Option<PeerId> {
        if self.was_relays_turn { self.last_relay } else { self.last_member }
    }

    /// Picks the next peer to ask for votes, and doubles the delay of the next request. Once that
    /// reaches `base_timeout_ms`, requests go out only when our votes are resent.
    ///
    /// The `members` are asked in turn. If there are `relays`, every second turn goes to a relay.
    pub(crate) fn next_peer_to_ask(
        &mut self,
        members: &[PeerId],
        relays: &[PeerId],
        base_timeout_ms: u64,
    ) -> Option<PeerId> {
        if let Some((voted, delay_ms)) = self.vote_request_timer {
            let doubled_ms = 2 * delay_ms;
            self.vote_request_timer = (doubled_ms < base_timeout_ms).then_some((voted, doubled_ms));
        }

        self.was_relays_turn = !self.was_relays_turn && !relays.is_empty();
        let (peers, last_asked) = if self.was_relays_turn {
            (relays, &mut self.last_relay)
        } else {
            (members, &mut self.last_member)
        };
        let following = peers.iter().find(|peer| Some(**peer) > *last_asked);
        *last_asked = following.or(peers.first()).copied();
        *last_asked
    }
}
