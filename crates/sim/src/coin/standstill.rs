//! Checks what nodes report while seals have stopped. A node that has peers must give only one
//! cause, the cause must be true, and the node must not blame its own board.

use hypernode_core::contract::note::MissReason;

use super::commands::running_hosts;
use crate::world::World;

/// Without a seal, the chain grows by the blocks of so many rounds (`docs/protocol.md` §8).
const UNSEALED_ROUNDS_MAX: u64 = 3;
/// The reasons that explain why seals have stopped.
const CAUSES: [&str; 4] = ["halted", "no_blocks", "no_seal", "votes_missing"];
/// The reasons that tell an owner to check or restart the board.
const SELF_BLAME: [&str; 3] = ["few_peers", "sync_stuck", "tips_differ"];

/// Checks the status of each running host.
pub(super) fn check_words(world: &mut World) {
    for host in Vec::from_iter(running_hosts(world)) {
        if let Some(fault) = find_fault(world, host) {
            world.checks.blame(world.now, host, fault);
        }
    }
}

fn find_fault(world: &World, host: usize) -> Option<String> {
    let status = world.status(host)?;
    let reasons = world.verdict(host)?.reasons;
    if status.peers.masternodes == 0 {
        return None;
    }

    let causes = Vec::from_iter(reasons.iter().filter(|reason| CAUSES.contains(&&*reason.code)));
    let cause = causes.first()?;
    if causes.len() > 1 {
        return Some(format!("gives two reasons for a standstill: {causes:?}"));
    }
    if let Some(blame) = reasons.iter().find(|reason| SELF_BLAME.contains(&&*reason.code)) {
        return Some(format!("blames itself for a standstill: {}", blame.text));
    }

    let sealed_height = status.seal.quick.map_or(status.seal.height, |quick| quick.height);
    let unsealed = status.tip.point.height.0.saturating_sub(sealed_height.0);
    let slots = u64::from(world.participants.network.clock.slots);
    if unsealed < UNSEALED_ROUNDS_MAX * slots || status.sync.behind {
        return None;
    }
    if cause.text.contains("blocks go on") {
        return Some(format!("has as many unsealed blocks as it may, and says: {}", cause.text));
    }

    let last_block = status.tip.round.zip(status.tip.slot);
    let mut later_turns =
        status.duties.recent.iter().filter(|duty| Some((duty.round, duty.slot)) > last_block);
    let missed = later_turns.find(|duty| duty.missed == Some(MissReason::Behind))?;
    Some(format!("blames its turn in round {} on blocks that nobody may forge", missed.round))
}
