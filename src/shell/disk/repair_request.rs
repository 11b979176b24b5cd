//! An empty file with which a running node asks its next start to offer the repair of the database.
//!
//! Only the owner's restart leaves it, and it counts once. So neither a power cut nor an update
//! stops a node that could still work, and the owner can decline the repair.

use std::path::Path;
use std::{fs, io};

use super::file_permissions;

/// It lies in the database's folder, so that it never applies to another database.
const FILE: &str = "chain/needs-repair";

pub(crate) fn leave(data_dir: &Path) -> io::Result<()> {
    file_permissions::open_or_make(&data_dir.join(FILE)).map(drop)
}

/// Deletes the request, and returns whether there was one.
pub(crate) fn take(data_dir: &Path) -> bool {
    fs::remove_file(data_dir.join(FILE)).is_ok()
}
