//! Profiles: what a network is made for, which decides the values that it begins with. If its file
//! has no table `[rules]` (the *older form*), the members vote for these values when they upgrade
//! to rules 2 (`docs/protocol/22-switch.md`).

use super::{BEAT_ROUNDS, PACE_MS, PRIVATE, Parameter, Setting};
use crate::types::clock::Clock;

/// Begins the line that names the profile in the older form. It is a comment, since release 0.1.0
/// refuses unknown keys, and checks proofs with this file.
const PROFILE_LINE_PREFIX: &str = "# Rules 2 for:";
/// The time from one beat to the next on an idle network of friends or programs.
const BEAT_INTERVAL_MS: u64 = 30 * 60_000;

/// A set of values for the parameters of rules 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// For nodes in different homes: private, quiet when idle, and at most one block a second.
    Friends,
    /// For machines with SSDs in one room: private, quiet when idle, and blocks as fast as
    /// possible.
    Programs,
    /// For development: records are sealed at once, and every round has blocks to look at.
    Devnet,
    /// For a PoW ledger: public, with blocks in every round, and records final at the round's end.
    Ledger,
}

/// The error for a name that no profile has.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is neither friends nor programs nor ledger")]
pub(super) struct UnknownProfileError(String);

impl Profile {
    /// The name of this profile in files and commands.
    pub fn name(self) -> &'static str {
        match self {
            Profile::Friends => "friends",
            Profile::Programs => "programs",
            Profile::Devnet => "devnet",
            Profile::Ledger => "ledger",
        }
    }

    /// The comment line that selects this profile in a network file.
    pub fn line(self) -> String {
        format!("{PROFILE_LINE_PREFIX} {}\n", self.name())
    }

    /// Finds the profile that the text of a network file names, ignoring case and spaces.
    pub(super) fn from_file_text(text: &str) -> Result<Option<Profile>, UnknownProfileError> {
        let prefix = normalize(PROFILE_LINE_PREFIX);
        for line in text.lines() {
            if let Some(name) = normalize(line).strip_prefix(&prefix) {
                return Profile::from_name(name).map(Some);
            }
        }
        Ok(None)
    }

    pub(super) fn from_name(name: &str) -> Result<Profile, UnknownProfileError> {
        let all = [Profile::Friends, Profile::Programs, Profile::Devnet, Profile::Ledger];
        let found = all.into_iter().find(|profile| profile.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| UnknownProfileError(name.to_owned()))
    }

    /// The `beat_rounds` setting of this profile. Deciding on it turns rules 2 on.
    pub(crate) fn beat_rounds_setting(self, clock: &Clock) -> Setting {
        let value = match self {
            Profile::Friends | Profile::Programs => (BEAT_INTERVAL_MS / clock.round_ms()).max(1),
            Profile::Devnet | Profile::Ledger => 1,
        };
        Setting { parameter: BEAT_ROUNDS, value }
    }

    /// The settings to vote for once rules 2 are in force. `pace_ms` comes last.
    pub(crate) fn settings_to_vote_for(self) -> Vec<Setting> {
        let record_bytes = Parameter::RecordBytes.number();
        let values: &[(u16, u64)] = match self {
            Profile::Friends => &[(PRIVATE, 1), (record_bytes, 1 << 20), (PACE_MS, 1_000)],
            Profile::Programs => &[(PRIVATE, 1), (record_bytes, 64 << 20), (PACE_MS, 1)],
            Profile::Devnet => &[(record_bytes, 64 << 20), (PACE_MS, 100)],
            Profile::Ledger => &[],
        };
        values.iter().map(|&(parameter, value)| Setting { parameter, value }).collect()
    }
}

/// The line in small letters and without white space.
fn normalize(line: &str) -> String {
    line.to_ascii_lowercase().replace(char::is_whitespace, "")
}
