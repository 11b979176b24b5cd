//! The files that the monitors keep beside the database.
//!
//! The chain has the definitions. These files hold only what it must not have, or what changes too
//! often. Each is replaced as a whole, so a power cut leaves the old one or the new one.
//!
//! - `secrets.json` has the headers and ping secrets of this member's monitors.
//! - `state` has open incidents, what owners were told, the last reports of jobs, and the latest
//!   sums.
//! - `history` has the sums of each hour and day, and the last probes.
//!
//! `state` and `history` are postcard, behind 32 bytes of checksum. They have no second copy.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use hypernode_core::types::hash::hash;
use hypernode_monitors::definition::{Check, MonitorId, Secrets};
use hypernode_monitors::{SavedHistory, SavedState};
use hypernode_node::disk::file_io::is_shortage;
use hypernode_node::disk::{directory, json_file, small_file};
use serde::{Deserialize, Serialize};

const FOLDER: &str = "monitors";
const STATE_FILE: &str = "state";
const HISTORY_FILE: &str = "history";
const SECRETS_FILE: &str = "secrets.json";
/// The domain of the checksum with which the state and the history begin. It names their format.
const CHECKSUM_DOMAIN: &str = "monitors 1";

/// The secrets of one of our monitors. They count only for the check that they were given with, so
/// that a password cannot go to another target if the power fails in the middle of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedSecrets {
    pub id: MonitorId,
    pub check: Check,
    pub secrets: Secrets,
}

/// The folder of the monitors in a data directory. It is made at the first write.
pub(crate) struct MonitorFiles {
    folder: PathBuf,
}

impl MonitorFiles {
    pub(crate) fn in_dir(data_dir: &Path) -> MonitorFiles {
        MonitorFiles { folder: data_dir.join(FOLDER) }
    }

    pub(crate) fn read_state(&self) -> SavedState {
        self.read(STATE_FILE, |file| SavedState::decode(strip_checksum(file)?))
    }

    pub(crate) fn read_history(&self) -> SavedHistory {
        self.read(HISTORY_FILE, |file| SavedHistory::decode(strip_checksum(file)?))
    }

    pub(crate) fn read_secrets(&self) -> Vec<SavedSecrets> {
        json_file::read(&self.folder.join(SECRETS_FILE))
            .inspect_err(|error| log::warn!("the monitors start without their secrets: {error}"))
            .unwrap_or_default()
    }

    pub(crate) fn write_state(&self, state: &SavedState) -> io::Result<()> {
        self.write(STATE_FILE, &add_checksum(&state.encode()))
    }

    pub(crate) fn write_history(&self, history: &SavedHistory) -> io::Result<()> {
        self.write(HISTORY_FILE, &add_checksum(&history.encode()))
    }

    pub(crate) fn write_secrets(&self, secrets: &[SavedSecrets]) -> io::Result<()> {
        json_file::write(&self.folder.join(SECRETS_FILE), &secrets)
    }

    /// A file that cannot be used is moved aside, and the monitors go on without its contents.
    fn read<T: Default>(&self, name: &str, decode: impl Fn(&[u8]) -> Option<T>) -> T {
        let path = self.folder.join(name);
        let why = match std::fs::read(&path).map(|bytes| decode(&bytes)) {
            Ok(Some(value)) => return value,
            Err(error) if error.kind() == ErrorKind::NotFound => return T::default(),
            Err(error) if is_shortage(&error) => {
                log::warn!("the monitors start without {}: {error}", path.display());
                return T::default();
            }
            Ok(None) => "it is damaged".to_owned(),
            Err(error) => error.to_string(),
        };
        log::warn!("the monitors start without {}: {why}", path.display());
        small_file::set_aside(&path);
        T::default()
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        directory::make(&self.folder)?;
        directory::replace(&self.folder.join(name), |file| file.write_all(bytes))
    }
}

fn add_checksum(bytes: &[u8]) -> Vec<u8> {
    [&hash(CHECKSUM_DOMAIN, &[bytes]).0[..], bytes].concat()
}

fn strip_checksum(file: &[u8]) -> Option<&[u8]> {
    let (checksum, bytes) = file.split_first_chunk()?;
    (hash(CHECKSUM_DOMAIN, &[bytes]).0 == *checksum).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use hypernode_core::types::key::PublicKey;

    use super::*;

    #[test]
    fn secrets_are_private_and_a_damaged_file_is_repaired() {
        let dir = tempfile::tempdir().unwrap();
        let files = MonitorFiles::in_dir(dir.path());
        let saved = vec![SavedSecrets {
            id: MonitorId::new(&PublicKey([1; 32]), "nas"),
            check: Check::Ping { host: "nas".to_owned() },
            secrets: Secrets { headers: vec!["A: b".to_owned()], ping: None },
        }];
        files.write_secrets(&saved).unwrap();
        assert_eq!(files.read_secrets(), saved);
        let path = files.folder.join(SECRETS_FILE);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0);

        std::fs::write(&path, "[{").unwrap();
        assert_eq!(files.read_secrets(), saved);
        assert_eq!(std::fs::read(files.folder.join("secrets.json.replaced")).unwrap(), b"[{");
    }

    #[test]
    fn flipped_bit_is_noticed() {
        let mut file = add_checksum(&[1, 2, 3]);
        assert_eq!(strip_checksum(&file), Some(&[1, 2, 3][..]));
        *file.last_mut().unwrap() ^= 4;
        assert_eq!(strip_checksum(&file), None);
    }
}
