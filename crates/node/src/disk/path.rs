//! Operations on paths that need no I/O.

use std::path::Path;

/// The parent directory of `path`, or `.` for a bare file name.
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
