//! How members watch over each other's homes: who is online, who alerts an owner whose node is
//! offline, the record of outages, and whether the power or the line was at fault.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod alert_limits;
pub mod delegation;
pub mod line;
pub mod outages;
pub mod presence;
pub mod watchers;
