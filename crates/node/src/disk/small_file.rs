//! Stores a small text file so that a bad card neither changes nor loses it unnoticed.
//!
//! The *original* ends in a checksum, and `NAME.copy` holds the same text again. Reading repairs
//! either one from the other. The damaged bytes stay beside them as the *remains*, from which the
//! node's health check learns of the damage, whichever process has found it.
//!
//! A person, or a program that knows nothing of copies, may rewrite or delete the original. A copy
//! must never undo that, since it could bring back an old password. So:
//!
//! - A valid original outranks its copy, even without a checksum.
//! - The copy is deleted before the original changes. So if there is a copy without an original,
//!   either a check of the disk or somebody who knows nothing of copies has removed the original.
//!   Unless the file is [`SmallFile::restored_if_missing`], it then counts as lost, and the copy is
//!   kept as its remains.
//! - A copy names the inode of its original, and is void once another file has taken that place.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, Timespec, Timestamps, UTIME_NOW};

use super::directory;
use super::file_io::{if_found, read_with_metadata};
pub(super) use copy::SecondCopy;
pub use copy::identify;

mod checksum;
mod copy;
#[cfg(test)]
mod tests;

pub const COPY_EXTENSION: &str = "copy";

/// A JSON or TOML file that is read whole and replaced atomically.
#[derive(Debug, Clone, Copy)]
pub struct SmallFile<'a> {
    pub(super) path: &'a Path,
    mode: u32,
    has_copy: bool,
    is_restored_if_missing: bool,
}

/// The result of reading a [`SmallFile`].
#[derive(Debug, PartialEq, Eq)]
pub enum Contents<T> {
    Valid(T),
    Missing,
    /// The original is damaged, and no copy can replace it.
    Lost,
}

/// What became of a damaged file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageOutcome {
    Repaired,
    Lost,
}

impl<'a> SmallFile<'a> {
    /// A file with a copy, which only its owner may read.
    pub fn at(path: &'a Path) -> Self {
        SmallFile { path, mode: 0o600, has_copy: true, is_restored_if_missing: false }
    }

    pub fn readable_by_all(self) -> Self {
        SmallFile { mode: 0o644, ..self }
    }

    /// For contents that are safer to lose than to restore.
    pub(crate) fn without_copy(self) -> Self {
        SmallFile { has_copy: false, ..self }
    }

    /// Restores a missing original from its copy. Use it for contents that grant no access, and
    /// whose loss could keep alerts from reaching the owner.
    pub(crate) fn restored_if_missing(self) -> Self {
        SmallFile { is_restored_if_missing: true, ..self }
    }

    /// Reads the file, and repairs it or its copy. Repairs may fail, as on a read-only disk. The
    /// result is the same then, and the next read tries again.
    pub fn read<T>(self, parse: impl Fn(&[u8]) -> Option<T>) -> io::Result<Contents<T>> {
        let Some((bytes, metadata)) = read_with_metadata(self.path)? else {
            return self.read_missing(parse);
        };

        let copy = SecondCopy::read(&self.copy_path(), Some(&metadata))?;
        let is_intact = match (checksum::verify(&bytes), &copy) {
            // An editor has saved a new file, and has left the old checksum in it.
            (Some(false), SecondCopy::Void { .. }) => true,
            (Some(matches), _) => matches,
            // A file that was cut short has lost its checksum, and may still be valid TOML. It shows
            // by being only the beginning of its copy.
            (None, SecondCopy::Valid { text, .. }) => *text == bytes || !text.starts_with(&bytes),
            (None, _) => true,
        };

        // Root may run this in the node's directory, and must not copy what a link leads to. So we
        // repair only if the path itself is the file that we have read.
        let may_repair = fs::symlink_metadata(self.path)
            .is_ok_and(|named| (named.dev(), named.ino()) == (metadata.dev(), metadata.ino()));
        if let Some(value) = parse(&bytes)
            && is_intact
        {
            if may_repair && self.has_copy && !copy.is_up_to_date(&bytes) {
                let _ = self.renew_copy(&copy, &bytes, &metadata);
            }
            return Ok(Contents::Valid(value));
        }

        // The original is damaged, so only the copy can help.
        let SecondCopy::Valid { text, .. } = copy else { return Ok(Contents::Lost) };
        let Some(value) = parse(&text) else { return Ok(Contents::Lost) };
        if may_repair {
            let _ = self.restore_original(&bytes, &text);
        }
        Ok(Contents::Valid(value))
    }

    /// Like [`Self::read`], but returns the default for a missing or lost file. A lost file is set
    /// aside.
    pub(crate) fn read_or_default<T: Default>(
        self,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> io::Result<T> {
        match self.read(parse)? {
            Contents::Valid(value) => return Ok(value),
            Contents::Lost => set_aside(self.path),
            Contents::Missing => {}
        }
        Ok(T::default())
    }

    /// What the copy holds, even if the original has been replaced since.
    pub(crate) fn read_copy<T>(self, parse: impl Fn(&[u8]) -> Option<T>) -> io::Result<Option<T>> {
        match SecondCopy::read(&self.copy_path(), None)? {
            SecondCopy::Valid { text, .. } | SecondCopy::Void { text } => Ok(parse(&text)),
            SecondCopy::Damaged | SecondCopy::Missing => Ok(None),
        }
    }

    /// Replaces the file. Its directory must exist.
    pub fn write(self, text: &[u8]) -> io::Result<()> {
        // Replacing the original flushes the directory, and this deletion with it.
        if_found(fs::remove_file(self.copy_path()))?;
        self.write_both(&checksum::append(text))
    }

    /// Writes into the blocks that the original already has, for a disk without room for a new
    /// file. The text is padded with blanks, and has no checksum. A power cut can damage it.
    pub(crate) fn overwrite(self, mut text: Vec<u8>) -> io::Result<()> {
        if_found(fs::remove_file(self.copy_path()))?;
        directory::sync(directory::folder_of(self.path))?;
        // Root may run this in the node's directory, and must not follow a link there.
        let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(self.path, flags, Mode::empty())?);
        let old_length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        text.resize(text.len().max(old_length), b' ');
        // The file grows first, so that the old text is still valid if the new one does not fit.
        file.write_all_at(&vec![b' '; text.len() - old_length], old_length as u64)?;
        file.write_all_at(&text, 0)?;
        file.sync_data()
    }

    pub(crate) fn delete(self) -> io::Result<()> {
        if_found(fs::remove_file(self.copy_path()))?;
        if_found(fs::remove_file(self.path))?;
        Ok(())
    }

    /// Whether the file, its copy or its damaged remains exist. In doubt they do.
    pub(crate) fn has_left_traces(self) -> bool {
        let traces =
            [self.path.to_owned(), self.copy_path(), DamageOutcome::Lost.remains_of(self.path)];
        traces.iter().any(|trace| trace.try_exists().unwrap_or(true))
    }

    /// Whether the file was written by us, as its copy proves even if the file is damaged.
    pub fn has_valid_copy(self) -> bool {
        let Ok(original) = fs::metadata(self.path) else { return false };
        let copy = SecondCopy::read(&self.copy_path(), Some(&original));
        matches!(copy, Ok(SecondCopy::Valid { .. }))
    }

    pub fn copy_path(self) -> PathBuf {
        add_extension(self.path, COPY_EXTENSION)
    }

    fn read_missing<T>(self, parse: impl Fn(&[u8]) -> Option<T>) -> io::Result<Contents<T>> {
        let copy = SecondCopy::read(&self.copy_path(), None)?;
        // If the original exists now, another process has just written both files.
        if matches!(copy, SecondCopy::Missing) || self.path.exists() {
            return Ok(Contents::Missing);
        }

        if self.is_restored_if_missing
            && let SecondCopy::Valid { text, .. } = copy
            && let Some(value) = parse(&text)
        {
            let _ = self.restore_original(&[], &text);
            return Ok(Contents::Valid(value));
        }

        log::warn!("{} has vanished", self.path.display());
        let _ = rename_as_remains(&self.copy_path(), &DamageOutcome::Lost.remains_of(self.path));
        Ok(Contents::Missing)
    }

    /// Keeps the `damaged` bytes as remains, and writes both files anew with the copy's `text`.
    fn restore_original(self, damaged: &[u8], text: &[u8]) -> io::Result<()> {
        self.keep_damaged(damaged)?;
        self.write_both(text)
    }

    fn write_both(self, bytes: &[u8]) -> io::Result<()> {
        let mut written = None;
        directory::replace(self.path, |file| {
            written = Some(file.metadata()?);
            file.set_permissions(Permissions::from_mode(self.mode))?;
            file.write_all(bytes)
        })?;
        if self.has_copy
            && let Some(original) = written
        {
            // The change has happened. If there is no room for the copy, a later read makes it.
            let _ = SecondCopy::write(&self.copy_path(), self.mode, bytes, &original);
        }
        Ok(())
    }

    fn renew_copy(self, old: &SecondCopy, bytes: &[u8], original: &Metadata) -> io::Result<()> {
        if matches!(old, SecondCopy::Damaged) {
            move_remains(&self.copy_path(), &DamageOutcome::Repaired.remains_of(self.path))?;
        } else {
            // An outdated copy must go even if there is no room for a new one.
            if_found(fs::remove_file(self.copy_path()))?;
        }
        SecondCopy::write(&self.copy_path(), self.mode, bytes, original)
    }

    /// Saves a copy of the damaged bytes as the remains. Renaming the original instead would make
    /// it count as deleted after a power cut.
    fn keep_damaged(self, bytes: &[u8]) -> io::Result<()> {
        directory::replace(&DamageOutcome::Repaired.remains_of(self.path), |file| {
            file.write_all(bytes)
        })?;
        log::warn!("{} is damaged or missing, and is restored from its copy", self.path.display());
        Ok(())
    }
}

impl DamageOutcome {
    /// Where the damaged bytes of a file are kept. Their date says when the damage was found.
    pub fn remains_of(self, path: &Path) -> PathBuf {
        match self {
            DamageOutcome::Repaired => add_extension(path, "replaced"),
            DamageOutcome::Lost => add_extension(path, "damaged"),
        }
    }
}

/// Moves a damaged file of any format out of the way, so that its loss is reported.
pub fn set_aside(path: &Path) {
    // If this fails, the file is found to be damaged again at the next read.
    let _ = move_remains(path, &DamageOutcome::Lost.remains_of(path));
}

/// Whether these bytes of an original end in a checksum that does not match.
pub(super) fn has_wrong_checksum(bytes: &[u8]) -> bool {
    checksum::verify(bytes) == Some(false)
}

fn move_remains(from: &Path, to: &Path) -> io::Result<()> {
    rename_as_remains(from, to)?;
    log::warn!("{} is damaged, and is now {}", from.display(), to.display());
    Ok(())
}

fn rename_as_remains(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    let times = Timestamps { last_access: now, last_modification: now };
    Ok(rustix::fs::utimensat(CWD, to, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

fn add_extension(path: &Path, extension: &str) -> PathBuf {
    let mut name = path.to_owned();
    name.as_mut_os_string().push(format!(".{extension}"));
    name
}
