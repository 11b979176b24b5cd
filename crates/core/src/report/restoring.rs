//! The health of a node that takes the place of an earlier board.

use super::facts::Facts;
use super::health::{Health, Reason};
use crate::contract::event::RestoreStage;
use crate::contract::status::Standing;
use crate::types::sign::UnprovenReason;

/// A restore that waits for somebody for longer than this needs its owner.
const PATIENCE_MS: u64 = 30 * 60_000;
/// On a coin's network the monitors can be added only after the listening, which ends in this round.
const MONITORS_PATIENCE_ROUNDS: u64 = 4;

const VOTE_NEEDED: &str = "nothing is sealed, and the network may need this node's vote. But the node \
    has lost the record of its votes, and waits for a new seal. Make sure that no other board has \
    this key, and that the coin's own site shows no newer seal. Then press \"Let it vote again\" on \
    its page, or run `sudo hypernode sign-state confirm`";

/// Whether a restored key does not sign yet, and nothing else is wrong with it.
pub(super) fn is_key_waiting(Facts { status, board, restore, .. }: &Facts) -> bool {
    let has_other_trouble = status.standing == Some(Standing::Former)
        || status.sign_state.reason.is_some_and(|reason| reason != UnprovenReason::Missing);
    // If that takes long, the usual reasons say better what is wrong.
    let awaits_votes =
        board.is_named_by_cold_key && !status.masternode && status.uptime_ms <= PATIENCE_MS;
    !has_other_trouble && (restore.is_some() || awaits_votes)
}

/// Says what a restore still waits for.
pub(super) fn check(facts: &Facts) -> Option<Reason> {
    let status = &facts.status;
    let is_waiting = is_key_waiting(facts);
    let stage = if is_waiting { facts.restore } else { None };

    // A step may be stuck if nothing ensures that it ends by itself.
    let (text, may_be_stuck) = match stage {
        // The cold key has named this key, and the members have yet to vote for it.
        None if is_waiting => {
            ("the other boards let it in by themselves, which takes a few minutes", false)
        }
        // The key no longer waits for the restore, so only the monitors can be left to do.
        None if facts.board.monitors_to_restore == 0 || !status.masternode => return None,
        None => (
            "your monitors are not watched yet. This board adds them as soon as it can write",
            true,
        ),
        Some(RestoreStage::Searching) => (
            "no other member has answered yet, so nothing is signed, and your monitors may not run",
            true,
        ),
        Some(RestoreStage::Fetching) => ("it fetches what has happened since the backup", false),
        Some(RestoreStage::VoteNeeded) => return Some(Reason::new("vote_needed", VOTE_NEEDED)),
        Some(RestoreStage::MembersMissing | RestoreStage::SealLost) if status.ledger.is_some() => {
            ("it signs nothing until a new round is sealed", false)
        }
        Some(RestoreStage::SealLost) => {
            ("it signs nothing until a member answers that has the seals of its backup", true)
        }
        Some(RestoreStage::MembersMissing) => (
            "it signs nothing until all members have answered; its page and `hypernode sign-state confirm` say who is missing",
            true,
        ),
        Some(RestoreStage::Unconfirmed) => (
            "it signs nothing until you confirm that all members have answered, on its page or with `hypernode sign-state confirm`",
            true,
        ),
        Some(_) => ("it makes sure that no other board has its key. This ends by itself", false),
    };

    let is_coin_network = facts.calendar.is_some();
    let patience_ms = if is_coin_network && !is_waiting {
        PATIENCE_MS.max(MONITORS_PATIENCE_ROUNDS * status.round_ms)
    } else {
        PATIENCE_MS
    };
    let is_stuck = may_be_stuck && status.uptime_ms > patience_ms;
    let health = if is_stuck { Health::Degraded } else { Health::Starting };
    Some(Reason::new("restoring", text).with_health(health))
}
