//! Reads the database in one transaction, so that all answers describe the same moment. Where the
//! journal has a change for a row, the change replaces LMDB's row.
//!
//! The methods of [`DbView`] cannot return errors. So a failed read returns `None`, and
//! [`StoreView::finish`] reports the first error.

use std::borrow::Cow;
use std::cell::RefCell;
use std::path::Path;

use hypernode_core::contract::tables::{DbView, Table};
use hypernode_core::types::message::space::SnapshotPart;

use super::access_check::AccessCheck;
use super::changes::{Change, Changes};
use super::kept_txn::{KeptTxn, ReadTxn};
use super::layout::{self, SearchStep, TableLayout};
use super::{StoreError, Tree, value};
use crate::disk::snapshot_file;

/// The database as it was when the reader was made.
pub struct StoreView<'a> {
    dir: &'a Path,
    /// Invariant: if it is `None`, `failure` says why the transaction could not begin.
    view: Option<TreeView<'a>>,
    failure: RefCell<Option<StoreError>>,
}

/// The key and the value of a record.
type Entry = (Vec<u8>, Vec<u8>);

impl<'a> StoreView<'a> {
    pub(super) fn new(dir: &'a Path, view: Result<TreeView<'a>, StoreError>) -> StoreView<'a> {
        match view {
            Ok(view) => StoreView { dir, view: Some(view), failure: RefCell::new(None) },
            Err(failure) => StoreView { dir, view: None, failure: RefCell::new(Some(failure)) },
        }
    }

    /// Ends the reading. After an error, discard everything that was derived from its reads.
    pub fn finish(self) -> Result<(), StoreError> {
        if let Some(failure) = self.failure.into_inner() {
            return Err(failure);
        }
        if let Some(TreeView { txn, keep_in: Some(kept), .. }) = self.view {
            kept.keep(txn);
        }
        Ok(())
    }

    /// Reads one of the store's metadata records, and ends the transaction.
    pub(super) fn into_metadata(self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let value = self.read(|view| Ok(view.get(&layout::metadata_key(name))?.map(Vec::from)));
        self.finish()?;
        Ok(value)
    }

    /// Whether `finish` would fail.
    pub(crate) fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    fn read<T>(
        &self,
        get: impl FnOnce(&TreeView<'_>) -> Result<Option<T>, ReadError>,
    ) -> Option<T> {
        let failure = match get(self.view.as_ref()?) {
            Ok(found) => return found,
            Err(ReadError::Heed(error)) => StoreError::from_lmdb(self.dir, "read", error),
            Err(ReadError::AccessCheck(error)) => error,
            Err(damage) => StoreError::damaged(self.dir, damage.to_string()),
        };
        self.failure.borrow_mut().get_or_insert(failure);
        None
    }
}

impl DbView for StoreView<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        let tree_key = TableLayout::for_table(table).tree_key(key)?;
        self.read(|view| {
            let Some(stored) = view.get(&tree_key)? else { return Ok(None) };
            let (_, value) = verified_entry(table, key.to_vec(), stored)?;
            Ok(Some(value))
        })
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<Entry> {
        self.read(|view| view.next(table, from))
    }

    fn last(&self, table: Table) -> Option<Entry> {
        self.read(|view| view.last(table))
    }

    fn snapshot_part(&self, part: &SnapshotPart) -> Option<Vec<u8>> {
        snapshot_file::read_part(self.dir.parent()?, part)
    }
}

#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("{0}")]
    Heed(#[from] heed::Error),
    #[error("{0}")]
    AccessCheck(#[from] StoreError),
    #[error("a value of table {} is not what was written", .0.name())]
    BadChecksum(Table),
    #[error("the records of table {} are not in their order", .0.name())]
    OutOfOrder(Table),
}

/// One state of LMDB's tree, and the changes that the journal holds for that state.
pub(super) struct TreeView<'a> {
    pub tree: Tree,
    pub txn: ReadTxn,
    pub journaled: Cow<'a, Changes>,
    /// Where the transaction waits for the next reader.
    pub keep_in: Option<&'a KeptTxn>,
    /// Set while the database is unchecked.
    pub access_check: Option<&'a AccessCheck>,
}

impl TreeView<'_> {
    fn get(&self, tree_key: &[u8]) -> Result<Option<&[u8]>, ReadError> {
        if let Some((_, stored)) = self.journaled.get(tree_key) {
            return Ok(stored);
        }
        self.check_access(tree_key)?;
        Ok(self.tree.get(&self.txn, tree_key)?)
    }

    fn next(&self, table: Table, from: &[u8]) -> Result<Option<Entry>, ReadError> {
        let table_layout = TableLayout::for_table(table);
        let mut tree_key = table_layout.lower_bound_key(from);
        while let Some((found, stored)) = self.first_from(&tree_key)? {
            // A corrupt key can be out of order, and continuing from it would loop for ever.
            if found < tree_key.as_slice() {
                return Err(ReadError::OutOfOrder(table));
            }
            tree_key = match (table_layout.step_forward(found), stored) {
                (SearchStep::Found(key), Some(stored)) => {
                    return verified_entry(table, key, stored).map(Some);
                }
                // The journal has deleted this row, so continue with the smallest key after it.
                (SearchStep::Found(_), None) => [found, &[0]].concat(),
                (SearchStep::Seek(next), _) => next,
                (SearchStep::End, _) => break,
            };
        }
        Ok(None)
    }

    fn last(&self, table: Table) -> Result<Option<Entry>, ReadError> {
        let table_layout = TableLayout::for_table(table);
        let mut bound = table_layout.upper_bound_key();
        while let Some((found, stored)) = self.last_before(&bound)? {
            if found >= bound.as_slice() {
                return Err(ReadError::OutOfOrder(table));
            }
            bound = match (table_layout.step_backward(found), stored) {
                (SearchStep::Found(key), Some(stored)) => {
                    return verified_entry(table, key, stored).map(Some);
                }
                // The journal has deleted this row, so continue below it.
                (SearchStep::Found(_), None) => found.to_vec(),
                (SearchStep::Seek(next), _) => next,
                (SearchStep::End, _) => break,
            };
        }
        Ok(None)
    }

    /// The first row at or after a tree key. It has no value if the journal has deleted it.
    fn first_from(&self, tree_key: &[u8]) -> Result<Option<Change<'_>>, ReadError> {
        self.check_access(tree_key)?;
        let committed = self.tree.get_greater_than_or_equal_to(&self.txn, tree_key)?;
        let committed = committed.map(|(key, stored)| (key, Some(stored)));
        let rows = [self.journaled.first_from(tree_key), committed];
        // Of equal keys `min_by_key` takes the first, which is the journal's.
        Ok(rows.into_iter().flatten().min_by_key(|(key, _)| *key))
    }

    /// The last row before a tree key. It has no value if the journal has deleted it.
    fn last_before(&self, tree_key: &[u8]) -> Result<Option<Change<'_>>, ReadError> {
        self.check_access(tree_key)?;
        let committed = self.tree.get_lower_than(&self.txn, tree_key)?;
        let committed = committed.map(|(key, stored)| (key, Some(stored)));
        let rows = [committed, self.journaled.last_before(tree_key)];
        // Of equal keys `max_by_key` takes the last, which is the journal's.
        Ok(rows.into_iter().flatten().max_by_key(|(key, _)| *key))
    }

    fn check_access(&self, tree_key: &[u8]) -> Result<(), StoreError> {
        match self.access_check {
            Some(access_check) => access_check.check(tree_key),
            None => Ok(()),
        }
    }
}

fn verified_entry(table: Table, key: Vec<u8>, stored: &[u8]) -> Result<Entry, ReadError> {
    let value = value::strip_checksum(table, &key, stored).ok_or(ReadError::BadChecksum(table))?;
    Ok((key, value.to_vec()))
}
