//! What goes wrong with an export or an archive.

use std::io;
use std::path::PathBuf;

use hypernode_core::retention::export::ExportError;
use hypernode_core::retention::import::ImportError;
use hypernode_core::types::hash::Hash;

use crate::disk::lmdb::StoreError;

/// Why a backup or a restore failed, divided by what the owner has to do about it.
#[derive(Debug)]
pub enum ArchiveError {
    Store(StoreError),
    Export(ExportError),
    /// The backup is intact, but its seals do not prove its content.
    Unproven(ImportError),
    /// The backup is corrupt or truncated.
    Damaged(String),
    /// The input is not an export. These are its first bytes.
    NoExport(Vec<u8>),
    /// Decompressing the input would need more memory than a small board has.
    WindowTooLarge,
    /// The directory for a new archive has other files.
    NotEmpty,
    /// A later version of this software wrote the backup.
    NewerFormat,
    OtherNetwork(Hash),
    /// The directory or bucket holds no archive.
    Missing,
    /// The node has a database with blocks, or one that cannot be read.
    Occupied,
    /// A file cannot be read or written.
    Io(io::Error),
    /// The server does not answer, or fails.
    Unreachable(String),
    /// The server refuses. The code and the message are those in its answer, or empty.
    Refused {
        status: u16,
        code: String,
        message: String,
    },
    /// The node has pruned or fetched old blocks while they were being read.
    HistoryChanged,
    /// A program still uses this directory of a key space.
    ProgramRuns(PathBuf),
    /// This file or directory of a key space cannot be read or written.
    Programs(PathBuf, io::Error),
    /// The destination is below a mount point at which nothing is mounted. `known_from` is the file
    /// that lists the mount point, if any.
    Unmounted {
        point: PathBuf,
        known_from: Option<PathBuf>,
    },
    /// The program `curl` cannot be started.
    NoCurl(io::Error),
}

/// The error for an object that the archive should have.
pub(super) fn missing_object(name: &str) -> ArchiveError {
    ArchiveError::Damaged(format!("{name} is missing"))
}

impl From<StoreError> for ArchiveError {
    fn from(error: StoreError) -> ArchiveError {
        ArchiveError::Store(error)
    }
}

impl From<io::Error> for ArchiveError {
    fn from(error: io::Error) -> ArchiveError {
        ArchiveError::Io(error)
    }
}
