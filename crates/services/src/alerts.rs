//! Sends messages to owners. Every message takes these steps: `copies` makes a copy for each
//! contact, `queue` and `quota` decide when it goes, `courier` gives it a thread, `sender` checks
//! the address, and `delivery` or the owner's own program hands it to a server.
//!
//! May import: no other service.

pub(super) mod copies;
pub(super) mod courier;
pub mod delivery;
pub mod message;
pub(super) mod outbox;
pub mod queue;
pub(super) mod quota;
pub mod sender;
pub(super) mod uplink;
pub(super) mod wording;
