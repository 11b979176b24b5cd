//! How members monitor each other: who is online, who notifies an owner whose node is offline, the
//! record of outages, the tests between members, and the health of this node.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `blocks`, `membership`.

pub mod alert_limits;
pub mod health;
pub mod holder;
pub(crate) mod member_tests;
pub mod outages;
pub mod presence;
pub mod watchers;
