//! A copy of the configuration and the network file, from the last start at which they were valid.
//!
//! People edit these files, so they can carry no checksum. But an editor changes a file's time, and
//! a bad card does not. So the copy has the inode, size and time of each file, and other bytes under
//! the same ones are damage. A file that has vanished or lost its end may be either, and then the
//! owner chooses. `review.rs` says what is in force meanwhile.
//!
//! The copy lies beside the configuration. The package's node cannot write there, so it cannot use
//! a repair to change what root's commands obey. `hypernode-change.service` makes the copy for it.
//! It is written twice: without it, a node with a damaged configuration knows neither where its
//! password is, nor where it may listen.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hypernode_core::types::hash::{Hash, hash};
use serde::{Deserialize, Serialize};

use super::write_private;
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::{file, network_file, toml_text};
use crate::shell::disk::directory::folder_of;
use crate::shell::disk::small_file::identify;

pub(crate) mod review;

/// Room for the largest network file, and for the configuration.
const FILE_BYTES_MAX: u64 = 4 * network_file::FILE_BYTES_MAX;
/// The name of the network file among the stamps. No configuration file can have it.
const NETWORK_STAMP: &str = "";

/// The texts of the last good files. It is empty if there is no copy, or only a damaged one.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastGood {
    /// The main file and its drop-ins, by their paths from the main file's folder.
    configuration: BTreeMap<String, String>,
    pub network: Option<String>,
    /// Release 0.5.0 does not know these, so the checksum leaves them out. With a wrong stamp, damage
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
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ChangedFile {
    pub path: PathBuf,
    pub change: Change,
    pub good_text: String,
}

impl LastGood {
    /// Reads the copy that belongs to the main configuration file `config`.
    pub(crate) fn read(config: &Path) -> LastGood {
        LastGood::paths(config).iter().find_map(|it| LastGood::read_file(it)).unwrap_or_default()
    }

    pub(crate) fn paths(config: &Path) -> [PathBuf; 2] {
        ["last-good", "last-good.copy"].map(|it| config.with_extension(it))
    }

    pub(crate) fn exists(config: &Path) -> bool {
        LastGood::paths(config).iter().any(|it| it.exists())
    }

    /// Copies the files of `layers`, unless the copy has them already.
    pub(crate) fn save(config: &Path, layers: &Layers) -> Result<(), Failure> {
        let mut copy = LastGood::default();
        // The stamp is taken first, so that an edit at this moment does not look like damage.
        let mut read = |name: &str, path: &Path| {
            let stamp = fs::metadata(path).ok().map(|it| (name.to_owned(), Stamp::of(&it)));
            copy.stamps.extend(stamp);
            read_text(path)
        };
        copy.network = layers.network_file().map(|it| read(NETWORK_STAMP, &it)).transpose()?;
        for path in layers.raw.files() {
            let name = path.strip_prefix(folder_of(config)).unwrap_or(path).to_string_lossy();
            copy.configuration.insert(name.to_string(), read(&name, path)?);
        }
        let bytes = serde_json::to_vec(&(copy.checksum(), &copy)).expect("it is plain data");
        let is_outdated = |path: &&PathBuf| LastGood::read_file(path).as_ref() != Some(&copy);
        LastGood::paths(config)
            .iter()
            .filter(is_outdated)
            .try_for_each(|it| write_private(it, &bytes))
    }

    /// The configuration files that differ from their copies. A new drop-in is not among them.
    pub(crate) fn changed_files(&self, config: &Path) -> Vec<ChangedFile> {
        let compare = |(name, good): (&String, &String)| {
            let path = config.with_file_name(name);
            let change = find_change(&path, good, self.stamps.get(name))?;
            Some(ChangedFile { path, change, good_text: good.clone() })
        };
        self.configuration.iter().filter_map(compare).collect()
    }

    pub(crate) fn network_change(&self, layers: &Layers) -> Option<Change> {
        find_change(&layers.network_file()?, self.network.as_ref()?, self.stamps.get(NETWORK_STAMP))
    }

    fn read_file(path: &Path) -> Option<LastGood> {
        let text = file::read(path, FILE_BYTES_MAX, "copy").ok()?;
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

/// `None` if the file has its good text, or if we may not read it.
fn find_change(path: &Path, good: &str, before: Option<&Stamp>) -> Option<Change> {
    let text = match read_text(path) {
        Ok(text) if text == good => return None,
        Err(failure) if failure.exit() == Exit::Permission => return None,
        Err(failure) if failure.exit() == Exit::Missing => return Some(Change::Cut),
        read => read.ok(),
    };
    let now = Stamp::of(&fs::metadata(path).ok()?);
    if let Some(before) = before.filter(|it| it.inode == now.inode) {
        // No editor writes a run of zeros. The size shows that the file was not edited before that.
        let has_zeros = || fs::read(path).is_ok_and(|it| it.windows(4).any(|it| it == [0; 4]));
        if before.modified == now.modified || before.bytes == now.bytes && has_zeros() {
            return Some(Change::Damaged);
        }
    }
    // Reading an invalid file may change its blanks and line ends.
    let squeeze = |text: &str| String::from_iter(text.split_whitespace());
    let is_cut = |found: String| found != squeeze(good) && squeeze(good).starts_with(&found);
    Some(if text.as_deref().map(squeeze).is_some_and(is_cut) {
        Change::Cut
    } else {
        Change::Edited
    })
}

fn read_text(path: &Path) -> Result<String, Failure> {
    toml_text::read(path, FILE_BYTES_MAX, "configuration")
}

#[cfg(test)]
mod tests;
