//! What earlier instances tell us about how long to wait in the next one
//! (`docs/protocol.md` §10, §24).
//!
//! The time-outs of the algorithm must be long enough for the worst network, and are a twelfth of
//! a slot or more. A writer should not wait that long for a dead proposer. So early views use a
//! short time-out, which follows the time that seals have really taken. A wrong guess costs one
//! view, and never affects safety.

use std::collections::BTreeSet;

use super::VoterInputs;
use super::gathering::Gathering;
use crate::contract::tables::DbView;
use crate::types::clock::{Monotonic, SealIndex};
use crate::types::key::PublicKey;

/// The short time-out is this many times the average time of a seal.
const SHORT_TIMEOUT_FACTOR: u64 = 3;
/// The least short time-out. A busy machine can hold up a healthy proposer for about this long.
const SHORT_TIMEOUT_MS_MIN: u64 = 250;
/// A new measurement counts for one part in this many of the average.
const AVERAGE_WEIGHT: u64 = 4;
/// How often the time-outs for a new registry are doubled at most. They then take two thirds of a
/// slot, which leaves time for the next view.
const REGISTRY_DOUBLINGS_MAX: u32 = 3;

/// The times of recent instances, and who has missed a turn as proposer.
#[derive(Debug, Default)]
pub(crate) struct SealTiming {
    /// How long the deciding views of quick seals have lately taken. `None` before the first.
    average_seal_ms: Option<u64>,
    /// The index of the last instance that has ended here, and when it had started.
    last_instance: Option<(SealIndex, Monotonic)>,
    /// When the instance of the last proposer's block had started. The pace counts from then.
    last_block_started_at: Option<Monotonic>,
    /// The voters that have missed their turn as proposer, and have not voted since.
    silent_voters: BTreeSet<PublicKey>,
    /// How many round seals in a row have not taken the new registry that we knew.
    missed_registries: u32,
    pub gathering: Gathering,
}

impl SealTiming {
    /// Records that an instance has ended. `took_ms` is given if it has decided a quick seal.
    pub(crate) fn record_instance(
        &mut self,
        index: SealIndex,
        started: Monotonic,
        took_ms: Option<u64>,
    ) {
        self.last_instance = Some((index, started));
        if let Some(took_ms) = took_ms {
            let before = self.average_seal_ms.unwrap_or(took_ms);
            self.average_seal_ms = Some((before * (AVERAGE_WEIGHT - 1) + took_ms) / AVERAGE_WEIGHT);
        }
    }

    /// Records whether a round was sealed without the new registry that we knew.
    pub(crate) fn record_registry(&mut self, is_missed: bool) {
        self.missed_registries =
            if is_missed { self.missed_registries.saturating_add(1) } else { 0 };
    }

    /// How often the time-outs of a view are doubled at least, if it may bring a new registry.
    pub(crate) fn registry_doublings(&self) -> u32 {
        self.missed_registries.min(REGISTRY_DOUBLINGS_MAX)
    }

    pub(crate) fn record_missed_turn(&mut self, proposer: PublicKey) {
        self.silent_voters.insert(proposer);
    }

    pub(crate) fn record_vote(&mut self, voter: &PublicKey) {
        self.silent_voters.remove(voter);
    }

    /// Whether it is useless to wait for this member.
    pub(crate) fn is_absent(&self, member: &PublicKey, inputs: &VoterInputs) -> bool {
        self.silent_voters.contains(member) || (inputs.is_away)(member)
    }

    /// The short time-out of a view. It is never longer than `full_ms`.
    pub(crate) fn short_timeout_ms(&self, view: u32, full_ms: u64) -> u64 {
        let Some(average_ms) = self.average_seal_ms else { return full_ms };
        let first_view_ms = (SHORT_TIMEOUT_FACTOR * average_ms).max(SHORT_TIMEOUT_MS_MIN);
        first_view_ms.saturating_mul(2_u64.saturating_pow(view)).min(full_ms)
    }

    /// Notes that an instance opens, and returns the time from which a waiting record may start it:
    /// when the pace allows another block, and an awaited juror has had its chance.
    pub(crate) fn begin_instance(
        &mut self,
        now: Monotonic,
        base_timeout_ms: u64,
        inputs: &VoterInputs,
        db: &dyn DbView,
    ) -> Monotonic {
        self.gathering.begin_instance(now, self.average_seal_ms.unwrap_or(0));

        let chain = inputs.chain;
        let seal = chain.seals().adopted();
        if let Some((index, started)) = self.last_instance.take()
            && index == seal.index
            && seal.is_quick()
            && chain.is_proposers_block(&seal.point(), db)
        {
            self.last_block_started_at = Some(started);
        }

        let pace_ms = chain.sealed().state.min_block_interval_ms().unwrap_or(0);
        let paced_until = self.last_block_started_at.map(|started| started.plus(pace_ms));
        let awaits_juror =
            chain.awaited_juror(db).is_some_and(|(juror, _)| !self.is_absent(&juror, inputs));
        let juror_awaited_until =
            awaits_juror.then(|| now.plus(self.short_timeout_ms(0, base_timeout_ms)));
        paced_until.max(juror_awaited_until).unwrap_or(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_timeout_follows_recent_seals_between_its_floor_and_the_full_one() {
        let mut timing = SealTiming::default();
        assert_eq!(timing.short_timeout_ms(0, 833), 833, "nothing is measured yet");
        timing.record_instance(SealIndex(1), Monotonic(0), Some(200));
        assert_eq!(timing.short_timeout_ms(0, 833), 600);
        assert_eq!(timing.short_timeout_ms(1, 1_666), 1_200);
        timing.record_instance(SealIndex(2), Monotonic(0), Some(1_000));
        assert_eq!(timing.short_timeout_ms(0, 833), 833);
        (3..40).for_each(|index| timing.record_instance(SealIndex(index), Monotonic(0), Some(5)));
        assert_eq!(timing.short_timeout_ms(0, 833), SHORT_TIMEOUT_MS_MIN);
    }
}
