//! What a network is made for, and so which values its members vote for when it goes over to rules 2
//! (`docs/protocol/19-rules-2.md`).

use super::{BEAT_ROUNDS, PACE_MS, PRIVATE, Parameter, Setting};
use crate::types::clock::Clock;

/// Begins the line of a network file that names the profile. It is a comment, since release 0.1.0 refuses unknown keys, and
/// checks proofs with this file.
const LINE: &str = "# Rules 2 for:";
/// From one beat to the next on a quiet network.
const QUIET_MS: u64 = 30 * 60_000;

/// A set of values for the parameters of rules 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// Boards in different homes: quiet, private, and a block a second at most.
    Friends,
    /// Machines in one room, with SSDs: the same, as fast as they can.
    Programs,
    /// Quick seals, and blocks in every round to look at.
    Devnet,
    /// Only the bound and late views. Rewards go by rounds, and anybody may follow the chain.
    Ledger,
}

impl Profile {
    /// Its name in files and commands.
    pub fn name(self) -> &'static str {
        match self {
            Profile::Friends => "friends",
            Profile::Programs => "programs",
            Profile::Devnet => "devnet",
            Profile::Ledger => "ledger",
        }
    }

    /// The line that names it in a network file.
    pub fn line(self) -> String {
        format!("{LINE} {}\n", self.name())
    }

    /// The one that the text of a network file names, in any case and spacing.
    pub(super) fn of_file(text: &str) -> Result<Option<Profile>, String> {
        let plain = |line: &str| line.to_ascii_lowercase().replace(char::is_whitespace, "");
        let start = plain(LINE);
        let name = text.lines().find_map(|line| Some(plain(line).strip_prefix(&start)?.to_owned()));
        let Some(name) = name else { return Ok(None) };
        let all = [Profile::Friends, Profile::Programs, Profile::Devnet, Profile::Ledger];
        let found = all.into_iter().find(|profile| profile.name() == name);
        found.map(Some).ok_or_else(|| format!("{name:?} is neither friends nor programs"))
    }

    /// The setting that switches the rules.
    pub(crate) fn switch(self, clock: &Clock) -> Setting {
        let value = match self {
            Profile::Friends | Profile::Programs => (QUIET_MS / clock.round_ms()).max(1),
            Profile::Devnet | Profile::Ledger => 1,
        };
        Setting { parameter: BEAT_ROUNDS, value }
    }

    /// The settings that follow the switch, the pace last.
    pub(crate) fn settings(self) -> Vec<Setting> {
        let share = Parameter::RecordBytes.number();
        let values: &[(u16, u64)] = match self {
            Profile::Friends => &[(PRIVATE, 1), (share, 1 << 20), (PACE_MS, 1_000)],
            Profile::Programs => &[(PRIVATE, 1), (share, 64 << 20), (PACE_MS, 1)],
            Profile::Devnet => &[(share, 64 << 20), (PACE_MS, 100)],
            Profile::Ledger => &[],
        };
        values.iter().map(|&(parameter, value)| Setting { parameter, value }).collect()
    }
}
