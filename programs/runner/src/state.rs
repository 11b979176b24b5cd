//! The state of a key space, as a program sees it: an ordered map of bytes, whose changes can be taken back.
//!
//! LMDB holds the changed pages of a transaction in memory, and so does our list of the old values. One call may change a million rows,
//! which no board could hold. So a transaction that grows too large is *spilled*: it is committed together with its old values, and
//! marked as unfinished. A refusal takes the changes back from there, and so does the next start after a crash.

use std::ops::Bound;

use heed::types::Bytes;
use heed::{PutFlags, RwTxn};
use serde::{Deserialize, Serialize};

use crate::database::{Database, Head, Table};
use crate::fuel::{self, Meter};
use crate::program::Fault;
use crate::ranges::{decode, encode};

/// The longest key, by LMDB. A program must refuse calls that would need a longer one, or an empty one.
pub const KEY_BYTES_MAX: usize = 511;
/// So many bytes of changed rows weigh as much as one change, which may touch a page of its own.
const CHANGE_BYTES: usize = 512;

pub(crate) type Rows = heed::Database<Bytes, Bytes>;

/// A key and its value.
pub type Row<'a> = (&'a [u8], &'a [u8]);

/// The rows of a space.
pub struct State<'a> {
    database: &'a Database,
    /// Nothing only after a commit has failed.
    txn: Option<RwTxn<'a>>,
    bytes: u64,
    /// The changes since the last finished transaction, the first one first. The first `spilled` are in the database.
    spilled: u64,
    changes: Vec<Change>,
    /// So many of all these changes are of earlier calls, and stay.
    kept: u64,
    /// The size of the open LMDB transaction, in changes.
    weight: usize,
    /// Whether the database is marked as unfinished.
    is_unfinished: bool,
    pub(crate) meter: Meter,
    pub(crate) caller: Caller,
}

/// For whom a program uses the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    Reader,
    /// A call from before the switch, or of a program without prices.
    OldCall,
    /// A call from the switch on, of a member that has stored so many bytes.
    Member {
        stored: u64,
    },
}

/// What a key held before.
#[derive(Serialize, Deserialize)]
struct Change {
    table: Table,
    key: Vec<u8>,
    old: Option<Vec<u8>>,
}

impl<'a> State<'a> {
    /// Begins a transaction on rows of so many bytes.
    pub(crate) fn new(database: &'a Database, bytes: u64) -> Result<State<'a>, Fault> {
        let txn = database.env.write_txn()?;
        let spilled = database.undo.len(&txn)?;
        Ok(State {
            database,
            txn: Some(txn),
            bytes,
            spilled,
            changes: Vec::new(),
            kept: 0,
            weight: 0,
            is_unfinished: spilled > 0,
            meter: Meter::free(),
            caller: Caller::OldCall,
        })
    }

    /// The bytes of all keys and values.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<&[u8]>, Fault> {
        let value = if is_key(key) { self.value_in(Table::Rows, key)? } else { None };
        self.meter.spend(fuel::of_read(value.map_or(0, <[u8]>::len)))?;
        Ok(value)
    }

    /// Keys and values from one key on, and below another.
    pub fn range<'s>(
        &'s self,
        from: &[u8],
        below: &[u8],
    ) -> Result<impl Iterator<Item = Result<Row<'s>, Fault>> + use<'s>, Fault> {
        let meter = &self.meter;
        meter.spend(fuel::of_read(0))?;
        Ok(self.range_in(Table::Rows, from, below)?.map(move |row| {
            let row = row?;
            meter.spend(fuel::of_read(row.1.len())).map(|()| row)
        }))
    }

    /// Gives a key a value. A key that is empty or too long is refused.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.change(key, Some(value))
    }

    /// Deletes a key, if it is there.
    pub fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.change(key, None)
    }

    /// Whether this is a call from before the switch, which must give the result that it has always given. A read is not.
    pub fn is_before_switch(&self) -> bool {
        self.caller == Caller::OldCall
    }

    /// Whether the state may grow, if it is full at `limit` bytes. From the switch on, members that have stored less than a quarter
    /// of that may use a `reserve` beyond it. So one member that fills the space does not lock the others out.
    pub fn has_room(&self, limit: u64, reserve: u64) -> bool {
        let is_modest = matches!(self.caller, Caller::Member { stored } if stored < limit / 4);
        self.bytes < limit + if is_modest { reserve } else { 0 }
    }

    /// Pays for work beside reading and writing rows. It fails when the call has used all that it may.
    pub fn spend_fuel(&self, fuel: u64) -> Result<(), Fault> {
        self.meter.spend(fuel)
    }

    /// Fails in the same way unless so much is left, and spends nothing. This is for work whose price is known only afterwards.
    pub fn require_fuel(&self, fuel: u64) -> Result<(), Fault> {
        self.meter.require(fuel)
    }

    /// Does work that earlier calls have paid for, such as deleting what they have stored. It costs nothing unless the call fails.
    ///
    /// From here on the call has no limit. So little work may follow, and nothing that its sender can make fail: the work would be
    /// taken back, and could be asked for again and again.
    pub fn prepaid<T>(
        &mut self,
        work: impl FnOnce(&mut State<'a>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        if !self.meter.allows_prepaid {
            return work(self);
        }
        let before = self.meter.used();
        self.meter.limit = u64::MAX;
        let result = work(self);
        self.meter.make_prepaid(before);
        result
    }

    /// The changes so far stay.
    pub(crate) fn keep(&mut self) {
        self.kept = self.spilled + self.changes.len() as u64;
    }

    /// Takes back the changes since `keep`.
    pub(crate) fn undo(&mut self) -> Result<(), Fault> {
        while self.spilled + self.changes.len() as u64 > self.kept {
            let Change { table, key, old } = match self.changes.pop() {
                Some(change) => change,
                None => self.unspill()?,
            };
            self.replace(table, &key, old.as_deref())?;
            self.spill_if_large()?;
        }
        Ok(())
    }

    /// Whether the transaction should end after this record, so that the next one is not spilled.
    pub(crate) fn is_large(&self) -> bool {
        self.is_unfinished || 2 * self.weight >= self.database.tuning.changes_max
    }

    /// Stores all changes, and how far the space has come with them.
    pub(crate) fn finish(mut self, head: &Head) -> Result<(), Fault> {
        let mut txn = self.txn.take().ok_or_else(failed_before)?;
        if self.is_unfinished {
            self.database.undo.clear(&mut txn)?;
        }
        self.database.finish(txn, head)
    }

    /// The value of a key in any table, for no fuel.
    pub(crate) fn value_in(&self, table: Table, key: &[u8]) -> Result<Option<&[u8]>, Fault> {
        Ok(self.database.table(table).get(self.txn()?, key)?)
    }

    /// The same for a range.
    pub(crate) fn range_in<'s>(
        &'s self,
        table: Table,
        from: &[u8],
        below: &[u8],
    ) -> Result<impl Iterator<Item = Result<Row<'s>, Fault>> + use<'s>, Fault> {
        let from = if from.is_empty() { Bound::Unbounded } else { Bound::Included(from) };
        let bounds = (from, Bound::Excluded(below));
        Ok(self.database.table(table).range(self.txn()?, &bounds)?.map(|row| Ok(row?)))
    }

    /// The same for a change.
    pub(crate) fn change_in(
        &mut self,
        table: Table,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), Fault> {
        let old = self.replace(table, key, value)?;
        self.changes.push(Change { table, key: key.to_vec(), old });
        self.spill_if_large()
    }

    fn change(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Fault> {
        if !is_key(key) {
            return Err(Fault::Refused(format!("a key has 1 to {KEY_BYTES_MAX} bytes").into()));
        }
        let before = self.bytes;
        self.change_in(Table::Rows, key, value)?;
        let new = value.map_or(0, |it| key.len() + it.len());
        let old = usize::try_from((before + new as u64).saturating_sub(self.bytes)).unwrap_or(0);
        self.meter.spend(fuel::of_change(old + new))
    }

    fn replace(
        &mut self,
        table: Table,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let old = self.value_in(table, key)?.map(<[u8]>::to_vec);
        let (rows, txn) = (self.database.table(table), self.txn_mut()?);
        match value {
            Some(value) => rows.put(txn, key, value)?,
            None => _ = rows.delete(txn, key)?,
        }
        let size = |value: Option<&[u8]>| value.map_or(0, |it| key.len() + it.len());
        let (new_bytes, old_bytes) = (size(value), size(old.as_deref()));
        self.weight += 1 + (new_bytes + old_bytes) / CHANGE_BYTES;
        if table == Table::Rows {
            self.bytes = (self.bytes + new_bytes as u64).saturating_sub(old_bytes as u64);
        }
        Ok(old)
    }

    fn spill_if_large(&mut self) -> Result<(), Fault> {
        if self.weight < self.database.tuning.changes_max {
            return Ok(());
        }
        let (database, mut txn) = (self.database, self.txn.take().ok_or_else(failed_before)?);
        for change in self.changes.drain(..) {
            let (number, change) = (self.spilled.to_be_bytes(), encode(&change));
            database.undo.put_with_flags(&mut txn, PutFlags::APPEND, &number, &change)?;
            self.spilled += 1;
        }
        database.commit_unfinished(txn)?;
        (self.txn, self.weight, self.is_unfinished) = (Some(database.env.write_txn()?), 0, true);
        Ok(())
    }

    /// Takes the last spilled change out of the database.
    fn unspill(&mut self) -> Result<Change, Fault> {
        self.spilled -= 1;
        let (undo, number, txn) = (self.database.undo, self.spilled.to_be_bytes(), self.txn_mut()?);
        let change = decode(undo.get(txn, &number)?.unwrap_or_default())?;
        undo.delete(txn, &number)?;
        Ok(change)
    }

    fn txn(&self) -> Result<&RwTxn<'a>, Fault> {
        self.txn.as_ref().ok_or_else(failed_before)
    }

    fn txn_mut(&mut self) -> Result<&mut RwTxn<'a>, Fault> {
        self.txn.as_mut().ok_or_else(failed_before)
    }
}

fn failed_before() -> Fault {
    Fault::Broken("the database could not be written".to_owned())
}

/// For LMDB any other is a fault, with which one call would stop the space at every member.
fn is_key(key: &[u8]) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::Tuning;

    #[test]
    fn key_that_the_database_cannot_have_is_refused_and_stops_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (database, _) =
            Database::open(dir.path(), "test1:keys", 1 << 20, Tuning::default()).unwrap();
        let mut state = State::new(&database, 0).unwrap();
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

    #[test]
    fn call_that_changes_many_rows_holds_few_of_them_in_memory() {
        let (dir, tuning) = (tempfile::tempdir().unwrap(), Tuning::simulated(16));
        let (database, _) = Database::open(dir.path(), "test1:keys", 1 << 20, tuning).unwrap();
        let mut state = State::new(&database, 0).unwrap();
        state.put(b"kept", b"x").unwrap();
        state.keep();
        for number in 0..1_000_u32 {
            state.put(&number.to_be_bytes(), b"x").unwrap();
            assert!(state.changes.len() < 16);
        }
        state.undo().unwrap();
        let rows: Vec<_> = state.range(&[], &[0xff]).unwrap().flatten().collect();
        assert_eq!((rows, state.bytes()), (vec![(&b"kept"[..], &b"x"[..])], 5));
    }
}
