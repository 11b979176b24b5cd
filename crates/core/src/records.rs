//! What members write. It owns our records until they are sealed, and the proofs that show a sealed
//! record to somebody without a node.
//!
//! May import: `types`, `rules`, `contract`, `blocks`, `finality`.

pub mod filter;
pub(crate) mod holders;
pub mod index;
pub mod own_records;
pub mod proofs;
pub(crate) mod recovery;
pub(crate) mod stored_bytes;
