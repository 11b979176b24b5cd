//! The hash of the page's password, and the time in which a visitor may set a new one.
//!
//! Both are in one file, so that a claim sets the password and ends that time in one step.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::json_file;

/// The file's name in the data directory.
const FILE: &str = "login.json";
/// How long a claim stays open.
const CLAIM_MS: u64 = 3_600_000;

/// The file with a node's [`LoginRecord`].
#[derive(Debug, Clone)]
pub(crate) struct LoginFile {
    path: PathBuf,
}

/// The contents of `login.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LoginRecord {
    /// A PHC string, which has the salt and the costs too.
    pub password_hash: Option<String>,
    /// How much longer a visitor may claim the node. The server counts this down while it runs. A
    /// date would not do: a new board's clock jumps when it first gets the time.
    pub claim_ms_left: u64,
}

impl LoginFile {
    /// The login file in a node's data directory.
    pub(crate) fn in_dir(data_dir: &Path) -> LoginFile {
        LoginFile { path: data_dir.join(FILE) }
    }

    /// Lets the next visitor from the home network set the password, for an hour. The present
    /// password works until then. A damaged file is replaced.
    pub(crate) fn open_claim(&self) -> io::Result<()> {
        self.write(&LoginRecord { claim_ms_left: CLAIM_MS, ..self.read().unwrap_or_default() })
    }

    /// Whether a password was ever set, or a claim opened.
    pub(crate) fn exists(&self) -> bool {
        self.path.try_exists().unwrap_or(true)
    }

    pub(crate) fn read(&self) -> io::Result<LoginRecord> {
        json_file::read(&self.path)
    }

    pub(crate) fn write(&self, record: &LoginRecord) -> io::Result<()> {
        json_file::write_even_if_full(&self.path, record)
    }
}
