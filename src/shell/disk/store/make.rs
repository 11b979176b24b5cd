//! A new database: whole before it has its name. LMDB writes the first pages of a file in place and without waiting for
//! the disk, so a power cut in that moment would leave one that can never be opened.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};

use super::{DATA, OpenStore, StoreError, ZEROS};
use crate::shell::disk::{directory, file_permissions};

/// What a directory has while a database is made in it.
const DRAFT: &str = "draft";
/// LMDB's table of readers, and its bytes: 126 of 64, and what is of all of them.
pub const READERS: &str = "lock.mdb";
const READERS_BYTES: usize = 8192;

/// Makes an empty database in `dir` when there is none, and takes away what an interrupted attempt has left.
pub fn make_once(dir: &Path, map_bytes: u64) -> Result<(), StoreError> {
    let failed = |error| StoreError::io(dir, "make", error);
    let (data, draft) = (dir.join(DATA), dir.join(DRAFT));
    clear(&draft).map_err(failed)?;
    match fs::metadata(&data) {
        Ok(file) if file.len() > 0 => return Ok(()),
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(failed(error)),
    }
    directory::make(&draft).map_err(failed)?;
    // Closed before it is moved: a file can be open only once.
    let file = OpenStore::open(&draft, map_bytes)?.file;
    file_permissions::give(&file, &data);
    let flushed = file.sync_all();
    drop(file);
    let moved = flushed.and_then(|()| fs::rename(draft.join(DATA), data));
    moved.and_then(|()| directory::sync(dir)).and_then(|()| clear(&draft)).map_err(failed)
}

/// Makes the table of readers one of zeros, which LMDB fills through a map: without blocks of its own a full disk would end
/// the process by a signal there. A table that a snapshot uses stays.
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

/// Does something unless a snapshot has this file open. None can open it meanwhile.
pub fn unless_read<T>(data: &File, work: impl FnOnce() -> T) -> Option<T> {
    // Where there are no locks, there is no snapshot either.
    if flock(data, FlockOperation::NonBlockingLockExclusive) == Err(rustix::io::Errno::WOULDBLOCK) {
        return None;
    }
    let result = work();
    let _ = flock(data, FlockOperation::Unlock);
    Some(result)
}

/// Removes a draft, if there is one.
fn clear(draft: &Path) -> io::Result<()> {
    let gone = |result: io::Result<()>| match result {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    };
    for name in [DATA, READERS] {
        gone(fs::remove_file(draft.join(name)))?;
    }
    gone(fs::remove_dir(draft))
}
