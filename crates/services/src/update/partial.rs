//! Keeps the beginning of a download that was cut off, so that the next one goes on from there.
//!
//! Nothing in here is trusted. As root, apt downloads as the user `_apt`, who gets the inner folder.
//! The outer one stays ours, so that nobody can put a link in the place of the inner one.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::release::Package;
use super::source::DOWNLOADED_FILE;

/// The outer folder, in the directory that the package is downloaded into.
pub(super) const PARTIAL_DIR: &str = "hypernode.partial";

/// The place of one package while it is downloaded.
pub(super) struct PartialDownload<'a> {
    dir: &'a Path,
    folder: PathBuf,
    full_size: u64,
}

impl<'a> PartialDownload<'a> {
    pub(super) fn of(package: &Package, dir: &'a Path) -> PartialDownload<'a> {
        let folder = dir.join(PARTIAL_DIR).join(format!("{}.part", package.file));
        PartialDownload { dir, folder, full_size: package.size }
    }

    /// Whether there are bytes to go on from.
    pub(super) fn has_begun(&self) -> bool {
        let Ok(outer) = self.dir.join(PARTIAL_DIR).symlink_metadata() else { return false };
        let is_ours = outer.is_dir() && outer.uid() == rustix::process::geteuid().as_raw();
        if !is_ours {
            return false;
        }

        let Ok(file) = self.folder.join(DOWNLOADED_FILE).symlink_metadata() else { return false };
        file.is_file() && (1..=self.full_size).contains(&file.len())
    }

    /// Returns the folder to download into. What is left of another package is deleted.
    pub(super) fn prepare(&self) -> io::Result<&Path> {
        if !self.has_begun() {
            delete(self.dir);
            // This fails if the name is still taken, as it can be by another user in /tmp.
            DirBuilder::new().mode(0o700).create(self.dir.join(PARTIAL_DIR))?;
            DirBuilder::new().mode(0o700).create(&self.folder)?;
        }
        Ok(&self.folder)
    }
}

/// Deletes the partial download in a directory, if there is one.
pub(super) fn delete(dir: &Path) {
    // A folder that cannot be deleted only takes some space.
    let _ = fs::remove_dir_all(dir.join(PARTIAL_DIR));
}
