//! The released paths, types and functions that our own code has outgrown. Each is a view of what
//! the other folders compute, and none of those uses it. They only re-export it at its old path.
//!
//! Items are listed by name, so that a new item of a private module is not promised by accident.

pub mod config;
pub mod document;
pub(crate) mod driver;
pub(crate) mod engine;

/// The LMDB database.
pub mod store {
    pub use crate::settings::memory::MAP_MAX_BYTES;
    pub use crate::shell::disk::lmdb::{
        Depth, FORMAT, Flaw, Flaws, Inspection, MEMORY_BYTES, Store, StoreError, StoreReader,
        inspect,
    };
}

/// The paths of release 0.1.0.
pub(crate) mod shell {
    pub use crate::shell::disk::{
        directory, file_permissions, key_file, ledger, mount, sign_state_file, sign_state_mirror,
        store,
    };
    pub use crate::shell::host::{clock, crash, process, service_manager};
    pub use crate::shell::http::{api, client, document};
    pub use crate::shell::net::{
        connection, connection_limits, discovery, frame, handshake_queue, noise, read_rate_limit,
        tcp, token_bucket,
    };
    pub use crate::shell::telemetry::{log_throttle, logging, nonblocking_writer};
}

/// The paths of release 0.1.0.
pub(crate) mod cli {
    pub use crate::cli::maintain::{sign_state, update};

    pub mod config {
        pub use crate::cli::maintain::config as command;
        pub use crate::compat::config::*;
    }
}
