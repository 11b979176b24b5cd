//! Turns values into bytes and back, so that each value has exactly one form
//! (`docs/protocol.md` §1).
//!
//! The encoding is postcard. When it decodes, postcard also accepts longer forms of a number and
//! bytes after the end. One message could then have many forms, and each of them another hash. So
//! `decode` encodes the value again, and refuses the bytes if they differ.

use std::convert::Infallible;

use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::hash::{Hash, Hasher};

/// The initial size of the encoding buffer. Most values fit, such as a header or a message.
const INITIAL_CAPACITY: usize = 384;
/// A hasher gets this many bytes in each call, since a call for each byte would be slow.
const HASHED_AT_ONCE: usize = 4_096;

/// Why bytes cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The input is longer than the limit for this kind of value.
    #[error("too long")]
    TooLong,
    /// The bytes do not encode a value of this type.
    #[error("malformed")]
    Malformed,
    /// The bytes encode a value of this type, but not in its canonical form.
    #[error("not in canonical form")]
    NotCanonical,
}

/// The canonical bytes of a value.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    encode_with_prefix(&[], value)
}

/// Returns `head` followed by the canonical bytes of a value.
pub(crate) fn encode_with_prefix<T: Serialize>(head: &[u8], value: &T) -> Vec<u8> {
    // With room from the start the buffer need not grow, which would cost more than the encoding.
    let mut bytes = ByteCollector(Vec::with_capacity(INITIAL_CAPACITY));
    bytes.0.extend_from_slice(head);
    postcard::serialize_with_flavor(value, bytes).expect("plain values in memory always encode")
}

/// How many canonical bytes a value has. They are counted, and not kept.
pub(crate) fn encoded_len<T: Serialize>(value: &T) -> usize {
    postcard::serialized_size(value).expect("plain values in memory always encode")
}

/// The tagged hash of a value's canonical bytes. They are never in memory all at once.
pub(crate) fn hash_encoded<T: Serialize>(tag: &str, value: &T) -> Hash {
    let bytes =
        ByteHasher { hasher: Hasher::new(tag), waiting: Vec::with_capacity(HASHED_AT_ONCE) };
    postcard::serialize_with_flavor(value, bytes).expect("plain values in memory always encode")
}

/// Decodes a value. Refuses input that is longer than `max` or not canonical.
pub fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8], max: usize) -> Result<T, CodecError> {
    if bytes.len() > max {
        return Err(CodecError::TooLong);
    }
    let value: T = postcard::from_bytes(bytes).map_err(|_| CodecError::Malformed)?;
    match postcard::serialize_with_flavor(&value, ByteComparer(bytes)) {
        Ok([]) => Ok(value),
        Ok(_) | Err(_) => Err(CodecError::NotCanonical),
    }
}

/// Decodes only the value at the start of the bytes, canonical or not. With it a list can be
/// counted before memory is reserved for it.
pub fn decode_start<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    postcard::take_from_bytes(bytes).map(|(value, _)| value).map_err(|_| CodecError::Malformed)
}

/// Collects encoded bytes. It does the same as postcard's own collector, but adds single bytes more
/// quickly, and keys and hashes come as single bytes.
struct ByteCollector(Vec<u8>);

impl Flavor for ByteCollector {
    type Output = Vec<u8>;
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<Vec<u8>, Infallible> {
        Ok(self.0)
    }
}

/// Hashes encoded bytes as they come.
struct ByteHasher {
    hasher: Hasher,
    waiting: Vec<u8>,
}

impl Flavor for ByteHasher {
    type Output = Hash;
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        if self.waiting.len() == HASHED_AT_ONCE {
            self.hasher.update(&self.waiting);
            self.waiting.clear();
        }
        self.waiting.push(byte);
        Ok(())
    }

    fn finalize(mut self) -> Result<Hash, Infallible> {
        self.hasher.update(&self.waiting);
        Ok(self.hasher.finish())
    }
}

/// Compares encoded bytes with the expected ones as they come, without storing them. Holds the
/// expected bytes that are still to come.
struct ByteComparer<'a>(&'a [u8]);

impl<'a> Flavor for ByteComparer<'a> {
    type Output = &'a [u8];
    type PushError = CodecError;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), CodecError> {
        // Comparing a single byte is quicker than comparing slices of one byte.
        match self.0 {
            [expected, rest @ ..] if *expected == byte => self.0 = rest,
            _ => return Err(CodecError::NotCanonical),
        }
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), CodecError> {
        self.0 = self.0.strip_prefix(bytes).ok_or(CodecError::NotCanonical)?;
        Ok(())
    }

    fn finalize(self) -> Result<&'a [u8], Infallible> {
        Ok(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::hash::{BlockHash, hash};

    #[test]
    fn value_has_the_hash_of_its_bytes_whatever_their_length() {
        for length in (0..3).chain(HASHED_AT_ONCE - 4..HASHED_AT_ONCE + 2).chain([20_000]) {
            let value = vec![7_u8; length];
            assert_eq!(hash_encoded("state", &value), hash("state", &[&encode(&value)]));
        }
    }

    #[test]
    fn only_canonical_bytes_decode() {
        let value = (BlockHash(Hash([7; 32])), 300_u64, vec![1_u8, 2, 3]);
        let mut bytes = encode(&value);
        assert_eq!(bytes, postcard::to_vec(&value).unwrap());
        assert_eq!(decode::<(BlockHash, u64, Vec<u8>)>(&bytes, 64), Ok(value));
        bytes.push(0);
        assert_eq!(decode::<(BlockHash, u64, Vec<u8>)>(&bytes, 64), Err(CodecError::NotCanonical));
        assert_eq!(decode::<u32>(&[5], 4), Ok(5));
        assert_eq!(decode::<u32>(&[0x85, 0], 4), Err(CodecError::NotCanonical));
        assert_eq!(decode::<u32>(&[5, 0], 4), Err(CodecError::NotCanonical));
        assert_eq!(decode::<u32>(&[0x80], 4), Err(CodecError::Malformed));
        assert_eq!(decode::<u32>(&[5], 0), Err(CodecError::TooLong));
    }
}
