//! The parameters of rules 2 in the sealed state, and the limits of quick seals (§19).

use crate::rules::sealed::SealedState;
use crate::types::network::{BEAT_ROUNDS, PACE_MS, RuleSet};

/// The first *late* view under rules 2, in which a seal may add at most one block.
pub(crate) const FIRST_SINGLE_BLOCK_VIEW: u32 = 3;
/// Under rules 2, a chain may grow by this many rounds' worth of blocks above the newest seal.
pub(crate) const UNSEALED_ROUNDS_MAX: u64 = 3;

impl SealedState {
    /// The rules that hold after this seal.
    pub fn rule_set(&self) -> RuleSet {
        RuleSet::from_settings(&self.later_parameters)
    }

    /// The shortest time between two blocks of one slot, if records are sealed at once.
    pub(crate) fn min_block_interval_ms(&self) -> Option<u64> {
        let pace_ms = self.extension_parameter(PACE_MS)?;
        if pace_ms == 0 || !self.rule_set().has_quick_seals() {
            return None;
        }
        Some(pace_ms)
    }

    /// The value of a parameter that was added after rules 1, if the members have decided on one.
    pub(crate) fn extension_parameter(&self, number: u16) -> Option<u64> {
        self.later_parameters
            .iter()
            .find(|setting| setting.parameter == number)
            .map(|setting| setting.value)
    }

    /// Sets beats and pace to the values with which a network runs as under rules 1.
    pub(super) fn reset_beats_and_pace(&mut self) {
        for setting in &mut self.later_parameters {
            match setting.parameter {
                BEAT_ROUNDS => setting.value = 1,
                PACE_MS => setting.value = 0,
                _ => {}
            }
        }
    }
}
