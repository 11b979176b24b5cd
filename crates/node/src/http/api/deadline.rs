//! When a connection of the API is closed, whether or not it has been answered.

use std::cell::Cell;
use std::time::Duration;

use hypernode_core::types::clock::Monotonic;
use smol::Timer;

use super::node_handle::NodeHandle;

/// How long a connection may stay open, unless its handler has a reason to wait.
pub const CONNECTION_TIMEOUT_MS: u64 = 10_000;

/// A deadline that can be moved while a task waits for it.
pub(super) struct Deadline {
    at: Cell<Monotonic>,
    /// How often the task looks whether it has moved. Invariant: it is never set closer than this.
    check_interval_ms: Cell<u64>,
}

impl Deadline {
    pub(super) fn new(now: Monotonic) -> Deadline {
        Deadline {
            at: Cell::new(now.plus(CONNECTION_TIMEOUT_MS)),
            check_interval_ms: Cell::new(CONNECTION_TIMEOUT_MS),
        }
    }

    pub(super) fn set(&self, at: Monotonic) {
        self.at.set(at);
    }

    /// Sets the deadline `ms` ahead, where it will never again be set closer than that. An idle node
    /// then wakes less often for it.
    pub(super) fn relax(&self, now: Monotonic, ms: u64) {
        self.check_interval_ms.set(ms);
        self.at.set(now.plus(ms));
    }

    pub(super) async fn expired(&self, handle: &NodeHandle) {
        loop {
            let left_ms = self.at.get().since(handle.now().mono);
            if left_ms == 0 {
                return;
            }
            let pause_ms = left_ms.min(self.check_interval_ms.get());
            Timer::after(Duration::from_millis(pause_ms)).await;
        }
    }
}
