//! Changes that a node cannot make while it runs: becoming a new node, listing a checkpoint,
//! correcting its sign state, fetching its chain again, and replacing a damaged file (`repair`).
//!
//! Each has two halves. The running node prepares files in the folder `next` (`prepare`), and
//! writes a [`Plan`] there last. Until then nothing has changed, so a bad invitation costs nothing.
//! Then it restarts, and carries the plan out before it opens anything (`install`). Every step of
//! that can be repeated, and the plan is deleted last, so a power cut only delays it.
//!
//! The machine has a configuration and its password all the time, so nobody can claim it.
//!
//! `next` is beside the sign state: other services cannot read a key there, and the new sign state
//! can be renamed into its place. A copy of it would not be trusted.
//!
//! May import: `first_boot`, `new_node`, `setup`.

use std::io::ErrorKind::{NotADirectory, NotFound};
use std::path::{Path, PathBuf};
use std::{fs, io};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::file;
use hypernode_node::disk::directory::{self, Lock, LockError};
use hypernode_node::disk::file_io::{if_found, read_small};
use hypernode_node::disk::file_permissions;

pub mod install;
pub mod last_good;
pub mod prepare;
pub(crate) mod repair;

/// `hypernode-change.service` also names `NEXT_DIR` and `PLAN_FILE`.
const NEXT_DIR: &str = "next";
const PLAN_FILE: &str = "plan";
const PLAN_BYTES_MAX: u64 = 64;
const NETWORK_FILE: &str = "network.toml";
const KEY_FILE: &str = "key.pem";

/// What the next start has to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Plan {
    /// Replace the node, and move its files into the folders for old files that have this number.
    StartOver(u32),
    ReplaceNetworkFile,
    /// Treat the key like one from a backup file, which signs once all members have answered.
    SignAgain,
    /// Set the database aside, so that the node fetches the chain again.
    FetchChain,
    /// Put back the node's own key, in place of a damaged file.
    ReplaceKey,
    /// Put back the last good copy of each damaged configuration file.
    RestoreConfiguration,
    /// Put back the copy of each configuration file that differs from it, whatever the reason.
    RevertConfiguration,
    /// Take the configuration and the network file as they are, and renew their copy.
    KeepConfiguration,
}

/// The folder in which a change is prepared. It has the layout of a node's own directory.
struct NextFolder(PathBuf);

impl Plan {
    fn parse(text: &str) -> Option<Plan> {
        match text {
            "list checkpoint" => Some(Plan::ReplaceNetworkFile),
            "replace key" => Some(Plan::ReplaceKey),
            "restore configuration" => Some(Plan::RestoreConfiguration),
            "revert configuration" => Some(Plan::RevertConfiguration),
            "keep configuration" => Some(Plan::KeepConfiguration),
            "sign again" => Some(Plan::SignAgain),
            "fetch chain" => Some(Plan::FetchChain),
            text => text.strip_prefix("start over ")?.parse().ok().map(Plan::StartOver),
        }
    }
}

impl NextFolder {
    fn in_dir(sign_dir: &Path) -> NextFolder {
        NextFolder(sign_dir.join(NEXT_DIR))
    }

    fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Fails if there is a plan, but it is damaged or unreadable.
    fn read_plan(&self) -> Result<Option<Plan>, CommandError> {
        let path = self.join(PLAN_FILE);
        // A folder that this user may not enter is no damage, and the start reports it.
        if let Err(error) = fs::symlink_metadata(&path)
            && (matches!(error.kind(), NotFound | NotADirectory)
                || file_permissions::is_denied(&error))
        {
            return Ok(None);
        }

        let text = file::read(&path, PLAN_BYTES_MAX, "plan")?;
        let Some(plan) = Plan::parse(&text) else {
            let message = format!("{} is damaged", path.display());
            return Err(CommandError::new(Exit::Damaged, "file", message));
        };
        Ok(Some(plan))
    }

    fn write_plan(&self, plan: Plan) -> Result<(), CommandError> {
        let text = match plan {
            Plan::StartOver(number) => &format!("start over {number}"),
            Plan::ReplaceNetworkFile => "list checkpoint",
            Plan::ReplaceKey => "replace key",
            Plan::RestoreConfiguration => "restore configuration",
            Plan::RevertConfiguration => "revert configuration",
            Plan::KeepConfiguration => "keep configuration",
            Plan::SignAgain => "sign again",
            Plan::FetchChain => "fetch chain",
        };
        write_private(&self.join(PLAN_FILE), text.as_bytes())
    }

    /// Deletes the folder. It is renamed first, since a part of it could pass for a prepared node.
    fn clear(&self) -> Result<(), CommandError> {
        self.rename_and_delete().map_err(|error| file::write_failure(&self.0, &error))
    }

    fn rename_and_delete(&self) -> io::Result<()> {
        let waste = self.0.with_extension("done");
        if_found(fs::remove_dir_all(&waste))?;
        move_if_found(&self.0, &waste)?;
        if_found(fs::remove_dir_all(&waste))?;
        Ok(())
    }
}

/// The folder in `dir` for the files that a change has replaced.
fn old_folder(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("old/{number}"))
}

/// The first number that no folder for old files has.
fn free_number(layers: &Layers) -> u32 {
    let dirs = [layers.sign_state_dir(), layers.data_dir()];
    (1..)
        .find(|number| dirs.iter().all(|dir| !old_folder(dir, *number).exists()))
        .expect("there are more numbers than folders")
}

/// Copies those of these files that can be read into a new folder for old files, and returns its
/// number. A file that the card cannot deliver is lost already, and must not block its own repair.
fn keep(layers: &Layers, files: &[(&Path, &str)]) -> Result<u32, CommandError> {
    let number = free_number(layers);
    let folder = old_folder(&layers.sign_state_dir(), number);

    let kept = files.iter().try_for_each(|(path, name)| match read_small(path) {
        Ok(bytes) => write_private(&folder.join(name), &bytes),
        Err(error) if file_permissions::is_denied(&error) => Err(read_failure(path, &error)),
        Err(_) => Ok(()),
    });
    if kept.is_err() {
        // On a full disk, each attempt would leave another folder.
        let _ = fs::remove_dir_all(&folder);
    }
    kept.map(|()| number)
}

/// Takes a lock. `if_held` is the error if another process has it, and any other error is the disk's.
fn lock(path: &Path, if_held: &str) -> Result<Lock, CommandError> {
    Lock::acquire(path).map_err(|error| match error {
        LockError::Held { .. } => {
            CommandError::new(Exit::Later, "in_use", if_held).with_cause(&error)
        }
        LockError::Io(error) => file::write_failure(path, &error),
    })
}

/// Writes a file that only its owner may read, and makes its folder if needed.
fn write_private(path: &Path, bytes: &[u8]) -> Result<(), CommandError> {
    directory::make(directory::folder_of(path))
        .map_err(|error| file::write_failure(path, &error))?;
    file::replace(path, bytes, 0o600)
}

fn copy(from: &Path, to: &Path) -> Result<(), CommandError> {
    write_private(to, &fs::read(from).map_err(|error| read_failure(from, &error))?)
}

fn read_failure(path: &Path, error: &io::Error) -> CommandError {
    file::io_failure("file", format!("{} cannot be read", path.display()), error)
}

/// Renames a file or a folder, and flushes both names.
fn move_if_found(from: &Path, to: &Path) -> io::Result<()> {
    if if_found(fs::symlink_metadata(from))?.is_none() {
        return Ok(());
    }
    directory::make(directory::folder_of(to))?;
    fs::rename(from, to)?;
    directory::sync(directory::folder_of(to))?;
    directory::sync(directory::folder_of(from))
}
