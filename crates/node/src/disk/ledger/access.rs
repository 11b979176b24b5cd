//! Opens a ledger that belongs to another program, and leaves no file behind.
//!
//! In SQLite's WAL mode even a reader creates the files `-wal` and `-shm`. They would belong to us,
//! and lock the ledger's owner out. So we use these files only while the owner has them. Otherwise
//! we open the main file as immutable, and check afterwards that it has not changed.

use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::contract::ledger_news::LedgerError;
use rusqlite::limits::Limit;
use rusqlite::{Connection, OpenFlags};
use rustix::fs::{FlockOperation, fcntl_lock};

use super::{plain, to_fault};
use crate::disk::file_io::read_up_to;

/// SQLite's limit on the length of a row: enough for the two free texts and the other cells.
pub(super) const ROW_BYTES_MAX: i32 = 96 * 1024;
/// Where a database's header says how it is journalled, and the value for WAL.
const JOURNAL_MODE_OFFSET: usize = 19;
const JOURNAL_MODE_WAL: u8 = 2;

/// Opens the ledger's file anew for each read.
pub(crate) struct LedgerOpener {
    path: PathBuf,
    /// The device and inode of the file that was last read, to notice when it is replaced.
    last_device_and_inode: Option<(u64, u64)>,
}

/// The state of the ledger's file and of its write-ahead log. `None` stands for a missing file.
pub(crate) type ChangeStamp = [Option<FileStamp>; 2];

/// The part of a file's metadata that changes when the file is written or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileStamp {
    inode: u64,
    bytes: u64,
    modified_seconds: i64,
    modified_nanoseconds: i64,
}

impl LedgerOpener {
    pub(crate) fn new(path: &Path) -> LedgerOpener {
        LedgerOpener { path: path.to_owned(), last_device_and_inode: None }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Runs `query` in one read transaction. Its second argument is true unless the last successful
    /// read was of the same file.
    pub(crate) fn read<T>(
        &mut self,
        query: impl FnOnce(&Connection, bool) -> Result<T, LedgerError>,
    ) -> Result<T, LedgerError> {
        // SQLite looks for the other files beside the target of a link.
        let path = fs::canonicalize(&self.path).map_err(missing_ledger_fault)?;
        plain::check_journal_file_type(&suffixed(&path, "-journal"))?;
        let found = fs::metadata(&path).map_err(missing_ledger_fault)?;
        if !found.is_file() {
            return Err(missing_ledger_fault("it is no file"));
        }

        let mut file = File::open(&path).map_err(missing_ledger_fault)?;
        let is_wal = is_wal(&mut file).map_err(missing_ledger_fault)?;
        if is_wal {
            // This lock keeps the owner from deleting its log, which SQLite would then create.
            fcntl_lock(&file, FlockOperation::NonBlockingLockShared)
                .map_err(|_| LedgerError::Locked)?;
        }

        // The ledger is at rest if its write-ahead log is absent or empty. The main file then has
        // all rows, and is opened as immutable, so that SQLite creates no log.
        let before = change_stamp(&path);
        let [_, wal_stamp] = before;
        let is_at_rest = is_wal && wal_stamp.is_none_or(|wal| wal.bytes == 0);
        if is_wal && !is_at_rest {
            check_wal_readable(&path)?;
        }

        let inode = Some((found.dev(), found.ino()));
        let result = open(&path, is_at_rest).and_then(|connection| {
            // In one transaction, nobody can change the table between the check and the read.
            let transaction = connection.unchecked_transaction().map_err(to_fault)?;
            plain::check_columns_are_stored(&transaction)?;
            let is_new_file = inode != self.last_device_and_inode;
            query(&transaction, is_new_file)
        });

        // SQLite was told that the file cannot change. If it has, the result may be wrong.
        if is_at_rest && change_stamp(&path) != before {
            return Err(LedgerError::Locked);
        }
        if result.is_ok() {
            self.last_device_and_inode = inode;
        }
        result
    }

    /// A value that changes when the ledger is written.
    pub(crate) fn change_stamp(&self) -> ChangeStamp {
        fs::canonicalize(&self.path).map(|path| change_stamp(&path)).unwrap_or_default()
    }
}

/// The ledger's path with `suffix` appended.
fn suffixed(ledger: &Path, suffix: &str) -> PathBuf {
    let mut name = ledger.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

fn missing_ledger_fault(why: impl ToString) -> LedgerError {
    LedgerError::Missing(why.to_string())
}

fn is_wal(file: &mut File) -> io::Result<bool> {
    let header = read_up_to(file, JOURNAL_MODE_OFFSET as u64 + 1)?;
    Ok(header.starts_with(b"SQLite format 3\0")
        && header.get(JOURNAL_MODE_OFFSET) == Some(&JOURNAL_MODE_WAL))
}

fn change_stamp(ledger: &Path) -> ChangeStamp {
    [file_stamp(ledger), file_stamp(&suffixed(ledger, "-wal"))]
}

fn file_stamp(path: &Path) -> Option<FileStamp> {
    let metadata = fs::metadata(path).ok()?;
    Some(FileStamp {
        inode: metadata.ino(),
        bytes: metadata.len(),
        modified_seconds: metadata.mtime(),
        modified_nanoseconds: metadata.mtime_nsec(),
    })
}

/// Checks that we may read the files `-wal` and `-shm`, which the newest blocks need.
fn check_wal_readable(ledger: &Path) -> Result<(), LedgerError> {
    for suffix in ["-wal", "-shm"] {
        if let Err(error) =
            rustix::fs::access(suffixed(ledger, suffix), rustix::fs::Access::READ_OK)
        {
            return Err(missing_ledger_fault(format!(
                "it is in WAL mode, and needs its file {suffix}, which a running PoW node has: {error}"
            )));
        }
    }
    Ok(())
}

fn open(path: &Path, is_at_rest: bool) -> Result<Connection, LedgerError> {
    let name: String =
        path.as_os_str().as_bytes().iter().map(|byte| format!("%{byte:02x}")).collect();
    let how = if is_at_rest { "immutable" } else { "readonly_shm" };
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY
        | OpenFlags::SQLITE_OPEN_NO_MUTEX
        | OpenFlags::SQLITE_OPEN_URI;
    let connection = Connection::open_with_flags(format!("file:{name}?{how}=1"), flags)
        .map_err(missing_ledger_fault)?;
    connection.busy_timeout(Duration::ZERO).map_err(to_fault)?;
    connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, ROW_BYTES_MAX).map_err(to_fault)?;
    plain::refuse_views(&connection)?;
    Ok(connection)
}
