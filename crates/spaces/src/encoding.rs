//! How the runner encodes and hashes values. All members must get the same bytes.

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use ct_codecs::{Base64, Decoder, Encoder, Hex};
use serde::{Deserialize, Serialize};

use crate::error::Fault;

/// The BLAKE2b-256 hash of a serialised state.
pub type StateRoot = [u8; 32];
/// The hash function of state roots and digests.
pub type Hasher = Blake2b<U32>;

/// Encodes a value with postcard, for the disk or the wire.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("it is plain data")
}

/// Decodes what [`encode`] has made.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Fault> {
    postcard::from_bytes(bytes).map_err(|_| Fault::Broken("some bytes are damaged".to_owned()))
}

/// The first `BYTES` bytes of the BLAKE2b-256 hash. `BYTES` must be at most 32.
pub fn digest<const BYTES: usize>(bytes: &[u8]) -> [u8; BYTES] {
    *Hasher::digest(bytes).first_chunk().expect("it is at most as long as the hash")
}

/// A root as the API shows it.
pub fn hex(root: &StateRoot) -> String {
    Hex::encode_to_string(root).expect("it is short")
}

/// The value of each base64 digit, and `NO_DIGIT` for all other bytes.
const BASE64_VALUES: [u8; 256] = {
    let digits = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut values = [NO_DIGIT; 256];
    let mut value = 0;
    while value < 64 {
        values[digits[value as usize] as usize] = value;
        value += 1;
    }
    values
};
const NO_DIGIT: u8 = 0xff;

/// Decodes base64 exactly as ct-codecs does, since that decides which records are batches.
///
/// That library takes constant time, which makes it slow, and calls are no secrets from this
/// machine. So we decode groups of four plain digits with a table, and leave only the rest, with
/// the padding, to the library.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len() / 4 * 3);
    let mut rest = text.as_bytes();
    while let Some((digits, after)) = rest.split_first_chunk::<4>() {
        let [a, b, c, d] = digits.map(|digit| u32::from(BASE64_VALUES[usize::from(digit)]));
        // `NO_DIGIT` has all eight bits set, so it survives the OR.
        if a | b | c | d == u32::from(NO_DIGIT) {
            break;
        }
        let [_, group @ ..] = ((a << 18) | (b << 12) | (c << 6) | d).to_be_bytes();
        bytes.extend(group);
        rest = after;
    }
    bytes.extend(Base64::decode_to_vec(rest, None).ok()?);
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_is_decoded_and_refused_as_by_the_library() {
        let agrees = |text: &str| decode_base64(text) == Base64::decode_to_vec(text, None).ok();
        for length in [0, 1, 2, 3, 4, 5, 6, 7, 8, 256] {
            let bytes: Vec<u8> = (0..=255).rev().take(length).collect();
            let text = Base64::encode_to_string(&bytes).unwrap();
            assert_eq!(decode_base64(&text), Some(bytes));
            for at in 0..=text.len() {
                let (head, tail) = text.split_at(at);
                assert!(agrees(head) && agrees(&format!("{text}{tail}")), "{head}");
                for other in (0..=128).map(char::from) {
                    let replaced = format!("{head}{other}{}", tail.get(1..).unwrap_or_default());
                    assert!(agrees(&replaced), "{replaced}");
                    assert!(agrees(&format!("{head}{other}{tail}")), "{head}{other}{tail}");
                }
            }
        }
    }
}
