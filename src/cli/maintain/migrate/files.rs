//! How a migration writes: each file whole or not at all, and never over one that it has not kept.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::cli::input::file;
use crate::shell::disk::directory::{self, LockError, folder_of};
use crate::shell::disk::draft::Draft;

/// `network.toml` becomes `network.toml.format-1`.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    name.into()
}

/// A file that is to become `path`, filled by `write`, with the owner and mode of `like`.
pub fn draft(
    path: &Path,
    like: &Path,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<Draft, Failure> {
    let made = Draft::like(path, like).and_then(|mut draft| write(draft.file()).map(|()| draft));
    made.map_err(|error| unwritable(path, &error))
}

/// Gives a draft its name. A file of that name is an error, unless an earlier run wrote the same.
pub fn create(draft: Draft, path: &Path) -> Result<(), Failure> {
    if !file::is_there(path)? {
        return draft.create(path).map_err(|error| unwritable(path, &error));
    }
    if is_same(draft.path(), path).unwrap_or(false) { Ok(()) } else { Err(in_the_way(path)) }
}

/// Copies a file to its name with a suffix, and puts another in its place. Returns the copy.
pub fn replace(
    path: &Path,
    suffix: &str,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<PathBuf, Failure> {
    // Others may use the file that a link leads to.
    let path = &fs::canonicalize(path).map_err(|error| unwritable(path, &error))?;
    let kept = with_suffix(path, suffix);
    let copy = |to: &mut File| io::copy(&mut File::open(path)?, to).map(|_| ());
    create(draft(&kept, path, copy)?, &kept)?;
    draft(path, path, write)?.replace(path).map_err(|error| unwritable(path, &error))?;
    Ok(kept)
}

/// The same for a text.
pub fn replace_text(path: &Path, suffix: &str, text: &str) -> Result<PathBuf, Failure> {
    replace(path, suffix, |file| file.write_all(text.as_bytes()))
}

pub fn sync_name(path: &Path) -> io::Result<()> {
    directory::sync(folder_of(path))
}

pub fn in_the_way(path: &Path) -> Failure {
    Failure::new(Exit::Failed, "exists", format!("{} exists already", path.display()))
        .action("it is never overwritten: move it away, and migrate again")
}

pub fn unwritable(path: &Path, error: &io::Error) -> Failure {
    file::refused("file", format!("{} cannot be written", path.display()), error)
}

/// A lock of the old node could not be taken.
pub fn not_locked(dir: &Path, error: LockError) -> Failure {
    match error {
        LockError::Held { .. } => Failure::new(Exit::Later, "in_use", dir.display().to_string())
            .because(&error)
            .action("stop the node, and migrate again"),
        LockError::Io(error) => {
            file::refused("file", format!("{} cannot be locked", dir.display()), &error)
        }
    }
}

/// Compares piece by piece: a chain may be larger than memory.
fn is_same(one: &Path, other: &Path) -> io::Result<bool> {
    let mut files = [File::open(one)?, File::open(other)?];
    loop {
        let mut pieces = [Vec::new(), Vec::new()];
        for (file, piece) in files.iter_mut().zip(&mut pieces) {
            file.take(64 * 1024).read_to_end(piece)?;
        }
        if pieces[0] != pieces[1] || pieces[0].is_empty() {
            return Ok(pieces[0] == pieces[1]);
        }
    }
}
