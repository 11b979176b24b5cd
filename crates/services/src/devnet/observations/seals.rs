//! The seals of a devnet as its nodes showed them, and how long after each round they came.

use std::collections::BTreeMap;
use std::ops::Range;

use hypernode_core::contract::status::SealStatus;
use hypernode_core::types::clock::{Clock, Height, Round, SealIndex, Timestamp};
use hypernode_node::api_types::HeaderDocument;

/// How many of the newest seals are remembered. They cover days even with the shortest rounds.
const SEALS_KEPT_MAX: usize = 100_000;

/// A seal, and when the first node had its certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SeenSeal {
    pub index: SealIndex,
    pub round: Round,
    pub height: Height,
    /// The time from the end of the round's last forging slot until the fastest node had the seal.
    pub delay_ms: u64,
}

/// All seals seen, by index.
#[derive(Debug)]
pub(crate) struct SealLog {
    clock: Clock,
    seen: BTreeMap<SealIndex, SeenSeal>,
}

/// Statistics on the seals of a range of rounds.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SealSummary {
    /// Rounds whose last block is at or below a sealed height.
    pub rounds: u64,
    /// Median over the seals of these rounds, of the time from the last forging slot to the
    /// certificate.
    pub delay_ms: Option<u64>,
    /// The longest time that a sealed round waited for a certificate that covers it. That may be
    /// the certificate of a later round.
    pub delay_max_ms: Option<u64>,
}

impl SealLog {
    pub(crate) fn new(clock: Clock) -> SealLog {
        SealLog { clock, seen: BTreeMap::new() }
    }

    /// Records the seal that a node reported at `time`. Returns it if it is new.
    pub(crate) fn observe(&mut self, time: Timestamp, seal: &SealStatus) -> Option<SeenSeal> {
        if seal.index == SealIndex::GENESIS {
            return None;
        }
        let seen_ms = time.since(self.clock.end_of_forging(seal.round));
        let delay_ms = seal.delay_ms.unwrap_or(seen_ms);
        let new = SeenSeal { index: seal.index, round: seal.round, height: seal.height, delay_ms };
        if let Some(held) = self.seen.get_mut(&seal.index) {
            held.delay_ms = held.delay_ms.min(delay_ms);
            return None;
        }
        self.seen.insert(seal.index, new);
        while self.seen.len() > SEALS_KEPT_MAX {
            self.seen.pop_first();
        }
        Some(new)
    }

    pub(crate) fn newest(&self) -> Option<&SeenSeal> {
        self.seen.last_key_value().map(|(_, seal)| seal)
    }

    /// Whether this round or a later one has been sealed.
    pub(crate) fn is_sealed(&self, round: Round) -> bool {
        self.newest().is_some_and(|seal| seal.round >= round)
    }

    /// Summarises the seals of `rounds`. `chain` holds the final chain's headers from the first of
    /// those rounds on.
    pub(crate) fn summarise(&self, rounds: Range<Round>, chain: &[HeaderDocument]) -> SealSummary {
        let mut tops: BTreeMap<Round, Height> = BTreeMap::new();
        for link in chain {
            if let Some(round) = link.round {
                let top = tops.entry(round).or_default();
                *top = link.height.max(*top);
            }
        }
        let mut sum = SealSummary::default();
        for round in (rounds.start.0..rounds.end.0).map(Round) {
            // A round without a block is sealed with what is before it.
            let Some((_, top)) = tops.range(..=round).next_back() else {
                sum.rounds += 1;
                continue;
            };
            let Some(seal) = self.seen.values().find(|seal| seal.height >= *top) else { continue };
            sum.rounds += 1;
            let certified_at = self.clock.end_of_forging(seal.round).plus(seal.delay_ms);
            let waited_ms = certified_at.since(self.clock.end_of_forging(round));
            sum.delay_max_ms = sum.delay_max_ms.max(Some(waited_ms));
        }
        let of_rounds = self.seen.values().filter(|seal| rounds.contains(&seal.round));
        sum.delay_ms = median(of_rounds.map(|seal| seal.delay_ms).collect());
        sum
    }
}

fn median(mut values: Vec<u64>) -> Option<u64> {
    values.sort();
    let low = values.len().checked_sub(1)? / 2;
    let high = values.len() / 2;
    Some(values[low].midpoint(values[high]))
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Slot;

    use super::*;

    /// Rounds of 3 + 1 slots of 1 s.
    const CLOCK: Clock = Clock { origin: Timestamp(0), slot_ms: 1_000, slots: 3, seal_slots: 1 };

    fn sealed(index: u64, round: u64, height: u64, delay_ms: Option<u64>) -> SealStatus {
        let index = SealIndex(index);
        SealStatus {
            index,
            round: Round(round),
            height: Height(height),
            adopted: index,
            age_rounds: Some(0),
            delay_ms,
            open: None,
            quick: None,
        }
    }

    fn link(height: u64, round: u64) -> HeaderDocument {
        let (height, round) = (Height(height), Some(Round(round)));
        HeaderDocument { height, round, slot: Some(Slot(0)), ..HeaderDocument::default() }
    }

    fn at(round: u64, ms: u64) -> Timestamp {
        CLOCK.end_of_forging(Round(round)).plus(ms)
    }

    #[test]
    fn seal_delay_is_that_of_the_fastest_node() {
        let mut seals = SealLog::new(CLOCK);
        assert_eq!(seals.observe(at(0, 500), &sealed(0, 0, 0, None)), None, "genesis is no seal");
        // A node that fetched a seal reports no delay, so the time of the poll counts.
        let first = seals.observe(at(0, 500), &sealed(1, 0, 3, None)).expect("a new one");
        assert_eq!(first.delay_ms, 500);
        for delay_ms in [300, 900] {
            assert_eq!(seals.observe(at(0, 950), &sealed(1, 0, 3, Some(delay_ms))), None);
        }
        assert_eq!(seals.newest().map(|seal| seal.delay_ms), Some(300));
        assert!(seals.is_sealed(Round(0)) && !seals.is_sealed(Round(1)));
    }

    #[test]
    fn round_sealed_with_a_later_one_counts_the_later_certificate() {
        let mut seals = SealLog::new(CLOCK);
        // Rounds 2 and 3 are sealed with round 4, round 5 is not.
        seals.observe(at(1, 500), &sealed(1, 1, 2, Some(100)));
        seals.observe(at(4, 500), &sealed(2, 4, 7, Some(250)));
        let chain = [link(8, 5), link(7, 4), link(6, 4), link(5, 3), link(4, 2), link(2, 1)];
        let sum = seals.summarise(Round(1)..Round(6), &chain);
        assert_eq!((sum.rounds, sum.delay_ms), (4, Some(175)));
        assert_eq!(sum.delay_max_ms, Some(2 * 4_000 + 250), "round 2 waited for round 4");
        let one = seals.summarise(Round(1)..Round(2), &chain);
        assert_eq!(one, SealSummary { rounds: 1, delay_ms: Some(100), delay_max_ms: Some(100) });
    }

    #[test]
    fn round_without_blocks_counts_as_sealed_with_the_round_before() {
        let mut seals = SealLog::new(CLOCK);
        seals.observe(at(1, 500), &sealed(1, 1, 2, Some(100)));
        let sum = seals.summarise(Round(0)..Round(4), &[link(3, 3), link(2, 1)]);
        assert_eq!((sum.rounds, sum.delay_max_ms), (3, Some(100)), "all but round 3");
        assert_eq!(SealLog::new(CLOCK).summarise(Round(1)..Round(1), &[]), SealSummary::default());
    }
}
