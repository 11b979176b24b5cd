//! Reads with a limit, and operations on files that may be absent.

use std::io::{self, ErrorKind, Read};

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
