//! Fetching blocks from peers, and serving theirs. It owns our requests for headers and bodies, and
//! the queue of work that peers have given us.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `blocks`, `finality`.

pub(crate) mod fresh;
pub(crate) mod parts;
mod queries;
pub(crate) mod serve;
pub mod sync;

pub use serve::queue::WAITING_FRAMES_BYTES;
