//! How many bytes the connections to other nodes have carried after their handshakes.

use std::cell::Cell;

thread_local! {
    // A node runs on one thread, so these counters are per node.
    static RECEIVED: Cell<u64> = const { Cell::new(0) };
    static SENT: Cell<u64> = const { Cell::new(0) };
}

/// Adds `bytes` to the total received.
pub(crate) fn count_received(bytes: usize) {
    RECEIVED.set(RECEIVED.get() + bytes as u64);
}

/// Adds `bytes` to the total sent.
pub(crate) fn count_sent(bytes: usize) {
    SENT.set(SENT.get() + bytes as u64);
}

/// Bytes received and sent since the start.
pub(crate) fn total_received_and_sent() -> (u64, u64) {
    (RECEIVED.get(), SENT.get())
}
