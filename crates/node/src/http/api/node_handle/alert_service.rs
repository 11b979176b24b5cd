//! Whether the owner runs a `hypernode watch` that sends alerts. If not, the node starts its own.

use std::cell::Cell;

use hypernode_core::types::clock::Monotonic;
use hypernode_http::signal::WakeSignal;

/// How long the owner's service, which polls every five seconds, may take to find a new node.
const FIRST_POLL_MS: u64 = 7_000;
/// The owner's service counts as gone after this time without a poll.
const GONE_AFTER_MS: u64 = 12_000;

/// What the node knows of the owner's alert service.
pub struct AlertServiceLink {
    /// Until when we count on the owner's service.
    present_until: Cell<Monotonic>,
    is_demanded: Cell<bool>,
    /// Raised when an application's demand changes.
    pub changed: WakeSignal,
}

impl AlertServiceLink {
    pub(super) fn new(now: Monotonic) -> AlertServiceLink {
        AlertServiceLink {
            present_until: Cell::new(now.plus(FIRST_POLL_MS)),
            is_demanded: Cell::new(false),
            changed: WakeSignal::default(),
        }
    }

    /// Notes that the owner's service has polled, or listens until this time.
    pub(crate) fn on_poll(&self, now: Monotonic) {
        self.present_until.set(self.gone_at().max(now.plus(GONE_AFTER_MS)));
    }

    /// When the owner's service counts as gone, unless it polls again.
    pub(crate) fn gone_at(&self) -> Monotonic {
        self.present_until.get()
    }

    /// An application says whether it has work for such a service, and has found none.
    pub fn demand(&self, is_demanded: bool) {
        if is_demanded != self.is_demanded.get() {
            self.is_demanded.set(is_demanded);
            self.changed.raise();
        }
    }

    /// Whether the node must run a service of its own. `has_alerts` says that it may have to write
    /// to an owner.
    pub(crate) fn needs_fallback(&self, now: Monotonic, has_alerts: bool) -> bool {
        self.is_demanded.get() || (has_alerts && now >= self.gone_at())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fallback_runs_for_alerts_only_while_the_owners_service_is_gone() {
        let link = AlertServiceLink::new(Monotonic(0));
        assert!(!link.needs_fallback(Monotonic(FIRST_POLL_MS - 1), true));
        assert!(link.needs_fallback(Monotonic(FIRST_POLL_MS), true));
        assert!(!link.needs_fallback(Monotonic(FIRST_POLL_MS), false));

        link.on_poll(Monotonic(20_000));
        assert!(!link.needs_fallback(Monotonic(20_000 + GONE_AFTER_MS - 1), true));
        assert!(link.needs_fallback(Monotonic(20_000 + GONE_AFTER_MS), true));
    }

    #[test]
    fn fallback_runs_at_once_when_an_application_demands_it() {
        let link = AlertServiceLink::new(Monotonic(0));
        link.demand(true);
        assert!(link.needs_fallback(Monotonic(0), false));
    }
}
