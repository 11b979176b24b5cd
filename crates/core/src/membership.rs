//! Membership by vote, on both kinds of network. It owns our operator's votes on decisions, and who
//! runs which version. What the votes do to the registry is in `rules`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod ballot;
pub mod past;
pub(crate) mod upgrade;
pub(crate) mod versions;
