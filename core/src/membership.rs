//! Membership by vote. It owns our operator's votes on decisions, requests to join, cold keys, and
//! who runs which version. What these do to the registry is in `rules`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod admission;
pub mod ballot;
pub(crate) mod cold_keys;
pub mod join_requests;
pub mod past;
pub(crate) mod upgrade;
pub(crate) mod versions;
