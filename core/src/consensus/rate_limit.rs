//! A limit for votes of later views than ours (`docs/protocol.md` §10).
//!
//! A node passes on every new vote. If one voter signed votes for view 1, view 2, view 3 and so on, all nodes would be busy
//! with passing them on, and there is no last view. So a voter may go on to another later view only after a pause, and what comes
//! earlier is dropped. An honest voter loses nothing by that, because it repeats its votes.

use std::collections::BTreeMap;

use crate::types::clock::Monotonic;

/// How many votes we take from a voter in one later view, repeated ones included.
const VOTES_MAX: u8 = 8;

/// For each voter the last later view in which we have taken a vote of it.
#[derive(Debug, Default)]
pub struct RateLimit {
    later: BTreeMap<u16, Later>,
}

#[derive(Debug, Clone, Copy)]
struct Later {
    view: u32,
    votes_left: u8,
    /// Before this, no other view of this voter is taken.
    until: Monotonic,
}

impl RateLimit {
    /// Whether a vote would be taken. Asked before its signature is verified, so it does not count yet.
    pub fn may_admit(&self, voter: u16, view: u32, now: Monotonic) -> bool {
        match self.later.get(&voter) {
            Some(later) if later.view == view => later.votes_left > 0,
            Some(later) => now >= later.until,
            None => true,
        }
    }

    /// Whether a verified vote of a later view than ours is taken. If it is the first one of its view, the voter may go on to
    /// another view after `pause_ms`.
    pub fn admits(&mut self, voter: u16, view: u32, now: Monotonic, pause_ms: u64) -> bool {
        match self.later.get_mut(&voter) {
            Some(later) if later.view == view => {
                let admitted = later.votes_left > 0;
                later.votes_left = later.votes_left.saturating_sub(1);
                admitted
            }
            Some(later) if now < later.until => false,
            _ => {
                let (votes_left, until) = (VOTES_MAX - 1, now.plus(pause_ms));
                self.later.insert(voter, Later { view, votes_left, until });
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voter_may_go_on_to_one_later_view_per_pause() {
        let mut limit = RateLimit::default();
        let mut admits = |voter, view, ms| limit.admits(voter, view, Monotonic(ms), 100);
        assert!(admits(1, 5, 0) && admits(1, 5, 1), "prepare and commit");
        assert!(!admits(1, 6, 99), "too fast");
        assert!(admits(2, 6, 99), "another voter");
        assert!(admits(1, 6, 100));
        assert!((0..7).all(|_| admits(1, 6, 100)) && !admits(1, 6, 100), "eight votes of a view");
    }
}
