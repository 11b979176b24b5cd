//! What a status tells of rules 2.

use serde::{Deserialize, Serialize};

use super::SealStatus;
use crate::types::clock::Height;
use crate::types::clock::{Round, Timestamp};

/// The beats of a network with rules 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeatStatus {
    /// An idle network forges in one of so many rounds.
    pub beat_rounds: u64,
    /// The round of the oldest block or message that waits for a seal; null if none does.
    pub waiting_since: Option<Round>,
    /// Whether this node is a voter, and has signed no vote since its start.
    pub awaits_vote: bool,
    /// Whether so many voters are away that a write could not be sealed.
    pub lacks_voters: bool,
}

/// Which rules hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesStatus {
    /// 1 or 2.
    pub version: u8,
    /// The shortest time between two blocks of a slot; null unless records are sealed at once.
    pub pace_ms: Option<u64>,
    /// Whether this node serves what members write only to members.
    pub private: bool,
    /// Null under rules 2.
    pub upgrade: Option<UpgradeStatus>,
}

/// How far a network is on its way to rules 2.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// Members that are not known to run a version with rules 2: their names or addresses, at most 16.
    pub waits_for: Vec<String>,
    pub waits_for_count: u32,
    /// Whether nearly all have run one for a day, and our operator has said neither yes nor no.
    pub offered: bool,
    /// Whether this node votes for the switch.
    pub voted: bool,
}

/// The newest quick seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuickSealStatus {
    pub index: u64,
    /// Up to here all blocks are final.
    pub height: Height,
    /// The time that its voters vouch for; null if they vouch for none.
    pub time: Option<Timestamp>,
}

/// Why a fresh read has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FreshReadFailure {
    /// Enough voters are connected, but too few have answered in time.
    NoAnswer,
    /// Connections with voters have just ended, or are still being made.
    Connecting,
    /// So many voters are away that nothing could be sealed either.
    VotersAway,
    /// The voters run, but this node is not connected with enough of them: the network is large, or some run an older version
    /// behind closed ports. Only in this case does it help to write a record and wait for its seal.
    NotConnected,
}

impl SealStatus {
    /// The index of the newest seal, be it a round seal or a quick one.
    pub fn newest_index(&self) -> u64 {
        self.quick.map_or(self.index, |quick| quick.index)
    }

    /// The height up to which blocks are final.
    pub fn final_height(&self) -> Height {
        self.quick.map_or(self.height, |quick| quick.height)
    }
}

impl UpgradeStatus {
    /// Those who are waited for, as a list in a sentence.
    pub fn waited_for(&self) -> String {
        match (self.waits_for_count as usize).saturating_sub(self.waits_for.len()) {
            0 => self.waits_for.join(", "),
            more => format!("{} and {more} more", self.waits_for.join(", ")),
        }
    }
}
