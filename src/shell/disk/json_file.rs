//! Small JSON files in the data directory, which are read whole and replaced atomically.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::directory;
use crate::shell::disk::file_io::{if_found, read_up_to};

/// The most that is read of a file. It is far more than any of ours holds.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Reads a file. A missing one has the default value.
pub(crate) fn read<T: DeserializeOwned + Default>(path: &Path) -> io::Result<T> {
    let Some(file) = if_found(File::open(path))? else { return Ok(T::default()) };
    Ok(serde_json::from_slice(&read_up_to(file, FILE_BYTES_MAX)?)?)
}

/// Replaces a file, and makes its directory if needed. Only its owner may read it.
pub(crate) fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    directory::make(directory::folder_of(path))?;
    replace(path, value)
}

/// Like [`write()`], but fails without the directory, which may be on a disk that is not mounted.
pub(crate) fn replace(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let mut text = serde_json::to_vec_pretty(value)?;
    text.push(b'\n');
    directory::replace(path, |file| file.write_all(&text))
}

/// Like [`write()`], for a file with which the owner shuts somebody out. If the disk has no room for
/// a second copy, the file is overwritten. A power cut at that moment can damage it.
pub(crate) fn write_even_if_full(path: &Path, value: &impl Serialize) -> io::Result<()> {
    write(path, value).or_else(|error| match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            overwrite(path, serde_json::to_vec(value)?).map_err(|_| error)
        }
        _ => Err(error),
    })
}

/// Writes JSON into the blocks that a file already has, and pads it with blanks.
fn overwrite(path: &Path, mut text: Vec<u8>) -> io::Result<()> {
    // Root may run this in the node's directory, and must not follow a link there.
    let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let old_length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
    text.resize(text.len().max(old_length), b' ');
    // The file grows first, so that the old text is still valid if the new one does not fit.
    file.write_all_at(&vec![b' '; text.len() - old_length], old_length as u64)?;
    file.write_all_at(&text, 0)?;
    file.sync_data()
}
