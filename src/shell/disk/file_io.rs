//! Reads with a limit, and operations on files that may be absent or on a failing disk.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use rustix::io::Errno;

/// The most that is read of a small file. It is far more than any of ours holds.
const SMALL_FILE_BYTES_MAX: u64 = 8 << 20;

/// Reads to the end of `source`, but at most `bytes_max` bytes.
pub(crate) fn read_up_to(source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(bytes_max).read_to_end(&mut bytes).map(|_| bytes)
}

/// Turns the error for a missing file into `None`.
pub(crate) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Reads a small file, if it exists. One whose blocks the card cannot deliver counts as emptied.
pub(super) fn read_with_metadata(path: &Path) -> io::Result<Option<(Vec<u8>, Metadata)>> {
    let Some(file) = if_found(File::open(path))? else { return Ok(None) };
    let bytes = match read_up_to(&file, SMALL_FILE_BYTES_MAX) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => Vec::new(),
        read => read?,
    };
    Ok(Some((bytes, file.metadata()?)))
}

/// Whether the disk of this directory refuses all writes. Only an attempt tells, since ext4 does not
/// always change the flags of its mount after an error.
pub(crate) fn is_read_only(dir: &Path) -> bool {
    tempfile::tempfile_in(dir).is_err_and(|it| it.kind() == ErrorKind::ReadOnlyFilesystem)
}
