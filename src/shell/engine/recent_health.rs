//! The node's health for those who ask all day: the status line and the hourly history.
//!
//! Judging it takes several passes over the members, and they ask 18 times a minute. Among
//! hundreds, that would cost several times the CPU time of all blocks and seals. So a large
//! network's verdict is used again for a while. Requests of clients always get a new one.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::internal::report::facts::Facts;
use hypernode_core::internal::report::health::Verdict;
use hypernode_core::types::clock::{Monotonic, Now};

use super::Engine;

/// For each so many members, a verdict is used for this much longer, up to a minute.
const MEMBERS_PER_STEP: u64 = 60;
const AGE_MS_PER_STEP: u64 = 7_500;
const AGE_MS_MAX: u64 = 60_000;

type Judgement = Rc<(Verdict, Option<Facts>)>;

/// The last judgement that may be used again, and when it was made.
#[derive(Default)]
pub(super) struct RecentHealth(RefCell<Option<(Monotonic, Judgement)>>);

impl Engine {
    /// Like [`Engine::judge`], but up to a minute old. A failure of the storage shows at once.
    pub(crate) fn judge_recently(&self, now: Now) -> Judgement {
        let members = self.node().map_or(0, |node| node.sealed_state().registry.len());
        self.recent_health.get(now.mono, members, || Rc::new(self.judge(now)))
    }
}

impl RecentHealth {
    fn get(&self, now: Monotonic, members: usize, judge: impl FnOnce() -> Judgement) -> Judgement {
        let age_ms_max = (members as u64 / MEMBERS_PER_STEP * AGE_MS_PER_STEP).min(AGE_MS_MAX);
        let kept = self.0.take().filter(|(at, _)| now.since(*at) < age_ms_max);
        let (at, judgement) = kept.unwrap_or_else(|| (now, judge()));
        self.0.replace((age_ms_max > 0).then(|| (at, Rc::clone(&judgement))));
        judgement
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_network_uses_a_verdict_again() {
        let recent = RecentHealth::default();
        let judge = || Rc::new((Verdict::storage_failed("a cause", "an action"), None));
        let get = |ms, members| recent.get(Monotonic(ms), members, judge);
        assert!(!Rc::ptr_eq(&get(0, 59), &get(0, 59)));
        let first = get(0, 4096);
        assert!(Rc::ptr_eq(&first, &get(59_999, 4096)));
        let second = get(60_000, 4096);
        assert!(!Rc::ptr_eq(&first, &second));
        assert!(!Rc::ptr_eq(&second, &get(60_001, 0)), "the storage has failed");
    }
}
