//! The table `[rules]` of a network file, with which a network begins with today's rules
//! (`docs/protocol.md` §2).
//!
//! A file without it is of the *older form*. Its network begins with rules 1, and votes
//! itself through the upgrades (§22).

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::bounds::{BoundsResult, out_of_bounds_error};
use super::{
    BEAT_ROUNDS, PACE_MS, PRIVATE, SWITCH_HEIGHT_PARAMETER_ID, SWITCH_PARAMETER_ID, Setting, Source,
};
use crate::types::clock::Clock;

/// The longest time for which an idle network may forge nothing.
pub(crate) const IDLE_FORGING_PAUSE_MS_MAX: u64 = 6 * 3_600_000;

/// The newest revision of the rules. Only networks with a ledger differ by it so far.
const REVISION_MAX: u64 = 1;
/// The number under which a definition lists the revision. No parameter has it, and it is not part
/// of the sealed state, so no vote can change it.
const REVISION_NUMBER: u16 = u16::MAX;

/// The values with which the later parameters begin, and the revision of the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GenesisRules {
    beat_rounds: u64,
    pace_ms: u64,
    private: bool,
    /// 0 is never written, because release 0.5.0 refuses this key.
    #[serde(skip_serializing_if = "is_zero", deserialize_with = "deserialize_revision")]
    revision: u64,
}

impl Default for GenesisRules {
    fn default() -> GenesisRules {
        GenesisRules { beat_rounds: 1, pace_ms: 0, private: false, revision: 0 }
    }
}

impl GenesisRules {
    pub(super) fn from_settings(settings: &[Setting]) -> GenesisRules {
        GenesisRules {
            beat_rounds: value_of(settings, BEAT_ROUNDS),
            pace_ms: value_of(settings, PACE_MS),
            private: value_of(settings, PRIVATE) > 0,
            revision: value_of(settings, REVISION_NUMBER).min(REVISION_MAX),
        }
    }

    pub(super) fn with_newest_revision(self) -> GenesisRules {
        GenesisRules { revision: REVISION_MAX, ..self }
    }

    pub(super) fn with_private_records(self) -> GenesisRules {
        GenesisRules { private: true, ..self }
    }

    /// The revision of the rules. It is 0 if the file names none.
    pub fn revision(self) -> u64 {
        self.revision
    }

    /// Whether nodes give records only to members.
    pub fn is_private(self) -> bool {
        self.private
    }

    /// What the network's definition lists. Revision 0 is left out, so that older ids stay.
    pub(super) fn defined_values(self) -> Vec<Setting> {
        let mut values = self.settings();
        if self.revision > 0 {
            values.push(Setting { parameter: REVISION_NUMBER, value: self.revision });
        }
        values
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
        if self.revision > REVISION_MAX {
            let why =
                format!("this version knows 0 to {REVISION_MAX}; correct it, or update hypernode");
            return out_of_bounds_error("rules.revision", why);
        }
        Ok(())
    }
}

/// The value of a parameter, or 0 if no setting names it.
fn value_of(settings: &[Setting], parameter: u16) -> u64 {
    settings
        .iter()
        .find(|setting| setting.parameter == parameter)
        .map_or(0, |setting| setting.value)
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

fn deserialize_revision<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    u64::deserialize(deserializer).map_err(|_| Error::custom("revision: expected 0 or 1"))
}
