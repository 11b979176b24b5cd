//! Decides which configuration is in force while the files differ from their copy.
//!
//! A file that has vanished or lost its end may be an owner's edit, so it counts. It may also be
//! damage, which must let nobody in. So each setting that guards the node has the stricter of its
//! two values, until the owner has chosen.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hypernode_core::types::endpoint::Endpoint;

use super::{Change, LastGood, read_text};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::config::raw::{Raw, drop_in_files};
use crate::settings::value::HttpPortConfig;
use crate::settings::{SettingKey, Settings};

/// The settings that say which node this is. With others, it would be another node.
const IDENTITY: [SettingKey; 5] = {
    use SettingKey::{ApiSocket, DataDir, Network, Secret, SignDir};
    [Network, Secret, DataDir, SignDir, ApiSocket]
};
/// How much the value of one setting leaves open.
type Openness = fn(Settings) -> u8;
/// The settings that guard a node.
const GUARDS: [(SettingKey, Openness); 9] = [
    (SettingKey::RequireToken, |it| u8::from(!it.requires_token)),
    (SettingKey::Listen, |it| reach_of(Some(it.listen))),
    (SettingKey::Http, |it| reach_of_page(it.http)),
    (SettingKey::LocalPage, |it| reach_of_page(it.local_page)),
    (SettingKey::Etcd, |it| reach_of(it.etcd_listen)),
    (SettingKey::PortMapping, |it| u8::from(it.port_mapping)),
    (SettingKey::LocalDiscovery, |it| u8::from(it.local_discovery)),
    (SettingKey::ProbeForOthers, |it| u8::from(it.probes_for_others)),
    // An owner names readers in order not to trust those of the network file.
    (SettingKey::Readers, |it| u8::from(it.readers.is_empty())),
];

/// The configuration that is in force.
pub(crate) struct Review {
    /// If the node cannot start, these are the settings of its page.
    pub layers: Layers,
    pub finding: Option<Finding>,
}

/// What is wrong with the configuration files.
pub(crate) enum Finding {
    /// These files are damaged for certain, and their copies can be put back.
    Damaged(Failure),
    /// The files are no valid configuration of this node, and that may be the owner's doing.
    Unusable(Failure),
    /// The node can run, but these settings are missing.
    Doubt(String),
}

impl Review {
    /// Fails if neither the files nor their copy can be used.
    pub(crate) fn of(config: &Path) -> Result<Review, Failure> {
        let copy = LastGood::read(config);
        let changed = copy.changed_files(config);
        let good_texts = |changes: &[Change]| {
            let chosen = changed.iter().filter(|it| changes.contains(&it.change));
            BTreeMap::from_iter(chosen.map(|it| (it.path.clone(), it.good_text.clone())))
        };
        let first = |change| changed.iter().find(|it| it.change == change).map(|it| &it.path);
        let found = read_with(config, good_texts(&[Change::Damaged]));
        let uncut = read_with(config, good_texts(&[Change::Damaged, Change::Cut]));
        let cut =
            first(Change::Cut).map(|it| format!("{} has vanished or lost its end", it.display()));
        let (failure, found) = match (found, uncut) {
            (Ok(found), Ok(uncut))
                if is_usable(&found) && differing(&IDENTITY, &found, &uncut).is_empty() =>
            {
                let lost = differing(&Vec::from_iter(SettingKey::all()), &found, &uncut);
                let doubt = cut.filter(|_| !lost.is_empty()).map(|cut| {
                    let advice = advice_for_an_edit(config);
                    Finding::Doubt(format!("{cut}, which changes {}; {advice}", lost.join(", ")))
                });
                let damaged = first(Change::Damaged).map(|path| {
                    Finding::Damaged(configuration_failure(format!(
                        "{} is damaged",
                        path.display()
                    )))
                });
                return Ok(Review { layers: restrict(found, &uncut), finding: damaged.or(doubt) });
            }
            (found, _) => (describe(&found, cut, config), found),
        };
        let Some(good) = copy.layers(config) else { return Err(failure) };
        // The owner may have closed the page in the same edit in which a line was mistyped.
        let layers = match found {
            Ok(found) => restrict(good, &found),
            Err(_) => good,
        };
        Ok(Review { layers, finding: Some(Finding::Unusable(failure)) })
    }
}

impl LastGood {
    fn layers(&self, config: &Path) -> Option<Layers> {
        let texts = self
            .configuration
            .iter()
            .map(|(name, text)| (config.with_file_name(name), text.clone()));
        let texts = BTreeMap::from_iter(texts);
        texts.contains_key(config).then(|| merge(config, texts).ok())?
    }
}

/// What an owner with a shell does if the files are right as they are.
pub(crate) fn advice_for_an_edit(config: &Path) -> String {
    let [copy, _] = LastGood::paths(config);
    format!("if that is your edit, run `rm {}*` and restart the node", copy.display())
}

/// The error for files that cannot be used. It names the line of a mistake.
fn describe(found: &Result<Layers, Failure>, cut: Option<String>, config: &Path) -> Failure {
    let mistake = match found {
        Ok(found) => find_mistake(found),
        Err(failure) => Some(failure.clone()),
    };
    match (mistake, cut) {
        (Some(mistake), None) => mistake,
        (Some(mistake), Some(cut)) => mistake.after(&cut),
        // Whoever deletes the copy of a configuration without its key is left with nothing.
        (None, cut) if !found.as_ref().is_ok_and(|it| it.key().exists()) => {
            configuration_failure(cut.unwrap_or_default()).action("put its copy back on the page")
        }
        (None, cut) => {
            configuration_failure(cut.unwrap_or_default()).action(advice_for_an_edit(config))
        }
    }
}

fn configuration_failure(message: String) -> Failure {
    Failure::new(Exit::Configuration, "configuration", message)
}

fn is_usable(layers: &Layers) -> bool {
    find_mistake(layers).is_none()
}

/// The first mistake with which not even the page could be served. The start finds the others.
fn find_mistake(layers: &Layers) -> Option<Failure> {
    let fault = layers.raw.faults().first().map(|it| it.clone().failure());
    fault.or_else(|| layers.http().err()).or_else(|| layers.api_socket().err())
}

/// Reads the configuration files, with these texts in place of some of them.
fn read_with(config: &Path, mut texts: BTreeMap<PathBuf, String>) -> Result<Layers, Failure> {
    for path in [vec![config.to_owned()], drop_in_files(config)?].concat() {
        if !texts.contains_key(&path) {
            texts.insert(path.clone(), read_text(&path)?);
        }
    }
    merge(config, texts)
}

fn merge(config: &Path, mut texts: BTreeMap<PathBuf, String>) -> Result<Layers, Failure> {
    let mut raw = Raw::default();
    for (path, text) in texts.remove_entry(config).into_iter().chain(texts) {
        raw.read_text(&path, &text);
    }
    raw.read_environment(std::env::vars_os());
    Layers::of(raw, Some(config))
}

/// The names of those of these settings whose values differ.
fn differing(keys: &[SettingKey], one: &Layers, other: &Layers) -> Vec<&'static str> {
    let differs =
        |key: &&SettingKey| one.text_and_source(**key).0 != other.text_and_source(**key).0;
    keys.iter().filter(differs).map(|key| key.name()).collect()
}

/// Takes over each guard that `other` sets to a stricter value.
fn restrict(mut layers: Layers, other: &Layers) -> Layers {
    for (key, openness) in GUARDS {
        let Some(setting) = other.raw.get(key) else { continue };
        let (Ok(ours), Ok(theirs)) = (layers.value(key, openness), other.value(key, openness))
        else {
            continue;
        };
        if theirs < ours {
            layers.raw.set(key, setting.clone());
        }
    }
    layers
}

fn reach_of(endpoint: Option<Endpoint>) -> u8 {
    match endpoint {
        None => 0,
        Some(at) if at.ip.is_loopback() => 1,
        Some(at) if at.ip.is_unspecified() => 3,
        Some(_) => 2,
    }
}

fn reach_of_page(port: Option<HttpPortConfig>) -> u8 {
    match port {
        Some(port) if port.is_home_network_only => 2,
        port => reach_of(port.map(|it| it.at)),
    }
}
