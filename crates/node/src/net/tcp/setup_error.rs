//! The ways in which a handshake fails.

use std::io;

use hypernode_core::contract::discovery::DialError;

use crate::net::noise::NoiseError;

/// Why a handshake has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SetupError {
    #[error("{0}")]
    Noise(NoiseError),
    #[error("{0}")]
    Io(io::Error),
    #[error("no handshake in time")]
    Timeout,
    /// Too many handshakes were under way.
    #[error("too many handshakes at once")]
    Evicted,
}

impl SetupError {
    /// The reason that the core is given, if we had dialled.
    pub(crate) fn dial_failure(&self) -> DialError {
        match self {
            SetupError::Noise(NoiseError::Network { .. } | NoiseError::Version { .. }) => {
                DialError::Incompatible
            }
            _ => DialError::Handshake,
        }
    }

    /// The error's code in JSON and in metrics.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            SetupError::Noise(error) => error.code(),
            SetupError::Io(_) => "io",
            SetupError::Timeout => "timeout",
            SetupError::Evicted => "full",
        }
    }
}
