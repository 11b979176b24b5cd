//! Empty files with which a node asks its next start to look into some damage.
//!
//! A request counts once. So neither a power cut nor an update stops a node that could still work,
//! and the owner can decline the repair.

use std::path::Path;
use std::{fs, io};

use super::file_permissions;

/// What the next start is asked for.
#[derive(Debug, Clone, Copy)]
pub enum RepairRequest {
    /// The owner wants to be offered the repair of the database.
    Database,
    /// The node has met damage in the database, and wants it checked.
    Check,
    /// The owner wants to choose between the configuration and its copy.
    Configuration,
    /// The owner of a board that seems alone wants it to wait for other members.
    Wait,
}

impl RepairRequest {
    pub fn leave(self, data_dir: &Path) -> io::Result<()> {
        file_permissions::open_or_make(&data_dir.join(self.file())).map(drop)
    }

    pub fn exists(self, data_dir: &Path) -> bool {
        data_dir.join(self.file()).exists()
    }

    /// Call this when the requests have been answered. On a read-only disk they stay.
    pub fn delete_all(data_dir: &Path) {
        use RepairRequest::{Check, Configuration, Database, Wait};
        for request in [Database, Check, Configuration, Wait] {
            let _ = fs::remove_file(data_dir.join(request.file()));
        }
    }

    /// A request about the database lies in its folder, so that it never applies to another one.
    fn file(self) -> &'static str {
        match self {
            RepairRequest::Database => "chain/needs-repair",
            RepairRequest::Check => "chain/needs-check",
            RepairRequest::Configuration => "needs-choice",
            RepairRequest::Wait => "may-wait",
        }
    }
}
