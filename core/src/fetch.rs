//! Catching up, and helping others to. It owns our requests for headers and bodies, and the queue
//! of those that peers have sent us.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `blocks`.

pub(crate) mod fresh;
pub(crate) mod parts;
pub(crate) mod serve;
pub mod sync;
