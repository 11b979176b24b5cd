//! What only a coin's network has: registration on the PoW ledger, restarts, and trust lists.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod registry;
pub mod restarts;
pub mod trust_lists;
