//! The two files through which the setup page talks with the job that makes the node.
//!
//! On a card the page's server has no privileges, and that job is root. The files are in the node's
//! data directory, which the server owns. So the job does not trust the request: it follows no
//! link, validates the text again, and never repeats a text that it refuses.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::file;
use hypernode_node::disk::directory;
use hypernode_node::disk::file_io::default_unless_shortage;
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};

use super::setup_request::{SetupRequest, WISH_BYTES_MAX};

/// The units `hypernode-join.path` and `hypernode-join.service` name this file too.
const WISH_FILE: &str = "setup-wish.toml";
const PROGRESS_FILE: &str = "setup-progress.json";

/// The request that the page has left, and what has become of the last one.
#[derive(Debug, Clone)]
pub(crate) struct SetupFiles {
    data_dir: PathBuf,
}

/// How far the making of the node is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub(crate) enum Progress {
    /// Nobody has said yet what network the board is for.
    New,
    Working,
    /// The last attempt has failed, and another follows.
    Waiting {
        code: String,
        message: String,
    },
    /// The last attempt has failed for good.
    Failed {
        code: String,
        message: String,
    },
}

impl SetupFiles {
    pub(crate) fn in_dir(data_dir: &Path) -> SetupFiles {
        SetupFiles { data_dir: data_dir.to_owned() }
    }

    /// Leaves a request, which replaces any earlier one.
    pub(crate) fn leave(&self, setup_request: &SetupRequest) -> Result<(), CommandError> {
        file::replace(&self.data_dir.join(WISH_FILE), setup_request.to_toml().as_bytes(), 0o600)
    }

    /// Whether a request waits to be taken.
    pub(crate) fn has_request(&self) -> bool {
        fs::symlink_metadata(self.data_dir.join(WISH_FILE)).is_ok()
    }

    pub(crate) fn progress(&self) -> Progress {
        if self.has_request() {
            return Progress::Working;
        }
        let stored =
            self.read(PROGRESS_FILE).and_then(|text| serde_json::from_slice(text.as_bytes()).ok());
        stored.unwrap_or(Progress::New)
    }

    /// Stores the progress. The same progress is not written again, which spares the card.
    pub(crate) fn report(&self, progress: &Progress) -> Result<(), CommandError> {
        let text = serde_json::to_string(progress).expect("it is plain data");
        if self.read(PROGRESS_FILE).as_ref() == Some(&text) {
            return Ok(());
        }
        file::replace(&self.data_dir.join(PROGRESS_FILE), text.as_bytes(), 0o600)
    }

    /// Moves a waiting request to the file `pending`, or deletes it if it is invalid. The original
    /// is deleted last, so a power cut cannot lose the request.
    pub(super) fn move_request(&self, pending: &Path) -> Result<(), CommandError> {
        if !self.has_request() {
            return Ok(());
        }
        let text =
            default_unless_shortage(self.try_read(WISH_FILE).map(Some)).map_err(|error| {
                file::io_failure("file", format!("{WISH_FILE} cannot be read"), &error)
            })?;
        if let Some(setup_request) = text.as_deref().and_then(SetupRequest::from_toml) {
            directory::make(directory::folder_of(pending))
                .map_err(|error| file::write_failure(pending, &error))?;
            file::replace(pending, setup_request.to_toml().as_bytes(), 0o600)?;
            self.report(&Progress::Working)?;
        }
        // The page may have left a newer request while we wrote.
        let is_same = self.read(WISH_FILE) == text;
        if is_same { file::remove(&self.data_dir.join(WISH_FILE)) } else { Ok(()) }
    }

    /// Deletes both files, when the node exists.
    pub(super) fn clear(&self) -> Result<(), CommandError> {
        [WISH_FILE, PROGRESS_FILE]
            .iter()
            .try_for_each(|name| file::remove(&self.data_dir.join(name)))
    }

    fn read(&self, name: &str) -> Option<String> {
        self.try_read(name).ok()
    }

    fn try_read(&self, name: &str) -> io::Result<String> {
        // Opening a named pipe must not block.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(self.data_dir.join(name), flags, Mode::empty())?);
        io::read_to_string(file.take(WISH_BYTES_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn setup_request(network: &str) -> SetupRequest {
        SetupRequest { network: Some(network.to_owned()), ..SetupRequest::default() }
    }

    #[test]
    fn newest_wish_is_moved_and_hides_the_failure_of_the_last() {
        let dir = tempfile::tempdir().unwrap();
        let (files, pending) = (SetupFiles::in_dir(dir.path()), dir.path().join("root/pending"));
        assert_eq!(files.progress(), Progress::New);
        let failed = Progress::Failed { code: "used".into(), message: "it is used".into() };
        files.report(&failed).unwrap();
        assert_eq!(files.progress(), failed);
        files.leave(&setup_request("first")).unwrap();
        files.leave(&setup_request("second")).unwrap();
        assert_eq!(files.progress(), Progress::Working);
        files.move_request(&pending).unwrap();
        assert_eq!(
            SetupRequest::from_toml(&fs::read_to_string(&pending).unwrap()),
            Some(setup_request("second"))
        );
        assert_eq!((files.has_request(), files.progress()), (false, Progress::Working));
    }

    #[test]
    fn invalid_wish_and_link_to_a_valid_one_are_deleted_and_not_moved() {
        let dir = tempfile::tempdir().unwrap();
        let [pending, other] = ["pending", "other"].map(|it| dir.path().join(it));
        let files = SetupFiles::in_dir(dir.path());
        files.leave(&setup_request("a b")).unwrap();
        files.move_request(&pending).unwrap();
        assert!(!files.has_request() && !pending.exists());
        fs::write(&other, setup_request("village").to_toml()).unwrap();
        std::os::unix::fs::symlink(&other, dir.path().join(WISH_FILE)).unwrap();
        files.move_request(&pending).unwrap();
        assert!(!files.has_request() && !pending.exists() && other.exists());
    }
}
