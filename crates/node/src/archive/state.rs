//! How the last push to an archive went. A push usually runs from a timer, where nobody reads its
//! messages. So it leaves its result in the node's data directory, and the node reports it.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::disk::file_io::default_unless_shortage;
use crate::disk::json_file;

const FILE: &str = "archive-state.json";
/// A stored error message is truncated to this length.
const ERROR_CHARS_MAX: usize = 1_000;

/// The content of `archive-state.json`. Times are Unix seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveState {
    /// When a push last left a whole archive.
    pub last_success: Option<u64>,
    /// When the last push ended, or began if it has not ended.
    pub last_attempt: u64,
    /// Why the last push that ended has failed.
    pub error: Option<String>,
}

impl ArchiveState {
    /// Returns `None` if this node has never pushed, or if the file cannot be read.
    pub(crate) fn read(data_dir: &Path) -> Option<ArchiveState> {
        json_file::read(&data_dir.join(FILE)).ok()?
    }

    /// Records that a push begins. A push that is killed cannot record its failure, so the next one
    /// does.
    pub fn record_start(data_dir: &Path, now: u64) -> io::Result<()> {
        let mut state = ArchiveState::read_to_change(data_dir)?;
        let has_ended_well = state.last_attempt == state.last_success.unwrap_or(0);
        if state.error.is_none() && !has_ended_well {
            state.error = Some("the last push was interrupted".to_owned());
        }
        ArchiveState { last_attempt: now, ..state }.write(data_dir)
    }

    /// Records that a push has ended, with an error or without.
    pub fn record_end(data_dir: &Path, now: u64, error: Option<&str>) -> io::Result<()> {
        let last_success = match error {
            None => Some(now),
            Some(_) => ArchiveState::read_to_change(data_dir)?.last_success,
        };
        let error = error.map(|message| message.chars().take(ERROR_CHARS_MAX).collect());
        ArchiveState { last_success, last_attempt: now, error }.write(data_dir)
    }

    fn read_to_change(data_dir: &Path) -> io::Result<ArchiveState> {
        default_unless_shortage(json_file::read(&data_dir.join(FILE)))
    }

    fn write(&self, data_dir: &Path) -> io::Result<()> {
        json_file::replace(&data_dir.join(FILE), self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_or_killed_push_keeps_the_last_success_and_leaves_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let seen =
            || ArchiveState::read(dir).map(|it| (it.last_success, it.last_attempt, it.error));
        assert_eq!(seen(), None);
        ArchiveState::record_start(dir, 1).unwrap();
        assert_eq!(seen(), Some((None, 1, None)));
        ArchiveState::record_end(dir, 2, None).unwrap();
        ArchiveState::record_start(dir, 3).unwrap();
        assert_eq!(seen(), Some((Some(2), 3, None)));
        ArchiveState::record_start(dir, 4).unwrap();
        assert_eq!(seen(), Some((Some(2), 4, Some("the last push was interrupted".to_owned()))));
        ArchiveState::record_end(dir, 5, Some("full")).unwrap();
        assert_eq!(seen(), Some((Some(2), 5, Some("full".to_owned()))));
        ArchiveState::record_end(dir, 6, None).unwrap();
        assert_eq!(seen(), Some((Some(6), 6, None)));
    }
}
