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
        Ok(if is_key(key) { self.rows.get(&self.txn, key)? } else { None })
    }

    /// Keys and values from one key on, and below another.
    pub fn range<'s>(
        &'s self,
        from: &[u8],
        below: &[u8],
    ) -> Result<impl Iterator<Item = Result<Row<'s>, Fault>> + use<'s>, Fault> {
        let from = if from.is_empty() { Bound::Unbounded } else { Bound::Included(from) };
        let rows = self.rows.range(&self.txn, &(from, Bound::Excluded(below)))?;
        Ok(rows.map(|row| Ok(row?)))
    }

    /// Gives a key a value. A key that is empty or too long is refused.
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
        if !is_key(key) {
            return Err(Fault::Refused(format!("a key has 1 to {KEY_BYTES_MAX} bytes").into()));
        }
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

/// For LMDB any other is a fault, with which one call would stop the space at every member.
fn is_key(key: &[u8]) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::Database;

    #[test]
    fn key_that_the_database_cannot_have_is_refused_and_stops_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (database, _) = Database::open(dir.path(), "test1:keys", 1 << 20).unwrap();
        let mut state = State::new(database.env.write_txn().unwrap(), database.rows, 0);
        state.put(&[1; KEY_BYTES_MAX], b"x").unwrap();
        for key in [&[][..], &[1; KEY_BYTES_MAX + 1]] {
            assert!(matches!(state.put(key, b"x"), Err(Fault::Refused(_))));
            assert_eq!(state.get(key), Ok(None));
            assert_eq!(
                state.range(key, &[2]).unwrap().flatten().count(),
                usize::from(key.is_empty())
            );
        }
    }
}
