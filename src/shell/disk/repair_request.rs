//! Empty files with which a running node asks its next start to look into some damage.
//!
//! A request counts once. So neither a power cut nor an update stops a node that could still work,
//! and the owner can decline the repair.

use std::path::Path;
use std::{fs, io};

use super::file_permissions;

/// What the next start is asked for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RepairRequest {
    /// The owner wants to be offered the repair of the database.
    Database,
    /// The node has met damage in the database, and wants it checked.
    Check,
    /// The owner wants to choose between the configuration and its copy.
    Configuration,
}

impl RepairRequest {
    pub(crate) fn leave(self, data_dir: &Path) -> io::Result<()> {
        file_permissions::open_or_make(&data_dir.join(self.file())).map(drop)
    }

    /// Deletes the request, and returns whether there was one.
    pub(crate) fn take(self, data_dir: &Path) -> bool {
        fs::remove_file(data_dir.join(self.file())).is_ok()
    }

    /// A request about the database lies in its folder, so that it never applies to another one.
    fn file(self) -> &'static str {
        match self {
            RepairRequest::Database => "chain/needs-repair",
            RepairRequest::Check => "chain/needs-check",
            RepairRequest::Configuration => "needs-choice",
        }
    }
}
