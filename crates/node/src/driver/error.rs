//! Why a node does not start, or ends by itself, and the exit code that says so.

use std::io;

use hypernode_core::contract::event::StopReason;
use hypernode_core::types::endpoint::Endpoint;

use crate::disk::file_permissions;
use crate::disk::key_file::KeyError;
use crate::disk::lmdb::StoreError;
use crate::disk::mount::UnmountedError;
use crate::disk::sign_state_file::SignStateError;
use crate::engine::EngineError;
use crate::http::api::SocketError;

/// Why a node does not start, or ends by itself.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("{0}")]
    Key(KeyError),
    #[error("{0}")]
    Store(StoreError),
    /// The disk with the database is not there.
    #[error("{0}")]
    Unmounted(UnmountedError),
    #[error("{0}")]
    SignStateFile(SignStateError),
    #[error("{0}")]
    Engine(EngineError),
    #[error("{0}")]
    Socket(SocketError),
    #[error("cannot listen on {at}: {error}")]
    Listen { at: Endpoint, error: io::Error },
    /// The node could not be tied to the process in `lives_with`, usually because that has exited.
    #[error("{0}")]
    Tie(io::Error),
    /// The core has stopped the node, which must not be restarted automatically.
    #[error("somebody else signs with the key of this node")]
    Stopped(StopReason),
    /// The operating system refused a signal handler, socket or timer, or an essential task failed.
    #[error("the system refuses: {0}")]
    System(io::Error),
}

impl RunError {
    /// The process's exit code.
    pub fn exit_code(&self) -> u8 {
        match self {
            RunError::Key(error) => error.exit_code(),
            RunError::Store(error) | RunError::Engine(EngineError::Store(error)) => {
                store_exit_code(error)
            }
            RunError::Engine(EngineError::Core(_)) => 65,
            RunError::SignStateFile(error) => match error {
                SignStateError::Damaged { .. } => 65,
                SignStateError::Missing { .. } => 66,
                SignStateError::Io { source, .. } => file_permissions::exit_code(source),
                SignStateError::OtherKey { .. }
                | SignStateError::OtherNetwork { .. }
                | SignStateError::NewerFormat { .. } => 78,
                SignStateError::Locked { .. } => 75,
                // Not expected here, since opening the sign state signs nothing.
                SignStateError::Refused(_) => 1,
            },
            RunError::Socket(error) => match error {
                SocketError::TooLong { .. } | SocketError::NoSocket { .. } => 78,
                SocketError::Io { error, .. } if file_permissions::is_denied(error) => 77,
                SocketError::InUse { .. } | SocketError::Io { .. } => 1,
            },
            RunError::Listen { error, .. } if file_permissions::is_denied(error) => 77,
            RunError::Unmounted(_) => 75,
            RunError::Stopped(StopReason::KeyElsewhere) => 76,
            // A restart may help: the address may appear when the network is up, or the port may
            // become free.
            RunError::Listen { .. } | RunError::Tie(_) | RunError::System(_) => 1,
        }
    }

    /// The error's code in JSON output.
    pub fn code(&self) -> &'static str {
        match self {
            RunError::Key(error) => error.code(),
            RunError::Store(_) | RunError::Engine(_) => "database",
            RunError::Unmounted(_) => "data_disk",
            RunError::SignStateFile(_) => "sign_state",
            RunError::Socket(_) => "api_socket",
            RunError::Listen { .. } => "listen",
            RunError::Tie(_) => "lives_with",
            RunError::Stopped(StopReason::KeyElsewhere) => "key_elsewhere",
            RunError::System(_) => "system",
        }
    }

    /// Advice for the owner on how to fix the error.
    pub fn action(&self) -> &'static str {
        match self {
            RunError::Key(error) => error.action(),
            RunError::Store(error) => error.action(),
            RunError::Unmounted(_) => {
                "mount it; to begin a new database without it, delete that note, and start again"
            }
            RunError::SignStateFile(error) => error.action(),
            RunError::Engine(error) => error.action(),
            RunError::Socket(SocketError::TooLong { .. }) => "give it a shorter path",
            RunError::Socket(SocketError::NoSocket { .. }) => {
                "correct the path, or move the file away"
            }
            RunError::Socket(SocketError::InUse { .. }) => {
                "stop the other node, or give this one its own socket"
            }
            RunError::Socket(SocketError::Io { error, .. }) => {
                file_permissions::action(error, "check that its directory is there")
            }
            RunError::Listen { .. } => {
                "check the address and port of listen and of http in the configuration, and what else uses them"
            }
            RunError::Tie(_) => "start the node by itself",
            RunError::Stopped(StopReason::KeyElsewhere) => {
                "find the other node that has this key and end it for good; then see `hypernode sign-state show`"
            }
            RunError::System(_) => "check the limits of this process",
        }
    }
}

fn store_exit_code(error: &StoreError) -> u8 {
    match error {
        StoreError::Damaged { .. } => 65,
        StoreError::OtherNetwork { .. } | StoreError::NewerFormat { .. } => 78,
        StoreError::Locked { .. } => 75,
        StoreError::DiskFull { .. } | StoreError::MapFull { .. } => 74,
        StoreError::Io { source, .. } => file_permissions::exit_code(source),
    }
}
