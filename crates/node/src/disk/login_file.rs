//! The hash of the page's password, and who may set a new password, which is called a *claim*. The
//! first visitor may claim for a limited time, and so may whoever has a certain login link.
//!
//! All of this is in one file, so that a claim sets the password and ends both rights in one step.

use std::io;
use std::path::{Path, PathBuf};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::Hash;
use serde::{Deserialize, Serialize};

use super::file_io::default_unless_shortage;
use super::json_file;
use super::restore_file::LastBackup;
use super::small_file::{DamageOutcome, SmallFile};

/// The file's name in the data directory.
const FILE: &str = "login.json";
/// What the data directory of a new board does not have.
const SIGNS_OF_AN_OWNER: [&str; 4] = [FILE, "tokens.json", "settings.json", "chain"];
/// How long a claim stays open.
const CLAIM_MS: u64 = 3_600_000;

/// The file with a node's [`LoginRecord`].
#[derive(Debug, Clone)]
pub struct LoginFile {
    path: PathBuf,
}

/// The contents of `login.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoginRecord {
    /// A PHC string, which has the salt and the costs too.
    pub password_hash: Option<String>,
    /// How much longer a visitor may claim the node. The server counts this down while it runs. A
    /// date would not do: a new board's clock jumps when it first gets the time.
    pub claim_ms_left: u64,
    /// The digest of the token in the link that may set the password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim_token: Option<Hash>,
    /// When the last backup before this password was made. An earlier password locks that one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_backup: Option<Timestamp>,
}

impl LoginFile {
    /// The login file in a node's data directory.
    pub fn in_dir(data_dir: &Path) -> LoginFile {
        LoginFile { path: data_dir.join(FILE) }
    }

    /// Lets the next visitor from the home network set the password, for an hour. The present
    /// password works until then. A damaged file is replaced.
    pub fn open_claim(&self) -> io::Result<()> {
        let record = default_unless_shortage(self.read())?;
        self.write(&LoginRecord { claim_ms_left: CLAIM_MS, ..record })
    }

    /// Lets whoever has the token with this digest set the password, once. The present password
    /// works until then. A damaged file is replaced.
    pub fn reserve_claim(&self, token: Hash) -> io::Result<()> {
        let record = default_unless_shortage(self.read())?;
        self.write(&LoginRecord { claim_token: Some(token), ..record })
    }

    /// Whether a password was ever set, or a claim opened. A bad card can lose this file, so any
    /// sign that the board has had an owner counts too.
    pub fn exists(&self) -> bool {
        SIGNS_OF_AN_OWNER
            .into_iter()
            .any(|name| SmallFile::at(&self.path.with_file_name(name)).has_left_traces())
    }

    /// Whether this file was ever damaged beyond repair. It may have held a password.
    pub(crate) fn was_lost(&self) -> bool {
        DamageOutcome::Lost.remains_of(&self.path).exists()
    }

    /// The record for a new password. It names the last backup itself, so that one write both sets
    /// the password and outdates that backup.
    pub(crate) fn new_record(&self, password_hash: String) -> LoginRecord {
        let last_backup = self.path.parent().and_then(|data_dir| LastBackup::read(data_dir).ok());
        let earlier_backup = last_backup.and_then(|backup| backup.made_at);
        LoginRecord { password_hash: Some(password_hash), earlier_backup, ..LoginRecord::default() }
    }

    pub fn read(&self) -> io::Result<LoginRecord> {
        json_file::read(&self.path)
    }

    pub fn write(&self, record: &LoginRecord) -> io::Result<()> {
        json_file::write_even_if_full(SmallFile::at(&self.path), record)
    }
}
