//! Ownership and permissions of a node's files, and what to do when the system refuses access to one.
//!
//! A node runs as a user of its own. Two mishaps come of that. Somebody else looks at the node and may not read its files. Or a
//! command that was run as root (`sudo hypernode sign-state import`) leaves files which the node may not open afterwards. In
//! both the files are whole: nothing here is damage, and no disk fails. So there is one answer to such an error wherever it
//! comes up, and root gives what it makes to the owner of the directory.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown, lchown};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use super::path::folder_of;

/// What to do when the user who runs something may not use a file of the node.
pub const ACTION: &str = "run this as the user of the node, such as `sudo -u hypernode hypernode …`; if some of its files belong to \
                          another user, give them back: `sudo chown -R hypernode: DIRECTORY`";

/// The exit code for a file that the system refuses: 77 when this user may not use it, 74 when it is the disk's fault.
pub fn exit_code(error: &io::Error) -> u8 {
    if is_denied(error) { 77 } else { 74 }
}

/// What to do about such an error; `otherwise` unless rights are the matter, or the disk is full or read-only.
pub fn action(error: &io::Error, otherwise: &'static str) -> &'static str {
    match error.kind() {
        ErrorKind::PermissionDenied => ACTION,
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free some space",
        ErrorKind::ReadOnlyFilesystem => {
            "check the disk: `sudo dmesg` says why it is read-only. If it is not, this service needs the directory in ReadWritePaths"
        }
        _ => otherwise,
    }
}

/// Whether rights are the matter.
pub fn is_denied(error: &io::Error) -> bool {
    error.kind() == ErrorKind::PermissionDenied
}

/// Opens a file of a node for reading and writing, and makes an empty one that only its owner may read if there is none.
///
/// A link is refused. Root runs some commands in directories of the node's user. If somebody has broken into the node, a link there
/// could lead to any file of the system, and root would write into it.
pub fn open_or_make(path: &Path) -> io::Result<File> {
    let no_link = i32::try_from(OFlags::NOFOLLOW.bits()).expect("one of the lower bits");
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600).custom_flags(no_link);
    // Only what we have made ourselves may change its owner.
    match options.clone().create_new(true).open(path) {
        Ok(file) => {
            give(&file, path);
            Ok(file)
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => options.open(path),
        Err(error) => Err(error),
    }
}

/// Gives a file that was just made to the owner of its directory, if root has made it.
pub fn give(file: &File, path: &Path) {
    if let Some((user, group)) = heir(path) {
        // Some file systems know no owners, and then nobody is refused.
        let _ = fchown(file, Some(user), Some(group));
    }
}

/// The same for a directory or a socket.
pub fn give_name(path: &Path) {
    if let Some((user, group)) = heir(path) {
        let _ = lchown(path, Some(user), Some(group));
    }
}

/// User and group that get what root makes at a path.
fn heir(path: &Path) -> Option<(u32, u32)> {
    if !rustix::process::geteuid().is_root() {
        return None;
    }
    let folder = fs::metadata(folder_of(path)).ok()?;
    (folder.uid() != 0).then(|| (folder.uid(), folder.gid()))
}

/// A file in a directory that does not belong to the directory's owner, who is the node's user: the node may not open it.
pub fn stranger(dir: &Path) -> Option<PathBuf> {
    let owner = fs::metadata(dir).ok()?.uid();
    let files = fs::read_dir(dir).ok()?.flatten();
    let is_strange = |path: &PathBuf| {
        fs::symlink_metadata(path).is_ok_and(|found| found.is_file() && found.uid() != owner)
    };
    files.map(|entry| entry.path()).find(is_strange)
}
