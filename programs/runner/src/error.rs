//! Why a client of a space gets no result.

use std::fmt;

use crate::batch::CALL_BYTES_MAX;
use crate::program::Fault;

/// Why a call or a read has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    /// The program has refused the call, with this reason.
    Refused(Vec<u8>),
    /// The call does not fit into a record.
    TooLong,
    /// The call would take the space beyond its size.
    Full,
    /// The call is done, but its result was too long to keep until its caller asked again.
    Forgotten,
    /// The node cannot be used at present, for this reason. A call may still happen.
    Unavailable(String),
    /// The node has let old calls go that the space has not run.
    Gone,
    /// The space runs no more on this member, for this reason.
    Stopped(String),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Refused(_) => f.write_str("the program has refused the call"),
            Error::TooLong => write!(f, "a call has at most {CALL_BYTES_MAX} bytes"),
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
