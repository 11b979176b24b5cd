//! The state of a key space as a program sees it: an ordered map of bytes, with rollback.
//!
//! LMDB holds the changed pages of a transaction in memory, and so does our list of the old values.
//! One call may change a million rows, which no board could hold. So a transaction that grows too
//! large is *spilled*: it is committed together with its old values, and marked as unfinished. A
//! refusal takes the changes back from there, and so does the next start after a crash.

use std::ops::Bound;
use std::path::Path;

use heed::{PutFlags, RwTxn};
use hypernode_spaces::encoding::{decode, encode};
use hypernode_spaces::error::Fault;
use serde::{Deserialize, Serialize};

use crate::database::{Database, Head, SimulationSettings, Table};
use crate::fuel::{self, FuelMeter};

/// The longest key before the switch, and for programs without prices. Writing a longer key, or an
/// empty one, refuses the call.
pub const KEY_BYTES_MAX: usize = 511;
/// The longest key from the switch on. LMDB takes 1,982 bytes with pages of 4 KiB, the smallest
/// that Linux has.
pub const LONG_KEY_BYTES_MAX: usize = 1_960;
/// In the size of a transaction, this many changed bytes count as one more change.
const BYTES_PER_CHANGE: usize = 512;

/// A key and its value.
pub type Row<'a> = (&'a [u8], &'a [u8]);

/// The ordered map of byte keys and values that a program reads and changes.
pub struct State<'a> {
    database: &'a Database,
    /// Invariant: `None` only after spilling has failed.
    txn: Option<RwTxn<'a>>,
    total_row_bytes: u64,
    /// How many entries of the undo log are in the database. The newer ones are in
    /// `undo_log_in_memory`.
    spilled_undo_entries: u64,
    undo_log_in_memory: Vec<UndoEntry>,
    /// The length of the undo log at the last savepoint. At most its length on disk plus in memory.
    savepoint: u64,
    /// The size of the open LMDB transaction, in changes.
    changes_in_txn: usize,
    /// Whether the database is marked as unfinished.
    has_partial_commit: bool,
    pub(crate) meter: FuelMeter,
    pub(crate) caller: Caller,
}

/// On whose behalf the state is being used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    Reader,
    /// A call from before the switch, or of a program without prices.
    UnmeteredCall,
    /// A call after the switch, from a member that is charged for `stored` bytes.
    Member {
        stored: u64,
    },
}

/// An entry of the undo log: the value that a key had before a change.
#[derive(Serialize, Deserialize)]
struct UndoEntry {
    table: Table,
    key: Vec<u8>,
    old: Option<Vec<u8>>,
}

impl<'a> State<'a> {
    /// Begins a transaction. `total_row_bytes` is the current size of the program's rows.
    pub(crate) fn new(database: &'a Database, total_row_bytes: u64) -> Result<State<'a>, Fault> {
        let txn = database.env.write_txn()?;
        let spilled_undo_entries = database.undo.len(&txn)?;
        Ok(State {
            database,
            txn: Some(txn),
            total_row_bytes,
            spilled_undo_entries,
            undo_log_in_memory: Vec::new(),
            savepoint: 0,
            changes_in_txn: 0,
            has_partial_commit: spilled_undo_entries > 0,
            meter: FuelMeter::unlimited(),
            caller: Caller::UnmeteredCall,
        })
    }

    /// The total size of all keys and values.
    pub fn bytes(&self) -> u64 {
        self.total_row_bytes
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<&[u8]>, Fault> {
        let value = if self.is_valid_key(key) { self.value_in(Table::Rows, key)? } else { None };
        self.meter.spend(fuel::read_cost(value.map_or(0, <[u8]>::len)))?;
        Ok(value)
    }

    /// Iterates in key order over the rows with `from <= key < below`.
    pub fn range<'s>(
        &'s self,
        from: &[u8],
        below: &[u8],
    ) -> Result<impl Iterator<Item = Result<Row<'s>, Fault>> + use<'s>, Fault> {
        let meter = &self.meter;
        meter.spend(fuel::read_cost(0))?;
        Ok(self.range_in(Table::Rows, from, below)?.map(move |row| {
            let row = row?;
            meter.spend(fuel::read_cost(row.1.len()))?;
            Ok(row)
        }))
    }

    /// Gives a key a value. A key that is empty or too long is refused.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.set_or_delete(key, Some(value))
    }

    /// Deletes a key, if it is there.
    pub fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.set_or_delete(key, None)
    }

    /// Whether a call from before the switch is running, whose result must never change.
    pub fn is_before_rules_switch(&self) -> bool {
        self.caller == Caller::UnmeteredCall
    }

    /// Whether the state may grow, if it is full at `limit` bytes. From the switch on, members that
    /// have stored less than a quarter of that may use a `reserve` beyond it. So one member that
    /// fills the space does not lock the others out.
    pub fn has_room(&self, limit: u64, reserve: u64) -> bool {
        let is_modest = matches!(self.caller, Caller::Member { stored } if stored < limit / 4);
        let usable_reserve = if is_modest { reserve } else { 0 };
        self.total_row_bytes < limit + usable_reserve
    }

    /// Charges for work other than reading and writing rows. Fails if the call exceeds its limit.
    pub fn spend_fuel(&self, fuel: u64) -> Result<(), Fault> {
        self.meter.spend(fuel)
    }

    /// Fails unless `fuel` is left, but spends none. Use it before work that is charged afterwards.
    pub fn require_fuel(&self, fuel: u64) -> Result<(), Fault> {
        self.meter.require(fuel)
    }

    /// Does work that earlier calls have paid for, such as deleting what they have stored. It costs
    /// nothing unless the call fails.
    ///
    /// This lifts the fuel limit for the rest of the call. So do little afterwards, and nothing
    /// that the sender can make fail: after a rollback it could ask for the same work again and
    /// again.
    pub fn run_prepaid<T>(
        &mut self,
        work: impl FnOnce(&mut State<'a>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        if !self.meter.allows_prepaid {
            return work(self);
        }
        let before = self.meter.used();
        self.meter.limit = u64::MAX;
        let result = work(self);
        self.meter.count_as_prepaid_since(before);
        result
    }

    /// Protects the changes so far from a later `roll_back`.
    pub(crate) fn set_savepoint(&mut self) {
        self.savepoint = self.spilled_undo_entries + self.undo_log_in_memory.len() as u64;
    }

    /// Undoes the changes since the last savepoint.
    pub(crate) fn roll_back(&mut self) -> Result<(), Fault> {
        debug_assert!(
            self.savepoint <= self.spilled_undo_entries + self.undo_log_in_memory.len() as u64
        );
        while self.spilled_undo_entries + self.undo_log_in_memory.len() as u64 > self.savepoint {
            let UndoEntry { table, key, old } = match self.undo_log_in_memory.pop() {
                Some(change) => change,
                None => self.pop_spilled()?,
            };
            self.replace_without_undo(table, &key, old.as_deref())?;
            self.spill_if_large()?;
        }
        Ok(())
    }

    /// Whether the transaction should end after this record, so that the next one is not spilled.
    pub(crate) fn is_txn_large(&self) -> bool {
        self.has_partial_commit
            || 2 * self.changes_in_txn >= self.database.tuning.changes_before_spill
    }

    /// Commits all changes together with the new head.
    pub(crate) fn commit_with_head(mut self, head: &Head) -> Result<(), Fault> {
        let mut txn = self.txn.take().ok_or_else(lost_transaction_error)?;
        if self.has_partial_commit {
            self.database.undo.clear(&mut txn)?;
        }
        self.database.commit_with_head(txn, head)
    }

    /// Reads a key of any table, without charging fuel.
    pub(crate) fn value_in(&self, table: Table, key: &[u8]) -> Result<Option<&[u8]>, Fault> {
        Ok(self.database.table(table).get(self.txn()?, key)?)
    }

    /// Iterates over a range of any table, without charging fuel.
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

    /// Sets a key of any table, or deletes it with `None`, without charging fuel.
    pub(crate) fn set_or_delete_in(
        &mut self,
        table: Table,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), Fault> {
        let old = self.replace_without_undo(table, key, value)?;
        self.undo_log_in_memory.push(UndoEntry { table, key: key.to_vec(), old });
        self.spill_if_large()
    }

    /// Whether LMDB accepts this key. A database error would stop the key space on every member.
    fn is_valid_key(&self, key: &[u8]) -> bool {
        (1..=self.key_bytes_max()).contains(&key.len())
    }

    fn key_bytes_max(&self) -> usize {
        if self.is_before_rules_switch() { KEY_BYTES_MAX } else { LONG_KEY_BYTES_MAX }
    }

    fn set_or_delete(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Fault> {
        if !self.is_valid_key(key) {
            let most = self.key_bytes_max();
            return Err(Fault::Refused(format!("a key has 1 to {most} bytes").into()));
        }
        let before = self.total_row_bytes;
        self.set_or_delete_in(Table::Rows, key, value)?;
        let new_bytes = row_bytes(key, value);
        let old_bytes = (before + new_bytes as u64).saturating_sub(self.total_row_bytes);
        let old_bytes = usize::try_from(old_bytes).unwrap_or(0);
        self.meter.spend(fuel::write_cost(old_bytes + new_bytes))
    }

    fn replace_without_undo(
        &mut self,
        table: Table,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let old = self.value_in(table, key)?.map(<[u8]>::to_vec);
        let rows = self.database.table(table);
        let txn = self.txn_mut()?;
        match value {
            Some(value) => rows.put(txn, key, value)?,
            None => _ = rows.delete(txn, key)?,
        }
        let new_bytes = row_bytes(key, value);
        let old_bytes = row_bytes(key, old.as_deref());
        self.changes_in_txn += 1 + (new_bytes + old_bytes) / BYTES_PER_CHANGE;
        if table == Table::Rows {
            self.total_row_bytes =
                (self.total_row_bytes + new_bytes as u64).saturating_sub(old_bytes as u64);
        }
        Ok(old)
    }

    fn spill_if_large(&mut self) -> Result<(), Fault> {
        if self.changes_in_txn < self.database.tuning.changes_before_spill {
            return Ok(());
        }
        let database = self.database;
        let mut txn = self.txn.take().ok_or_else(lost_transaction_error)?;
        for change in self.undo_log_in_memory.drain(..) {
            let number = self.spilled_undo_entries.to_be_bytes();
            let change = encode(&change);
            database.undo.put_with_flags(&mut txn, PutFlags::APPEND, &number, &change)?;
            self.spilled_undo_entries += 1;
        }
        database.commit(txn)?;
        self.txn = Some(database.env.write_txn()?);
        self.changes_in_txn = 0;
        self.has_partial_commit = true;
        Ok(())
    }

    /// Takes the last spilled change out of the database.
    fn pop_spilled(&mut self) -> Result<UndoEntry, Fault> {
        self.spilled_undo_entries -= 1;
        let undo = self.database.undo;
        let number = self.spilled_undo_entries.to_be_bytes();
        let txn = self.txn_mut()?;
        let change = decode(undo.get(txn, &number)?.unwrap_or_default())?;
        undo.delete(txn, &number)?;
        Ok(change)
    }

    fn txn(&self) -> Result<&RwTxn<'a>, Fault> {
        self.txn.as_ref().ok_or_else(lost_transaction_error)
    }

    fn txn_mut(&mut self) -> Result<&mut RwTxn<'a>, Fault> {
        self.txn.as_mut().ok_or_else(lost_transaction_error)
    }
}

/// Opens the database in a locked directory, and rolls back what a crash has left unfinished.
pub(crate) fn open_database(
    dir: &Path,
    topic: &str,
    bytes_max: u64,
    tuning: SimulationSettings,
) -> Result<(Database, Head), Fault> {
    let (database, head) = Database::open(dir, topic, bytes_max, tuning)?;
    let mut state = State::new(&database, head.cursor.bytes)?;
    state.roll_back()?;
    state.commit_with_head(&head)?;
    Ok((database, head))
}

/// The size of a key with its value, or 0 if it has no value.
fn row_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    value.map_or(0, |value| key.len() + value.len())
}

fn lost_transaction_error() -> Fault {
    Fault::Broken("the database could not be written".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_that_the_database_cannot_have_is_refused_and_stops_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (database, _) =
            Database::open(dir.path(), "test1:keys", 1 << 20, SimulationSettings::default())
                .unwrap();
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
        let (dir, tuning) = (tempfile::tempdir().unwrap(), SimulationSettings::simulated(16));
        let (database, _) = Database::open(dir.path(), "test1:keys", 1 << 20, tuning).unwrap();
        let mut state = State::new(&database, 0).unwrap();
        state.put(b"kept", b"x").unwrap();
        state.set_savepoint();
        for number in 0..1_000_u32 {
            state.put(&number.to_be_bytes(), b"x").unwrap();
            assert!(state.undo_log_in_memory.len() < 16);
        }
        state.roll_back().unwrap();
        let rows: Vec<_> = state.range(&[], &[0xff]).unwrap().flatten().collect();
        assert_eq!((rows, state.bytes()), (vec![(&b"kept"[..], &b"x"[..])], 5));
    }
}
