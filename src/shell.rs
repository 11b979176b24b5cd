//! Thin IO around the core: disk, network, clock, people. No decision that a test would miss.

pub mod api;
pub mod client;
pub mod connection;
pub mod connection_limits;
pub mod discovery;
pub mod disk;
pub mod document;
pub mod driver;
pub mod engine;
pub mod frame;
pub mod handshake_queue;
pub mod host;
pub mod memory;
pub mod noise;
pub mod read_rate_limit;
pub mod tcp;
pub mod telemetry;
pub mod token_bucket;

// The paths of release 0.1.0, for programs that were written against it. Our own code uses the
// folders.
#[doc(hidden)]
pub use disk::{
    directory, file_permissions, key_file, ledger, mount, sign_state_file, sign_state_mirror,
    store, text_encoding,
};
#[doc(hidden)]
pub use host::{clock, crash, process, service_manager};
#[doc(hidden)]
pub use telemetry::{log_throttle, logging, nonblocking_writer};
