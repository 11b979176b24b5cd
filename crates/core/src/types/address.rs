//! The addresses of masternodes (`docs/protocol.md` §4). An address has a prefix for the network, a
//! hash of the public key, and a checksum that finds typing errors.

use std::fmt;

use blake2::digest::consts::{U4, U20};
use blake2::{Blake2b, Digest};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::key::PublicKey;

/// The longest address in characters: 25 bytes take at most 35 in base58. Longer texts are not
/// decoded.
const ADDRESS_CHARS_MAX: usize = 35;

/// A member's address, shown in base58: `prefix ‖ BLAKE2b-160(key) ‖ BLAKE2b-32(prefix ‖ hash)`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Address(pub [u8; 25]);

/// What is wrong with an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// This character does not occur in base58. With its position, counted from 1.
    #[error("character {1}, {0:?}, is not used in addresses")]
    Character(char, usize),
    /// The text, which has this many characters, does not decode to 25 bytes.
    #[error("{0} characters do not hold the 25 bytes of an address")]
    Length(usize),
    /// The checksum does not fit the rest, so a character is mistyped.
    #[error("the checksum does not fit: a character is mistyped")]
    Checksum,
    /// The address belongs to another network, whose prefix is `found`.
    #[error(
        "an address of another network: its prefix is {found:#04x}, this network's is {expected:#04x}"
    )]
    Network { found: u8, expected: u8 },
}

impl AddressError {
    /// Stable name of the error, for programs.
    pub fn code(self) -> &'static str {
        match self {
            AddressError::Character(..) => "character",
            AddressError::Length(_) => "length",
            AddressError::Checksum => "checksum",
            AddressError::Network { .. } => "network",
        }
    }
}

impl Address {
    /// The address of an Ed25519 key.
    pub fn of(key: &PublicKey, prefix: u8) -> Address {
        Address::of_bytes(&key.0, prefix)
    }

    /// The address of a public key of any length: keys of the Python network have 64 bytes.
    pub fn of_bytes(key: &[u8], prefix: u8) -> Address {
        let mut bytes = [0; 25];
        bytes[0] = prefix;
        bytes[1..21].copy_from_slice(&Blake2b::<U20>::digest(key));
        let checksum = Blake2b::<U4>::digest(&bytes[..21]);
        bytes[21..].copy_from_slice(&checksum);
        Address(bytes)
    }

    /// Reads an address of the network with this prefix.
    pub fn parse(text: &str, prefix: u8) -> Result<Address, AddressError> {
        let invalid = text.char_indices().find(|(_, character)| !is_base58(*character));
        if let Some((at, character)) = invalid {
            return Err(AddressError::Character(character, text[..at].chars().count() + 1));
        }
        if text.len() > ADDRESS_CHARS_MAX {
            return Err(AddressError::Length(text.len()));
        }
        let bytes = bs58::decode(text).into_vec().map_err(|_| AddressError::Length(text.len()))?;
        let bytes: [u8; 25] = bytes.try_into().map_err(|_| AddressError::Length(text.len()))?;
        if Blake2b::<U4>::digest(&bytes[..21])[..] != bytes[21..] {
            return Err(AddressError::Checksum);
        }
        if bytes[0] != prefix {
            return Err(AddressError::Network { found: bytes[0], expected: prefix });
        }
        Ok(Address(bytes))
    }
}

fn is_base58(character: char) -> bool {
    character.is_ascii_alphanumeric() && !matches!(character, '0' | 'O' | 'I' | 'l')
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&bs58::encode(&self.0).into_string())
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Address, D::Error> {
        if deserializer.is_human_readable() {
            let text = String::deserialize(deserializer)?;
            // The network is not known here, so the address is checked against its own prefix.
            let bytes = bs58::decode(&text).into_vec().unwrap_or_default();
            let prefix = bytes.first().copied().unwrap_or(0);
            Address::parse(&text, prefix).map_err(serde::de::Error::custom)
        } else {
            <[u8; 25]>::deserialize(deserializer).map(Address)
        }
    }
}
