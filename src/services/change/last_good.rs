//! A copy of the configuration and the network file, from the last start at which they were valid.
//!
//! Without its configuration a node knows neither where its password is, nor where it may listen.
//! Defaults could open the page to more visitors than the owner has allowed, so the copy is used.
//!
//! The copy lies beside the configuration. The package's node cannot write there, so it cannot use
//! a repair to change what root's commands obey. `hypernode-change.service` makes the copy for it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hypernode_core::types::hash::{Hash, hash};
use serde::{Deserialize, Serialize};

use super::write_private;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::config::raw::{Raw, drop_in_files};
use crate::base::input::{file, network_file, toml_text};
use crate::settings::SettingKey;
use crate::shell::disk::directory::folder_of;

/// Room for the largest network file, and for the configuration.
const FILE_BYTES_MAX: u64 = 4 * network_file::FILE_BYTES_MAX;

/// The texts of the last good files. It is empty if there is no copy, or only a damaged one.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastGood {
    /// The main file and its drop-ins, by their paths from the main file's folder.
    configuration: BTreeMap<String, String>,
    pub network: Option<String>,
}

impl LastGood {
    /// Reads the copy that belongs to the main configuration file `config`.
    pub(crate) fn read(config: &Path) -> LastGood {
        let text = file::read(&LastGood::path(config), FILE_BYTES_MAX, "copy").unwrap_or_default();
        match serde_json::from_slice::<(Hash, LastGood)>(text.as_bytes()) {
            Ok((checksum, copy)) if checksum == copy.checksum() => copy,
            _ => LastGood::default(),
        }
    }

    pub(crate) fn path(config: &Path) -> PathBuf {
        config.with_extension("last-good")
    }

    /// Copies the files of `layers`, unless the copy has them already.
    pub(crate) fn save(config: &Path, layers: &Layers) -> Result<(), Failure> {
        let network = layers.network_file().map(|it| network_file::read(&it)).transpose()?;
        let mut copy = LastGood { network, ..LastGood::default() };
        for path in layers.raw.files() {
            copy.configuration.insert(relative_name(config, path), read_text(path)?);
        }
        if copy == LastGood::read(config) {
            return Ok(());
        }
        let bytes = serde_json::to_vec(&(copy.checksum(), copy)).expect("it is plain data");
        write_private(&LastGood::path(config), &bytes)
    }

    /// The damaged configuration files, each with its last good text. A deleted file stays deleted.
    pub(crate) fn damaged_files(&self, config: &Path) -> Vec<(PathBuf, String)> {
        let with_good_text = |path: PathBuf| {
            let good = self.configuration.get(&relative_name(config, &path))?;
            let text = read_text(&path).ok();
            let is_lost = text.is_none_or(|text| is_damaged(&text, good, path == config));
            (is_lost && path.exists()).then(|| (path, good.clone()))
        };
        list_files(config).into_iter().filter_map(with_good_text).collect()
    }

    /// The configuration as it will be once its damaged files are put back.
    pub(crate) fn repaired_layers(&self, config: &Path) -> Result<Layers, Failure> {
        let (damaged, mut raw) = (self.damaged_files(config), Raw::default());
        for path in list_files(config) {
            match damaged.iter().find(|(it, _)| *it == path) {
                Some((_, good)) => raw.read_text(&path, good),
                None => raw.read_text(&path, &read_text(&path)?),
            }
        }
        raw.read_environment(std::env::vars_os());
        match raw.faults().first().cloned() {
            Some(fault) => Err(fault.failure()),
            None => Layers::of(raw, Some(config)),
        }
    }

    fn checksum(&self) -> Hash {
        hash("last good", &[&serde_json::to_vec(self).expect("it is plain data")])
    }
}

/// Tells damage from an edit. Whoever has mistyped a line has a shell, and gets the usual error.
fn is_damaged(text: &str, good: &str, is_main_file: bool) -> bool {
    use SettingKey::{ApiSocket, DataDir, Listen, Network, Secret, SignDir};
    let [now, before] = [text, good].map(|text| {
        let mut raw = Raw::default();
        raw.read_text(Path::new(""), text);
        raw
    });
    // A file that is cut off between two lines is still valid, but may describe another node.
    let has_lost = |key| before.get(key).is_some() && now.get(key).is_none();
    let has_lost_basics = match is_main_file {
        true => [Network, Listen, Secret, DataDir, SignDir, ApiSocket].into_iter().any(has_lost),
        false => text.is_empty(),
    };
    // Reading an invalid file may change its blanks and line ends.
    let [found, kept] = [text, good].map(|it| String::from_iter(it.split_whitespace()));
    let is_cut_off = found != kept && kept.starts_with(&found);
    let flipped_bits = text.bytes().zip(good.bytes()).map(|(a, b)| (a ^ b).count_ones());
    let has_flipped_bit = text.len() == good.len() && flipped_bits.sum::<u32>() == 1;
    is_cut_off && has_lost_basics || (is_cut_off || has_flipped_bit) && !now.faults().is_empty()
}

fn list_files(config: &Path) -> Vec<PathBuf> {
    [vec![config.to_owned()], drop_in_files(config).unwrap_or_default()].concat()
}

fn relative_name(config: &Path, path: &Path) -> String {
    path.strip_prefix(folder_of(config)).unwrap_or(path).to_string_lossy().into_owned()
}

fn read_text(path: &Path) -> Result<String, Failure> {
    toml_text::read(path, FILE_BYTES_MAX, "configuration")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const GOOD: &str = "http = '127.0.0.1:80'\nlisten = '127.0.0.1:6969'\nlog = 'warn'\n";

    #[test]
    fn cut_that_would_widen_an_address_is_damage_and_an_edit_is_not() {
        let end = GOOD.find("\nlog").unwrap();
        for length in 0..end {
            assert!(is_damaged(&GOOD[..length], GOOD, true), "{length}");
        }
        for edited in [GOOD, &GOOD[..=end], "log = 'info'", "lgo = 'info'"] {
            assert!(!is_damaged(edited, GOOD, true), "{edited}");
        }
    }

    #[test]
    fn damaged_drop_in_still_narrows_the_page_and_a_deleted_one_stays_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let [config, drop_in] = ["hypernode.toml", "conf.d/a.toml"].map(|it| dir.path().join(it));
        fs::write(&config, "http = 'home:80'").unwrap();
        write_private(&drop_in, GOOD.as_bytes()).unwrap();
        LastGood::save(&config, &Layers::read(Some(&config)).unwrap()).unwrap();
        let copy = LastGood::read(&config);
        for damaged in ["", &GOOD[..10], &GOOD.replace("http", "htup"), "\0\0\0\0"] {
            fs::write(&drop_in, damaged).unwrap();
            let port = copy.repaired_layers(&config).unwrap().http().unwrap().unwrap();
            assert!(port.at.ip.is_loopback());
        }
        fs::remove_file(&drop_in).unwrap();
        assert_eq!(copy.damaged_files(&config), []);
    }
}
