//! A copy of the configuration and the network file, from the last start at which they were valid.
//!
//! People edit these files, so they can carry no checksum. But an editor changes a file's time, and
//! a bad card does not. So the copy records the inode, size and time of each file. If a file's
//! bytes have changed while its inode and time have not, it is damaged. A file with another time
//! may be edited or damaged, even if it is full of zeros, and then the owner chooses. `review.rs`
//! says what is in force meanwhile.
//!
//! The copy lies beside the configuration. The package's node cannot write there, so it cannot use
//! a repair to change what root's commands obey. `hypernode-change.service` makes the copy for it.
//! It is written twice: without it, a node with a damaged configuration knows neither where its
//! password is, nor where it may listen.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::{file, network_file, stored_toml};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_node::disk::directory::folder_of;
use hypernode_node::disk::small_file::identify;
use serde::{Deserialize, Serialize};

use super::write_private;

pub mod review;

/// Room for the largest network file, and for the configuration.
const FILE_BYTES_MAX: u64 = 4 * network_file::FILE_BYTES_MAX;
/// The name of the network file among the stamps. No configuration file can have it.
const NETWORK_STAMP: &str = "";

/// The texts of the last good files. It is empty if there is no copy, or only a damaged one.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastGood {
    /// The main file and its drop-ins, by their paths from the main file's folder.
    configuration: BTreeMap<String, String>,
    pub network: Option<String>,
    /// A stored copy may lack these, so the checksum leaves them out. With a wrong stamp, damage
    /// would only be taken for an edit.
    #[serde(default)]
    stamps: BTreeMap<String, Stamp>,
}

/// What damage leaves as it is.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Stamp {
    inode: String,
    bytes: u64,
    modified: (i64, i64),
}

/// How a file differs from its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Damaged,
    /// The file has vanished, or is a mere beginning of its copy.
    Cut,
    Edited,
}

/// A configuration file that differs from its copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ChangedFile {
    pub path: PathBuf,
    pub change: Change,
    pub good_text: String,
}

impl LastGood {
    /// Reads the copy that belongs to the main configuration file `config`. Only a shortage is a
    /// failure.
    pub(crate) fn read(config: &Path) -> Result<LastGood, CommandError> {
        let [first, second] = LastGood::paths(config);
        // If the two differ, the older one could lack a setting that guards the node.
        Ok(match [LastGood::read_file(&first)?, LastGood::read_file(&second)?] {
            [Some(first), Some(second)] if second.last_edit() > first.last_edit() => second,
            [first, second] => first.or(second).unwrap_or_default(),
        })
    }

    fn last_edit(&self) -> Option<(i64, i64)> {
        self.stamps.values().map(|stamp| stamp.modified).max()
    }

    pub fn paths(config: &Path) -> [PathBuf; 2] {
        ["last-good", "last-good.copy"].map(|extension| config.with_extension(extension))
    }

    pub fn exists(config: &Path) -> bool {
        LastGood::paths(config).iter().any(|path| path.exists())
    }

    /// Copies the files of `layers`, unless the copy has them already.
    pub(crate) fn save(config: &Path, layers: &Layers) -> Result<(), CommandError> {
        let mut copy = LastGood::default();
        if let Some(path) = layers.network_file() {
            copy.network = Some(copy.stamp_and_read(NETWORK_STAMP, &path)?);
        }
        for path in layers.raw.files() {
            let name = path.strip_prefix(folder_of(config)).unwrap_or(path).to_string_lossy();
            let text = copy.stamp_and_read(&name, path)?;
            copy.configuration.insert(name.to_string(), text);
        }

        let bytes = serde_json::to_vec(&(copy.checksum(), &copy)).expect("it is plain data");
        for path in LastGood::paths(config) {
            if LastGood::read_file(&path)?.as_ref() != Some(&copy) {
                write_private(&path, &bytes)?;
            }
        }
        Ok(())
    }

    /// The stamp is taken first, so that an edit at this moment does not look like damage.
    fn stamp_and_read(&mut self, name: &str, path: &Path) -> Result<String, CommandError> {
        if let Ok(metadata) = fs::metadata(path) {
            self.stamps.insert(name.to_owned(), Stamp::of(&metadata));
        }
        read_text(path)
    }

    /// The configuration files that differ from their copies. A new drop-in is not among them.
    pub(crate) fn changed_files(&self, config: &Path) -> Vec<ChangedFile> {
        let mut changed = Vec::new();
        for (name, good) in &self.configuration {
            let path = config.with_file_name(name);
            if let Some(change) = find_change(&path, good, self.stamps.get(name)) {
                changed.push(ChangedFile { path, change, good_text: good.clone() });
            }
        }
        changed
    }

    pub(crate) fn network_change(&self, layers: &Layers) -> Option<Change> {
        find_change(&layers.network_file()?, self.network.as_ref()?, self.stamps.get(NETWORK_STAMP))
    }

    fn read_file(path: &Path) -> Result<Option<LastGood>, CommandError> {
        match file::read(path, FILE_BYTES_MAX, "copy") {
            Ok(text) => Ok(LastGood::parse(&text)),
            Err(failure) if failure.exit() == Exit::Later => Err(failure),
            Err(_) => Ok(None),
        }
    }

    fn parse(text: &str) -> Option<LastGood> {
        let (checksum, copy) = serde_json::from_slice::<(Hash, LastGood)>(text.as_bytes()).ok()?;
        (checksum == copy.checksum()).then_some(copy)
    }

    fn checksum(&self) -> Hash {
        let texts =
            serde_json::json!({ "configuration": self.configuration, "network": self.network });
        hash("last good", &[texts.to_string().as_bytes()])
    }
}

impl Stamp {
    fn of(file: &Metadata) -> Stamp {
        Stamp {
            inode: identify(file),
            bytes: file.len(),
            modified: (file.mtime(), file.mtime_nsec()),
        }
    }
}

impl Change {
    /// Compares what reading a file has given with its `good` text. `is_untouched` says that it has
    /// the inode and the time of its copy. `None` if it has that text, or if a lack of
    /// permission or a shortage keeps us from reading it.
    pub(crate) fn between(
        good: &str,
        found: &Result<String, CommandError>,
        is_untouched: bool,
    ) -> Option<Change> {
        match found {
            Ok(text) if text == good => None,
            Err(failure) if matches!(failure.exit(), Exit::Permission | Exit::Later) => None,
            Err(failure) if failure.exit() == Exit::Missing => Some(Change::Cut),
            _ if is_untouched => Some(Change::Damaged),
            Ok(text) if is_mere_beginning(text, good) => Some(Change::Cut),
            Ok(_) | Err(_) => Some(Change::Edited),
        }
    }
}

fn find_change(path: &Path, good: &str, before: Option<&Stamp>) -> Option<Change> {
    // The text is read first, so that an edit at this moment does not look like damage.
    let found = read_text(path);
    let is_untouched = match (before, fs::metadata(path).map(|metadata| Stamp::of(&metadata))) {
        (Some(before), Ok(now)) => before.inode == now.inode && before.modified == now.modified,
        _ => false,
    };
    Change::between(good, &found, is_untouched)
}

/// Whether `text` is a shorter beginning of `whole`. Blanks do not count, since reading an invalid
/// file may change them.
fn is_mere_beginning(text: &str, whole: &str) -> bool {
    let [text, whole] = [text, whole].map(|text| String::from_iter(text.split_whitespace()));
    text != whole && whole.starts_with(&text)
}

fn read_text(path: &Path) -> Result<String, CommandError> {
    stored_toml::read(path, FILE_BYTES_MAX, "configuration")
}

#[cfg(test)]
mod tests;
