//! Which blocks a node keeps, and how much room it has left.

use serde::{Deserialize, Serialize};

use crate::types::clock::{Height, Timestamp};

/// Which part of the chain is here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptStatus {
    /// From this height and this seal on, all are here. Below, only blocks with records are.
    pub first_height: Height,
    pub first_seal: u64,
    /// For how long blocks are kept at present; null while none are pruned.
    pub keep_ms: Option<u64>,
    /// Whether old blocks are being deleted right now.
    pub pruning: bool,
    /// A member whose program is too old to start at the newest seal. Pruning waits for its update, unless room is short.
    pub pruning_waits_for: Option<String>,
    /// Null unless the node is trying to start at the newest seal.
    pub jump: Option<JumpState>,
    /// Null unless older records are being fetched.
    pub fetching_records: Option<Fetching>,
    /// Null unless an archive node is fetching old blocks and seals. Both are counted.
    pub fetching_blocks: Option<Fetching>,
}

/// How far a jump to the newest seal has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JumpState {
    /// Peers are being asked.
    Asking,
    /// No peer could show seals that lead from ours to a newer one.
    Unconnected,
    /// Peers prove seals that do not follow from each other.
    Disputed,
}

/// So many of all are here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetching {
    pub have: u64,
    pub all: u64,
}

/// The size of the database, and what limits it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskStatus {
    /// What its rows take. The file can be larger: it never shrinks, and its free pages are used again.
    pub used_bytes: u64,
    pub file_bytes: u64,
    /// How much more the database can take, and what sets that bound.
    pub room_bytes: u64,
    pub limit: DiskLimit,
    /// Null until it has been measured.
    pub growth_bytes_per_day: Option<u64>,
    /// When the room is used up at that rate; null if not within a hundred years.
    pub full_at: Option<Timestamp>,
    /// Whether the node will begin to prune by itself before that.
    pub will_prune: bool,
}

/// What is full first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskLimit {
    Disk,
    /// The largest file that a 32-bit program can map.
    Map,
}
