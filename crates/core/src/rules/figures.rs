//! How well members do their work, in figures that all nodes compute alike
//! (`docs/protocol.md` §16).
//!
//! The owner of a member wants to see how reliable it is, and whoever pays rewards needs sums that
//! nobody can dispute. So the figures are counted from the blocks, and are part of the sealed
//! state. They work like an electricity meter: the counters only grow, and what a member has done
//! in a month is the difference of two readings. So a node needs no old blocks for them.
//!
//! When a member leaves the network, its counters are deleted, and they start at zero if it comes
//! back. The counting is in `figure_counter.rs`.

use serde::{Deserialize, Serialize};

use crate::types::address::Address;
use crate::types::clock::Round;

/// Pings are counted in a histogram, because a median cannot be kept as a running total. These are
/// the upper bounds of its buckets.
pub const LATENCY_BOUNDS_MS: [u16; 8] = [5, 10, 20, 50, 100, 200, 500, u16::MAX];

/// The performance counters of all members at one seal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Figures {
    /// The number of rounds that had a block. No member can show activity in other rounds.
    pub rounds: u64,
    /// The counters of each member, sorted by address.
    pub members: Vec<MemberFigures>,
}

/// What a member has done since it joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberFigures {
    pub address: Address,
    /// The round in which counting began. It is reset when the member leaves and joins again.
    pub since: Round,
    /// Rounds in which it was heard: it forged a block, or had a message that counts (§6) in one.
    pub rounds: u64,
    /// Slots in which it was the juror, which means that only it could produce a block. Rounds
    /// without any block do not count.
    pub slots: u64,
    /// The number of blocks that the member has produced.
    pub blocks: u64,
    /// The member's weight, summed over the rounds in which it was heard. Rewards are split by it.
    pub shares: u64,
    /// The results of the member's tests. They are only displayed, and do not affect rewards.
    pub tests: TestFigures,
}

impl MemberFigures {
    /// Creates zeroed counters for a member that is counted from the round `since` on.
    pub fn new(address: Address, since: Round) -> MemberFigures {
        let tests = TestFigures::default();
        MemberFigures { address, since, rounds: 0, slots: 0, blocks: 0, shares: 0, tests }
    }
}

impl Figures {
    /// The counters of the member with this address, or `None` if it is not a member.
    pub fn of(&self, address: &Address) -> Option<&MemberFigures> {
        let at = self.members.binary_search_by(|member| member.address.cmp(address)).ok()?;
        self.members.get(at)
    }

    /// The difference between these counters and those of an earlier seal.
    pub fn since(&self, earlier: &Figures) -> Figures {
        let members = self.members.iter().map(|now| {
            let zero = MemberFigures::new(now.address, now.since);
            // The counters of a member that has left and joined again have restarted at zero.
            let before = match earlier.of(&now.address) {
                Some(before) if before.since == now.since => *before,
                _ => zero,
            };
            MemberFigures {
                rounds: now.rounds.saturating_sub(before.rounds),
                slots: now.slots.saturating_sub(before.slots),
                blocks: now.blocks.saturating_sub(before.blocks),
                shares: now.shares.saturating_sub(before.shares),
                tests: now.tests.since(&before.tests),
                ..zero
            }
        });
        Figures { rounds: self.rounds.saturating_sub(earlier.rounds), members: members.collect() }
    }
}

/// The running totals of one member's tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TestFigures {
    /// Results of the tests in which the member was tested.
    pub passed: u64,
    pub failed: u64,
    pub disputed: u64,
    /// Disputed tests in which the member was the tester.
    pub disputed_as_tester: u64,
    /// The pings that the member has passed, in the buckets of [`LATENCY_BOUNDS_MS`].
    pub pings: [u64; LATENCY_BOUNDS_MS.len()],
}

impl TestFigures {
    /// Counts a passed ping in its bucket.
    pub fn add_ping(&mut self, took_ms: u16) {
        self.pings[LATENCY_BOUNDS_MS.partition_point(|bound| *bound < took_ms)] += 1;
    }

    /// The lowest of [`LATENCY_BOUNDS_MS`] within which at least half of the pings were answered.
    /// `None` without a ping.
    pub fn median_latency_ms(&self) -> Option<u16> {
        let all: u64 = self.pings.iter().sum();
        if all == 0 {
            return None;
        }

        let mut within = 0;
        for (bound, count) in LATENCY_BOUNDS_MS.into_iter().zip(self.pings) {
            within += count;
            if 2 * within >= all {
                return Some(bound);
            }
        }
        None
    }

    /// The difference between these totals and earlier ones.
    pub fn since(&self, earlier: &TestFigures) -> TestFigures {
        TestFigures {
            passed: self.passed.saturating_sub(earlier.passed),
            failed: self.failed.saturating_sub(earlier.failed),
            disputed: self.disputed.saturating_sub(earlier.disputed),
            disputed_as_tester: self.disputed_as_tester.saturating_sub(earlier.disputed_as_tester),
            pings: std::array::from_fn(|at| self.pings[at].saturating_sub(earlier.pings[at])),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_of_two_readings_is_what_was_done_in_between() {
        let [anna, ben, cleo] = [1, 2, 3].map(|byte| Address([byte; 25]));
        let of = |address, since, rounds| MemberFigures {
            address,
            since: Round(since),
            rounds,
            slots: 2 * rounds,
            blocks: rounds,
            shares: 3 * rounds,
            tests: TestFigures {
                passed: 4 * rounds,
                failed: 5 * rounds,
                disputed: 6 * rounds,
                disputed_as_tester: 7 * rounds,
                pings: [rounds; 8],
            },
        };
        let before = Figures { rounds: 100, members: vec![of(anna, 0, 90), of(ben, 0, 4)] };
        let members = vec![of(anna, 0, 95), of(ben, 103, 7), of(cleo, 104, 6)];
        let after = Figures { rounds: 110, members };
        let members = vec![of(anna, 0, 5), of(ben, 103, 7), of(cleo, 104, 6)];
        let expected = Figures { rounds: 10, members };
        assert_eq!(after.since(&before), expected, "ben had left in between, and cleo is new");
        assert_eq!(after.since(&Figures::default()), after);
    }

    #[test]
    fn median_latency_is_the_bound_within_which_half_of_the_pings_came_back() {
        let median = |times: &[u16]| {
            let mut figures = TestFigures::default();
            times.iter().for_each(|ms| figures.add_ping(*ms));
            figures.median_latency_ms()
        };
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[20]), Some(20));
        assert_eq!(median(&[21]), Some(50));
        assert_eq!(median(&[0, 15, u16::MAX]), Some(20));
        assert_eq!(median(&[0, 501, u16::MAX]), Some(u16::MAX));
    }
}
