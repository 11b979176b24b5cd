//! Reasons that have to do with the room on the disk, and with the part of the past that is here.

use super::{Health, Reason};
use crate::contract::status::{DiskLimit, Fetching, JumpState, KeptStatus, Status};
use crate::types::clock::{DAY_MS, words};

/// The owner is told so long before the room is used up.
const NOTICE_MS: u64 = 30 * DAY_MS;

/// All of them.
pub fn reasons(status: &Status) -> Vec<Reason> {
    let Some(kept) = &status.kept else { return Vec::new() };
    let hint = |code: &str, text: String| Reason::new(code, Health::Healthy, text);
    let records = kept.fetching_records.map(|Fetching { have, all }| {
        let text = format!(
            "older records are being fetched: {have} of {all} are here; `read` works when all are"
        );
        hint("fetching_records", text)
    });
    let blocks = kept.fetching_blocks.map(|Fetching { have, all }| {
        let percent = have * 100 / all.max(1);
        let text = format!(
            "{percent} % of the old blocks are here; the others are fetched whenever a peer that has kept them is connected"
        );
        hint("fetching_blocks", text)
    });
    let waits = kept.pruning_waits_for.as_ref().map(|member| {
        let text = format!("pruning waits until {member} is updated, whose program needs the old blocks; it goes on if room gets short");
        hint("pruning_waits", text)
    });
    [jump(kept), fills(status, kept), records, blocks, waits].into_iter().flatten().collect()
}

/// Anybody can make us ask, so only what seals have proven makes the node unwell.
fn jump(kept: &KeptStatus) -> Option<Reason> {
    match kept.jump? {
        JumpState::Asking => None,
        JumpState::Unconnected => Some(Reason::new(
            "jump_unconnected",
            Health::Healthy,
            "a peer is far ahead, but its seals do not follow from ours; if this node stays behind, get the present network file from a member",
        )),
        JumpState::Disputed => Some(Reason::new(
            "jump_disputed",
            Health::Degraded,
            "peers prove seals that do not follow from each other, so the node does not start at the newest one; ask a member that you trust \
             for a network file that lists a recent seal",
        )),
    }
}

fn fills(status: &Status, kept: &KeptStatus) -> Option<Reason> {
    let disk = status.disk?;
    let left = disk.full_at.map(|at| at.since(status.time)).filter(|ms| *ms <= NOTICE_MS)?;
    let (what, remedy) = match disk.limit {
        DiskLimit::Disk => ("the disk", "make room, or move the database to a larger disk"),
        DiskLimit::Map => {
            ("the largest database that a 32-bit system can have", "move to a 64-bit system")
        }
    };
    let setting = match kept.keep_ms {
        None if !disk.will_prune => "set keep = \"auto\"",
        Some(_) | None => "set a shorter `keep`, which frees only blocks without records",
    };
    let rate = disk.growth_bytes_per_day?.div_ceil(1 << 20);
    let text =
        format!("at {rate} MiB a day, {what} is full in {}; {remedy}, or {setting}", words(left));
    Some(Reason::new("disk_fills", Health::Healthy, text))
}
