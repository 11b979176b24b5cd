//! How old the newest seal and the newest block are. Rounds in which the network was idle do not count.

use crate::contract::status::Status;
use crate::rules::beats::Beats;
use crate::types::clock::{Round, Slot};

/// A seal comes at the end of its round, so the newest one is at most one round old. From this age
/// on, in rounds, a whole round or more should have been sealed and was not.
pub(super) const SEAL_OVERDUE_ROUNDS: u64 = 3;

/// Rounds since the newest seal, not counting idle ones. `None` before the network's origin.
pub fn seal_age(status: &Status) -> Option<u64> {
    // Before the origin there is no round.
    status.round?;
    let age = status.seal.age_rounds?.saturating_sub(idle_rounds_after(status, status.seal.round));
    // With a pace a round is sealed after its end (§3), so that seal is not late in the first slot
    // of the next.
    let has_pace = status.rules.as_ref().is_some_and(|rules| rules.pace_ms.is_some());
    let is_on_its_way = has_pace && age == 2 && status.slot == Some(Slot(0));
    Some(age - u64::from(is_on_its_way))
}

/// Whether the node has the network's newest blocks, as far as it can know, and no seal is overdue.
pub fn is_following(status: &Status) -> bool {
    let is_connected = status.peers.masternodes > 0 || status.peers.to_dial == 0;
    let has_seals = seal_age(status).is_some_and(|age| age < SEAL_OVERDUE_ROUNDS);
    is_connected && !status.sync.behind && has_seals
}

/// While the network has nothing to do: the milliseconds from the start of this slot to the next
/// beat.
pub fn idle_ms_until_next_beat(status: &Status) -> Option<u64> {
    let beats = status.beats.filter(|beats| beats.waiting_since.is_none())?;
    let (round, slot) = status.round.zip(status.slot)?;
    let rounds_to_beat = Beats::every(beats.beat_rounds).from(round).0 - round.0;
    // A node that is alone, has missed a beat, or lacks blocks does not know what the network does.
    let is_up_to_date = is_following(status) && seal_age(status)? <= 1;
    if rounds_to_beat == 0 || !is_up_to_date {
        return None;
    }
    let passed_ms = u64::from(slot.0) * status.slot_ms;
    Some(rounds_to_beat.saturating_mul(status.round_ms).saturating_sub(passed_ms))
}

/// Rounds since our newest block, not counting idle ones. `None` before the first block.
pub(super) fn tip_age_rounds(status: &Status) -> Option<u64> {
    let last = status.tip.round?;
    let age = status.round?.0.saturating_sub(last.0);
    Some(age.saturating_sub(idle_rounds_after(status, last)))
}

/// How many rounds after `last` needed no block: those until the next beat, or until there was
/// something to seal.
fn idle_rounds_after(status: &Status, last: Round) -> u64 {
    let Some(beats) = status.beats else { return 0 };
    let beat = Beats::every(beats.beat_rounds).from(last.next());
    let idle_until = beats.waiting_since.map_or(beat, |since| since.min(beat));
    idle_until.0.saturating_sub(last.next().0)
}
