//! Whether a masternode signs nothing for longer than a moment. `signing.rs` says why.

use crate::contract::note::ClockDistrust;
use crate::contract::status::Status;

/// Whether a masternode signs nothing, and will not do so in time for this round's share either.
pub(super) fn is_held_back(status: &Status) -> bool {
    let is_pause = matches!(
        status.clock.distrust,
        None | Some(ClockDistrust::Stepped | ClockDistrust::BeforeOrigin)
    );
    let has_other_cause =
        status.halt.is_some() || !status.sign_state.proven || is_software_outdated(status);
    status.masternode && (has_other_cause || !is_pause)
}

/// Whether the present round has a parameter that this version does not know.
pub(super) fn is_software_outdated(status: &Status) -> bool {
    let since = status.update.and_then(|update| update.since);
    since.is_some_and(|since| since <= status.time)
}
