//! Decides when a node among many voters asks its peers for votes (§10).
//!
//! If votes are passed on unasked, each arrives three times and in a frame of its own, and a board
//! with four peers still misses most of them. A request says which votes we hold, so its answer has
//! each only once, and they are verified in batches. Each answer about doubles what we hold, so a
//! step takes a few round trips more.
//!
//! We ask one peer at a time, and the next as soon as its answer is verified. A peer that has
//! nothing new does not answer, so without news the pauses grow.

use crate::contract::event::PeerId;
use crate::types::clock::Monotonic;

/// The shortest pause between two requests is the base time-out divided by this. Shorter ones would
/// only make the answers smaller.
const PAUSE_DIVISOR: u64 = 100;
/// So many requests may bring nothing before the pauses begin to double.
const PATIENT_REQUESTS: u32 = 3;

/// When we next ask for votes in one instance.
pub(super) struct VotePolling {
    pause_min_ms: u64,
    pause_max_ms: u64,
    /// `None` until the voting has begun, here or at a peer.
    due: Option<Monotonic>,
    /// The peer whose answer we await, and when we asked it.
    asked: Option<(PeerId, Monotonic)>,
    requests_without_news: u32,
    /// Set once a peer has shown that it has decided. Until this time we ask for the commits that
    /// we lack, instead of fetching the seal.
    awaits_commits_until: Option<Monotonic>,
}

impl VotePolling {
    pub(super) fn new(base_timeout_ms: u64, slot_ms: u64) -> VotePolling {
        VotePolling {
            pause_min_ms: base_timeout_ms.div_ceil(PAUSE_DIVISOR),
            pause_max_ms: slot_ms / 2,
            due: None,
            asked: None,
            requests_without_news: 0,
            awaits_commits_until: None,
        }
    }

    pub(super) fn due(&self) -> Option<Monotonic> {
        self.due
    }

    /// A peer has decided. Only the first such peer counts, so nobody can prolong the wait.
    pub(super) fn await_commits(&mut self, now: Monotonic, until: Monotonic) {
        if self.awaits_commits_until.is_none() {
            self.awaits_commits_until = Some(until);
            self.on_news(now, None);
        }
    }

    pub(super) fn awaits_commits_until(&self) -> Option<Monotonic> {
        self.awaits_commits_until
    }

    /// A new vote has come from a peer, or from ourselves if that is `None`.
    pub(super) fn on_news(&mut self, now: Monotonic, from: Option<PeerId>) {
        let was_resting = self.requests_without_news > PATIENT_REQUESTS;
        self.requests_without_news = 0;

        if let Some((peer, asked_at)) = self.asked
            && from == Some(peer)
        {
            self.asked = None;
            self.due = Some(asked_at.plus(self.pause_min_ms));
        } else if was_resting || self.due.is_none() {
            self.due = Some(now.plus(self.pause_min_ms));
        }
    }

    /// Notes that we have asked a peer, whose answer may take `answer_ms`. `peer` is `None` if no
    /// peer was there to ask.
    pub(super) fn on_asked(&mut self, now: Monotonic, peer: Option<PeerId>, answer_ms: u64) {
        let doublings = self.requests_without_news.saturating_sub(PATIENT_REQUESTS).min(20);
        let pause_ms = (self.pause_min_ms + answer_ms) << doublings;
        self.due = Some(now.plus(pause_ms.min(self.pause_max_ms)));
        self.asked = peer.map(|peer| (peer, now));
        self.requests_without_news = self.requests_without_news.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_brings_the_next_request_and_silence_doubles_the_pause() {
        let (mut polling, peer) = (VotePolling::new(15_000, 180_000), Some(PeerId(1)));
        polling.on_news(Monotonic(0), None);
        polling.on_asked(Monotonic(150), peer, 850);
        polling.on_news(Monotonic(400), Some(PeerId(2)));
        assert_eq!(polling.due(), Some(Monotonic(1_150)), "the answer is still on its way");
        polling.on_news(Monotonic(500), peer);
        assert_eq!(polling.due(), Some(Monotonic(300)));

        let pauses_s = [(); 12].map(|()| {
            let now = polling.due().unwrap();
            polling.on_asked(now, peer, 850);
            polling.due().unwrap().since(now) / 1_000
        });
        assert_eq!(pauses_s, [1, 1, 1, 1, 2, 4, 8, 16, 32, 64, 90, 90]);
        polling.on_news(Monotonic(250_000), Some(PeerId(2)));
        assert_eq!(polling.due(), Some(Monotonic(250_150)));
    }
}
