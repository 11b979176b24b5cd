//! A node's resource limits. The module `memory` chooses them for the machine and sums them up.

use hypernode_core::contract::limits::Limits;

/// The limits on a node's memory and connections, for one class of machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// The limits that the core enforces.
    pub limits: Limits,
    /// The most outbound connections. The core needs fewer: this round's dial list, the previous
    /// one, and the other jurors.
    pub dialled: u32,
    /// The most bytes in the send queues of all peers together.
    pub sending_bytes: usize,
    /// The initial size of the database's memory map. Growing the map reopens the database.
    pub map_bytes: u64,
}
