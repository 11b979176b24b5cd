//! Questions about a status that several checks ask.

use crate::contract::status::Status;

/// For this long after its start, a node is reported as *starting* instead of *degraded*, since it
/// may not have reached anybody yet.
pub(super) const STARTUP_GRACE_MS: u64 = 30_000;

impl Status {
    pub(super) fn has_just_started(&self) -> bool {
        self.uptime_ms < STARTUP_GRACE_MS
    }

    /// Whether the node is fetching blocks that others have. The newest block does not count for
    /// the first slot, while it is on its way.
    pub(super) fn is_fetching(&self) -> bool {
        let sync = &self.sync;
        let next_height = self.tip.point.height.0 + 1;
        let lacks_several = sync.target.is_some_and(|target| target > next_height);
        sync.behind && (lacks_several || sync.still_ms >= self.slot_ms)
    }

    /// Picks the advice that fits the network. On a public one, the other operators are strangers
    /// whom the owner cannot reach.
    pub(super) fn by_network(&self, friends: &'static str, public: &'static str) -> &'static str {
        if self.ledger.is_some() { public } else { friends }
    }
}
