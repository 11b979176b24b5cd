//! Decides which troubles are worth a message on a coin's network. The owner hears only of those
//! that the owner can act on, or will lose something by.
//!
//! There are hundreds of strangers, so somebody always reboots, or has no power. That shows in each
//! node's health for some minutes, but costs nobody else anything: shares are counted by rounds, and
//! a late seal still counts them.

use hypernode_core::contract::note::MissReason;
use hypernode_core::contract::status::Duty;
use hypernode_core::report::holder::{AnswerSource, HolderStatus, Stage};
use hypernode_core::report::reasons::{is_for_maintainers, patience_rounds};
use hypernode_core::types::key::PublicKey;

use crate::alerts::message::Event;

/// A turn earns nothing. But if so many fail in a row, something is wrong with the board or its line.
const FAILED_TURNS_FOR_ALERT: usize = 3;

/// Whether the owner of the node with this key should hear of the trouble with this code.
pub(super) fn concerns_owner(code: &str, holder: &HolderStatus, own: &PublicKey) -> bool {
    // Without readers, each node has a ledger, and nothing tells the maintainers from the others.
    let readers = &holder.registry.readers;
    let is_maintainer = readers.is_empty() || readers.iter().any(|reader| reader.key == *own);
    if is_maintainer {
        return true;
    }

    // Trouble with the readers holds up only those who want to join.
    let is_joining = holder.registration.stage == Stage::Seen;
    match code {
        "ledger_stale" => is_joining || holder.ledger.source == AnswerSource::Ledger,
        "registry_stuck" => is_joining,
        code => !is_for_maintainers(code),
    }
}

/// For how long a condition must last because a neighbour's short outage can cause it.
pub(super) fn patience_ms(event: Event, code: &str, round_seconds: u64) -> u64 {
    let rounds = if event == Event::CutOff {
        // If the fault is ours, the watchers write within minutes.
        1
    } else if matches!(event, Event::Trouble | Event::SealLate) {
        patience_rounds(code)
    } else {
        0
    };
    rounds * round_seconds * 1000
}

/// Whether the node's last turns have all failed although it ran. `turns` has the oldest first.
pub(super) fn keeps_missing_turns(turns: &[Duty]) -> bool {
    let failed = turns
        .iter()
        .rev()
        .take_while(|turn| turn.missed.is_some_and(|why| why != MissReason::NotRunning));
    failed.count() >= FAILED_TURNS_FOR_ALERT
}

#[cfg(test)]
pub(super) mod tests;
