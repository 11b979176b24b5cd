//! Caches the node's health for the status line and the hourly history, which ask for it all day.
//!
//! They ask 18 times a minute, and judging each time would be a large part of the work of an idle
//! board on a coin's network. So on a large network a verdict is reused for a while, or until a
//! block comes. Clients always get a fresh verdict.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::report::facts::Facts;
use hypernode_core::report::health::Verdict;
use hypernode_core::types::clock::{Height, Monotonic, Now};

use super::Engine;

/// A verdict may be reused for `AGE_MS_PER_STEP` for every `MEMBERS_PER_STEP` members, but at most
/// for `AGE_MS_MAX`, which is a slot of the main network.
const MEMBERS_PER_STEP: u64 = 60;
const AGE_MS_PER_STEP: u64 = 7_500;
const AGE_MS_MAX: u64 = 180_000;

type Judgement = Rc<(Verdict, Option<Facts>)>;

/// The last judgement that may be used again.
#[derive(Default)]
pub(super) struct RecentHealth(RefCell<Option<KeptJudgement>>);

struct KeptJudgement {
    made_at: Monotonic,
    /// The height of the block that had come in last.
    height: Height,
    judgement: Judgement,
}

impl Engine {
    /// Like [`Engine::judge`], but up to three minutes old. A failure of the storage shows at once.
    pub(crate) fn judge_recently(&self, now: Now) -> Judgement {
        let members = self.node().map_or(0, |node| node.sealed_state().registry.len());
        let height = self.recent().next_back().map_or(Height(0), |block| block.point.height);
        self.recent_health.get(now.mono, members, height, || Rc::new(self.judge(now)))
    }
}

impl RecentHealth {
    fn get(
        &self,
        now: Monotonic,
        members: usize,
        height: Height,
        judge: impl FnOnce() -> Judgement,
    ) -> Judgement {
        let age_ms_max = (members as u64 / MEMBERS_PER_STEP * AGE_MS_PER_STEP).min(AGE_MS_MAX);
        let kept = match self.0.take() {
            Some(kept) if now.since(kept.made_at) < age_ms_max && kept.height == height => kept,
            _ => KeptJudgement { made_at: now, height, judgement: judge() },
        };

        let judgement = Rc::clone(&kept.judgement);
        if age_ms_max > 0 {
            self.0.replace(Some(kept));
        }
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
        let get = |ms, members, height| recent.get(Monotonic(ms), members, Height(height), judge);
        assert!(!Rc::ptr_eq(&get(0, 59, 1), &get(0, 59, 1)));

        let first = get(0, 4096, 1);
        assert!(Rc::ptr_eq(&first, &get(179_999, 4096, 1)));
        let second = get(180_000, 4096, 1);
        assert!(!Rc::ptr_eq(&first, &second));
        let third = get(180_001, 4096, 2);
        assert!(!Rc::ptr_eq(&second, &third), "a block has come");
        assert!(!Rc::ptr_eq(&third, &get(180_002, 0, 2)), "the storage has failed");
    }
}
