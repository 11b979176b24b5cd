//! The table `[rules]` of a network file, with which a network begins with today's rules
//! (`docs/protocol.md` §2).
//!
//! A file without it is of the *older form*. Its network begins with the rules of release 0.1.0,
//! and votes itself through the upgrades (§22). Releases before 0.5.0 read only that form.

use serde::{Deserialize, Serialize};

use super::bounds::{BoundsResult, out_of_bounds_error};
use super::{
    BEAT_ROUNDS, PACE_MS, PRIVATE, SWITCH_HEIGHT_PARAMETER_ID, SWITCH_PARAMETER_ID, Setting, Source,
};
use crate::types::clock::Clock;

/// The longest time for which an idle network may forge nothing.
pub(crate) const IDLE_FORGING_PAUSE_MS_MAX: u64 = 6 * 3_600_000;

/// The values with which the later parameters begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GenesisRules {
    beat_rounds: u64,
    pace_ms: u64,
    private: bool,
}

impl Default for GenesisRules {
    fn default() -> GenesisRules {
        GenesisRules { beat_rounds: 1, pace_ms: 0, private: false }
    }
}

impl GenesisRules {
    pub(super) fn from_settings(settings: &[Setting]) -> GenesisRules {
        let value =
            |number| settings.iter().find(|it| it.parameter == number).map_or(0, |it| it.value);
        GenesisRules {
            beat_rounds: value(BEAT_ROUNDS),
            pace_ms: value(PACE_MS),
            private: value(PRIVATE) > 0,
        }
    }

    /// The later parameters of the genesis state, by ascending number.
    pub(super) fn settings(self) -> Vec<Setting> {
        let values = [
            (BEAT_ROUNDS, self.beat_rounds),
            (PACE_MS, self.pace_ms),
            (PRIVATE, u64::from(self.private)),
            (SWITCH_PARAMETER_ID, 1),
            (SWITCH_HEIGHT_PARAMETER_ID, 0),
        ];
        values.map(|(parameter, value)| Setting { parameter, value }).to_vec()
    }

    pub(super) fn check(self, clock: &Clock, source: Source) -> BoundsResult {
        let rounds_max = (IDLE_FORGING_PAUSE_MS_MAX / clock.round_ms()).max(1);
        if !(1..=rounds_max).contains(&self.beat_rounds) {
            return out_of_bounds_error("rules.beat_rounds", format!("expected 1 to {rounds_max}"));
        }
        if self.pace_ms > clock.slot_ms {
            return out_of_bounds_error("rules.pace_ms", "longer than a slot");
        }
        if self.private && source == Source::Ledger {
            return out_of_bounds_error("rules.private", "a network with a ledger is public");
        }
        Ok(())
    }
}
