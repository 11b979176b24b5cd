//! What the updater has found in its last run. The updater runs as root, and writes this file where
//! the node can read it but not change it. The updater itself never reads the file.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};

use super::file_io::read_with_metadata;

/// The updater's directory, which only root may write.
pub const DIRECTORY: &str = "/var/lib/hypernode-update";
/// The file's name in that directory.
pub const FILE: &str = "status.json";

/// The contents of `status.json`. Another version of the program may have written it.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UpdateStatus {
    pub checked_at: Option<Timestamp>,
    /// `auto`, `notify`, `off` or `paused`; null if no publisher is trusted.
    pub policy: Option<String>,
    pub waiting: Option<WaitingUpdate>,
    /// The version that is being installed, or is on trial.
    pub installing: Option<String>,
    pub rejected: Option<RejectedUpdate>,
    /// Why the last run failed.
    pub problem: Option<String>,
    /// What the owner can do, if the machine can get no further release by itself.
    pub remedy: Option<String>,
    /// When the publishers' newest release expires.
    pub expires_at: Option<Timestamp>,
}

/// A newer, signed version that is not installed yet.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingUpdate {
    pub version: String,
    pub why: String,
    /// Whether the owner's consent would end the wait.
    pub can_allow: bool,
}

/// A version that did not work on this machine.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedUpdate {
    pub version: String,
    pub why: String,
}

impl UpdateStatus {
    /// A damaged file still shows by its date when the updater has run. The next run replaces it.
    pub(crate) fn of_damaged_file(dir: &Path) -> UpdateStatus {
        let seconds =
            dir.join(FILE).metadata().ok().and_then(|metadata| metadata.mtime().try_into().ok());
        UpdateStatus { checked_at: seconds.map(Timestamp::from_secs), ..UpdateStatus::default() }
    }

    /// Reads the file in `dir`. It is empty if the updater has never run.
    pub fn read(dir: &Path) -> io::Result<UpdateStatus> {
        match read_with_metadata(&dir.join(FILE))? {
            Some((bytes, _)) => Ok(serde_json::from_slice(&bytes)?),
            None => Ok(UpdateStatus::default()),
        }
    }
}
