//! Finds out whether the IP address in the `public` setting is outdated.
//!
//! Owners copy the address from their router, and the provider changes it months later. But a
//! machine may also send from one address and be reached at another, so it is not enough that
//! members see us elsewhere. The setting is dropped only if its port is closed too, or if a
//! member has dialled the other address. If the port is closed at the other address as well, we
//! return to the setting.

use crate::types::clock::Monotonic;

/// While both addresses are closed, each is tried for this long.
const TRIAL_MS: u64 = 10 * 60_000;

/// Chooses between the configured address and the one at which members see us.
#[derive(Default)]
pub(super) struct MoveCheck {
    pub has_moved: bool,
    next_change_at: Option<Monotonic>,
}

impl MoveCheck {
    /// `is_closed` is about the address that is in use now.
    pub(super) fn update(&mut self, now: Monotonic, is_closed: bool, is_seen_elsewhere: bool) {
        let has_choice = self.has_moved || is_seen_elsewhere;
        if is_closed && has_choice && self.next_change_at.is_none_or(|at| now >= at) {
            self.has_moved = !self.has_moved;
            self.next_change_at = Some(now.plus(TRIAL_MS));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_address_is_dropped_only_for_one_that_works() {
        let mut check = MoveCheck::default();
        let mut has_moved = |ms, is_closed, is_seen_elsewhere| {
            check.update(Monotonic(ms), is_closed, is_seen_elsewhere);
            check.has_moved
        };
        assert!(!has_moved(0, false, true) && !has_moved(0, true, false));
        assert!(has_moved(0, true, true) && has_moved(1, true, true));
        assert!(has_moved(TRIAL_MS, false, true));
        assert!(!has_moved(TRIAL_MS, true, true));
    }
}
