//! Builds a new database from a backup, and replaces the node's database with it.
//!
//! The old database stays as `chain/replaced.mdb`. If the node had crashed, its journal stays too,
//! as `replaced.mdb.journal`. The states of the programs move to `programs/replaced`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::snapshot;
use hypernode_core::contract::tables::{Batch, DbView as _, Table};
use hypernode_core::retention::import::Import;
use hypernode_core::retention::item::Item;
use hypernode_core::retention::policy::{Keep, Retention};
use hypernode_core::retention::{export, extent};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Height, Now};
use hypernode_core::types::codec;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;

use super::error::ArchiveError;
use super::snapshots;
use super::spaces::LockedKeySpaces;
use super::stream::StreamDecoder;
use crate::disk::lmdb::{ReadOnlyStore, ReplacementDatabase, Store, StoreError};

/// Items are written to the database in batches of about this size.
const BATCH_BYTES: usize = 1024 * 1024;

/// A progress callback, which gets the current height and the final one.
pub(crate) type Progress<'a> = dyn FnMut(Height, Height) + 'a;

/// The node into which a backup is restored.
pub struct RestoreTarget<'a> {
    pub network: Rc<Network>,
    pub data_dir: &'a Path,
    pub map_bytes: u64,
    pub keep: Keep,
    /// The node's public key, if it has one yet.
    pub own: Option<PublicKey>,
    /// Whether a database with blocks may be replaced.
    pub may_replace: bool,
    pub now: Now,
}

/// The result of an import or a restore.
pub struct ImportOutcome {
    pub sealed: Checkpoint,
    /// From this height on, all blocks are there.
    pub first_height: Height,
    /// Where the old database is now.
    pub old_database_path: Option<PathBuf>,
    /// Where the old states of the programs are now.
    pub old_program_states_path: Option<PathBuf>,
    /// The topics of the key spaces that the node cannot rebuild unless another member sends a
    /// snapshot.
    pub spaces_awaiting_snapshot: Vec<String>,
}

/// An import that is under way. If it is dropped, the node's database is as it was.
pub(crate) struct BackupImporter<'a> {
    target: &'a RestoreTarget<'a>,
    new: ReplacementDatabase,
    import: Import,
    pub(super) spaces: LockedKeySpaces<'a>,
    /// The private rows of the old database, which are carried over to the new one.
    private_rows: Vec<Item>,
    keeps_old_database: bool,
}

impl<'a> BackupImporter<'a> {
    /// Begins an import. Fails while the node or one of its programs runs.
    pub(crate) fn begin(target: &'a RestoreTarget<'a>) -> Result<BackupImporter<'a>, ArchiveError> {
        let mut new =
            ReplacementDatabase::begin(target.data_dir, target.network.id(), target.map_bytes)?;
        let old = match read_old_database(target) {
            Ok(old) => old,
            Err(StoreError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {
                OldDatabase::default()
            }
            Err(StoreError::Damaged { .. }) => {
                OldDatabase { is_worth_keeping: true, ..OldDatabase::default() }
            }
            Err(error) => return Err(error.into()),
        };
        let private_rows = old.private_rows;
        let keeps_old_database = old.is_worth_keeping;

        if let Some(mirror) = old.sign_state_mirror {
            new.store.mirror_sign_state(mirror);
        }
        if keeps_old_database && !target.may_replace {
            return Err(ArchiveError::Occupied);
        }

        let import = Import::new(target.network.clone(), target.own, &new.store.reader());
        let spaces = LockedKeySpaces::lock(target.data_dir)?;
        Ok(BackupImporter { target, new, import, spaces, private_rows, keeps_old_database })
    }

    /// Imports all items of a stream. The history will end with the seal `sealed`, and any private
    /// rows in the stream belong to `owner`.
    pub(crate) fn import_stream(
        &mut self,
        stream: &mut StreamDecoder<'_>,
        sealed: &Checkpoint,
        owner: Option<PublicKey>,
        progress: &mut Progress<'_>,
    ) -> Result<(), ArchiveError> {
        // Skip another node's private rows, or we would submit its pending records as ours.
        let takes_private = owner.is_some() && owner == self.target.own && !self.keeps_old_database;
        let mut is_at_end = false;
        while !is_at_end {
            let mut items = Vec::new();
            let mut bytes = 0;
            while bytes < BATCH_BYTES && !is_at_end {
                let item: Option<Item> = stream.next()?;
                // A tiny item takes far more room in memory than in the stream.
                bytes += codec::encode(&item).len() + size_of::<Item>();
                is_at_end = item.is_none();
                if let Some(item) = item
                    && (takes_private || !item.is_private())
                {
                    items.push(item);
                }
            }

            self.write(items).map_err(|error| stream.corruption_error_or(error))?;
            self.prune(sealed)?;
            progress(self.import.height(), sealed.height);
        }
        Ok(())
    }

    /// Checks that the import is complete, and replaces the node's database.
    pub(crate) fn finish(mut self) -> Result<ImportOutcome, ArchiveError> {
        let private = std::mem::take(&mut self.private_rows);
        self.write(private)?;
        let first_height = Floor::of(&self.new.store.reader()).height;
        let sealed = self.import.finish().map_err(ArchiveError::Unproven)?;
        // In this order, a power cut leaves a database that has its snapshots.
        self.spaces.commit_snapshots()?;
        let missing_snapshots = spaces_awaiting_snapshot(&self.new.store, self.target.data_dir)?;
        let old_database_path = self.new.finish(self.keeps_old_database)?;
        let old_program_states_path = self.spaces.move_states_aside(sealed.height)?;
        Ok(ImportOutcome {
            sealed,
            first_height,
            old_database_path,
            old_program_states_path,
            spaces_awaiting_snapshot: missing_snapshots,
        })
    }

    /// Checks and stores some items.
    pub(super) fn write(&mut self, items: Vec<Item>) -> Result<(), ArchiveError> {
        let db = self.new.store.reader();
        let batch = self.import.take(&db, self.target.now, items);
        db.finish()?;
        let batch = batch.map_err(ArchiveError::Unproven)?;
        Ok(self.new.store.persist(batch)?)
    }

    fn prune(&mut self, sealed: &Checkpoint) -> Result<(), StoreError> {
        let store = &mut self.new.store;
        let retention = Retention { keep: self.target.keep, room: store.usage()?.disk_pressure() };
        let Some(keep_ms) = retention.keep_ms() else { return Ok(()) };
        loop {
            let db = store.reader();
            let batch: Option<Batch> = self.import.prune(&db, sealed.round, keep_ms);
            db.finish()?;
            let Some(batch) = batch else { return Ok(()) };
            store.persist(batch)?;
        }
    }
}

/// The topics whose calls were pruned, and whose newest snapshot the node lacks.
fn spaces_awaiting_snapshot(store: &Store, data_dir: &Path) -> Result<Vec<String>, StoreError> {
    let db = store.reader();
    let mut newest = extent::newest_snapshots(&db);
    newest.retain(|agreed| snapshot::calls_gone_below(&db, &agreed.topic) > Height(0));
    db.finish()?;
    Ok(newest
        .into_iter()
        .filter(|agreed| !snapshots::has_valid_file(data_dir, agreed))
        .map(|agreed| agreed.topic)
        .collect())
}

/// What an import needs from the database that it replaces.
#[derive(Default)]
struct OldDatabase {
    private_rows: Vec<Item>,
    /// The mirror of the sign state.
    sign_state_mirror: Option<Vec<u8>>,
    is_worth_keeping: bool,
}

fn read_old_database(target: &RestoreTarget<'_>) -> Result<OldDatabase, StoreError> {
    let store = ReadOnlyStore::open(target.data_dir, target.network.id())?;
    let sign_state_mirror = store.mirrored_sign_state()?;
    let db = store.reader();
    let private_rows = export::private(&db).collect();
    let is_worth_keeping = db.last(Table::Main).is_some();
    db.finish()?;
    Ok(OldDatabase { private_rows, sign_state_mirror, is_worth_keeping })
}
