//! Where the objects of an archive are: in a directory, or in a bucket.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use super::error::ArchiveError;
use super::s3::Bucket;
use crate::shell::disk::directory;

/// The largest object. It is held in memory.
pub const OBJECT_BYTES_MAX: u64 = 96 * 1024 * 1024;
/// The folder of an archive that holds the chain.
pub const SEGMENTS: &str = "segments";
/// The folder of an archive that holds the snapshots of programs.
pub const SNAPSHOTS: &str = "snapshots";

/// A place for objects.
pub enum Place {
    Directory(PathBuf),
    S3(Bucket),
}

/// Stores objects, and counts them and their bytes.
pub(super) struct Upload<'a> {
    pub place: &'a Place,
    pub objects: usize,
    pub bytes: u64,
}

impl Upload<'_> {
    /// Stores an object.
    pub fn send(&mut self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        (self.objects, self.bytes) = (self.objects + 1, self.bytes + bytes.len() as u64);
        self.place.put(name, bytes)
    }
}

impl Place {
    /// An object; nothing if there is none of this name.
    pub fn get(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError> {
        match self {
            Place::Directory(dir) => match read(&dir.join(name)) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                read => Ok(Some(read?)),
            },
            Place::S3(bucket) => bucket.get(name, OBJECT_BYTES_MAX),
        }
    }

    /// Whether each question costs a request.
    pub fn is_remote(&self) -> bool {
        matches!(self, Place::S3(_))
    }

    /// Whether it is a directory with more than an interrupted push leaves.
    pub fn has_other_files(&self) -> io::Result<bool> {
        let Place::Directory(dir) = self else { return Ok(false) };
        let is_other = |entry: fs::DirEntry| {
            let name = entry.file_name().to_string_lossy().into_owned();
            !name.starts_with('.') && ![SEGMENTS, SNAPSHOTS, "lost+found"].contains(&&*name)
        };
        Ok(dir.exists() && fs::read_dir(dir)?.flatten().any(is_other))
    }

    /// Whether an object is there. It is an error if the place cannot tell.
    pub fn has(&self, name: &str) -> Result<bool, ArchiveError> {
        match self {
            Place::Directory(dir) => match fs::metadata(dir.join(name)) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
                found => Ok(found?.is_file()),
            },
            Place::S3(bucket) => bucket.has(name),
        }
    }

    /// Whether an object is known to be there, so that it need not be stored again.
    pub fn is_known(&self, name: &str) -> Result<bool, ArchiveError> {
        match self.has(name) {
            // That is how S3 says "not there" to a key that may not list the bucket.
            Err(ArchiveError::Refused { status: 403, .. }) => Ok(false),
            answer => answer,
        }
    }

    /// The names in a folder. A bucket tells only the first thousand.
    pub fn list(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        match self {
            Place::Directory(dir) => match fs::read_dir(dir.join(folder)) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
                all => {
                    Ok(all?.flatten().filter_map(|it| it.file_name().into_string().ok()).collect())
                }
            },
            Place::S3(bucket) => bucket.list(folder),
        }
    }

    /// Deletes an object.
    pub fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        match self {
            Place::Directory(dir) => Ok(fs::remove_file(dir.join(name))?),
            Place::S3(bucket) => bucket.delete(name),
        }
    }

    /// Makes the directory of a new archive. Only this does, so a push fails if its disk is unmounted while it runs.
    pub fn prepare(&self) -> io::Result<()> {
        let Place::Directory(dir) = self else { return Ok(()) };
        // What is missing above it may be a disk that is not mounted.
        fs::metadata(directory::folder_of(dir))?;
        directory::make(dir)
    }

    /// Stores an object, whole or not at all.
    pub fn put(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        if bytes.len() as u64 > OBJECT_BYTES_MAX {
            return Err(io::Error::other(format!(
                "{name} would be larger than {} MiB",
                OBJECT_BYTES_MAX >> 20
            ))
            .into());
        }
        match self {
            Place::Directory(dir) => {
                fs::metadata(dir)?;
                let path = dir.join(name);
                directory::make(directory::folder_of(&path))?;
                Ok(directory::replace(&path, |file| file.write_all(bytes))?)
            }
            Place::S3(bucket) => bucket.put(name, bytes),
        }
    }
}

/// What is too long is cut off, and so refused by its reader. A pipe would keep us waiting for ever.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other(format!("{} is no file", path.display())));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(OBJECT_BYTES_MAX).read_to_end(&mut bytes).map(|_| bytes)
}
