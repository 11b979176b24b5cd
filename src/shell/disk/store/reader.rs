//! Reading the database: one transaction, so that all answers are of one moment.
//!
//! The methods of [`Reader`] cannot return errors. So a failed read returns `None`, and
//! [`StoreReader::finish`] reports the first error.

use std::cell::RefCell;
use std::path::Path;

use heed::{RoTxn, WithoutTls};
use hypernode_core::contract::tables::{Reader, Table};
use hypernode_core::types::message::space::SnapshotPart;

use super::layout::{SearchStep, TableLayout};
use super::{OpenStore, StoreError, Tree, value};
use crate::shell::disk::snapshot_file;

/// The database as it was when the reader was made.
pub struct StoreReader<'a> {
    dir: &'a Path,
    /// The read transaction. Invariant: if it is `None`, `failure` says why it could not begin.
    transaction: Option<(Tree, RoTxn<'a, WithoutTls>)>,
    failure: RefCell<Option<StoreError>>,
}

/// The key and the value of a record.
type Entry = (Vec<u8>, Vec<u8>);

impl<'a> StoreReader<'a> {
    pub(super) fn new(dir: &'a Path, open: Result<&'a OpenStore, StoreError>) -> StoreReader<'a> {
        let begun = open.and_then(|open| match open.env.read_txn() {
            Ok(txn) => Ok((open.tree, txn)),
            Err(error) => Err(StoreError::from_lmdb(dir, "read", error)),
        });
        match begun {
            Ok(open) => StoreReader { dir, transaction: Some(open), failure: RefCell::new(None) },
            Err(failure) => {
                StoreReader { dir, transaction: None, failure: RefCell::new(Some(failure)) }
            }
        }
    }

    /// Ends the transaction. After an error, discard everything that was derived from its reads.
    pub fn finish(self) -> Result<(), StoreError> {
        self.failure.into_inner().map_or(Ok(()), Err)
    }

    /// Whether `finish` would fail.
    pub(crate) fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    fn read<T>(
        &self,
        get: impl FnOnce(&TreeView<'_>) -> Result<Option<T>, ReadError>,
    ) -> Option<T> {
        let (tree, txn) = self.transaction.as_ref()?;
        get(&TreeView { tree: *tree, txn }).unwrap_or_else(|error| {
            let failure = match error {
                ReadError::Heed(error) => StoreError::from_lmdb(self.dir, "read", error),
                ReadError::BadChecksum(table) => StoreError::damaged(
                    self.dir,
                    format!("a value of table {} is not what was written", table.name()),
                ),
                ReadError::OutOfOrder(table) => StoreError::damaged(
                    self.dir,
                    format!("the records of table {} are not in their order", table.name()),
                ),
            };
            self.failure.borrow_mut().get_or_insert(failure);
            None
        })
    }
}

impl Reader for StoreReader<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        let tree_key = TableLayout::for_table(table).tree_key(key)?;
        self.read(|read| match read.tree.get(read.txn, &tree_key)? {
            Some(stored) => {
                read.verified_entry(table, key.to_vec(), stored).map(|entry| Some(entry.1))
            }
            None => Ok(None),
        })
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<Entry> {
        self.read(|read| read.next(table, from))
    }

    fn last(&self, table: Table) -> Option<Entry> {
        self.read(|read| read.last(table))
    }

    fn snapshot_part(&self, part: &SnapshotPart) -> Option<Vec<u8>> {
        snapshot_file::read_part(self.dir.parent()?, part)
    }
}

enum ReadError {
    Heed(heed::Error),
    BadChecksum(Table),
    OutOfOrder(Table),
}

impl From<heed::Error> for ReadError {
    fn from(error: heed::Error) -> ReadError {
        ReadError::Heed(error)
    }
}

struct TreeView<'t> {
    tree: Tree,
    txn: &'t RoTxn<'t, WithoutTls>,
}

impl TreeView<'_> {
    fn next(&self, table: Table, from: &[u8]) -> Result<Option<Entry>, ReadError> {
        let part = TableLayout::for_table(table);
        let mut tree_key = part.lower_bound_key(from);
        while let Some((found, stored)) =
            self.tree.get_greater_than_or_equal_to(self.txn, &tree_key)?
        {
            // A corrupt key can be out of order, and continuing from it would loop for ever.
            if found < tree_key.as_slice() {
                return Err(ReadError::OutOfOrder(table));
            }
            match part.step_forward(found) {
                SearchStep::Found(key) => return self.verified_entry(table, key, stored).map(Some),
                SearchStep::Seek(next) => tree_key = next,
                SearchStep::End => break,
            }
        }
        Ok(None)
    }

    fn last(&self, table: Table) -> Result<Option<Entry>, ReadError> {
        let part = TableLayout::for_table(table);
        let mut bound = part.upper_bound_key();
        while let Some((found, stored)) = self.tree.get_lower_than(self.txn, &bound)? {
            if found >= bound.as_slice() {
                return Err(ReadError::OutOfOrder(table));
            }
            match part.step_backward(found) {
                SearchStep::Found(key) => return self.verified_entry(table, key, stored).map(Some),
                SearchStep::Seek(next) => bound = next,
                SearchStep::End => break,
            }
        }
        Ok(None)
    }

    fn verified_entry(
        &self,
        table: Table,
        key: Vec<u8>,
        stored: &[u8],
    ) -> Result<Entry, ReadError> {
        let value =
            value::strip_checksum(table, &key, stored).ok_or(ReadError::BadChecksum(table))?;
        let value = value.to_vec();
        Ok((key, value))
    }
}
