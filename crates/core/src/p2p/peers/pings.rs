//! Decides when peers are pinged.
//!
//! A member that loses power sends no goodbye, so only a ping shows that it is gone. All nodes ping
//! at the same times of day, so that each wakes once for its own pings and for those of its peers.
//!
//! Members of a coin's network have many peers, and pings would be most of their frames. So the two
//! ends of a connection take turns. The one whose turn it is pings a moment early, and the other one
//! pings at the usual time only if that has not happened.

use super::Peer;
use crate::types::clock::{Monotonic, Now};
use crate::types::key::PublicKey;
use crate::types::network::{Network, Source};

/// A peer is pinged every half slot, within these bounds.
const INTERVAL_MIN_MS: u64 = 5_000;
const INTERVAL_MAX_MS: u64 = 20_000;
/// The least time between two pings to one peer. Our wall clock and our monotonic clock drift
/// apart, so the time for pings can come twice within a moment.
const GAP_MIN_MS: u64 = 250;
/// How much earlier we ping when it is our turn.
const TURN_LEAD_MS: u64 = 1_000;

/// One of the times at which pings are sent.
pub(super) struct PingTime {
    now: Monotonic,
    interval_ms: u64,
    /// [`TURN_LEAD_MS`], or 0 if members do not take turns.
    lead_ms: u64,
    /// The time of day, moved so that an interval begins with its early pings.
    shifted_ms: u64,
}

impl PingTime {
    pub(super) fn new(now: Now, network: &Network) -> PingTime {
        let interval_ms = (network.clock.slot_ms / 2).clamp(INTERVAL_MIN_MS, INTERVAL_MAX_MS);
        let lead_ms = if network.source == Source::Ledger { TURN_LEAD_MS } else { 0 };
        PingTime { now: now.mono, interval_ms, lead_ms, shifted_ms: now.wall.plus(lead_ms).0 }
    }

    /// When the next pings are sent.
    pub(super) fn next(&self) -> Monotonic {
        let until_ms = if self.is_early() { self.lead_ms } else { self.interval_ms };
        self.now.plus(until_ms - self.shifted_ms % self.interval_ms)
    }

    pub(super) fn is_due_for(&self, peer: &Peer, own_key: &PublicKey) -> bool {
        if peer.waits() || peer.deadline(GAP_MIN_MS) > self.now {
            return false;
        }
        if self.lead_ms == 0 || !peer.masternode {
            !self.is_early()
        } else if self.is_early() {
            // The node with the lower key has the even intervals.
            let is_even_interval = (self.shifted_ms / self.interval_ms).is_multiple_of(2);
            let has_lower_key = peer.key.is_some_and(|key| *own_key < key);
            is_even_interval == has_lower_key
        } else {
            self.now.since(peer.last_ping_either_way()) > 2 * self.lead_ms
        }
    }

    fn is_early(&self) -> bool {
        self.shifted_ms % self.interval_ms < self.lead_ms
    }
}
