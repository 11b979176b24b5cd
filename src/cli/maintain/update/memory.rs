//! The memory of updates, which survives power cuts: one small file of root's, always replaced as a whole.
//!
//! Everybody may read it, so that `update status` needs no `sudo`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::release::Release;
use super::trial::Trial;
use super::version::Version;
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::cli::input::file::{self, refused};
use crate::shell::disk::directory::{Lock, LockError};

/// Only root may write here.
const DIRECTORY: &str = "/var/lib/hypernode-update";
const FILE: &str = "memory.toml";
const LOCK: &str = "lock";
const FILE_MAX: u64 = 64 * 1024;

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// The highest sequence of a release that was installed here and found good. Older ones are never taken.
    pub sequence: u64,
    /// The owner wants no updates for now.
    pub paused: bool,
    /// The newest release that did not work here.
    pub rejected: Option<Rejected>,
    /// The version that the last update has installed. The package that is kept for going back is that of the version before this one.
    pub replaced_by: Option<Version>,
    /// A release that waits for its turn.
    pub waiting: Option<Waiting>,
    /// A release that is being installed, or is watched.
    pub trial: Option<Trial>,
}

/// A release from which we went back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejected {
    pub sequence: u64,
    pub version: Version,
    pub why: String,
}

/// A release that is not installed yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    pub sequence: u64,
    pub version: Option<Version>,
    /// How often it was looked at while the node was healthy, a quarter of an hour apart.
    pub looks: u32,
    /// At how many of the last looks, without a break, enough others ran it.
    pub ahead: u32,
    /// At how many of the last looks the node was not healthy.
    pub unwell: u32,
    /// How often it was tried without telling whether it is good.
    pub tries: u32,
    /// The reason, for `update status`.
    pub why: String,
}

impl Waiting {
    /// Counts anew for a newer release. An older one that is shown again changes nothing.
    pub fn meet(&mut self, release: &Release) {
        if release.sequence > self.sequence {
            let version = Some(release.version);
            *self = Waiting { sequence: release.sequence, version, ..Waiting::default() };
        }
    }

    /// Says what it waits for. Others have a say in the text, so it is cut.
    pub fn because(&mut self, why: &str) {
        self.why = why.chars().filter(|letter| !letter.is_control()).take(200).collect();
    }
}

impl Memory {
    /// Reads the file. Without one the memory is empty.
    pub fn read() -> Result<Memory, Failure> {
        let path = path(FILE);
        let damaged = |why: &str| {
            let message = format!("{} is damaged: {why}", path.display());
            Failure::new(Exit::Damaged, "update_memory", message)
                .action("`sudo hypernode update apply` repairs it. It may go back to the version before, or install a new one")
        };
        match file::read(&path, FILE_MAX, "the memory of updates") {
            Ok(text) if text.trim().is_empty() => Err(damaged("it is empty")),
            Ok(text) => toml::from_str(&text).map_err(|error| damaged(error.message())),
            Err(failure) => match failure.exit() {
                Exit::Missing => Ok(Memory::default()),
                // It is too long, or no text.
                Exit::Configuration => Err(damaged(failure.message())),
                _ => Err(failure),
            },
        }
    }

    /// Puts it on disk. After this a power cut changes nothing.
    pub fn write(&self) -> Result<(), Failure> {
        let text = toml::to_string(self).expect("plain data");
        put(FILE, 0o644, text.as_bytes())
    }
}

/// A file beside the memory.
pub fn path(name: &str) -> PathBuf {
    Path::new(DIRECTORY).join(name)
}

/// Writes a file beside the memory, whole or not at all.
pub fn put(name: &str, mode: u32, bytes: &[u8]) -> Result<(), Failure> {
    file::replace(&path(name), bytes, mode)
}

/// Deletes what updates have left, but for the memory, the lock and what is named.
pub fn forget_files(kept: &[&str]) {
    let files = std::fs::read_dir(DIRECTORY).into_iter().flatten().flatten();
    for file in files {
        let name = file.file_name();
        let is_kept = [FILE, LOCK].iter().chain(kept).any(|kept| name == *kept);
        // A file that cannot be deleted harms nobody.
        let _ = match file.path().is_dir() {
            _ if is_kept => Ok(()),
            true => std::fs::remove_dir_all(file.path()),
            false => std::fs::remove_file(file.path()),
        };
    }
}

/// Makes the directory, and keeps other updates out until dropped.
pub fn lock() -> Result<Lock, Failure> {
    let denied = |error: &std::io::Error| match error.kind() {
        ErrorKind::PermissionDenied => {
            Failure::new(Exit::Permission, "permission", "only root installs programs")
                .action("run it with sudo")
        }
        _ => refused("file", format!("{DIRECTORY} cannot be used"), error),
    };
    std::fs::create_dir_all(DIRECTORY).map_err(|error| denied(&error))?;
    Lock::acquire(&path(LOCK)).map_err(|error| match error {
        LockError::Io(error) => denied(&error),
        LockError::Held { .. } => {
            Failure::new(Exit::Later, "update_runs", "an update is going on already")
                .action("`hypernode update status` shows how far it is; to interrupt it: sudo systemctl stop hypernode-update")
        }
    })
}
