//! Which peers are not asked for a while, because they were late or had nothing new.
//!
//! Honest peers often give useless answers: their chain or ours has changed since the question, or
//! one of us was frozen. If each such answer cost a long pause, a small network would soon have
//! nobody left to ask. So only a silent peer gets the long pause at once. Hostile peers gain little
//! from this, since it is the failure score that keeps them from being drawn.

use std::collections::BTreeMap;

use crate::contract::event::PeerId;
use crate::types::clock::{Monotonic, SealIndex};

/// The pause after a peer's first useless answer.
const SHORT_PAUSE_MS: u64 = 250;

/// Until when each peer is passed over. The fetchers of seals and of blocks have one each, since a
/// peer that lacks one kind may well have the other.
#[derive(Default)]
pub(crate) struct Backoff {
    paused_until: BTreeMap<PeerId, Monotonic>,
    /// Each peer's last pause for a useless answer since we got the seal `seal_index`.
    last_pause_ms: BTreeMap<PeerId, u64>,
    seal_index: SealIndex,
}

impl Backoff {
    /// Passes a peer over for the longest pause, which is twice the time allowed for an answer.
    pub(crate) fn back_off(&mut self, peer: PeerId, now: Monotonic, answer_ms: u64) {
        self.paused_until.insert(peer, now.plus(2 * answer_ms));
    }

    /// Passes a peer over briefly. The pause doubles for as long as we get no further seal.
    pub(crate) fn on_useless_answer(&mut self, peer: PeerId, now: Monotonic, answer_ms: u64) {
        let pause_ms = self.last_pause_ms.entry(peer).or_default();
        *pause_ms = (2 * *pause_ms).max(SHORT_PAUSE_MS).min(2 * answer_ms);
        self.paused_until.insert(peer, now.plus(*pause_ms));
    }

    /// A peer answers a request that we have given up, so it no longer counts as silent.
    pub(crate) fn on_late_answer(&mut self, peer: PeerId, now: Monotonic, answer_ms: u64) {
        if self.contains(peer) {
            self.on_useless_answer(peer, now, answer_ms);
        }
    }

    pub(crate) fn contains(&self, peer: PeerId) -> bool {
        self.paused_until.contains_key(&peer)
    }

    pub(crate) fn remove(&mut self, peer: PeerId) {
        self.paused_until.remove(&peer);
        self.last_pause_ms.remove(&peer);
    }

    /// Ends the pauses that are over. `seal_index` says how far the fetcher has come.
    pub(crate) fn expire(&mut self, now: Monotonic, seal_index: SealIndex) {
        self.paused_until.retain(|_, until| *until > now);
        if self.seal_index != seal_index {
            self.seal_index = seal_index;
            self.last_pause_ms.clear();
        }
    }

    pub(crate) fn next_expiry(&self) -> Option<Monotonic> {
        self.paused_until.values().copied().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_until_a_new_seal_comes() {
        let mut backoff = Backoff::default();
        let pauses = [7, 7, 7, 7, 7, 8].map(|seal_index| {
            backoff.expire(Monotonic(0), SealIndex(seal_index));
            backoff.on_useless_answer(PeerId(1), Monotonic(0), 1_000);
            backoff.next_expiry().unwrap().0
        });
        assert_eq!(pauses, [250, 500, 1_000, 2_000, 2_000, 250]);
    }
}
