//! How much a node may hold. `memory` chooses it by the machine, and adds it up.

use hypernode_core::contract::limits::Limits;

/// What a node of a class may hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Those of the core.
    pub limits: Limits,
    /// Connections that we dialled. The core asks for fewer: its dial list, that of the round before, and other jurors.
    pub dialled: u32,
    /// Bytes that may wait for all peers together.
    pub sending_bytes: usize,
    /// Size of the database's map to begin with: each time it grows, the database is opened again.
    pub map_bytes: u64,
}
