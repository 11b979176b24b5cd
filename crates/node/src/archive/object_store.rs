//! Where the objects of an archive are: in a directory, or in a bucket.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::error::ArchiveError;
use super::s3::Bucket;
use crate::disk::directory;
use crate::disk::file_io::{if_found, read_up_to};

/// The size limit of an object, which is held in memory as a whole.
pub(crate) const OBJECT_BYTES_MAX: u64 = 96 * 1024 * 1024;
/// The folder of an archive that holds the chain.
pub(crate) const SEGMENTS_FOLDER: &str = "segments";
/// The folder of an archive that holds the snapshots of programs.
pub(crate) const SNAPSHOTS_FOLDER: &str = "snapshots";

/// The directory or S3 bucket that holds an archive's objects.
pub enum ObjectStore {
    Directory(PathBuf),
    S3(Bucket),
}

/// Stores objects, and counts them and their bytes.
pub(super) struct Uploader<'a> {
    pub store: &'a ObjectStore,
    pub objects_uploaded: usize,
    pub bytes: u64,
}

impl Uploader<'_> {
    /// Stores an object.
    pub(crate) fn send(&mut self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.objects_uploaded += 1;
        self.bytes += bytes.len() as u64;
        self.store.put(name, bytes)
    }
}

impl ObjectStore {
    /// Reads an object, or returns `None` if it does not exist.
    pub(crate) fn get(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError> {
        match self {
            ObjectStore::Directory(dir) => Ok(if_found(read(&dir.join(name)))?),
            ObjectStore::S3(bucket) => bucket.get(name, OBJECT_BYTES_MAX),
        }
    }

    /// Whether each operation is a network request.
    pub(crate) fn is_remote(&self) -> bool {
        matches!(self, ObjectStore::S3(_))
    }

    /// Whether this is a directory with files that an interrupted push cannot have left.
    pub(crate) fn has_other_files(&self) -> io::Result<bool> {
        let ObjectStore::Directory(dir) = self else { return Ok(false) };
        if !dir.exists() {
            return Ok(false);
        }
        Ok(fs::read_dir(dir)?
            .flatten()
            .any(|entry| is_foreign(&entry.file_name().to_string_lossy())))
    }

    /// Whether an object exists. Fails if that cannot be determined.
    pub(crate) fn has(&self, name: &str) -> Result<bool, ArchiveError> {
        match self {
            ObjectStore::Directory(dir) => {
                Ok(if_found(fs::metadata(dir.join(name)))?
                    .is_some_and(|metadata| metadata.is_file()))
            }
            ObjectStore::S3(bucket) => bucket.has(name),
        }
    }

    /// Whether an object is known to be there, so that it need not be stored again.
    pub(crate) fn is_known_to_exist(&self, name: &str) -> Result<bool, ArchiveError> {
        match self.has(name) {
            // S3 answers 403 for a missing object if the credentials may not list the bucket.
            Err(ArchiveError::Refused { status: 403, .. }) => Ok(false),
            answer => answer,
        }
    }

    /// Lists the names in a folder. S3 returns only the first thousand.
    pub(crate) fn list(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        match self {
            ObjectStore::Directory(dir) => {
                let entries = if_found(fs::read_dir(dir.join(folder)))?.into_iter().flatten();
                Ok(entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect())
            }
            ObjectStore::S3(bucket) => bucket.list(folder),
        }
    }

    /// Deletes an object.
    pub(crate) fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        match self {
            ObjectStore::Directory(dir) => Ok(fs::remove_file(dir.join(name))?),
            ObjectStore::S3(bucket) => bucket.delete(name),
        }
    }

    /// Makes the directory of a new archive. `put` does not make it, so that a push fails if its
    /// disk is unmounted while it runs.
    pub(crate) fn create_archive_dir(&self) -> io::Result<()> {
        let ObjectStore::Directory(dir) = self else { return Ok(()) };
        // Do not create a missing parent, which may be on a disk that is not mounted.
        fs::metadata(directory::folder_of(dir))?;
        directory::make(dir)
    }

    /// Stores an object, whole or not at all.
    pub(crate) fn put(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        if bytes.len() as u64 > OBJECT_BYTES_MAX {
            let why = format!("{name} would be larger than {} MiB", OBJECT_BYTES_MAX >> 20);
            return Err(io::Error::other(why).into());
        }
        match self {
            ObjectStore::Directory(dir) => {
                // Fail if the archive's directory is gone, rather than make it again.
                fs::metadata(dir)?;
                let path = dir.join(name);
                directory::make(directory::folder_of(&path))?;
                Ok(directory::replace(&path, |file| file.write_all(bytes))?)
            }
            ObjectStore::S3(bucket) => bucket.put(name, bytes),
        }
    }
}

/// Whether a name in an archive's directory is neither ours, hidden, nor the file system's.
fn is_foreign(name: &str) -> bool {
    !name.starts_with('.') && ![SEGMENTS_FOLDER, SNAPSHOTS_FOLDER, "lost+found"].contains(&name)
}

/// Reads up to `OBJECT_BYTES_MAX` of a file. Refuses a pipe, which could block for ever.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other(format!("{} is no file", path.display())));
    }
    read_up_to(File::open(path)?, OBJECT_BYTES_MAX)
}
