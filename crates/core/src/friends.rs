//! What only a network of friends has: requests to join, a newcomer's admission, and cold keys.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod admission;
pub(crate) mod cold_keys;
pub mod join_requests;
