//! Lower-case hexadecimal text.

use std::fmt;

use ct_codecs::{Decoder, Encoder, Hex};

/// Why a text cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HexError {
    /// The character at this position, counted from 0, is not a hex digit.
    Digit(usize),
    /// The text has another number of digits than it should.
    Length { found: usize, expected: usize },
    /// The text has an odd number of digits.
    Odd,
}

impl fmt::Display for HexError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HexError::Digit(at) => write!(f, "character {} is not a hex digit", at + 1),
            HexError::Length { found, expected } => {
                write!(f, "{found} hex digits, expected {expected}")
            }
            HexError::Odd => f.write_str("an odd number of hex digits"),
        }
    }
}

impl std::error::Error for HexError {}

/// Bytes as text, two digits for each.
pub fn encode(bytes: &[u8]) -> String {
    Hex::encode_to_string(bytes).expect("twice the length of a slice is a valid length")
}

/// Bytes of a text of hex digits, upper or lower case.
pub fn decode(text: &str) -> Result<Vec<u8>, HexError> {
    Hex::decode_to_vec(text, None).map_err(|_| {
        text.chars().position(|it| !it.is_ascii_hexdigit()).map_or(HexError::Odd, HexError::Digit)
    })
}

/// Decodes a text that must hold exactly `N` bytes.
pub fn decode_array<const N: usize>(text: &str) -> Result<[u8; N], HexError> {
    let bytes = decode(text)?;
    let found = bytes.len() * 2;
    bytes.try_into().map_err(|_| HexError::Length { found, expected: N * 2 })
}
