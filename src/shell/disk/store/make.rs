//! Creates a database atomically. LMDB writes a new file's first pages without flushing them, so a
//! power cut could otherwise leave a file that can never be opened.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};

use super::{DATA, OpenStore, StoreError, ZEROS};
use crate::shell::disk::{directory, file_permissions};

/// The subdirectory in which a new database is built.
const DRAFT_DIR: &str = "draft";
/// The file with LMDB's table of readers, and its size: a header and 126 slots of 64 bytes.
pub const READERS: &str = "lock.mdb";
const READERS_BYTES: usize = 8192;

/// Makes an empty database in `dir` when there is none, and takes away what an interrupted attempt has left.
pub fn make_once(dir: &Path, map_bytes: u64) -> Result<(), StoreError> {
    let failed = |error| StoreError::io(dir, "make", error);
    let (data, draft) = (dir.join(DATA), dir.join(DRAFT_DIR));
    remove_draft(&draft).map_err(failed)?;
    match fs::metadata(&data) {
        Ok(file) if file.len() > 0 => return Ok(()),
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(failed(error)),
    }
    directory::make(&draft).map_err(failed)?;
    // Keep only the file, so that the environment is closed before the file is moved.
    let file = OpenStore::open(&draft, map_bytes)?.file;
    file_permissions::give(&file, &data);
    let flushed = file.sync_all();
    drop(file);
    let moved = flushed.and_then(|()| fs::rename(draft.join(DATA), data));
    moved.and_then(|()| directory::sync(dir)).and_then(|()| remove_draft(&draft)).map_err(failed)
}

/// Fills the table of readers with zeros, unless another process uses it. LMDB writes it through a
/// memory map, so on a full disk a sparse file would kill the process with SIGBUS.
pub fn clear_readers(dir: &Path) -> io::Result<()> {
    let clear = || make_readers(dir)?.write_all_at(&ZEROS[..READERS_BYTES], 0);
    match File::open(dir.join(DATA)) {
        Ok(data) => unless_read(&data, clear).unwrap_or(Ok(())),
        Err(_) => clear(),
    }
}

/// Opens the table of readers. A new one belongs to the node's user.
pub fn make_readers(dir: &Path) -> io::Result<File> {
    file_permissions::open_or_make(&dir.join(READERS))
}

/// Runs `work` unless another process reads the database, and keeps readers out meanwhile.
pub fn unless_read<T>(data: &File, work: impl FnOnce() -> T) -> Option<T> {
    // If the file system has no locks, no other process can have opened it for reading.
    if flock(data, FlockOperation::NonBlockingLockExclusive) == Err(rustix::io::Errno::WOULDBLOCK) {
        return None;
    }
    let result = work();
    let _ = flock(data, FlockOperation::Unlock);
    Some(result)
}

fn remove_draft(draft: &Path) -> io::Result<()> {
    let gone = |result: io::Result<()>| match result {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    };
    for name in [DATA, READERS] {
        gone(fs::remove_file(draft.join(name)))?;
    }
    gone(fs::remove_dir(draft))
}
