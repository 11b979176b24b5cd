//! Lower-case hexadecimal text.

use ct_codecs::{Decoder, Encoder, Hex};

/// Why a text cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HexError {
    /// The character at this position, counted from 0, is not a hex digit.
    #[error("character {} is not a hex digit", .0 + 1)]
    Digit(usize),
    /// The text has another number of digits than it should.
    #[error("{found} hex digits, expected {expected}")]
    Length { found: usize, expected: usize },
    /// The text has an odd number of digits.
    #[error("an odd number of hex digits")]
    Odd,
}

/// Bytes as text, two digits for each.
pub fn encode(bytes: &[u8]) -> String {
    Hex::encode_to_string(bytes).expect("twice the length of a slice is a valid length")
}

/// Bytes of a text of hex digits, upper or lower case.
pub fn decode(text: &str) -> Result<Vec<u8>, HexError> {
    Hex::decode_to_vec(text, None).map_err(|_| {
        match text.chars().position(|character| !character.is_ascii_hexdigit()) {
            Some(at) => HexError::Digit(at),
            None => HexError::Odd,
        }
    })
}

/// Decodes a text that must hold exactly `N` bytes.
pub fn decode_array<const N: usize>(text: &str) -> Result<[u8; N], HexError> {
    let bytes = decode(text)?;
    let found = bytes.len() * 2;
    bytes.try_into().map_err(|_| HexError::Length { found, expected: N * 2 })
}
