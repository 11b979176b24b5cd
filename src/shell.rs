//! Thin IO around the core: disk, network, clock, people. No decision that a test would miss.

pub mod api;
pub mod client;
pub mod connection;
pub mod connection_limits;
pub mod directory;
pub mod discovery;
pub mod document;
pub mod driver;
pub mod engine;
pub mod file_permissions;
pub mod frame;
pub mod handshake_queue;
pub mod host;
pub mod key_file;
pub mod ledger;
pub mod memory;
pub mod mount;
pub mod noise;
mod path;
pub mod read_rate_limit;
pub mod sign_state_file;
pub mod sign_state_mirror;
pub mod store;
pub mod tcp;
pub mod telemetry;
pub mod text_encoding;
pub mod token_bucket;

// The paths of release 0.1.0, for programs that were written against it. Our own code uses the
// folders.
#[doc(hidden)]
pub use host::{clock, crash, process, service_manager};
#[doc(hidden)]
pub use telemetry::{log_throttle, logging, nonblocking_writer};
