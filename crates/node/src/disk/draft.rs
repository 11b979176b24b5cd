//! A temporary file that gets its final name only when it is complete and on disk.
//!
//! A draft gets a random name, because any fixed one, such as `contract.txt.new`, may be that of
//! somebody's file. Its writer holds a lock on it. So a draft without a lock was left by a crash,
//! and the next writer in that directory deletes it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use tempfile::NamedTempFile;

use super::file_permissions;
use super::path::folder_of;

const DRAFT_NAME_PREFIX: &str = ".hypernode-draft-";
const NAME_RANDOM_CHARS: usize = 12;

/// A temporary file. It is deleted on drop, unless `persist` or `persist_noclobber` has renamed it.
#[derive(Debug)]
pub struct Draft(NamedTempFile);

impl Draft {
    /// An empty file beside `path` that only its owner may read.
    pub fn create_beside(path: &Path) -> io::Result<Draft> {
        let folder = folder_of(path);
        delete_abandoned(folder);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(0o600);
        let mut builder = tempfile::Builder::new();
        let draft = builder
            .prefix(DRAFT_NAME_PREFIX)
            .rand_bytes(NAME_RANDOM_CHARS)
            .make_in(folder, |draft_path| options.open(draft_path))?;
        // If the file system has no locks, `delete_abandoned` deletes nothing either.
        let _ = draft.as_file().try_lock();
        file_permissions::give(draft.as_file(), path);
        Ok(Draft(draft))
    }

    /// Creates an empty file beside `path`, with the owner and the mode of the file `model`.
    pub fn with_permissions_of(path: &Path, model: &Path) -> io::Result<Draft> {
        let model = fs::metadata(model)?;
        let mut draft = Draft::create_beside(path)?;
        // Only root may give a file away, and only then does the node's user depend on it.
        let _ = fchown(&*draft.file(), Some(model.uid()), Some(model.gid()));
        draft.file().set_permissions(model.permissions())?;
        Ok(draft)
    }

    /// The open file, for writing the content.
    pub fn file(&mut self) -> &mut File {
        self.0.as_file_mut()
    }

    /// The draft's temporary path.
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Flushes the draft and renames it to `path`, replacing any file there.
    pub fn persist(mut self, path: &Path) -> io::Result<()> {
        self.file().sync_all()?;
        fs::rename(self.path(), path)?;
        self.0.disable_cleanup(true);
        File::open(folder_of(path))?.sync_all()
    }

    /// Flushes the draft and renames it to `path`. Fails if that file exists.
    pub fn persist_noclobber(mut self, path: &Path) -> io::Result<()> {
        self.file().sync_all()?;
        self.0.persist_noclobber(path).map_err(|error| error.error)?;
        File::open(folder_of(path))?.sync_all()
    }
}

/// Renames a file to `wanted`, or to `wanted.2` and so on if that name is taken. Returns the new
/// name.
pub fn move_aside(path: &Path, wanted: &Path) -> io::Result<PathBuf> {
    let mut name = wanted.to_owned();
    for number in 2.. {
        match fs::symlink_metadata(&name) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => break,
            Err(error) => return Err(error),
        }
        name = wanted.to_owned();
        name.as_mut_os_string().push(format!(".{number}"));
    }
    fs::rename(path, &name)?;
    Ok(name)
}

fn is_draft(entry: &fs::DirEntry) -> bool {
    let name = entry.file_name();
    name.len() == DRAFT_NAME_PREFIX.len() + NAME_RANDOM_CHARS
        && name.as_encoded_bytes().starts_with(DRAFT_NAME_PREFIX.as_bytes())
}

fn delete_abandoned(folder: &Path) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries.flatten().filter(is_draft) {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = rustix::fs::open(entry.path(), flags, Mode::empty());
        let is_abandoned = file.is_ok_and(|file| File::from(file).try_lock().is_ok());
        if is_abandoned {
            // A draft that cannot be deleted only wastes space.
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).unwrap().flatten();
        let mut names: Vec<_> = entries.map(|it| it.file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn draft_of_a_crash_is_deleted_and_that_of_a_running_writer_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.proof");
        fs::write(dir.path().join("a.new"), "mine").unwrap();
        fs::write(dir.path().join(format!("{DRAFT_NAME_PREFIX}123456789012")), "half").unwrap();
        let running = Draft::create_beside(&path).unwrap();
        Draft::create_beside(&path).unwrap().persist(&path).unwrap();
        assert_eq!(running.persist_noclobber(&path).unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(names(dir.path()), ["a.new", "a.proof"]);
        assert_eq!(fs::read_to_string(dir.path().join("a.new")).unwrap(), "mine");
    }

    #[test]
    fn file_that_was_moved_aside_earlier_stays() {
        let dir = tempfile::tempdir().unwrap();
        let (path, old) = (dir.path().join("a"), dir.path().join("a.old"));
        for text in ["1", "2", "3"] {
            fs::write(&path, text).unwrap();
            move_aside(&path, &old).unwrap();
        }
        assert_eq!(names(dir.path()), ["a.old", "a.old.2", "a.old.3"]);
        assert_eq!(fs::read_to_string(old).unwrap(), "1");
    }
}
