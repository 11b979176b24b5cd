//! How many bytes the connections to other nodes have carried after their handshakes.

use std::cell::Cell;

thread_local! {
    // A node is one thread.
    static RECEIVED: Cell<u64> = const { Cell::new(0) };
    static SENT: Cell<u64> = const { Cell::new(0) };
}

/// Counts bytes that have come, and gives their number back.
pub fn received(bytes: usize) -> usize {
    RECEIVED.set(RECEIVED.get() + bytes as u64);
    bytes
}

/// Counts bytes that have left, and gives their number back.
pub fn sent(bytes: usize) -> usize {
    SENT.set(SENT.get() + bytes as u64);
    bytes
}

/// Bytes received and sent since the start.
pub fn totals() -> (u64, u64) {
    (RECEIVED.get(), SENT.get())
}
