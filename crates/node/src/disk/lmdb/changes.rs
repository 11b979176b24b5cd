//! Writes that LMDB does not have yet, in the form in which it will store them.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use hypernode_core::contract::tables::Batch;

use super::layout::{self, TableLayout};
use super::value;

/// What a row takes in memory beside its key and value: two allocations and a slot in the map.
const ROW_OVERHEAD_BYTES: usize = 128;
/// The longest key that LMDB takes.
const TREE_KEY_BYTES_MAX: usize = 511;

/// A tree key, and the stored value with its checksum. `None` means that the row is deleted.
pub(super) type Change<'a> = (&'a [u8], Option<&'a [u8]>);

/// The newest change of each row, by tree key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Changes {
    rows: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// Invariant: the sum of `row_bytes` over `rows`.
    memory_bytes: usize,
}

impl Changes {
    /// The changes that a batch makes. `None` if LMDB would refuse one of its keys.
    pub(super) fn from_batch(batch: Batch) -> Option<Changes> {
        let mut changes = Changes::default();
        for ((table, key), value) in batch.0 {
            let tree_key = TableLayout::for_table(table).tree_key(&key)?;
            if tree_key.len() > TREE_KEY_BYTES_MAX {
                return None;
            }
            let stored = value.map(|bytes| value::add_checksum(table, &key, bytes));
            changes.set(tree_key, stored);
        }
        Some(changes)
    }

    /// Writes or deletes a row.
    pub(super) fn set(&mut self, tree_key: Vec<u8>, stored: Option<Vec<u8>>) {
        let key_bytes = tree_key.len();
        self.memory_bytes += row_bytes(key_bytes, &stored);
        if let Some(replaced) = self.rows.insert(tree_key, stored) {
            self.memory_bytes -= row_bytes(key_bytes, &replaced);
        }
    }

    /// Writes or deletes one of the store's metadata records.
    pub(super) fn set_metadata(&mut self, name: &str, value: Option<&[u8]>) {
        self.set(layout::metadata_key(name), value.map(Vec::from));
    }

    /// Adds changes that were made after these.
    pub(super) fn extend(&mut self, later: Changes) {
        for (tree_key, stored) in later.rows {
            self.set(tree_key, stored);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// All changes in the order of their keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = Change<'_>> {
        self.rows.iter().map(|(key, stored)| (key.as_slice(), stored.as_deref()))
    }

    /// The change of this row, if it has one.
    pub(super) fn get(&self, tree_key: &[u8]) -> Option<Change<'_>> {
        let (key, stored) = self.rows.get_key_value(tree_key)?;
        Some((key, stored.as_deref()))
    }

    /// The first change at or after a tree key.
    pub(super) fn first_from(&self, tree_key: &[u8]) -> Option<Change<'_>> {
        let (key, stored) = self.rows.range::<[u8], _>((Included(tree_key), Unbounded)).next()?;
        Some((key, stored.as_deref()))
    }

    /// The last change before a tree key.
    pub(super) fn last_before(&self, tree_key: &[u8]) -> Option<Change<'_>> {
        let (key, stored) =
            self.rows.range::<[u8], _>((Unbounded, Excluded(tree_key))).next_back()?;
        Some((key, stored.as_deref()))
    }
}

fn row_bytes(key_bytes: usize, stored: &Option<Vec<u8>>) -> usize {
    ROW_OVERHEAD_BYTES + key_bytes + stored.as_ref().map_or(0, Vec::len)
}
