//! The rows of a chain, by the first byte of their keys. Values are RLP, and numbers in keys are
//! big-endian.

use alloy_rlp::{Decodable, Encodable};
use hypernode_runner::{Fault, State};

/// The prefix of the state trie's leaves, which map the hash of an address to its `Account`.
pub(crate) const ACCOUNT_PREFIX: u8 = b'a';
/// The prefix of the rows that map a path to a branch of the state trie.
pub(crate) const ACCOUNT_BRANCH_PREFIX: u8 = b'A';
/// The prefix of the rows that map a block number to its `Block`.
pub(crate) const BLOCK_PREFIX: u8 = b'b';
/// The prefix of the rows that map a code hash to the code.
pub(crate) const CODE_PREFIX: u8 = b'c';
/// The key of the row that holds the `ChainHead`.
pub(crate) const HEAD_KEY: u8 = b'h';
/// The prefix of the rows that map the hash of a block or a transaction to the block's number.
pub(crate) const NUMBER_BY_HASH_PREFIX: u8 = b'n';
/// The prefix of the rows that map `account or slot ‖ block number` to the value before that block.
pub(crate) const OLD_VALUE_PREFIX: u8 = b'o';
/// The prefix of the rows that list, by block number, the accounts and slots that it changed.
pub(crate) const CHANGED_KEYS_PREFIX: u8 = b'O';
/// The prefix of the rows that map `hash of an address ‖ hash of a slot` to the slot's value.
pub(crate) const SLOT_PREFIX: u8 = b's';
/// The prefix of the rows that map `hash of an address ‖ path` to a branch of its storage trie.
pub(crate) const SLOT_BRANCH_PREFIX: u8 = b'S';

/// Builds a row's key from the prefix `kind` and the bytes that follow it.
pub(crate) fn key(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&[kind], rest].concat()
}

/// Reads a row, and decodes its RLP.
pub(crate) fn get<T: Decodable>(state: &State<'_>, key: &[u8]) -> Result<Option<T>, Fault> {
    state.get(key)?.map(decode).transpose()
}

/// Writes a value into a row as RLP.
pub(crate) fn put(state: &mut State<'_>, key: &[u8], value: &impl Encodable) -> Result<(), Fault> {
    state.put(key, &alloy_rlp::encode(value))
}

/// Decodes a row's RLP. A damaged row stops the key space.
pub(crate) fn decode<T: Decodable>(bytes: &[u8]) -> Result<T, Fault> {
    alloy_rlp::decode_exact(bytes)
        .map_err(|error| Fault::Broken(format!("a row is damaged: {error}")))
}

/// The fault that refuses a call or a read, with `why` as the message for the client.
pub(crate) fn refused(why: impl ToString) -> Fault {
    Fault::Refused(why.to_string().into_bytes())
}
