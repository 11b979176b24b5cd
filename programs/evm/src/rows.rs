//! The rows of a chain, by the first byte of their keys. Values are RLP, and numbers in keys are big-endian.

use alloy_rlp::{Decodable, Encodable};
use hypernode_runner::{Fault, State};

/// Hash of an address → `Account`. These are the leaves of the state's trie.
pub const ACCOUNTS: u8 = b'a';
/// Path → a branch of that trie.
pub const ACCOUNT_BRANCHES: u8 = b'A';
/// Number → `Block`.
pub const BLOCKS: u8 = b'b';
/// Hash of some code → the code.
pub const CODE: u8 = b'c';
/// Nothing → `Head`.
pub const HEAD: u8 = b'h';
/// Hash of a block or of a transaction → the number of the block.
pub const NUMBERS: u8 = b'n';
/// Key of an account or slot ‖ number of a block that has changed it → its value before, or nothing.
pub const OLD_VALUES: u8 = b'o';
/// Number → those keys.
pub const OLD_KEYS: u8 = b'O';
/// Hash of an address ‖ hash of a slot → its value.
pub const SLOTS: u8 = b's';
/// Hash of an address ‖ path → a branch of the trie of its slots.
pub const SLOT_BRANCHES: u8 = b'S';

/// The key of a row.
pub fn key(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&[kind], rest].concat()
}

/// Reads a row.
pub fn get<T: Decodable>(state: &State<'_>, key: &[u8]) -> Result<Option<T>, Fault> {
    state.get(key)?.map(decode).transpose()
}

/// Writes a row.
pub fn put(state: &mut State<'_>, key: &[u8], value: &impl Encodable) -> Result<(), Fault> {
    state.put(key, &alloy_rlp::encode(value))
}

/// The value of a row.
pub fn decode<T: Decodable>(bytes: &[u8]) -> Result<T, Fault> {
    alloy_rlp::decode_exact(bytes)
        .map_err(|error| Fault::Broken(format!("a row is damaged: {error}")))
}

/// Why a call or a read is refused.
pub fn refused(why: impl ToString) -> Fault {
    Fault::Refused(why.to_string().into_bytes())
}
