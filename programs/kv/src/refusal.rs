//! Why the store refuses a request, with etcd's codes and words: its clients compare both.

use hypernode_runner::{Error, Fault};

/// A gRPC status that is not OK.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub code: u8,
    pub message: String,
}

/// A code and its message.
pub(crate) type Known = (u8, &'static str);

pub(crate) const EMPTY_KEY: Known = (3, "key is not provided");
pub(crate) const KEY_TOO_LONG: Known = (3, "key is longer than 500 bytes");
pub(crate) const KEY_NOT_FOUND: Known = (3, "key not found");
pub(crate) const VALUE_PROVIDED: Known = (3, "value is provided");
pub(crate) const LEASE_PROVIDED: Known = (3, "lease is provided");
pub(crate) const TOO_MANY_STEPS: Known = (3, "too many operations in txn request");
pub(crate) const DUPLICATE_KEY: Known = (3, "duplicate key given in txn request");
pub(crate) const TOO_LARGE: Known = (3, "request is too large");
pub(crate) const NO_COMMAND: Known = (3, "request is not understood");
pub(crate) const LEASE_NOT_FOUND: Known = (5, "requested lease not found");
pub(crate) const NO_SPACE: Known = (8, "mvcc: database space exceeded");
pub(crate) const ANSWER_TOO_LARGE: Known =
    (8, "the answer is larger than 16 MiB: ask with a limit");
pub(crate) const LEASE_EXISTS: Known = (9, "lease already exists");
pub(crate) const COMPACTED: Known = (11, "mvcc: required revision has been compacted");
pub(crate) const FUTURE_REVISION: Known = (11, "mvcc: required revision is a future revision");
pub(crate) const TTL_TOO_LARGE: Known = (11, "too large lease TTL");

impl Refusal {
    /// One in etcd's words.
    pub fn of_etcd((code, message): Known) -> Refusal {
        Refusal { code, message: format!("etcdserver: {message}") }
    }

    /// Whether a read may succeed with more room for its answer.
    pub fn is_answer_too_large(&self) -> bool {
        *self == Refusal::of_etcd(ANSWER_TOO_LARGE)
    }

    /// As the reason of a refused call has it.
    pub fn to_bytes(&self) -> Vec<u8> {
        [&[self.code], self.message.as_bytes()].concat()
    }
}

/// Fails with this refusal unless something holds.
pub(crate) fn require(holds: bool, refusal: Known) -> Result<(), Fault> {
    holds.then_some(()).ok_or_else(|| fault(refusal))
}

pub(crate) fn fault(refusal: Known) -> Fault {
    Fault::Refused(Refusal::of_etcd(refusal).to_bytes())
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
                let (code, message) = reason.split_first().unwrap_or((&2, &[]));
                Refusal { code: *code, message: String::from_utf8_lossy(message).into_owned() }
            }
            Error::TooLong => Refusal::of_etcd(TOO_LARGE),
            Error::Full => Refusal::of_etcd(NO_SPACE),
            Error::Forgotten => Refusal { code: 15, message: error.to_string() },
            Error::Unavailable(_) | Error::Gone | Error::Stopped(_) => {
                Refusal { code: 14, message: error.to_string() }
            }
        }
    }
}
