//! The pace, and what else quick seals go by (`docs/protocol/19-rules-2.md`).

use crate::rules::sealed::SealedState;
use crate::types::network::{BEAT_ROUNDS, PACE_MS, has_rules_2};

/// From this view on, a seal goes one step only.
pub(crate) const LATE_VIEW: u32 = 3;
/// A chain ends at most so many rounds of blocks above the newest certified seal.
pub(crate) const BOUND_ROUNDS: u64 = 3;

impl SealedState {
    /// Whether the members have decided on rules 2.
    pub fn has_rules_2(&self) -> bool {
        has_rules_2(&self.later_parameters)
    }

    /// The shortest time between two blocks of one slot, if records are sealed at once.
    pub(crate) fn pace_ms(&self) -> Option<u64> {
        self.later_parameter(PACE_MS).filter(|pace| *pace > 0 && self.has_rules_2())
    }

    /// The value of a parameter from number 6 on, if it is decided.
    pub(crate) fn later_parameter(&self, number: u16) -> Option<u64> {
        self.later_parameters.iter().find(|it| it.parameter == number).map(|it| it.value)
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
