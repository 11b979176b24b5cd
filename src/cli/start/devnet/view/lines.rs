//! The lines of the picture: a node, a slot with or without its block, a seal. None is wider than 80 columns.

use hypernode_core::contract::status::Status;
use hypernode_core::monitor::health::{Health, judge};
use hypernode_core::types::clock::Timestamp;

use super::Snapshot;
use crate::cli::start::devnet::node_processes::ProcessState;
use crate::cli::start::devnet::record::{Record, SeenSeal, SeenSlot};
use crate::cli::text::duration::{precise, words};
use crate::cli::text::number::count;
use crate::cli::text::style::Style;
use crate::shell::engine::RecentBlock;

/// The cells of a node.
pub fn row(
    node: usize,
    state: ProcessState,
    snapshot: &Snapshot<'_>,
    record: &Record,
) -> Vec<String> {
    let name = record.name(node).to_owned();
    let empty = || String::new();
    let Some(status) = record.status(node) else {
        let cells = [empty(), empty(), empty(), empty(), empty(), empty(), state.to_string()];
        return std::iter::once(name).chain(cells).collect();
    };
    let peers = status.peers.dialled + status.peers.accepted;
    let health = judge(status).health;
    let state = match state {
        ProcessState::Running if health > Health::Starting => health.name().to_owned(),
        // A person has started it again.
        ProcessState::Running | ProcessState::Ended(_) => next(status, snapshot.now),
        ProcessState::Stopped => state.to_string(),
    };
    vec![
        name,
        status.tip.point.height.to_string(),
        status.tip.point.hash.0.short(),
        status.seal.index.to_string(),
        status.duties.forged.to_string(),
        status.duties.missed.to_string(),
        peers.to_string(),
        state,
    ]
}

/// When it forges next.
fn next(status: &Status, now: Timestamp) -> String {
    let Some(next) = status.duties.next else { return String::new() };
    let when = match next.starts_at.since(now) {
        0 => "now".to_owned(),
        ms => format!("in {}", wait(ms)),
    };
    let place = match status.round == Some(next.round) {
        true => format!("slot {}", next.slot),
        false => format!("round {}", next.round),
    };
    format!("forges {place} {when}")
}

/// A wait in whole seconds: shorter ones would only flicker.
pub fn wait(ms: u64) -> String {
    words(ms.div_ceil(1000).saturating_mul(1000).max(1000))
}

/// A slot that is over, or has its block.
pub fn slot_line(slot: &SeenSlot<'_>, record: &Record, style: Style) -> String {
    match slot {
        SeenSlot::Block(block) => block_line(block, record),
        SeenSlot::Missed { round, slot, juror, why } => {
            let text = format!("missed  round {round} slot {slot}  {}  {why}", record.name(*juror));
            style.bad(text)
        }
    }
}

/// A block.
pub fn block_line(block: &RecentBlock, record: &Record) -> String {
    let RecentBlock { point, round, slot, .. } = block;
    let (hash, forger) = (point.hash.0.short(), record.forger(block));
    let messages = count(u64::from(block.messages), "message");
    format!("block {} {hash}  round {round} slot {slot}  {forger}  {messages}", point.height)
}

/// A seal.
pub fn seal_line(seal: &SeenSeal) -> String {
    let SeenSeal { index, round, height, delay_ms } = seal;
    format!(
        "seal {index}  round {round}, block {height}, {} after its last slot",
        precise(*delay_ms)
    )
}
