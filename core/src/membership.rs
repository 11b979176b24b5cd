//! Who is a member. It owns what the node has read in the PoW ledger, our operator's votes on
//! decisions, and requests to join. What these do to the registry is in `rules`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod ballot;
pub mod join_requests;
pub mod leavers;
pub mod ledger;
pub mod past;
