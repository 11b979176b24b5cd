//! Creates private directories, replaces files atomically, and locks out other processes.

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::Path;
use std::time::Duration;

use super::draft::Draft;
use super::file_permissions;
pub use super::path::folder_of;

/// Creates a directory and its missing parents with mode 0700, and flushes their names to disk. An
/// existing directory stays as it is.
pub fn make(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    let parent = folder_of(dir);
    make(parent)?;
    match DirBuilder::new().mode(0o700).create(dir) {
        Ok(()) => file_permissions::give_name(dir),
        // Another process has created it meanwhile.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && dir.is_dir() => {}
        Err(error) => return Err(error),
    }
    sync(parent)
}

/// Flushes a directory's entries. Otherwise a power cut may lose a new file, even a flushed one.
pub fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Creates or replaces a file atomically: `write` fills a temporary file, which is flushed and then
/// renamed to `path`. Only its owner may read it.
pub fn replace(path: &Path, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let mut draft = Draft::create_beside(path)?;
    write(draft.file())?;
    draft.persist(path)
}

/// A lock file held by this process, until dropped. The kernel lets go of it when the process ends,
/// however it ends.
#[derive(Debug)]
pub struct Lock {
    file: File,
}

/// How often, and how far apart, a lock that is held is tried again.
const LOCK_TRIES: u32 = 10;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Why a lock could not be acquired.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds the lock. `by` is its process id, if known.
    #[error("in use by {}", describe_holder(*by))]
    Held { by: Option<u32> },
    /// The file cannot be made or locked.
    #[error("cannot be locked: {0}")]
    Io(io::Error),
}

impl Lock {
    /// Acquires the lock. Retries for half a second, because a process that was just killed holds
    /// its locks until the kernel has cleaned up.
    pub fn acquire(path: &Path) -> Result<Lock, LockError> {
        Lock::lock_file(file_permissions::open_or_make(path).map_err(LockError::Io)?)
    }

    /// Acquires the lock without creating its file, so this also works on a read-only medium.
    /// Returns `None` if there is no lock file.
    pub fn acquire_to_read(path: &Path) -> Result<Option<Lock>, LockError> {
        let writable = OpenOptions::new().read(true).write(true).open(path);
        match writable.or_else(|_| File::open(path)) {
            Ok(file) => Lock::lock_file(file).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(LockError::Io(error)),
        }
    }

    #[allow(clippy::disallowed_methods, reason = "nothing else runs before the lock is taken")]
    fn lock_file(file: File) -> Result<Lock, LockError> {
        let mut locked = file.try_lock();
        for _ in 0..LOCK_TRIES {
            if !matches!(locked, Err(TryLockError::WouldBlock)) {
                break;
            }
            std::thread::sleep(LOCK_RETRY_DELAY);
            locked = file.try_lock();
        }
        match locked {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(LockError::Held { by: read_holder_pid(&file) });
            }
            Err(TryLockError::Error(error)) => return Err(LockError::Io(error)),
        }
        // The process id is only for messages: a full disk must not stop the node's start.
        let _ = file.write_all_at(format!("{:>10}\n", std::process::id()).as_bytes(), 0);
        Ok(Lock { file })
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing is not enough while a process that is just being started holds a copy of the
        // descriptor.
        let _ = self.file.unlock();
    }
}

fn read_holder_pid(file: &File) -> Option<u32> {
    let mut text = String::new();
    file.take(16).read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}

fn describe_holder(pid: Option<u32>) -> String {
    match pid {
        Some(pid) => format!("process {pid}"),
        None => "another process".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn bare_file_name_means_current_directory() {
        for (path, folder) in [("a", "."), ("a/b", "a"), ("/a", "/"), ("/", ".")] {
            assert_eq!(folder_of(Path::new(path)), Path::new(folder), "{path}");
        }
    }

    #[test]
    fn second_lock_is_refused_with_process_of_the_first() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("lock");
        let first = Lock::acquire(&path).expect("nobody has it");
        let second = Lock::acquire(&path).map(|_| ());
        let own = std::process::id();
        assert!(matches!(second, Err(LockError::Held { by: Some(by) }) if by == own));
        drop(first);
        Lock::acquire(&path).expect("the first has let go");
    }

    #[test]
    fn link_in_the_place_of_a_file_or_a_lock_is_not_written_through() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let other = dir.path().join("other");
        fs::write(&other, "keep").expect("a file");
        for name in ["state", "lock"] {
            std::os::unix::fs::symlink(&other, dir.path().join(name)).expect("a link");
        }
        let write = |file: &mut File| file.write_all_at(b"new", 0);
        assert!(replace(&dir.path().join("state"), write).is_ok());
        assert!(matches!(Lock::acquire(&dir.path().join("lock")), Err(LockError::Io(_))));
        assert_eq!(fs::read_to_string(&other).expect("it is there"), "keep");
    }
}
