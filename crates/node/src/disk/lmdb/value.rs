//! Appends a checksum to each stored value, because LMDB has none.
//!
//! Flash cards lose bits and pages. A corrupt block would fail its hash, but a corrupt undo record
//! would go unnoticed, and make this node diverge from the others.
//!
//! The checksum does not protect LMDB's own pages. They are examined only by `db check`, and after a
//! crash, because reading a whole card takes minutes.

use hypernode_core::contract::tables::Table;
use hypernode_core::types::hash::hash;

/// Eight bytes detect accidental damage. The directory's permissions prevent tampering.
const CHECKSUM_BYTES: usize = 8;

/// Returns `value` followed by a checksum of the table, the key and the value.
pub(super) fn add_checksum(table: Table, key: &[u8], mut value: Vec<u8>) -> Vec<u8> {
    let sum = checksum(table, key, &value);
    value.reserve_exact(CHECKSUM_BYTES);
    value.extend(sum);
    // The journal's bound counts only the bytes that are used.
    value.shrink_to_fit();
    value
}

/// Returns the value without its checksum, or `None` if the checksum does not match.
pub(super) fn strip_checksum<'a>(table: Table, key: &[u8], stored: &'a [u8]) -> Option<&'a [u8]> {
    let (value, sum) = stored.split_at_checked(stored.len().checked_sub(CHECKSUM_BYTES)?)?;
    (sum == checksum(table, key, value)).then_some(value)
}

fn checksum(table: Table, key: &[u8], value: &[u8]) -> [u8; CHECKSUM_BYTES] {
    hash("stored", &[table.name().as_bytes(), key, value]).leading_u64().to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_under_another_key_or_with_changed_byte_is_refused() {
        let stored = add_checksum(Table::Main, b"key", b"value".to_vec());
        assert_eq!(strip_checksum(Table::Main, b"key", &stored), Some(b"value".as_slice()));
        assert_eq!(strip_checksum(Table::Main, b"kez", &stored), None);
        assert_eq!(strip_checksum(Table::Pool, b"key", &stored), None);
        for at in 0..stored.len() {
            let mut flipped = stored.clone();
            flipped[at] ^= 1;
            assert_eq!(strip_checksum(Table::Main, b"key", &flipped), None, "byte {at}");
            assert_eq!(strip_checksum(Table::Main, b"key", &stored[..at]), None, "{at} bytes");
        }
    }
}
