//! The ways in which a handshake fails.

use std::{fmt, io};

use hypernode_core::contract::discovery::DialFailure;

use crate::shell::net::noise::NoiseError;

/// Why a handshake has failed.
#[derive(Debug)]
pub(crate) enum SetupError {
    Noise(NoiseError),
    Io(io::Error),
    Timeout,
    /// Too many handshakes were under way.
    Evicted,
}

impl SetupError {
    /// The reason that the core is given, if we had dialled.
    pub(crate) fn dial_failure(&self) -> DialFailure {
        match self {
            SetupError::Noise(NoiseError::Network { .. } | NoiseError::Version { .. }) => {
                DialFailure::Incompatible
            }
            _ => DialFailure::Handshake,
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

impl fmt::Display for SetupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SetupError::Noise(error) => error.fmt(f),
            SetupError::Io(error) => error.fmt(f),
            SetupError::Timeout => f.write_str("no handshake in time"),
            SetupError::Evicted => f.write_str("too many handshakes at once"),
        }
    }
}
