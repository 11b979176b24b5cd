//! A limit for votes of later views than ours (`docs/protocol.md` §10).
//!
//! A node passes on every new vote. If one voter signed votes for view 1, view 2, view 3 and so on,
//! all nodes would be busy with passing them on, and there is no last view. So a voter may go on to
//! another later view only after a pause, and its votes that arrive before then are dropped. An
//! honest voter loses nothing by that, because it repeats its votes.

use std::collections::BTreeMap;

use crate::types::clock::Monotonic;

/// How many votes we take from a voter in one later view, repeated ones included.
const VOTES_PER_FUTURE_VIEW_MAX: u8 = 8;

/// Limits how fast each voter may send votes for views that are ahead of ours.
#[derive(Debug, Default)]
pub(crate) struct FutureVoteLimiter {
    budgets: BTreeMap<u16, FutureViewBudget>,
}

#[derive(Debug, Clone, Copy)]
struct FutureViewBudget {
    view: u32,
    votes_left: u8,
    /// Until this time, the voter's votes for other future views are dropped.
    next_view_allowed_at: Monotonic,
}

impl FutureVoteLimiter {
    /// Whether a vote would be taken. Asked before its signature is verified, so it does not count
    /// yet.
    pub(crate) fn may_admit(&self, voter: u16, view: u32, now: Monotonic) -> bool {
        match self.budgets.get(&voter) {
            Some(budget) if budget.view == view => budget.votes_left > 0,
            Some(budget) => now >= budget.next_view_allowed_at,
            None => true,
        }
    }

    /// Whether a verified vote of a later view than ours is taken. If it is the first one of its
    /// view, the voter may go on to another view after `pause_ms`.
    pub(crate) fn admit(&mut self, voter: u16, view: u32, now: Monotonic, pause_ms: u64) -> bool {
        match self.budgets.get_mut(&voter) {
            Some(budget) if budget.view == view => {
                let admitted = budget.votes_left > 0;
                budget.votes_left = budget.votes_left.saturating_sub(1);
                admitted
            }
            Some(budget) if now < budget.next_view_allowed_at => false,
            _ => {
                let budget = FutureViewBudget {
                    view,
                    votes_left: VOTES_PER_FUTURE_VIEW_MAX - 1,
                    next_view_allowed_at: now.plus(pause_ms),
                };
                self.budgets.insert(voter, budget);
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
        let mut limit = FutureVoteLimiter::default();
        let mut admit = |voter, view, ms| limit.admit(voter, view, Monotonic(ms), 100);
        assert!(admit(1, 5, 0) && admit(1, 5, 1), "prepare and commit");
        assert!(!admit(1, 6, 99), "too fast");
        assert!(admit(2, 6, 99), "another voter");
        assert!(admit(1, 6, 100));
        assert!((0..7).all(|_| admit(1, 6, 100)) && !admit(1, 6, 100), "eight votes of a view");
    }
}
