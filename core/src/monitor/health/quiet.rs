//! How old the newest block and the newest seal are. Rounds in which an idle network is silent by right do not count.

use crate::contract::status::Status;
use crate::rules::beats::Beats;
use crate::types::clock::Round;

/// Rounds since the newest seal. Nothing before the network's origin.
pub fn seal_age(status: &Status) -> Option<u64> {
    Some(
        status
            .round
            .and(status.seal.age_rounds)?
            .saturating_sub(silent_after(status, status.seal.round)),
    )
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
