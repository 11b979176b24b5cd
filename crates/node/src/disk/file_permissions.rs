//! Ownership and permissions of a node's files, and what to do when the system refuses access to
//! one.
//!
//! A node runs as a user of its own. So other users may not read its files, and a command that root
//! runs (`sudo hypernode sign-state import`) could leave files that the node may not open. Neither
//! is damage, and both get the same advice. To prevent the second, root gives each file that it
//! creates to the owner of the directory.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown, lchown};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use super::file_io::is_shortage;
use super::path::folder_of;

/// What to do when the user who runs something may not use a file of the node.
pub const ACTION: &str = "run this as the user of the node, such as `sudo -u hypernode hypernode …`; if some of its files belong to \
                          another user, give them back: `sudo chown -R hypernode: DIRECTORY`";

/// What to do when the machine has run out of descriptors or memory.
pub const SHORTAGE_ACTION: &str =
    "the machine is short of memory or of open files: stop what else runs on it, and try again";

/// The exit code for an I/O error: 77 if permission was denied, 75 for a shortage, and 74 otherwise.
pub fn exit_code(error: &io::Error) -> u8 {
    if is_denied(error) {
        77
    } else if is_shortage(error) {
        75
    } else {
        74
    }
}

/// Advice for a denied permission, a shortage, or a full or read-only disk. Other errors get
/// `otherwise`.
pub fn action(error: &io::Error, otherwise: &'static str) -> &'static str {
    match error.kind() {
        ErrorKind::PermissionDenied => ACTION,
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free some space",
        ErrorKind::ReadOnlyFilesystem => {
            "check the disk: `sudo dmesg` says why it is read-only. If it is not, this service needs the directory in ReadWritePaths"
        }
        _ if is_shortage(error) => SHORTAGE_ACTION,
        _ => otherwise,
    }
}

/// Whether the error is a denied permission.
pub fn is_denied(error: &io::Error) -> bool {
    error.kind() == ErrorKind::PermissionDenied
}

/// Opens a file of a node for reading and writing, and makes an empty one that only its owner may
/// read if there is none.
///
/// A link is refused. Root runs some commands in directories of the node's user. If somebody has
/// broken into the node, a link there could lead to any file of the system, and root would write
/// into it.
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
    if let Some((user, group)) = intended_owner(path) {
        // This fails on file systems without owners, where ownership does not matter.
        let _ = fchown(file, Some(user), Some(group));
    }
}

/// Gives a new directory or socket to the owner of its parent directory, if root has made it.
pub fn give_name(path: &Path) {
    if let Some((user, group)) = intended_owner(path) {
        let _ = lchown(path, Some(user), Some(group));
    }
}

/// The user and group of the directory that holds `path`, if we are root and its owner is not.
fn intended_owner(path: &Path) -> Option<(u32, u32)> {
    if !rustix::process::geteuid().is_root() {
        return None;
    }
    let folder = fs::metadata(folder_of(path)).ok()?;
    (folder.uid() != 0).then(|| (folder.uid(), folder.gid()))
}

/// Adds permission bits that the owner lacks, if we may: `bits` for a file, 0700 for a directory.
pub fn restore_owner_bits(path: &Path, bits: u32) {
    let Ok(found) = fs::symlink_metadata(path) else { return };
    let bits = if found.is_dir() { 0o700 } else { bits };
    if (found.is_file() || found.is_dir()) && found.mode() & bits != bits {
        let _ = fs::set_permissions(path, Permissions::from_mode(found.mode() | bits));
    }
}

/// Finds a file in `dir` whose owner differs from that of `dir`. The node may not open it.
pub fn stranger(dir: &Path) -> Option<PathBuf> {
    let owner = fs::metadata(dir).ok()?.uid();
    let files = fs::read_dir(dir).ok()?.flatten();
    files.map(|entry| entry.path()).find(|path| {
        fs::symlink_metadata(path).is_ok_and(|found| found.is_file() && found.uid() != owner)
    })
}
