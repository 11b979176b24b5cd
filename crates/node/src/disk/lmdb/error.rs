//! The database's errors, divided by what the owner has to do about them.

use std::io;
use std::path::{Path, PathBuf};

use heed::MdbError;
use hypernode_core::types::hash::Hash;

use crate::disk::directory::LockError;
use crate::disk::file_permissions;

/// Free bytes below which a failed write counts as a full disk: LMDB reports a short write as a
/// plain I/O error.
const DISK_FULL_THRESHOLD_BYTES: u64 = 1024 * 1024;

/// Why the database cannot be opened, read or written. Each names the directory.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process uses the database. `by` is its process id, if known.
    #[error("the database in {} is {}", dir.display(), LockError::Held { by: *by })]
    Locked { dir: PathBuf, by: Option<u32> },
    /// The database belongs to another network, with the id `found`.
    #[error("the database in {} is of another network, {found}", dir.display())]
    OtherNetwork { dir: PathBuf, found: Hash },
    /// A later version of this software wrote the database.
    #[error("the database in {} has the newer format {found}", dir.display())]
    NewerFormat { dir: PathBuf, found: u32 },
    /// The database is corrupt.
    #[error("the database in {} is damaged: {what}", dir.display())]
    Damaged { dir: PathBuf, what: String },
    /// The disk is full, or the user's quota is used up.
    #[error("no space is left for the database in {}", dir.display())]
    DiskFull { dir: PathBuf },
    /// The memory map has reached its size limit on this machine.
    #[error("the database in {} is full at {} MiB", dir.display(), bytes >> 20)]
    MapFull { dir: PathBuf, bytes: u64 },
    /// The operating system reported an error.
    // `r#` keeps the field out of `Error::source`, so that the cause is not printed twice.
    #[error("cannot {doing} the database in {}: {source}", dir.display())]
    Io { dir: PathBuf, doing: &'static str, r#source: io::Error },
}

impl StoreError {
    /// Advice on how to fix this error, without a full stop.
    pub fn action(&self) -> &'static str {
        match self {
            StoreError::Locked { .. } => "stop the other node, or give this one its own directory",
            StoreError::OtherNetwork { .. } => {
                "give each network its own directory, or correct the network in the configuration"
            }
            StoreError::NewerFormat { .. } => "run the version that wrote it, or a later one",
            StoreError::Damaged { .. } => {
                "move the directory away and start again: the node fetches the chain from its peers; \
                 leave the sign state where it is"
            }
            StoreError::DiskFull { .. } => "free some space",
            StoreError::MapFull { .. } => {
                "let the node prune (keep = \"auto\"), or move to a machine with 64-bit addresses"
            }
            StoreError::Io { source, .. } => file_permissions::action(source, "check the disk"),
        }
    }

    pub(super) fn io(dir: &Path, doing: &'static str, source: io::Error) -> StoreError {
        let dir = dir.to_path_buf();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                StoreError::DiskFull { dir }
            }
            _ if doing == "write" && is_disk_full(&dir) => StoreError::DiskFull { dir },
            _ => StoreError::Io { dir, doing, source },
        }
    }

    pub(super) fn lock(dir: &Path, error: LockError) -> StoreError {
        match error {
            LockError::Held { by } => StoreError::Locked { dir: dir.to_path_buf(), by },
            LockError::Io(source) => StoreError::io(dir, "lock", source),
        }
    }

    pub(super) fn damaged(dir: &Path, what: impl Into<String>) -> StoreError {
        StoreError::Damaged { dir: dir.to_path_buf(), what: what.into() }
    }

    pub(super) fn from_lmdb(dir: &Path, doing: &'static str, error: heed::Error) -> StoreError {
        match error {
            heed::Error::Io(source) => StoreError::io(dir, doing, source),
            heed::Error::Mdb(MdbError::Invalid | MdbError::VersionMismatch) => StoreError::damaged(
                dir,
                "not a database of this kind of machine (32- and 64-bit differ), or its first pages are lost",
            ),
            heed::Error::Mdb(
                error @ (MdbError::Corrupted | MdbError::PageNotFound | MdbError::Incompatible),
            ) => StoreError::damaged(dir, error.to_string()),
            other => StoreError::io(dir, doing, io::Error::other(other.to_string())),
        }
    }
}

fn is_disk_full(dir: &Path) -> bool {
    rustix::fs::statvfs(dir)
        .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) < DISK_FULL_THRESHOLD_BYTES)
}
