//! A simulated disk: tables in memory, and the sign state in a file of its own.
//!
//! Only whole batches are written. What was written survives a crash of the process, but a power cut
//! loses the newest batches if they were not flushed. A restored backup brings old tables back. The
//! sign state lives outside the chain's directory, so a restore leaves it as it is, unless a
//! scenario sets `Disk::sign_state_restore_mode`.

use std::collections::BTreeMap;
use std::ops::Bound;

use hypernode_core::contract::tables::{self, Batch, DbView, Table};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::seal::Quorum;
use hypernode_core::types::sign::{ProtectionState, SignRecord, SignState};

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Clone)]
struct Backup {
    tables: [Rows; Table::ALL.len()],
    sign_state: SignState,
    sign_state_at_last_batch: SignState,
}

/// What takes back a batch that is not flushed yet.
#[derive(Clone)]
struct Undo {
    /// The rows of the batch as they were before it.
    rows: Batch,
    seen: SignState,
}

/// What a host keeps over a restart.
#[derive(Clone, Default)]
pub(crate) struct Disk {
    tables: [Rows; Table::ALL.len()],
    /// One item for each batch that is in `tables` and not flushed, oldest first.
    unflushed: Vec<Undo>,
    /// How many batches power cuts have lost.
    pub lost_batch_count: usize,
    /// The sign state, which is a file outside the database.
    pub signed: SignState,
    /// The sign state as of the last write to the database.
    pub seen: SignState,
    /// Whether every write fails now.
    pub full: bool,
    /// How often the database was replaced by a backup or wiped.
    pub restore_count: u32,
    /// What restoring a backup does to the sign state. `None` leaves it alone. `Proven` restores
    /// only the sign state, as if the file were overwritten in place. Any other value restores the
    /// tables too, and becomes the sign state's protection.
    pub sign_state_restore_mode: Option<ProtectionState>,
    backup: Option<Box<Backup>>,
}

/// Why a write to the database or to the sign state has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DiskError {
    /// No space left.
    Full,
    /// The record conflicts with one on disk.
    Conflict,
}

impl Disk {
    /// Writes a batch, all of it or nothing, and flushes it with all batches before it.
    pub(crate) fn persist(&mut self, batch: &Batch) -> Result<(), DiskError> {
        self.append(batch)?;
        self.flush()
    }

    /// Writes a batch, all of it or nothing, and does not flush it.
    pub(crate) fn append(&mut self, batch: &Batch) -> Result<(), DiskError> {
        if self.full {
            return Err(DiskError::Full);
        }
        let undo = Undo { rows: self.apply(batch), seen: self.seen };
        self.unflushed.push(undo);
        self.seen = self.signed;
        Ok(())
    }

    /// Makes all batches safe from a power cut.
    pub(crate) fn flush(&mut self) -> Result<(), DiskError> {
        if self.full && self.unflushed_count() > 0 {
            return Err(DiskError::Full);
        }
        self.unflushed.clear();
        Ok(())
    }

    /// How many batches a power cut could lose now.
    pub(crate) fn unflushed_count(&self) -> usize {
        self.unflushed.len()
    }

    /// Whether this row was added since the last flush.
    pub(crate) fn is_unflushed_new_row(&self, table: Table, key: &[u8]) -> bool {
        let row = (table, key.to_vec());
        self.unflushed.iter().find_map(|undo| undo.rows.0.get(&row)) == Some(&None)
    }

    /// Cuts the power. Only the first `kept` of the unflushed batches have reached the disk.
    /// Returns the keys of the seals whose rows were taken back.
    pub(crate) fn lose_unflushed(&mut self, kept: usize) -> Vec<Vec<u8>> {
        let mut seals = Vec::new();
        let lost_batches = std::mem::take(&mut self.unflushed).into_iter().skip(kept);
        for Undo { rows, seen } in lost_batches.rev() {
            self.apply(&rows);
            self.seen = seen;
            self.lost_batch_count += 1;
            let seal_rows = rows.0.into_keys().filter(|(table, _)| *table == Table::Seals);
            seals.extend(seal_rows.map(|(_, key)| key));
        }
        seals
    }

    /// Changes the tables, and returns the batch that changes them back.
    fn apply(&mut self, batch: &Batch) -> Batch {
        let replaced = batch.0.iter().map(|((table, key), value)| {
            let rows = &mut self.tables[*table as usize];
            let before = match value {
                Some(value) => rows.insert(key.clone(), value.clone()),
                None => rows.remove(key),
            };
            ((*table, key.clone()), before)
        });
        Batch(replaced.collect())
    }

    /// Records a signature in the sign state, unless it conflicts with an earlier one.
    pub(crate) fn record_signature(&mut self, record: SignRecord) -> Result<(), DiskError> {
        if self.full {
            return Err(DiskError::Full);
        }
        self.signed = self.signed.admit(record).map_err(|_| DiskError::Conflict)?;
        Ok(())
    }

    /// Makes a backup of the tables and the sign state.
    pub(crate) fn back_up(&mut self) {
        self.backup = Some(Box::new(Backup {
            tables: self.tables.clone(),
            sign_state: self.signed,
            sign_state_at_last_batch: self.seen,
        }));
    }

    /// Restores the backup, if there is one.
    pub(crate) fn restore(&mut self) {
        let Some(backup) = self.backup.take() else { return };
        let Backup { tables, sign_state, sign_state_at_last_batch } = *backup;
        self.restore_count += 1;
        self.unflushed.clear();
        match self.sign_state_restore_mode {
            // Only the sign state's file is overwritten. The tables stay.
            Some(ProtectionState::Proven) => self.signed = sign_state,
            Some(protection) => {
                self.tables = tables;
                self.seen = sign_state_at_last_batch;
                self.signed = SignState { protection, ..sign_state };
            }
            None => {
                self.tables = tables;
                self.seen = sign_state_at_last_batch;
            }
        }
    }

    /// Deletes the seals from `index` on, as if a backup from just before that seal were restored.
    pub(crate) fn restore_to_before_seal(&mut self, index: SealIndex) {
        self.tables[Table::Seals as usize].retain(|key, _| key[..] < tables::index_key(index)[..]);
        self.unflushed.clear();
        self.restore_count += 1;
    }

    /// Empties the database. The sign state stays, since it is stored elsewhere.
    pub(crate) fn wipe(&mut self) {
        self.tables = Default::default();
        self.seen = SignState::default();
        self.unflushed.clear();
        self.restore_count += 1;
    }

    /// All rows of a table in order.
    pub(crate) fn rows(&self, table: Table) -> impl Iterator<Item = (&Vec<u8>, &Vec<u8>)> {
        self.tables[table as usize].iter()
    }

    /// The prepare quorum that is stored for the seal of this index.
    pub(crate) fn prepare_quorum(&self, index: SealIndex) -> Option<Quorum> {
        tables::parse(&self.get(Table::Prepared, &tables::index_key(index))?)
    }
}

impl DbView for Disk {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.tables[table as usize].get(key).cloned()
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let rows = &self.tables[table as usize];
        let range = (Bound::Included(from), Bound::Unbounded);
        rows.range::<[u8], _>(range).next().map(|(key, value)| (key.clone(), value.clone()))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let rows = &self.tables[table as usize];
        rows.last_key_value().map(|(key, value)| (key.clone(), value.clone()))
    }
}
