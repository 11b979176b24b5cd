//! Finds out whether a missing member still runs, by exchanging letters with it through the mailbox
//! on an ntfy server. This module has no IO and no clock.
//!
//! When a router loses its port forwarding, each home sees the other fall silent, just as in a power
//! cut. But both still reach the mailbox. So we write to a missing member and answer its letters,
//! and a letter that was posted while we listened proves that it has power and internet.
//!
//! One letter does not prove a closed port: its writer may be back from an outage and about to
//! connect, or may fail again. So we ask once more when dialling has had its time. After that we
//! ask now and then, and a member that stops answering counts as silent again.

use hypernode_core::types::clock::Monotonic;

/// Most members are back within this time, and cost no extra letter.
const FIRST_CALL_AFTER_MS: u64 = 30_000;
/// A letter that comes this soon after ours is the answer to it, and is not answered in turn.
const ANSWER_MS: u64 = 20_000;
/// Two members that have each other's address connect within this time, if they can.
const DIALLING_MS: u64 = 90_000;
/// How often we ask a member that runs and cannot connect. The server's daily limit forbids more.
const CALL_INTERVAL_MS: u64 = 2 * 3_600_000;
/// A call is repeated, since the member may just be renewing its subscription.
const CALLS_MAX: u32 = 3;
const CALL_TIMEOUT_MS: u64 = 30_000;

/// The letters between us and one member, since we have lost it.
pub(super) struct RollCall {
    missing_since: Monotonic,
    written_at: Option<Monotonic>,
    /// When the member's first and newest letters came. A time of silence starts this anew.
    heard_at: Option<(Monotonic, Monotonic)>,
    owes_answer: bool,
    unanswered_calls: u32,
}

impl RollCall {
    pub(super) fn new(missing_since: Monotonic) -> RollCall {
        RollCall {
            missing_since,
            written_at: None,
            heard_at: None,
            owes_answer: false,
            unanswered_calls: 0,
        }
    }

    /// Notes a letter that the member has posted just now.
    pub(super) fn on_heard(&mut self, now: Monotonic) {
        let first = match self.heard_at {
            Some((first, _)) if self.is_running(now) => Some(first),
            _ => None,
        };
        // Its first letter is always answered, since it may have subscribed after we wrote.
        self.owes_answer |= first.is_none() || !self.has_written_within(now, ANSWER_MS);
        self.heard_at = Some((first.unwrap_or(now), now));
        self.unanswered_calls = 0;
    }

    /// Notes that the server has taken a letter of ours.
    pub(super) fn on_written(&mut self, now: Monotonic) {
        if self.is_time_to_call(now) {
            self.unanswered_calls += 1;
        }
        self.written_at = Some(now);
        self.owes_answer = false;
    }

    pub(super) fn needs_letter(&self, now: Monotonic) -> bool {
        let needs_call = self.is_time_to_call(now)
            && self.unanswered_calls < CALLS_MAX
            && !self.has_written_within(now, CALL_TIMEOUT_MS);
        now.since(self.missing_since) >= FIRST_CALL_AFTER_MS
            && (self.written_at.is_none() || self.owes_answer || needs_call)
    }

    /// Whether the member has written lately. This also ends if we cannot ask, so that a failing
    /// mailbox never hides an outage for good.
    pub(super) fn is_running(&self, now: Monotonic) -> bool {
        self.next_call_at().is_some_and(|at| now < at.plus(u64::from(CALLS_MAX) * CALL_TIMEOUT_MS))
    }

    /// Whether the member has been running for so long that it would be connected if it could.
    pub(super) fn is_blocked(&self, now: Monotonic) -> bool {
        self.is_running(now)
            && self.heard_at.is_some_and(|(first, last)| last.since(first) >= DIALLING_MS)
    }

    fn is_time_to_call(&self, now: Monotonic) -> bool {
        self.next_call_at().is_some_and(|at| at <= now)
    }

    fn next_call_at(&self) -> Option<Monotonic> {
        let (first, last) = self.heard_at?;
        let dialled_at = first.plus(DIALLING_MS);
        Some(if last < dialled_at { dialled_at } else { last.plus(CALL_INTERVAL_MS) })
    }

    fn has_written_within(&self, now: Monotonic, ms: u64) -> bool {
        self.written_at.is_some_and(|at| now.since(at) < ms)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const DAY: u64 = 86_400;

    /// Anna misses Ben for a day, and he runs during these seconds. Returns in which seconds each
    /// takes the other for blocked, and how many letters Anna writes.
    fn miss_for_a_day(ben_runs: Range<u64>) -> ([Vec<u64>; 2], u32) {
        let mut homes = [0, ben_runs.start].map(|it| RollCall::new(Monotonic(it * 1_000)));
        let (mut blocked, mut letters) = ([Vec::new(), Vec::new()], 0);
        for second in 0..DAY {
            let (now, runs) = (Monotonic(second * 1_000), [true, ben_runs.contains(&second)]);
            let (own, other) = if second % 2 == 0 { (0, 1) } else { (1, 0) };
            if runs[own] && homes[own].needs_letter(now) {
                homes[own].on_written(now);
                letters += u32::from(own == 0);
                if runs[other] {
                    homes[other].on_heard(now);
                }
            }
            (0..2).filter(|it| homes[*it].is_blocked(now)).for_each(|it| blocked[it].push(second));
        }
        (blocked, letters)
    }

    #[test]
    fn homes_that_both_run_know_it_all_day_for_few_letters() {
        for start in [0, 10, 29, 31, 45, 600] {
            let (blocked, letters) = miss_for_a_day(start..DAY);
            for seconds in blocked {
                assert!(seconds[0] <= start + 160, "{start}: {}", seconds[0]);
                assert!(seconds.iter().copied().eq(seconds[0]..DAY), "{start}");
            }
            assert!(letters <= 16, "{start}: {letters}");
        }
    }

    #[test]
    fn power_cut_is_not_taken_for_a_closed_port() {
        assert_eq!(miss_for_a_day(0..0), ([vec![], vec![]], 1));
        assert!(miss_for_a_day(600..680).0[0].is_empty(), "the power was back only briefly");
        assert!(*miss_for_a_day(0..600).0[0].last().unwrap() < 600 + CALL_INTERVAL_MS / 1_000);
    }
}
