//! The connections to other nodes. It owns TCP, the encrypted handshake, frames, the limits on all
//! of them, and discovery through the router and the local network.
//!
//! May import: `settings`, `host`, `telemetry`.

pub(super) mod byte_count;
pub mod connection;
pub mod connection_limits;
pub mod discovery;
pub mod frame;
pub mod handshake_queue;
pub mod noise;
pub mod read_rate_limit;
mod send_queue;
pub mod tcp;
pub mod token_bucket;
