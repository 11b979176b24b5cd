//! The errors that a program returns to the runner, and that the runner returns to clients.

use crate::limit::CALL_BYTES_MAX;

/// Why a call or a read has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The program has refused the call, with this reason.
    #[error("the program has refused the call")]
    Refused(Vec<u8>),
    /// The call is longer than the key space takes.
    #[error("the call is too long; a record holds {CALL_BYTES_MAX} bytes")]
    TooLong,
    /// The call would make the state larger than the program's `BYTES_MAX`.
    #[error("the key space is full")]
    Full,
    /// The call is done, but its result was too long to keep until its caller asked again.
    #[error("the call is done, but its result was too long to keep")]
    Forgotten,
    /// The node is unavailable at present, for this reason. A call may still run later, unless the
    /// reason begins with [`Error::NOT_WRITTEN`].
    #[error("{0}")]
    Unavailable(String),
    /// The node has pruned old calls that the key space has not run yet.
    #[error("old calls have gone, so it needs a snapshot")]
    Gone,
    /// The key space has stopped on this member, for this reason.
    #[error("the key space has stopped: {0}")]
    Stopped(String),
}

impl Error {
    /// How the reason of [`Error::Unavailable`] begins if the node has refused to write the call.
    /// Such a call never runs.
    pub const NOT_WRITTEN: &str = "nothing was written: ";
    /// The reason of [`Error::Unavailable`] for expiring calls that must not be written again.
    pub const GIVEN_UP: &str = "the write was not sealed in time";
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Error {
        match fault {
            Fault::Refused(reason) => Error::Refused(reason),
            Fault::Broken(why) => Error::Stopped(why),
        }
    }
}

/// Why a call has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The call is invalid, and every member refuses it. Its caller gets these bytes as the reason.
    Refused(Vec<u8>),
    /// This member cannot run the call. Its key space stops, since skipping it would diverge.
    Broken(String),
}

impl From<std::io::Error> for Fault {
    fn from(error: std::io::Error) -> Fault {
        Fault::Broken(format!("a file cannot be read or written: {error}"))
    }
}

impl From<heed::Error> for Fault {
    fn from(error: heed::Error) -> Fault {
        Fault::Broken(format!("database error: {error}"))
    }
}

impl Fault {
    /// The fault in words, for a report or a log.
    pub fn into_message(self) -> String {
        match self {
            Fault::Broken(why) => why,
            Fault::Refused(reason) => String::from_utf8_lossy(&reason).into_owned(),
        }
    }
}
