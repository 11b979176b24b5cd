//! How the runner encodes and hashes values. All members must get the same bytes.

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use ct_codecs::{Encoder, Hex};
use serde::{Deserialize, Serialize};

use crate::error::Fault;

/// The BLAKE2b-256 hash of a serialised state.
pub(crate) type StateRoot = [u8; 32];
pub(crate) type Hasher = Blake2b<U32>;

/// Encodes a value with postcard, for the disk or the wire.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("it is plain data")
}

/// Decodes what [`encode`] has made.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Fault> {
    postcard::from_bytes(bytes)
        .map_err(|error| Fault::Broken(format!("some bytes are damaged: {error}")))
}

/// The first `BYTES` bytes of the BLAKE2b-256 hash. `BYTES` must be at most 32.
pub fn digest<const BYTES: usize>(bytes: &[u8]) -> [u8; BYTES] {
    *Hasher::digest(bytes).first_chunk().expect("it is at most as long as the hash")
}

pub(crate) fn hex(root: &StateRoot) -> String {
    Hex::encode_to_string(root).expect("it is short")
}
