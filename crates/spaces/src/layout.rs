//! Where a key space keeps its files.

use std::fs::{DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// How the file name of a snapshot begins once the members have agreed on its root.
pub const CONFIRMED_PREFIX: &str = "snapshot-";

/// The directory of a key space within its node's data directory. The node serves snapshots to
/// other members only from there.
pub fn directory(data_dir: &Path, topic: &str) -> PathBuf {
    data_dir.join("programs").join(topic.replacen(':', "-", 1))
}

/// The file of the snapshot at a height, in the directory of a space.
pub fn snapshot_file(dir: &Path, height: u64) -> PathBuf {
    dir.join(format!("{CONFIRMED_PREFIX}{height}"))
}

/// Creates a private directory, and locks it against other processes until the file is dropped.
/// LMDB's own lock would let two processes take turns.
pub fn lock(dir: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let file = File::create(dir.join("runner.lock"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            Err(io::Error::other("another process uses this directory"))
        }
        Err(TryLockError::Error(error)) => Err(error),
    }
}
