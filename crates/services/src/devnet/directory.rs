//! The directory of a devnet. A marker file shows that a devnet has made it, and a lock keeps a
//! second devnet out. A devnet deletes files only inside this directory.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file;
use hypernode_node::disk::directory::{Lock, LockError};
use hypernode_node::http::api::SOCKET_PATH_MAX;

/// The file that marks a directory as created by a devnet.
pub const MARKER_FILE: &str = ".hypernode-devnet";
/// The exact contents that the marker file must have.
const MARKER_TEXT: &str =
    "Made by `hypernode devnet`, which may remove everything in this directory.\n";
/// The lock file that a running devnet holds.
const LOCK_FILE: &str = "lock";

/// A devnet's directory, locked by this process.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    _lock: Lock,
}

impl Directory {
    /// Opens the directory of a devnet, or makes it. A directory that is not empty and has no
    /// marker is refused, and not touched.
    pub fn open(path: &Path) -> Result<Directory, CommandError> {
        let path = std::path::absolute(path)
            .map_err(|error| failure(path, "has no absolute path", &error))?;
        if is_missing_or_empty(&path)? {
            let made = DirBuilder::new().recursive(true).mode(0o755).create(&path);
            made.map_err(|error| failure(&path, "cannot be made", &error))?;
            file::create(&path.join(MARKER_FILE), MARKER_TEXT, 0o644, "marker")?;
        } else if !has_marker(&path) {
            let message = format!("{} is not empty and no devnet made it", path.display());
            return Err(CommandError::new(Exit::Failed, "directory_foreign", message)
                .action("choose another with --dir; it has not been touched"));
        }
        let lock = Lock::acquire(&path.join(LOCK_FILE)).map_err(|error| match error {
            LockError::Held { .. } => {
                let message = format!("a devnet runs in {} already", path.display());
                CommandError::new(Exit::Failed, "directory_in_use", message)
                    .with_cause(&error)
                    .action("end it, or choose another with --dir")
            }
            LockError::Io(error) => failure(&path, "cannot be locked", &error),
        })?;
        Ok(Directory { path, _lock: lock })
    }

    /// The absolute path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Deletes the entries whose names `is_ours` accepts, and leaves the user's own files alone.
    pub(crate) fn clear(&self, is_ours: impl Fn(&str) -> bool) -> Result<(), CommandError> {
        self.remove_entries(is_ours)
            .map_err(|error| failure(&self.path, "cannot be cleared", &error))
    }

    fn remove_entries(&self, is_ours: impl Fn(&str) -> bool) -> io::Result<()> {
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            let path = entry.path();
            if !entry.file_name().to_str().is_some_and(&is_ours) {
                continue;
            }
            // A link is removed, not what it leads to.
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(&path)?;
            } else {
                fs::remove_file(&path)?;
            }
        }
        Ok(())
    }

    /// Refuses a directory in which this socket's path would be too long for the kernel.
    pub(crate) fn check_socket_path_length(&self, socket: &Path) -> Result<(), CommandError> {
        let length = socket.as_os_str().len();
        if length <= SOCKET_PATH_MAX {
            return Ok(());
        }
        let message = format!(
            "{} is too long: {} would have {length} bytes, a Unix socket has {SOCKET_PATH_MAX} at most",
            self.path.display(),
            socket.display()
        );
        Err(CommandError::new(Exit::Configuration, "socket_path", message)
            .action("choose a directory with a shorter path with --dir"))
    }
}

fn has_marker(path: &Path) -> bool {
    fs::read(path.join(MARKER_FILE)).is_ok_and(|text| text == MARKER_TEXT.as_bytes())
}

fn is_missing_or_empty(path: &Path) -> Result<bool, CommandError> {
    match fs::read_dir(path) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(true),
        Err(error) => Err(failure(path, "cannot be read", &error)),
    }
}

fn failure(path: &Path, what: &str, error: &io::Error) -> CommandError {
    file::io_failure("directory", format!("{} {what}", path.display()), error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_marked_directory_is_cleared() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("net");
        let directory = Directory::open(&path).expect("it is made");
        fs::create_dir(path.join("node-1")).unwrap();
        fs::write(path.join("node-1/file"), "x").unwrap();
        let outside = folder.path().join("outside");
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("keep"), "x").unwrap();
        std::os::unix::fs::symlink(&outside, path.join("node-2")).unwrap();
        fs::write(path.join("contract.proof"), "mine").unwrap();
        directory.clear(|name| name.starts_with("node-")).expect("it is ours");
        assert!(path.join("contract.proof").exists());
        assert!(!path.join("node-1").exists() && !path.join("node-2").exists());
        assert!(outside.join("keep").exists());
        drop(directory);

        let foreign = Directory::open(&outside).expect_err("it is not ours");
        assert!(foreign.line().contains("no devnet made it"), "{}", foreign.line());
        assert!(outside.join("keep").exists());
        fs::write(outside.join(MARKER_FILE), "something else").unwrap();
        assert!(Directory::open(&outside).is_err());
    }

    #[test]
    fn second_devnet_in_same_directory_is_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        let first = Directory::open(folder.path()).expect("it is empty");
        let second = Directory::open(folder.path()).expect_err("it is held");
        assert!(second.line().contains("runs in"), "{}", second.line());
        drop(first);
        Directory::open(folder.path()).expect("it is free");
    }

    #[test]
    fn path_too_long_for_sockets_is_refused_before_start() {
        let folder = tempfile::tempdir().expect("a folder");
        let directory = Directory::open(&folder.path().join("x".repeat(100))).expect("it is made");
        let refused = directory.check_socket_path_length(&directory.path().join("node-1/api.sock"));
        assert!(refused.is_err_and(|failure| failure.line().contains("at most")));
    }
}
