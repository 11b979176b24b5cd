//! The state of a key space, as a program sees it: an ordered map of bytes, whose changes can be taken back.

use std::ops::Bound;

use heed::types::Bytes;
use heed::{Database, RwTxn};

use crate::program::Fault;

/// The longest key, by LMDB. A program must refuse calls that would need a longer one, or an empty one.
pub const KEY_BYTES_MAX: usize = 511;

pub(crate) type Rows = Database<Bytes, Bytes>;

/// A key and its value.
pub type Row<'a> = (&'a [u8], &'a [u8]);

/// The rows of a space.
pub struct State<'a> {
    pub(crate) txn: RwTxn<'a>,
    rows: Rows,
    bytes: u64,
    /// What the changed keys held before the present call, the first change first.
    undo: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl<'a> State<'a> {
    pub(crate) fn new(txn: RwTxn<'a>, rows: Rows, bytes: u64) -> State<'a> {
        State { txn, rows, bytes, undo: Vec::new() }
    }

    /// The bytes of all keys and values.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<&[u8]>, Fault> {
        Ok(self.rows.get(&self.txn, key)?)
    }

    /// Keys and values from one key on, and below another.
    pub fn range<'s>(
        &'s self,
        from: &[u8],
        below: &[u8],
    ) -> Result<impl Iterator<Item = Result<Row<'s>, Fault>> + use<'s>, Fault> {
        let rows = self.rows.range(&self.txn, &(Bound::Included(from), Bound::Excluded(below)))?;
        Ok(rows.map(|row| Ok(row?)))
    }

    /// Gives a key a value.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.change(key, Some(value))
    }

    /// Deletes a key, if it is there.
    pub fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.change(key, None)
    }

    /// The changes so far stay.
    pub(crate) fn keep(&mut self) {
        self.undo.clear();
    }

    /// Takes back the changes since `keep`.
    pub(crate) fn undo(&mut self) -> Result<(), Fault> {
        while let Some((key, value)) = self.undo.pop() {
            self.replace(&key, value.as_deref())?;
        }
        Ok(())
    }

    fn change(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Fault> {
        let old = self.replace(key, value)?;
        self.undo.push((key.to_vec(), old));
        Ok(())
    }

    fn replace(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<Option<Vec<u8>>, Fault> {
        let old = self.get(key)?.map(<[u8]>::to_vec);
        match value {
            Some(value) => self.rows.put(&mut self.txn, key, value)?,
            None => _ = self.rows.delete(&mut self.txn, key)?,
        }
        let size = |value: Option<&[u8]>| value.map_or(0, |it| (key.len() + it.len()) as u64);
        self.bytes = (self.bytes + size(value)).saturating_sub(size(old.as_deref()));
        Ok(old)
    }
}
