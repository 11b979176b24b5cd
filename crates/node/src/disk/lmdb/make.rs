//! Creates a database atomically. LMDB writes a new file's first pages without flushing them, so a
//! power cut could otherwise leave a file that can never be opened.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::{DATA_FILE, OpenStore, StoreError, ZEROS};
use crate::disk::file_io::if_found;
use crate::disk::{directory, file_permissions};

/// The subdirectory in which a new database is built.
const DRAFT_DIR: &str = "draft";
/// The file with LMDB's table of readers, and its size: a header and 126 slots of 64 bytes.
pub(crate) const READERS_FILE: &str = "lock.mdb";
const READER_TABLE_BYTES: usize = 8192;

/// Makes an empty database in `dir` when there is none, and takes away what an interrupted attempt
/// has left.
pub(crate) fn create_if_missing(dir: &Path, map_bytes: u64) -> Result<(), StoreError> {
    let failed = |error| StoreError::io(dir, "make", error);
    let data = dir.join(DATA_FILE);
    let draft = dir.join(DRAFT_DIR);
    remove_draft(&draft).map_err(failed)?;
    let existing = if_found(fs::metadata(&data)).map_err(failed)?;
    if existing.is_some_and(|file| file.len() > 0) {
        return Ok(());
    }

    directory::make(&draft).map_err(failed)?;
    // Keep only the file, so that the environment is closed before the file is moved.
    let file = OpenStore::open(&draft, map_bytes)?.file;
    file_permissions::give(&file, &data);
    file.sync_all().map_err(failed)?;
    drop(file);

    fs::rename(draft.join(DATA_FILE), data).map_err(failed)?;
    directory::sync(dir).map_err(failed)?;
    remove_draft(&draft).map_err(failed)
}

/// Fills the table of readers with zeros, unless another process uses it. LMDB writes it through a
/// memory map, so on a full disk a sparse file would kill the process with SIGBUS.
pub(crate) fn clear_reader_table(dir: &Path) -> io::Result<()> {
    match File::open(dir.join(DATA_FILE)) {
        Ok(data) => run_if_no_readers(&data, || zero_reader_table(dir)).unwrap_or(Ok(())),
        Err(_) => zero_reader_table(dir),
    }
}

fn zero_reader_table(dir: &Path) -> io::Result<()> {
    open_reader_table(dir)?.write_all_at(&ZEROS[..READER_TABLE_BYTES], 0)
}

/// Opens the table of readers. A new one belongs to the node's user.
pub(crate) fn open_reader_table(dir: &Path) -> io::Result<File> {
    file_permissions::open_or_make(&dir.join(READERS_FILE))
}

/// Runs `work` unless another process reads the database, and keeps readers out meanwhile.
pub(crate) fn run_if_no_readers<T>(data: &File, work: impl FnOnce() -> T) -> Option<T> {
    // If the file system has no locks, no other process can have opened it for reading.
    if let Err(TryLockError::WouldBlock) = data.try_lock() {
        return None;
    }
    let result = work();
    let _ = data.unlock();
    Some(result)
}

fn remove_draft(draft: &Path) -> io::Result<()> {
    for name in [DATA_FILE, READERS_FILE] {
        if_found(fs::remove_file(draft.join(name)))?;
    }
    if_found(fs::remove_dir(draft))?;
    Ok(())
}
