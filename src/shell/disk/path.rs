//! What a path says by itself, without a look at the disk.

use std::path::Path;

/// Where a path lies: the current directory for a name alone.
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
