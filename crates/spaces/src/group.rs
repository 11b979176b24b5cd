//! A gateway's group of calls, its signature and its result. `ranges.rs` runs the groups.

use ed25519_compact::{KeyPair, PublicKey, Seed};
use serde::{Deserialize, Serialize};

use crate::encoding::{digest, encode};
use crate::error::Error;

/// The most calls in a group.
pub const GROUP_MAX: usize = 1_024;

/// Consecutive calls of a gateway, numbered from `first` within the gateway's range.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallGroup {
    pub range: u64,
    /// The gateway's id. A range belongs to the owner whose call 0 arrives first.
    pub owner: u64,
    pub first: u64,
    pub calls: Vec<Vec<u8>>,
}

/// The result of one call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Done(Vec<u8>),
    Refused(Vec<u8>),
    Full,
    /// The call succeeded, but its result was too long to keep.
    Forgotten,
}

/// The result of a gateway's group of calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupResult {
    /// Each call has run, now or before.
    All(Vec<Outcome>),
    /// Nothing has changed: earlier calls are missing.
    Gap,
    /// Nothing has changed: these numbers were used before, for other calls or long ago.
    Used,
    /// Nothing has changed: the range is another gateway's.
    Taken,
    /// Nothing has changed: there is no room for another range, or the group is too long.
    Full,
}

/// The key with which a gateway signs its groups.
#[derive(Clone)]
pub struct GatewaySigningKey(KeyPair);

/// A public key, and its signature of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    pub key: [u8; 32],
    halves: [[u8; 32]; 2],
}

impl CallGroup {
    /// An upper bound on the encoded size. Up to [`crate::limit::CALL_BYTES_MAX`] it fits a record.
    pub fn bytes(&self) -> usize {
        36 + self.calls.iter().map(|call| CallGroup::bytes_of(call)).sum::<usize>()
    }

    /// Whether an encoded group says that it has more than [`GROUP_MAX`] calls. Check this before
    /// decoding a long group, since an empty call takes one byte when encoded, but 24 in memory.
    pub fn has_too_many_calls(encoded: &[u8]) -> bool {
        let head = postcard::from_bytes::<(u64, u64, u64, u64)>(encoded);
        head.is_ok_and(|(_range, _owner, _first, calls)| calls > GROUP_MAX as u64)
    }

    /// How much one more call adds to [`Self::bytes`].
    pub fn bytes_of(call: &[u8]) -> usize {
        call.len() + 3
    }
}

impl Outcome {
    /// Replaces a successful result with `Forgotten` if `is_too_long`. Other outcomes stay.
    pub fn unless(self, is_too_long: bool) -> Outcome {
        if is_too_long && matches!(self, Outcome::Done(_)) { Outcome::Forgotten } else { self }
    }

    /// The length of the result, or of the reason for the refusal.
    pub fn bytes(&self) -> usize {
        match self {
            Outcome::Done(bytes) | Outcome::Refused(bytes) => bytes.len(),
            Outcome::Full | Outcome::Forgotten => 0,
        }
    }

    /// Converts the outcome into the result that the caller gets.
    pub fn into_result(self) -> Result<Vec<u8>, Error> {
        match self {
            Outcome::Done(result) => Ok(result),
            Outcome::Refused(reason) => Err(Error::Refused(reason)),
            Outcome::Full => Err(Error::Full),
            Outcome::Forgotten => Err(Error::Forgotten),
        }
    }
}

impl GatewaySigningKey {
    /// Derives the key from secret random bytes.
    pub fn from_seed(seed: [u8; 32]) -> GatewaySigningKey {
        GatewaySigningKey(KeyPair::from_seed(Seed::new(seed)))
    }

    /// The `owner` for this key's groups. It is a hash of the key, so no other key can claim them.
    pub fn owner(&self) -> u64 {
        owner_id(&self.0.pk)
    }

    /// Signs a group for the space of a topic.
    pub fn sign(&self, topic: &str, group: &CallGroup) -> Signature {
        let signature = self.0.sk.sign(signing_digest(topic, group), None);
        let half = |at: usize| std::array::from_fn(|byte| signature[32 * at + byte]);
        Signature { key: *self.0.pk, halves: [half(0), half(1)] }
    }
}

impl Signature {
    /// Whether this is a valid signature of `group` by the key of its owner.
    pub fn is_valid_for(&self, topic: &str, group: &CallGroup) -> bool {
        let bytes = self.halves.as_flattened();
        let Ok(signature) = ed25519_compact::Signature::from_slice(bytes) else { return false };
        owner_id(&self.key) == group.owner
            && PublicKey::new(self.key).verify(signing_digest(topic, group), &signature).is_ok()
    }
}

fn owner_id(key: &[u8; 32]) -> u64 {
    u64::from_be_bytes(digest(key))
}

fn signing_digest(topic: &str, group: &CallGroup) -> [u8; 32] {
    digest(&encode(&("calls of a gateway", topic, group)))
}
