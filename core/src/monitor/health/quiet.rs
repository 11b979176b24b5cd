//! Health on a quiet network. Rounds in which an idle network is silent by right do not count for the age of blocks and seals.

use super::{Health, Reason};
use crate::contract::status::Status;
use crate::rules::beats::Beats;
use crate::types::clock::{Round, Slot};

/// After so many rounds a voter should have voted.
const FIRST_VOTE_ROUNDS: u64 = 4;

/// Rounds since the newest seal. Nothing before the network's origin.
pub fn seal_age(status: &Status) -> Option<u64> {
    let age = status.round.and(status.seal.age_rounds)?;
    let age = age.saturating_sub(silent_after(status, status.seal.round));
    // With a pace a round is sealed after its end (§19), so that seal is not late in the first slot of the next.
    let has_pace = status.rules.as_ref().is_some_and(|it| it.pace_ms.is_some());
    let is_on_its_way = has_pace && age == 2 && status.slot == Some(Slot(0));
    Some(age - u64::from(is_on_its_way))
}

/// While the network has nothing to do: the milliseconds from the start of this slot to the next beat.
pub fn idle_ms(status: &Status) -> Option<u64> {
    let beats = status.beats.filter(|beats| beats.waiting_since.is_none())?;
    let (round, slot) = status.round.zip(status.slot)?;
    let rounds = Beats::every(beats.beat_rounds).from(round).0 - round.0;
    // A node that is alone, has missed a beat, or lacks blocks does not know what the network does.
    let is_connected = status.peers.masternodes > 0 || status.peers.to_dial == 0;
    let is_up_to_date = is_connected && !status.sync.behind && seal_age(status)? <= 1;
    let passed_ms = u64::from(slot.0) * status.slot_ms;
    (rounds > 0 && is_up_to_date)
        .then(|| rounds.saturating_mul(status.round_ms).saturating_sub(passed_ms))
}

/// Rounds since our newest block. Nothing before the first block.
pub fn tip_age(status: &Status) -> Option<u64> {
    let last = status.tip.round?;
    Some(status.round?.0.saturating_sub(last.0).saturating_sub(silent_after(status, last)))
}

/// The rounds after this one until the next beat, or until there was something to seal.
fn silent_after(status: &Status, last: Round) -> u64 {
    let Some(beats) = status.beats else { return 0 };
    let beat = Beats::every(beats.beat_rounds).from(last.next());
    beats.waiting_since.map_or(beat, |since| since.min(beat)).0.saturating_sub(last.next().0)
}

/// Between beats no seal is late, so only the members that are away show that none could come. That is a guess, so it must not advise
/// `members gone`, which can split the network. A seal that is really late does.
pub fn voters_away(status: &Status) -> Option<Reason> {
    let text = "no write could be sealed: a third of the voters or more is away or cannot be reached; `hypernode members` \
                says who. Tell their operators";
    status.beats?.lacks_voters.then(|| Reason::new("votes_missing", Health::Degraded, text))
}

/// A voter shows with a vote that it works. Otherwise an update that cannot vote would pass its trial between two beats.
pub fn first_vote(status: &Status) -> Option<Reason> {
    status.beats.filter(|beats| beats.awaits_vote && status.sign_state.proven)?;
    Some(match status.uptime_ms / status.round_ms.max(1) {
        0..=FIRST_VOTE_ROUNDS => {
            let text =
                "this node has not voted on a seal since its start; it does within two rounds";
            Reason::new("first_vote", Health::Starting, text)
        }
        _ => {
            let text = "this node has not voted on a seal since its start: look at the other reasons, and at its log";
            Reason::new("first_vote", Health::Degraded, text)
        }
    })
}
