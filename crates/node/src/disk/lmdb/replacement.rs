//! A database that is built beside the node's, and takes its place in one step when it is whole.

use std::path::{Path, PathBuf};
use std::{fs, io};

use hypernode_core::types::hash::Hash;

use super::journal::JOURNAL_FILE;
use super::{DATA_FILE, Store, StoreError, make, raw};
use crate::disk::directory::{self, Lock};
use crate::disk::file_io::if_found;
use crate::host::crash;

/// The subdirectory of the database's directory in which the replacement is built.
const STAGING_DIR: &str = "incoming";
/// The name under which the old file stays.
const REPLACED_DATABASE_FILE: &str = "replaced.mdb";

/// A database that will replace the node's, whose lock it holds. Dropping it deletes it.
pub(crate) struct ReplacementDatabase {
    pub store: Store,
    staging: StagingGuard,
}

struct StagingGuard {
    dir: PathBuf,
    _lock: Lock,
}

impl ReplacementDatabase {
    /// Creates an empty replacement for the database in `<dir>/chain`.
    pub(crate) fn begin(
        dir: &Path,
        network_id: Hash,
        map_bytes: u64,
    ) -> Result<ReplacementDatabase, StoreError> {
        let dir = dir.join("chain");
        directory::make(&dir).map_err(|error| StoreError::io(&dir, "make", error))?;
        let lock =
            Lock::acquire(&dir.join("lock")).map_err(|error| StoreError::lock(&dir, error))?;
        delete_unfinished(&dir).map_err(|error| StoreError::io(&dir, "make", error))?;
        let staging = StagingGuard { dir, _lock: lock };
        Ok(ReplacementDatabase {
            store: Store::open(&staging.dir.join(STAGING_DIR), network_id, map_bytes)?,
            staging,
        })
    }

    /// Replaces the node's database. With `keep_old`, keeps the old file and returns its path.
    pub(crate) fn finish(self, keep_old: bool) -> Result<Option<PathBuf>, StoreError> {
        let ReplacementDatabase { store, staging } = self;
        let new = store.dir.join(DATA_FILE);
        store.close()?;
        replace_data_file(&staging.dir, &new, keep_old)
            .map_err(|error| StoreError::io(&staging.dir, "replace", error))
    }
}

/// Moves the file `new` into the place of the database in `dir`. Returns where the old one is kept.
fn replace_data_file(dir: &Path, new: &Path, keep_old: bool) -> io::Result<Option<PathBuf>> {
    let kept = if keep_old { Some(keep_old_database(dir)?) } else { None };
    // A reader of the old file may still use the table of readers, so do not reuse it.
    if_found(fs::remove_file(dir.join(make::READERS_FILE)))?;
    crash::point();
    fs::rename(new, dir.join(DATA_FILE))?;
    crash::point();
    directory::sync(dir)?;
    Ok(kept)
}

impl Drop for StagingGuard {
    fn drop(&mut self) {
        // If this fails, the node deletes the remains at its next start.
        let _ = delete_unfinished(&self.dir);
    }
}

/// Deletes what an interrupted import has left. The caller holds the lock.
pub(super) fn delete_unfinished(dir: &Path) -> io::Result<()> {
    let stage = dir.join(STAGING_DIR);
    if stage.exists() { fs::remove_dir_all(stage) } else { Ok(()) }
}

/// Gives the old file a second name, so that there is a database at every moment.
fn keep_old_database(dir: &Path) -> io::Result<PathBuf> {
    let mut name = dir.join(REPLACED_DATABASE_FILE);
    let mut number = 1;
    while name.symlink_metadata().is_ok() {
        number += 1;
        name = dir.join(format!("{REPLACED_DATABASE_FILE}.{number}"));
    }

    if raw::read_metadata(dir).is_ok_and(|metadata| metadata.journal.is_some()) {
        // The node did not stop cleanly, so its newest writes are only in the journal.
        let mut copy = name.clone().into_os_string();
        copy.push(".journal");
        if_found(fs::copy(dir.join(JOURNAL_FILE), copy))?;
    }

    let data = dir.join(DATA_FILE);
    if fs::hard_link(&data, &name).is_err() {
        fs::rename(&data, &name)?;
    }
    Ok(name)
}
