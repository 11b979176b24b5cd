//! How fast the database grows, from its sizes in the last two days.
//!
//! The node needs some time after a start to measure the growth: up to two hours. If it prunes, it
//! needs a quarter of the time in `keep`, but at most two days.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use hypernode_core::types::clock::{DAY_MS, Monotonic, Round};

const HOUR_MS: u64 = 3_600_000;
/// A growth rate is reported after this many rounds or an hour, whichever comes first, but never
/// before two rounds.
const ROUNDS_FOR_ESTIMATE_MIN: u64 = 20;
/// When there are this many samples, every second one is dropped.
const SAMPLES_MAX: usize = 256;
/// If sealed rounds outrun elapsed rounds by more than this, the node is catching up. That is not
/// normal growth, so the samples are discarded.
const CATCH_UP_THRESHOLD_ROUNDS: u64 = 3;

/// The size of the database at one moment, and the round of the newest seal then.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SizeSample {
    pub at: Monotonic,
    pub bytes: u64,
    pub sealed: Round,
}

/// Estimates a growth rate from samples of a size. Invariant: there are at most `SAMPLES_MAX`
/// samples, oldest first.
#[derive(Default)]
pub(crate) struct GrowthEstimator {
    samples: VecDeque<SizeSample>,
    sample_interval_ms: u64,
}

impl GrowthEstimator {
    /// Whether it is time for a sample.
    pub(crate) fn is_sample_due(&self, now: Monotonic, round_ms: u64) -> bool {
        let step_ms = self.sample_interval_ms.max(round_ms.min(HOUR_MS / 4));
        self.samples.back().is_none_or(|last| now.since(last.at) >= step_ms)
    }

    /// Adds a sample, and drops those that are no longer needed.
    pub(crate) fn add(&mut self, sample: SizeSample, round_ms: u64) {
        if let Some(last) = self.samples.back() {
            let elapsed_rounds = sample.at.since(last.at) / round_ms;
            let is_catching_up =
                sample.sealed.0 > last.sealed.0 + elapsed_rounds + CATCH_UP_THRESHOLD_ROUNDS;
            if is_catching_up {
                *self = GrowthEstimator::default();
            }
        }

        while self.samples.get(1).is_some_and(|second| sample.at.since(second.at) >= 2 * DAY_MS) {
            self.samples.pop_front();
        }
        if self.samples.len() == SAMPLES_MAX {
            self.samples = self.samples.iter().copied().step_by(2).collect();
            self.sample_interval_ms =
                sample.at.since(self.samples[0].at) / self.samples.len() as u64;
        }
        self.samples.push_back(sample);
        debug_assert!(self.samples.len() <= SAMPLES_MAX);
    }

    /// The growth in bytes per day, or `None` if it is too early to say. `pass_ms` is the time
    /// between two pruning passes, if the node prunes.
    pub(crate) fn bytes_per_day(&self, round_ms: u64, pass_ms: Option<u64>) -> Option<u64> {
        let first = self.samples.front()?;
        let last = self.samples.back()?;
        let measured_ms = last.at.since(first.at);
        let needed_ms =
            (ROUNDS_FOR_ESTIMATE_MIN * round_ms).min(HOUR_MS).max(2 * pass_ms.unwrap_or(round_ms));
        if measured_ms < needed_ms {
            return None;
        }

        let (before, after, span) = if pass_ms.is_some() {
            // Pruning makes the size rise and fall, so compare the minima of two periods.
            let span = (measured_ms / 2).min(DAY_MS);
            let earlier = self.aged(last.at, span..=2 * span).map(|sample| sample.bytes).min()?;
            let later = self.aged(last.at, 0..=span).map(|sample| sample.bytes).min()?;
            (earlier, later, span)
        } else {
            let oldest = self.aged(last.at, 0..=DAY_MS).next()?;
            (oldest.bytes, last.bytes, last.at.since(oldest.at))
        };

        let grown = u128::from(after.saturating_sub(before)) * u128::from(DAY_MS);
        u64::try_from(grown.checked_div(u128::from(span))?).ok()
    }

    /// The samples whose age at `now` is in this range, oldest first.
    fn aged(
        &self,
        now: Monotonic,
        age_ms: RangeInclusive<u64>,
    ) -> impl Iterator<Item = &SizeSample> {
        self.samples.iter().filter(move |sample| age_ms.contains(&now.since(sample.at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_MS: u64 = 60_000;

    fn after(minutes: u64, pass_ms: Option<u64>, size: impl Fn(u64) -> (u64, u64)) -> Option<u64> {
        let mut growth = GrowthEstimator::default();
        for minute in 0..=minutes {
            let (at, (bytes, sealed)) = (Monotonic(minute * ROUND_MS), size(minute));
            if growth.is_sample_due(at, ROUND_MS) {
                growth.add(SizeSample { at, bytes, sealed: Round(sealed) }, ROUND_MS);
            }
            assert!(growth.samples.len() <= SAMPLES_MAX);
        }
        growth.bytes_per_day(ROUND_MS, pass_ms)
    }

    #[test]
    fn steady_growth_is_told_after_twenty_rounds() {
        let steady = |minute| (1_000 * minute, minute);
        assert_eq!(after(19, None, steady), None);
        assert_eq!([20, 20_000].map(|it| after(it, None, steady)), [Some(1_440_000); 2]);
    }

    #[test]
    fn catching_up_is_no_growth() {
        let late = |minute| if minute < 2 { (0, 0) } else { ((1 << 30) + minute, 5_000 + minute) };
        assert_eq!(after(40, None, late), Some(1_440));
    }

    #[test]
    fn what_pruning_takes_back_is_no_growth() {
        let saw = |minute| (1_000 * (minute % 1_440) + 100 * minute, minute);
        assert_eq!(after(2_000, Some(DAY_MS), saw), None);
        for minutes in [3_000, 5_000, 20_000] {
            let rate = after(minutes, Some(DAY_MS), saw).unwrap();
            assert!((110_000..180_000).contains(&rate), "{rate} after {minutes} min");
        }
    }
}
