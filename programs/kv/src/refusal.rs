//! Why the store refuses a request, with etcd's codes and words: its clients compare both.

use hypernode_runner::{Error, Fault};

/// A gRPC status that is not OK.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub code: u8,
    pub message: String,
}

/// The gRPC status codes that the store uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[non_exhaustive]
pub enum Code {
    Ok = 0,
    Cancelled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

/// A gRPC status code, and a message that still lacks etcd's prefix.
pub(crate) type EtcdError = (Code, &'static str);

pub(crate) const EMPTY_KEY: EtcdError = (Code::InvalidArgument, "key is not provided");
pub(crate) const KEY_TOO_LONG: EtcdError = (Code::InvalidArgument, "key is longer than 1900 bytes");
pub(crate) const KEY_TOO_LONG_BEFORE_SWITCH: EtcdError =
    (Code::InvalidArgument, "key is longer than 500 bytes");
pub(crate) const KEY_NOT_FOUND: EtcdError = (Code::InvalidArgument, "key not found");
pub(crate) const VALUE_PROVIDED: EtcdError = (Code::InvalidArgument, "value is provided");
pub(crate) const LEASE_PROVIDED: EtcdError = (Code::InvalidArgument, "lease is provided");
pub(crate) const TOO_MANY_STEPS: EtcdError =
    (Code::InvalidArgument, "too many operations in txn request");
pub(crate) const DUPLICATE_KEY: EtcdError =
    (Code::InvalidArgument, "duplicate key given in txn request");
pub(crate) const TOO_LARGE: EtcdError = (Code::InvalidArgument, "request is too large");
pub(crate) const TOO_LARGE_BEFORE_SWITCH: EtcdError = (
    Code::InvalidArgument,
    "request is too large: a write has at most 46,000 bytes until the network has the rules of \
     version 0.3; see `hypernode status`",
);
pub(crate) const UNKNOWN_COMMAND: EtcdError = (Code::InvalidArgument, "request is not understood");
pub(crate) const LEASE_NOT_FOUND: EtcdError = (Code::NotFound, "requested lease not found");
pub(crate) const NO_SPACE: EtcdError = (Code::ResourceExhausted, "mvcc: database space exceeded");
pub(crate) const ANSWER_TOO_LARGE: EtcdError =
    (Code::ResourceExhausted, "the answer is larger than 16 MiB: ask with a limit");
pub(crate) const LEASE_EXISTS: EtcdError = (Code::FailedPrecondition, "lease already exists");
pub(crate) const COMPACTED: EtcdError =
    (Code::OutOfRange, "mvcc: required revision has been compacted");
pub(crate) const FUTURE_REVISION: EtcdError =
    (Code::OutOfRange, "mvcc: required revision is a future revision");
pub(crate) const TTL_TOO_LARGE: EtcdError = (Code::OutOfRange, "too large lease TTL");

impl Refusal {
    pub fn new(code: Code, message: impl Into<String>) -> Refusal {
        Refusal { code: code as u8, message: message.into() }
    }

    /// A refusal whose message begins with `etcdserver: `, as clients of etcd expect.
    pub fn with_etcd_prefix(code: Code, message: &'static str) -> Refusal {
        Refusal::of_etcd((code as u8, message))
    }

    /// The status code by name. A number that [`Code`] does not list is `Unknown`.
    pub fn status(&self) -> Code {
        i32::from(self.code).try_into().unwrap_or(Code::Unknown)
    }

    /// Like [`Refusal::with_etcd_prefix`], with the code as a number.
    pub fn of_etcd((code, message): (u8, &'static str)) -> Refusal {
        Refusal { code, message: format!("etcdserver: {message}") }
    }

    /// Whether the read was refused because its answer exceeded the memory budget.
    pub fn is_answer_too_large(&self) -> bool {
        self.status() == ANSWER_TOO_LARGE.0
            && self.message.starts_with("etcdserver: the answer is larger than")
    }

    /// Whether a write was refused for its length.
    pub fn is_request_too_large(&self) -> bool {
        [TOO_LARGE, TOO_LARGE_BEFORE_SWITCH].map(Refusal::from).contains(self)
    }

    /// Encodes the refusal as the reason of a refused call: the code, then the message.
    pub fn to_bytes(&self) -> Vec<u8> {
        [&[self.code], self.message.as_bytes()].concat()
    }
}

/// Fails with `refusal` unless the condition holds.
pub(crate) fn require(holds: bool, refusal: EtcdError) -> Result<(), Fault> {
    if holds { Ok(()) } else { Err(fault(refusal)) }
}

pub(crate) fn fault(refusal: EtcdError) -> Fault {
    Fault::Refused(Refusal::from(refusal).to_bytes())
}

impl From<EtcdError> for Refusal {
    fn from((code, message): EtcdError) -> Refusal {
        Refusal::with_etcd_prefix(code, message)
    }
}

impl From<Fault> for Refusal {
    fn from(fault: Fault) -> Refusal {
        Error::from(fault).into()
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        match &error {
            Error::Refused(reason) => {
                let (code, message) = reason.split_first().unwrap_or((&(Code::Unknown as u8), &[]));
                Refusal { code: *code, message: String::from_utf8_lossy(message).into_owned() }
            }
            Error::TooLong => Refusal::from(TOO_LARGE),
            Error::Full => Refusal::from(NO_SPACE),
            Error::Forgotten => Refusal::new(Code::DataLoss, error.to_string()),
            Error::Unavailable(_) | Error::Gone | Error::Stopped(_) => {
                Refusal::new(Code::Unavailable, error.to_string())
            }
        }
    }
}
