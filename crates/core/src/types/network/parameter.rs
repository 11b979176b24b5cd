//! The parameters that members change by decisions: their numbers, their names, and which values
//! can be decided (`docs/protocol.md` §2, §5).
//!
//! In ballots and in the sealed state a parameter is a number. So a program can read and count
//! votes for a parameter that only newer versions know, and comes to the same state as they do.
//!
//! A member that votes cannot foresee everything. So the values that can be decided have tighter
//! bounds than those of a network file: whatever is decided, the next decision must still be
//! possible.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::{Constants, Parameters};

/// The most parameters of later versions that a sealed state holds.
pub const LATER_PARAMETERS_MAX: usize = 64;
/// Identifies the parameter `beat_rounds`. Rules 2 are in force once it is set (§22).
pub const BEAT_ROUNDS: u16 = 6;
/// Identifies the parameter `pace_ms`, the shortest time between two blocks of one slot.
pub const PACE_MS: u16 = 7;
/// Identifies the parameter `private`, with which records are served only to members.
pub const PRIVATE: u16 = 8;
/// Identifies the parameter `switch`. The second upgrade holds once it is set (§22).
pub const SWITCH_PARAMETER_ID: u16 = 9;
/// Identifies the parameter `switch_height`. The round seal after the switch sets it without a
/// vote.
pub(crate) const SWITCH_HEIGHT_PARAMETER_ID: u16 = 10;
/// The lowest `messages_max` that members can decide on. It leaves room for others to join.
const MESSAGE_LIMIT_FLOOR: u32 = 100;
const MESSAGE_LIMIT_CEILING: u32 = 1_000;
/// The lowest `dial_count` that members can decide on. With less, the network could fall apart.
const DIAL_COUNT_FLOOR: u32 = 3;
/// The highest `record_bytes` under rules 1. Three members of weight 3 could then fill a third of
/// the blocks of a usual round.
pub(crate) const RECORD_QUOTA_CEILING: u32 = 1024 * 1024;

/// The highest `record_bytes` under rules 2.
pub(crate) const RULES_2_RECORD_BYTES_MAX: u32 = 64 * 1024 * 1024;

/// Names one field of [`Parameters`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parameter {
    MessagesMax,
    ActivityRounds,
    VotingRounds,
    TestsPerSlot,
    DialCount,
    RecordBytes,
}

/// A parameter, by its number, and its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Setting {
    pub parameter: u16,
    pub value: u64,
}

impl Setting {
    /// The names of the parameters of rules 2, with their numbers.
    pub const OF_RULES_2: [(&'static str, u16); 3] =
        [("beat_rounds", BEAT_ROUNDS), ("pace_ms", PACE_MS), ("private", PRIVATE)];

    /// The name of its parameter, if this version knows it.
    pub fn name(&self) -> Option<&'static str> {
        if let Some(parameter) = Parameter::of(self.parameter) {
            return Some(parameter.name());
        }

        let of_switch =
            [("switch", SWITCH_PARAMETER_ID), ("switch_height", SWITCH_HEIGHT_PARAMETER_ID)];
        let mut names = Setting::OF_RULES_2.into_iter().chain(of_switch);
        names.find(|(_, number)| *number == self.parameter).map(|(name, _)| name)
    }
}

impl Parameter {
    /// All parameters in the order of their numbers. A number never changes its meaning.
    pub const ALL: [Parameter; 6] = [
        Parameter::MessagesMax,
        Parameter::ActivityRounds,
        Parameter::VotingRounds,
        Parameter::TestsPerSlot,
        Parameter::DialCount,
        Parameter::RecordBytes,
    ];

    /// The parameter with this number.
    pub fn of(number: u16) -> Option<Parameter> {
        Parameter::ALL.get(usize::from(number)).copied()
    }

    /// The parameter with this name.
    pub fn named(name: &str) -> Option<Parameter> {
        Parameter::ALL.into_iter().find(|parameter| parameter.name() == name)
    }

    /// The number that identifies this parameter in ballots and in the sealed state.
    pub fn number(self) -> u16 {
        self as u16
    }

    /// The name of this parameter in network files and in output.
    pub fn name(self) -> &'static str {
        match self {
            Parameter::MessagesMax => "messages_max",
            Parameter::ActivityRounds => "activity_rounds",
            Parameter::VotingRounds => "voting_rounds",
            Parameter::TestsPerSlot => "tests_per_slot",
            Parameter::DialCount => "dial_count",
            Parameter::RecordBytes => "record_bytes",
        }
    }

    /// The values that members can decide on for this parameter, given the network's `present`
    /// parameters and its number of members.
    pub fn range(
        self,
        present: &Parameters,
        constants: &Constants,
        members: usize,
    ) -> RangeInclusive<u64> {
        let range = match self {
            Parameter::MessagesMax => {
                // A single block must have room for the heartbeat and the ballot of every member.
                // Then members can still decide when only one block in a round is forged.
                let needed = u32::try_from(2 * members).unwrap_or(u32::MAX);
                let floor = needed.clamp(MESSAGE_LIMIT_FLOOR, MESSAGE_LIMIT_CEILING);
                let lowest = floor.max(constants.messages_min).max(constants.senders_min);
                lowest..=MESSAGE_LIMIT_CEILING
            }
            Parameter::ActivityRounds => 1..=present.voting_rounds,
            Parameter::VotingRounds => present.activity_rounds..=10_000,
            Parameter::TestsPerSlot => 0..=100,
            Parameter::DialCount => DIAL_COUNT_FLOOR.max(constants.forge_peers_min)..=64,
            Parameter::RecordBytes => 0..=RECORD_QUOTA_CEILING,
        };
        u64::from(*range.start())..=u64::from(*range.end())
    }
}

impl Parameters {
    /// The value of a parameter.
    pub fn value(&self, parameter: Parameter) -> u32 {
        match parameter {
            Parameter::MessagesMax => self.messages_max,
            Parameter::ActivityRounds => self.activity_rounds,
            Parameter::VotingRounds => self.voting_rounds,
            Parameter::TestsPerSlot => self.tests_per_slot,
            Parameter::DialCount => self.dial_count,
            Parameter::RecordBytes => self.record_bytes,
        }
    }

    /// Sets the value of a parameter, without checking its bounds.
    pub fn set(&mut self, parameter: Parameter, value: u32) {
        match parameter {
            Parameter::MessagesMax => self.messages_max = value,
            Parameter::ActivityRounds => self.activity_rounds = value,
            Parameter::VotingRounds => self.voting_rounds = value,
            Parameter::TestsPerSlot => self.tests_per_slot = value,
            Parameter::DialCount => self.dial_count = value,
            Parameter::RecordBytes => self.record_bytes = value,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Network;
    use super::*;

    #[test]
    fn whatever_can_be_decided_could_stand_in_a_network_file() {
        for mut network in [Network::main(), Network::test()] {
            let present = network.parameters;
            for parameter in Parameter::ALL {
                assert_eq!(Parameter::of(parameter.number()), Some(parameter));
                assert_eq!(Parameter::named(parameter.name()), Some(parameter));
                for members in [1, 100, 4096] {
                    let range = parameter.range(&present, &network.constants, members);
                    for value in [range.start(), range.end()] {
                        network.parameters = present;
                        let value = u32::try_from(*value).expect("all are small");
                        network.parameters.set(parameter, value);
                        assert_eq!(network.parameters.value(parameter), value);
                        let parsed = Network::parse(&network.to_toml());
                        assert!(parsed.is_ok(), "{} = {value}: {parsed:?}", parameter.name());
                    }
                }
            }
        }
    }
}
