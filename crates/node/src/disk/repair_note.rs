//! Empty files that record what a board has repaired by itself. The date of a file says when.
//!
//! The files outlast the restart that a repair may take. The node's health check finds them, and
//! tells the owner.

use std::path::{Path, PathBuf};

use super::directory;

/// A repair that needed no decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repair {
    Configuration,
    NetworkFile,
    Key,
    KeyPermissions,
    Journal,
    Database,
    SignState,
}

impl Repair {
    pub const ALL: [Repair; 7] = [
        Repair::Configuration,
        Repair::NetworkFile,
        Repair::Key,
        Repair::KeyPermissions,
        Repair::Journal,
        Repair::Database,
        Repair::SignState,
    ];

    /// Leaves the note. A failure only costs the alert, so it does not stop the repair.
    pub fn note(self, data_dir: &Path) {
        let path = self.path(data_dir);
        if directory::make(directory::folder_of(&path)).is_ok() {
            let _ = directory::replace(&path, |_| Ok(()));
        }
    }

    pub(crate) fn path(self, data_dir: &Path) -> PathBuf {
        let (name, _) = self.name_and_text();
        data_dir.join("repaired").join(name)
    }

    /// What the owner is told, without a full stop.
    pub fn describe(self) -> &'static str {
        let (_, text) = self.name_and_text();
        text
    }

    fn name_and_text(self) -> (&'static str, &'static str) {
        match self {
            Repair::Configuration => ("configuration", "The board has repaired its configuration"),
            Repair::NetworkFile => ("network-file", "The board has repaired its network file"),
            Repair::Key => ("key", "The board has repaired its key file"),
            Repair::KeyPermissions => (
                "key-permissions",
                "Other users of the board had access to its key, which it has taken away",
            ),
            Repair::Journal => {
                ("journal", "The board has saved what it could read of its newest writes")
            }
            Repair::Database => ("database", "The board has begun to fetch its chain again"),
            Repair::SignState => (
                "sign-state",
                "The board had lost its record of what it has signed. After that it has to listen to the other members for a while",
            ),
        }
    }
}
