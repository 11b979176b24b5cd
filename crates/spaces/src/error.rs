//! The errors that a program returns to the runner, and that the runner returns to clients.

use std::fmt;

use crate::limit::CALL_BYTES_MAX;

/// Why a call or a read has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    /// The program has refused the call, with this reason.
    Refused(Vec<u8>),
    /// The call is longer than the key space takes.
    TooLong,
    /// The call would make the state larger than the program's `BYTES_MAX`.
    Full,
    /// The call is done, but its result was too long to keep until its caller asked again.
    Forgotten,
    /// The node is unavailable at present, for this reason. A call may still run later, unless the
    /// reason begins with [`Error::NOT_WRITTEN`].
    Unavailable(String),
    /// The node has pruned old calls that the key space has not run yet.
    Gone,
    /// The key space has stopped on this member, for this reason.
    Stopped(String),
}

impl Error {
    /// How the reason of [`Error::Unavailable`] begins if the node has refused to write the call.
    /// Such a call never runs.
    pub const NOT_WRITTEN: &str = "nothing was written: ";
    /// The reason of [`Error::Unavailable`] for expiring calls that must not be written again.
    pub const GIVEN_UP: &str = "the write was not sealed in time";
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Refused(_) => f.write_str("the program has refused the call"),
            Error::TooLong => {
                write!(f, "the call is too long; a record holds {CALL_BYTES_MAX} bytes")
            }
            Error::Full => f.write_str("the key space is full"),
            Error::Unavailable(why) => f.write_str(why),
            Error::Forgotten => {
                f.write_str("the call is done, but its result was too long to keep")
            }
            Error::Gone => f.write_str("old calls have gone, so it needs a snapshot"),
            Error::Stopped(why) => write!(f, "the key space has stopped: {why}"),
        }
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Error {
        match fault {
            Fault::Refused(reason) => Error::Refused(reason),
            Fault::Broken(why) => Error::Stopped(why),
        }
    }
}

impl std::error::Error for Error {}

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
