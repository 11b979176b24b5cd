//! Sends messages to owners. Each takes the same way: `queue` decides when, `sender` checks the
//! address, and `delivery` or the owner's own program hands it to a server.
//!
//! May import: `prober`.

pub(crate) mod delivery;
pub(crate) mod message;
pub(super) mod outbox;
pub(super) mod queue;
pub(crate) mod sender;
pub(super) mod uplink;
