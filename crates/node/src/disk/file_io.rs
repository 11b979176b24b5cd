//! Reads with a limit, and operations on files that may be absent or on a failing disk.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;

use rustix::io::Errno;

/// The most that is read of a small file. It is far more than any of ours holds.
const SMALL_FILE_BYTES_MAX: u64 = 8 << 20;

/// What an attempt to write has shown, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskState {
    Writable,
    Full,
    /// It is read-only, or reports errors.
    Failing,
}

impl DiskState {
    /// Tries to write one page in `dir`. If the directory is missing or not ours, the disk is not
    /// to blame, and counts as writable.
    pub fn probe(dir: &Path) -> DiskState {
        let Err(error) = write_test_page(dir) else {
            return DiskState::Writable;
        };
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => DiskState::Full,
            ErrorKind::ReadOnlyFilesystem => DiskState::Failing,
            _ if is_bad_block(&error) => DiskState::Failing,
            _ => DiskState::Writable,
        }
    }
}

fn write_test_page(dir: &Path) -> io::Result<()> {
    let mut file = tempfile::tempfile_in(dir)?;
    file.write_all(&[1; 4096])?;
    file.sync_all()
}

/// Whether the card cannot deliver a block, or the file system has found one corrupt. ext4 says the
/// latter with `EUCLEAN`, or with `EBADMSG` if a checksum is wrong.
pub(crate) fn is_bad_block(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::UCLEAN | Errno::BADMSG))
}

/// Whether the machine has run out of descriptors or memory. That says nothing about the file, so
/// nobody may call it damaged or missing, or act as if it were.
pub fn is_shortage(error: &io::Error) -> bool {
    error.kind() == ErrorKind::OutOfMemory
        || matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS))
}

/// For a caller that goes on without a file that it cannot read. Only a shortage stays an error,
/// since the file may be whole, and a later attempt can read it.
pub fn default_unless_shortage<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if !is_shortage(&error) => Ok(T::default()),
        result => result,
    }
}

/// Reads a file that should be small. Damage can make it any size, and then the rest is left out.
pub fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    read_up_to(File::open(path)?, SMALL_FILE_BYTES_MAX)
}

/// Reads to the end of `source`, but at most `bytes_max` bytes.
pub fn read_up_to(source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(bytes_max).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Turns the error for a missing file into `None`.
pub fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Reads a small file, if it exists. If the card cannot deliver its blocks, it counts as empty.
pub(super) fn read_with_metadata(path: &Path) -> io::Result<Option<(Vec<u8>, Metadata)>> {
    let file = match if_found(File::open(path)) {
        Ok(Some(file)) => file,
        Ok(None) => return Ok(None),
        Err(error) if is_bad_block(&error) => return Ok(Some((Vec::new(), fs::metadata(path)?))),
        Err(error) => return Err(error),
    };
    let bytes = match read_up_to(&file, SMALL_FILE_BYTES_MAX) {
        Err(error) if is_bad_block(&error) => Vec::new(),
        read => read?,
    };
    Ok(Some((bytes, file.metadata()?)))
}

/// Whether the disk of this directory refuses all writes. Only an attempt tells, since ext4 does not
/// always change the flags of its mount after an error.
pub(crate) fn is_read_only(dir: &Path) -> bool {
    tempfile::tempfile_in(dir).is_err_and(|error| error.kind() == ErrorKind::ReadOnlyFilesystem)
}
