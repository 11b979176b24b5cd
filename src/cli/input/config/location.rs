//! Which configuration file a command reads.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::NAME;
use crate::shell::disk::directory::folder_of;

/// The file that is named, or the installed one, or the one that is here.
pub fn choose(named: Option<&Path>, installed: &Path, here: &Path) -> Option<PathBuf> {
    match named {
        // Whoever has made a node with --dir may name that directory.
        Some(dir) if dir.is_dir() => Some(dir.join(NAME)),
        Some(file) => Some(file.to_owned()),
        // One that this user may not even look for is there: reading it says so.
        None if installed.try_exists().unwrap_or(true) => Some(installed.to_owned()),
        None => is_meant(here, rustix::process::geteuid().as_raw()).then(|| here.to_owned()),
    }
}

/// Whether a file that nobody has named is there to be used. A configuration says where commands
/// write, so one that another user has left in a place like `/tmp` does not count.
fn is_meant(file: &Path, user: u32) -> bool {
    let is_open_to_all = fs::metadata(folder_of(file)).is_ok_and(|it| it.mode() & 0o002 != 0);
    let owner = fs::symlink_metadata(file).map(|it| it.uid());
    file.is_file() && (!is_open_to_all || owner.is_ok_and(|owner| owner == user))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn file_that_is_here_counts_only_if_none_is_named_or_installed() {
        let dir = tempfile::tempdir().unwrap();
        let [named, installed, here] = ["named", "installed", NAME].map(|it| dir.path().join(it));
        assert_eq!(choose(None, &installed, &here), None);
        fs::write(&here, "").unwrap();
        assert_eq!(choose(None, &installed, &here), Some(here.clone()));
        fs::write(&installed, "").unwrap();
        assert_eq!(choose(None, &installed, &here), Some(installed.clone()));
        assert_eq!(choose(Some(&named), &installed, &here), Some(named));
    }

    #[test]
    fn file_of_another_user_does_not_count_where_anybody_can_write() {
        let dir = tempfile::tempdir().unwrap();
        let here = dir.path().join(NAME);
        fs::write(&here, "").unwrap();
        let owner = fs::metadata(&here).unwrap().uid();
        assert!(is_meant(&here, owner + 1));
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o1777)).unwrap();
        assert!(is_meant(&here, owner) && !is_meant(&here, owner + 1));
    }
}
