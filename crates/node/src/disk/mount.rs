//! Notices that the disk with the database is not mounted.
//!
//! A database may lie on a disk of its own. When that disk is missing after a start (a loose cable,
//! a USB disk that takes its time), its mount point is an empty directory of the card. The node
//! would find no database there, begin a new one, and fill the card with it. So a note beside the
//! sign state says where the disk of the database was mounted, and a node does not start while
//! nothing is mounted there. A database that was deleted, or whose directory was moved away, is
//! another matter: its disk is there, and a new one is made without a question.
//!
//! If the disk is gone for good, its owner sets another `data_dir`, or deletes the note
//! `data-disk`.

use std::ffi::OsStr;
use std::fs;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hypernode_core::types::hash::hash;

use super::directory;
use super::file_io::{if_found, read_small};

/// The note in the directory of the sign state: the mount point, and `data_dir` as it was
/// configured, a line each. A third line has their hash, which releases up to 0.5.0 leave out.
const MOUNT_POINT_FILE: &str = "data-disk";

/// The disk with the database is not there.
#[derive(Debug, thiserror::Error)]
#[error(
    "the disk with the database is not mounted at {} (as {} notes)",
    mount_point.display(),
    mount_point_file.display()
)]
pub struct UnmountedError {
    /// Where the disk was mounted.
    mount_point: PathBuf,
    /// The file that records the mount point.
    mount_point_file: PathBuf,
}

/// Fails if the recorded disk of the database is not mounted. Passes if `data_dir` has changed.
pub fn check(sign_dir: &Path, data_dir: &Path) -> Result<(), UnmountedError> {
    let mount_point_file = sign_dir.join(MOUNT_POINT_FILE);
    // Without a note, or with one that cannot be read, nothing is known.
    let Ok(text) = read_small(&mount_point_file) else { return Ok(()) };
    let first_line = text.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let point = Path::new(OsStr::from_bytes(first_line));

    // A damaged note would name a place at which nothing is ever mounted.
    let is_intact = text == lines_of(point, data_dir) || text == note_of(point, data_dir);
    if is_intact && !is_mounted(point) {
        return Err(UnmountedError { mount_point: point.to_owned(), mount_point_file });
    }
    Ok(())
}

/// Notes where the disk of the database is mounted; no note is kept when that is the disk of the
/// system.
pub fn remember(sign_dir: &Path, data_dir: &Path) {
    let note = sign_dir.join(MOUNT_POINT_FILE);
    let written = match mount_point(data_dir) {
        Some(point) => {
            let text = note_of(&point, data_dir);
            match read_small(&note) {
                Ok(before) if before == text => Ok(()),
                _ => directory::replace(&note, |file| file.write_all(&text)),
            }
        }
        None => if_found(fs::remove_file(&note)).map(drop),
    };
    if let Err(error) = written {
        log::warn!("{} cannot be written: {error}", note.display());
    }
}

fn lines_of(mount_point: &Path, data_dir: &Path) -> Vec<u8> {
    [mount_point, data_dir].map(|path| [path.as_os_str().as_bytes(), b"\n"].concat()).concat()
}

fn note_of(mount_point: &Path, data_dir: &Path) -> Vec<u8> {
    let lines = lines_of(mount_point, data_dir);
    let checksum = hash("data disk", &[&lines]).to_string();
    [&lines, checksum.as_bytes(), b"\n"].concat()
}

/// The mount point of the file system that holds `path`, or `None` for the root file system.
pub(crate) fn mount_point(path: &Path) -> Option<PathBuf> {
    let path = path.canonicalize().ok()?;
    path.ancestors().find(|path| is_mounted(path)).map(Path::to_owned)
}

/// Whether a directory is of another file system than the one above it.
pub(crate) fn is_mounted(path: &Path) -> bool {
    let (Some(here), Some(above)) = (device_of(path), path.parent().and_then(device_of)) else {
        return false;
    };
    here != above
}

/// The device that holds a file or directory, if that can be read.
pub(super) fn device_of(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|metadata| metadata.dev())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_disk_is_noticed_unless_data_dir_has_changed() {
        let sign = tempfile::tempdir().expect("a folder");
        let data = tempfile::tempdir().expect("a folder");
        check(sign.path(), data.path()).expect("there is no note");
        // Record a mount point at which nothing is mounted.
        let note = format!("{0}\n{0}\n", data.path().display());
        fs::write(sign.path().join(MOUNT_POINT_FILE), &note).expect("it is ours");
        let error = check(sign.path(), data.path()).expect_err("nothing is mounted there");
        assert!(error.to_string().contains(&data.path().display().to_string()));
        check(sign.path(), &data.path().join("other")).expect("it was moved");
        // Recording the current disk replaces the old mount point.
        remember(sign.path(), data.path());
        check(sign.path(), data.path()).expect("it is there");
    }

    #[test]
    fn mount_point_of_proc_is_found_and_root_has_none() {
        assert_eq!(mount_point(Path::new("/proc/self")), Some("/proc".into()));
        assert_eq!(mount_point(Path::new("/")), None);
        assert!(!is_mounted(Path::new("/nowhere")));
    }
}
