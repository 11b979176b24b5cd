//! What `status` and `check` say of the size of the database, and of the blocks that it holds.

use hypernode_core::contract::status::{DiskLimit, DiskStatus, JumpState, KeptStatus, Status};
use hypernode_core::types::clock::{DAY_MS, Height, Timestamp};
use hypernode_units::duration::words;
use hypernode_units::number::format_bytes;

/// One sentence on the database's size and one on its blocks. A replay knows no size.
pub(crate) fn describe_storage(status: &Status) -> Vec<String> {
    let mut sentences = Vec::new();
    if let Some(disk) = &status.disk {
        sentences.push(describe_database_size(disk, status.time));
    }
    if let Some(kept) = &status.kept {
        let will_prune = status.disk.map(|disk| disk.will_prune);
        sentences.push(describe_kept_blocks(kept, will_prune));
    }
    sentences
}

fn describe_database_size(disk: &DiskStatus, now: Timestamp) -> String {
    let used = format_bytes(disk.used_bytes);
    let room = format_bytes(disk.room_bytes);
    let bound = match disk.limit {
        DiskLimit::Disk => "on the disk",
        DiskLimit::Map => "in the map",
    };
    let full = match disk.full_at.map(|at| at.since(now)) {
        Some(ms) if ms > 730 * DAY_MS => format!(", full in {} years", ms / (365 * DAY_MS)),
        Some(ms) => format!(", full in {}", words(ms)),
        None => String::new(),
    };
    let growth = match disk.growth_bytes_per_day {
        None => "growth not measured yet".to_owned(),
        Some(0) => "not growing".to_owned(),
        Some(growth) => format!("+{} a day{full}", format_bytes(growth)),
    };
    format!("{used}, {room} left {bound}; {growth}")
}

fn describe_kept_blocks(kept: &KeptStatus, will_prune: Option<bool>) -> String {
    let here = match kept.first_height {
        Height(0 | 1) => "has all blocks".to_owned(),
        first => format!("has all blocks from {first} on, and all with records"),
    };
    let plan = match kept.keep_ms {
        _ if kept.jump == Some(JumpState::Asking) => "asks peers for the newest seal".to_owned(),
        Some(ms) if kept.pruning => format!("is pruning to {}", words(ms)),
        Some(ms) => format!("keeps {}", words(ms)),
        // The disk is not known, as in a replay.
        None if will_prune.is_none() => return here,
        None if will_prune == Some(true) => "prunes when room gets short".to_owned(),
        None => "never prunes".to_owned(),
    };
    format!("{here}; {plan}")
}
