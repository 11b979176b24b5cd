//! Opens a ledger that belongs to another program, and leaves no file behind.
//!
//! In SQLite's WAL mode even a reader creates the files `-wal` and `-shm`. They would belong to us, and lock the ledger's owner
//! out. So we use these files only while the owner has them, and else read the main file as one that nobody changes.

use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::contract::ledger_news::LedgerFault;
use rusqlite::limits::Limit;
use rusqlite::{Connection, OpenFlags};
use rustix::fs::{FlockOperation, fcntl_lock};

use super::{fault, plain};

/// Bytes that SQLite reads of a row: its two free texts, and the other cells, which have some hundred.
const ROW_BYTES: i32 = 96 * 1024;
/// Where a database's header says how it is journalled, and the value for WAL.
const JOURNAL_AT: usize = 19;
const WAL: u8 = 2;

/// The way into a ledger's file.
pub struct Access {
    path: PathBuf,
    /// Which file was read last: another one may be put in its place.
    inode: Option<(u64, u64)>,
}

/// What changes when a ledger is written: for the file and for its log the inode, size and time.
pub type Stamp = [Option<(u64, u64, i64, i64)>; 2];

impl Access {
    /// To the ledger at a path.
    pub fn new(path: &Path) -> Access {
        Access { path: path.to_owned(), inode: None }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads one state of the ledger. `look` is told whether it is another file than the last time.
    pub fn read<T>(
        &mut self,
        look: impl FnOnce(&Connection, bool) -> Result<T, LedgerFault>,
    ) -> Result<T, LedgerFault> {
        // SQLite looks for the other files beside the target of a link.
        let path = fs::canonicalize(&self.path).map_err(missing)?;
        plain::check_journal(&beside(&path, "-journal"))?;
        let found = fs::metadata(&path).map_err(missing)?;
        if !found.is_file() {
            return Err(missing("it is no file"));
        }
        let mut file = File::open(&path).map_err(missing)?;
        let is_wal = is_wal(&mut file).map_err(missing)?;
        if is_wal {
            // With this lock the owner cannot delete its log between our look at it and SQLite's, which would create one.
            fcntl_lock(&file, FlockOperation::NonBlockingLockShared)
                .map_err(|_| LedgerFault::Locked)?;
        }
        let before = stamp(&path);
        let is_at_rest = is_wal && before[1].is_none_or(|(_, bytes, ..)| bytes == 0);
        if is_wal && !is_at_rest {
            check_log(&path)?;
        }
        let inode = Some((found.dev(), found.ino()));
        let result = open(&path, is_at_rest).and_then(|connection| {
            // One state of the file for all that is read: nobody changes the table after it was checked.
            let state = connection.unchecked_transaction().map_err(|error| fault(&error))?;
            plain::check_table(&state)?;
            look(&state, inode != self.inode)
        });
        if is_at_rest && stamp(&path) != before {
            return Err(LedgerFault::Locked);
        }
        if result.is_ok() {
            self.inode = inode;
        }
        result
    }

    /// A value that stays the same while nobody writes.
    pub fn stamp(&self) -> Stamp {
        fs::canonicalize(&self.path).map(|path| stamp(&path)).unwrap_or_default()
    }
}

/// The file beside a ledger whose name has this ending more.
fn beside(ledger: &Path, ending: &str) -> PathBuf {
    let mut name = ledger.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

fn missing(why: impl ToString) -> LedgerFault {
    LedgerFault::Missing(why.to_string())
}

fn is_wal(file: &mut File) -> io::Result<bool> {
    let mut header = Vec::new();
    file.take(JOURNAL_AT as u64 + 1).read_to_end(&mut header)?;
    Ok(header.starts_with(b"SQLite format 3\0") && header.get(JOURNAL_AT) == Some(&WAL))
}

fn stamp(ledger: &Path) -> Stamp {
    let of = |it: Metadata| (it.ino(), it.len(), it.mtime(), it.mtime_nsec());
    [ledger.to_owned(), beside(ledger, "-wal")].map(|path| fs::metadata(path).ok().map(of))
}

/// The newest blocks are in the log, and reading that takes both files.
fn check_log(ledger: &Path) -> Result<(), LedgerFault> {
    ["-wal", "-shm"].into_iter().try_for_each(|ending| {
        rustix::fs::access(beside(ledger, ending), rustix::fs::Access::READ_OK).map_err(|error| {
            missing(format!(
                "it is in WAL mode, and needs its file {ending}, which a running PoW node has: {error}"
            ))
        })
    })
}

fn open(path: &Path, is_at_rest: bool) -> Result<Connection, LedgerFault> {
    let name: String =
        path.as_os_str().as_bytes().iter().map(|byte| format!("%{byte:02x}")).collect();
    let how = if is_at_rest { "immutable" } else { "readonly_shm" };
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY
        | OpenFlags::SQLITE_OPEN_NO_MUTEX
        | OpenFlags::SQLITE_OPEN_URI;
    let connection =
        Connection::open_with_flags(format!("file:{name}?{how}=1"), flags).map_err(missing)?;
    connection.busy_timeout(Duration::ZERO).map_err(|error| fault(&error))?;
    connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, ROW_BYTES).map_err(|error| fault(&error))?;
    plain::refuse_views(&connection)?;
    Ok(connection)
}
