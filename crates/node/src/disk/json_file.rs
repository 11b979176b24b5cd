//! Reads and writes a [`SmallFile`] as JSON.

use std::io::{self, ErrorKind};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::directory;
use super::small_file::SmallFile;

/// Reads a file. One that is missing, or damaged beyond repair, has the default value.
pub fn read<T: DeserializeOwned + Default>(path: &Path) -> io::Result<T> {
    SmallFile::at(path).read_or_default(parse)
}

/// Like [`read`], for a file that is [`SmallFile::restored_if_missing`].
pub(crate) fn read_or_restore<T: DeserializeOwned + Default>(path: &Path) -> io::Result<T> {
    SmallFile::at(path).restored_if_missing().read_or_default(parse)
}

pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes).ok()
}

/// Replaces a file, and makes its directory if needed. Only its owner may read it.
pub fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    directory::make(directory::folder_of(path))?;
    replace(path, value)
}

/// Like [`write()`], but fails without the directory, which may be on a disk that is not mounted.
pub(crate) fn replace(path: &Path, value: &impl Serialize) -> io::Result<()> {
    SmallFile::at(path).write(&serde_json::to_vec_pretty(value)?)
}

/// Like [`write()`], for a file with which the owner shuts somebody out. If the disk has no room for
/// a new file, the old one is overwritten.
pub(crate) fn write_even_if_full(file: SmallFile<'_>, value: &impl Serialize) -> io::Result<()> {
    directory::make(directory::folder_of(file.path))?;
    match file.write(&serde_json::to_vec_pretty(value)?) {
        Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            file.overwrite(serde_json::to_vec(value)?).map_err(|_| error)
        }
        result => result,
    }
}
