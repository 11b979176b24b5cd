//! File operations for the migration. Each write is atomic, and no file is replaced without a
//! backup.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file::{self, with_suffix, write_failure};
use hypernode_node::disk::directory::LockError;
use hypernode_node::disk::draft::Draft;

/// A file that is to become `path`, filled by `write`, with the owner and mode of `like`.
pub(crate) fn write_draft(
    path: &Path,
    like: &Path,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<Draft, CommandError> {
    let made = Draft::with_permissions_of(path, like)
        .and_then(|mut draft| write(draft.file()).map(|()| draft));
    made.map_err(|error| write_failure(path, &error))
}

/// Gives a draft its name. A file of that name is an error, unless an earlier run wrote the same.
pub(crate) fn commit_draft(draft: Draft, path: &Path) -> Result<(), CommandError> {
    if !file::exists(path)? {
        return draft.persist_noclobber(path).map_err(|error| write_failure(path, &error));
    }
    if have_same_contents(draft.path(), path).unwrap_or(false) {
        Ok(())
    } else {
        Err(already_exists(path))
    }
}

/// Copies a file to its name with a suffix, and puts another in its place. Returns the copy.
pub(crate) fn replace_with_backup(
    path: &Path,
    suffix: &str,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<PathBuf, CommandError> {
    // Replace a symlink's target and not the link, since other nodes may share the file.
    let path = &fs::canonicalize(path).map_err(|error| write_failure(path, &error))?;
    let kept = with_suffix(path, suffix);
    let copy = write_draft(&kept, path, |to| io::copy(&mut File::open(path)?, to).map(drop))?;
    commit_draft(copy, &kept)?;
    write_draft(path, path, write)?.persist(path).map_err(|error| write_failure(path, &error))?;
    Ok(kept)
}

/// Like [`replace_with_backup`], with `text` as the new contents.
pub(crate) fn replace_text(path: &Path, suffix: &str, text: &str) -> Result<PathBuf, CommandError> {
    replace_with_backup(path, suffix, |file| file.write_all(text.as_bytes()))
}

pub(crate) fn already_exists(path: &Path) -> CommandError {
    CommandError::new(Exit::Failed, "exists", format!("{} exists already", path.display()))
        .action("it is never overwritten: move it away, and migrate again")
}

/// A lock of the old node could not be taken.
pub(crate) fn lock_failure(dir: &Path, error: LockError) -> CommandError {
    match error {
        LockError::Held { .. } => {
            CommandError::new(Exit::Later, "in_use", dir.display().to_string())
                .with_cause(&error)
                .action("stop the node, and migrate again")
        }
        LockError::Io(error) => {
            file::io_failure("file", format!("{} cannot be locked", dir.display()), &error)
        }
    }
}

/// Compares piece by piece: a chain may be larger than memory.
fn have_same_contents(one: &Path, other: &Path) -> io::Result<bool> {
    let mut files = [File::open(one)?, File::open(other)?];
    loop {
        let mut pieces = [Vec::new(), Vec::new()];
        for (file, piece) in files.iter_mut().zip(&mut pieces) {
            file.take(64 * 1024).read_to_end(piece)?;
        }
        if pieces[0] != pieces[1] {
            return Ok(false);
        }
        if pieces[0].is_empty() {
            return Ok(true);
        }
    }
}
