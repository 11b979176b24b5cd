//! Decides which configuration is in force while the files differ from their copy.
//!
//! A file that has vanished or lost its end may be an owner's edit, or damage. Damage must neither end
//! the alerts nor delete old blocks, so each lost setting keeps its last value until the owner has
//! chosen. Neither an edit nor damage may let anybody in, so a setting that guards the node has the
//! stricter of its two values.
//!
//! The page's address is no such guard, since the owner chooses on that page. It keeps its last
//! value, which lets in just those who could come before. Only a line that somebody has written
//! closes the page.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::config::error::Source;
use hypernode_cli_support::input::config::raw::{Raw, Setting, drop_in_files};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_node::settings::value::HttpPortConfig;
use hypernode_node::settings::{SettingKey, Settings};

use super::{Change, ChangedFile, LastGood, read_text};

/// The settings that say which node this is. With others, it would be another node.
const IDENTITY: [SettingKey; 5] = {
    use SettingKey::{ApiSocket, DataDir, Network, Secret, SignDir};
    [Network, Secret, DataDir, SignDir, ApiSocket]
};
/// The settings that say where the page is.
const PAGE: [SettingKey; 3] = [SettingKey::Http, SettingKey::LocalPage, SettingKey::HttpNames];
/// How much the value of one setting leaves open.
type Openness = fn(Settings) -> u8;
/// The settings that guard a node.
const GUARDS: [(SettingKey, Openness); 7] = [
    (SettingKey::RequireToken, |settings| u8::from(!settings.requires_token)),
    (SettingKey::Listen, |settings| reach_of(Some(settings.listen))),
    (SettingKey::Etcd, |settings| reach_of(settings.etcd_listen)),
    (SettingKey::PortMapping, |settings| u8::from(settings.port_mapping)),
    (SettingKey::LocalDiscovery, |settings| u8::from(settings.local_discovery)),
    (SettingKey::ProbeForOthers, |settings| u8::from(settings.probes_for_others)),
    // An owner names readers in order not to trust those of the network file.
    (SettingKey::Readers, |settings| u8::from(settings.readers.is_empty())),
];

/// The configuration that is in force.
pub struct Review {
    /// If the node cannot start, these are the settings of its page.
    pub layers: Layers,
    pub finding: Option<Finding>,
}

/// What is wrong with the configuration files.
pub enum Finding {
    /// These files are damaged for certain, and their copies can be put back.
    Damaged(CommandError),
    /// The files are no valid configuration of this node, and that may be the owner's doing.
    Unusable(CommandError),
    /// The node can run, but the files lack these settings.
    Doubt(String),
}

/// The configuration files and their copies, as they were read.
#[derive(Clone)]
pub(crate) struct Texts {
    /// An error if not even the names of the drop-ins can be read.
    pub found: Result<BTreeMap<PathBuf, Result<String, CommandError>>, CommandError>,
    pub copies: BTreeMap<PathBuf, String>,
    pub changed: Vec<ChangedFile>,
}

impl Review {
    /// Fails if neither the files nor their copy can be used, or if a shortage hides one of them.
    pub fn of(config: &Path) -> Result<Review, CommandError> {
        Review::judge(config, &Texts::read(config)?)
    }

    /// Like [`Review::of`], for files that have been read.
    pub(crate) fn judge(config: &Path, texts: &Texts) -> Result<Review, CommandError> {
        if let Some(shortage) = texts.find_shortage() {
            return Err(shortage.clone());
        }
        let texts = &texts.without_broken_page_lines();
        let found = texts.merge_with_copies(config, &[Change::Damaged]);
        let uncut = texts.merge_with_copies(config, &[Change::Damaged, Change::Cut]);
        let found = match (found, uncut) {
            (Ok(found), Ok(uncut))
                if is_usable(&found) && differing(&IDENTITY, &found, &uncut).is_empty() =>
            {
                return Ok(Review::of_same_node(config, texts, found, &uncut));
            }
            (found, _) => found,
        };

        let failure = describe(&found, texts.describe_cut(), config);
        if !texts.copies.contains_key(config) {
            return Err(failure);
        }
        let Ok(mut good) = merge(config, texts.copies.clone()) else { return Err(failure) };

        // The owner may have closed the page in the same edit in which a line was mistyped.
        if let Ok(found) = found {
            for key in PAGE {
                if let Some(setting) = texts.find_closing_edit(key, &found, &good) {
                    good.raw.set(key, setting.clone());
                }
            }
            good = restrict(good, &found);
        }
        Ok(Review { layers: good, finding: Some(Finding::Unusable(failure)) })
    }

    /// The review of files that describe the same node with and without their lost ends.
    fn of_same_node(config: &Path, texts: &Texts, mut found: Layers, uncut: &Layers) -> Review {
        let mut lost = differing(&Vec::from_iter(SettingKey::all()), &found, uncut);
        lost.retain(|key| texts.find_closing_edit(*key, &found, uncut).is_none());
        let finding = match (texts.first_with(Change::Damaged), texts.describe_cut()) {
            (Some(path), _) => {
                let message = format!("{} is damaged", path.display());
                Some(Finding::Damaged(configuration_failure(message)))
            }
            (None, Some(cut)) if !lost.is_empty() => {
                Some(Finding::Doubt(describe_doubt(&cut, &lost, config)))
            }
            (None, _) => None,
        };

        for key in lost.into_iter().filter(|key| !is_guard(*key)) {
            if let Some(setting) = uncut.raw.get(key) {
                found.raw.set(key, setting.clone());
            }
        }
        Review { layers: restrict(found, uncut), finding }
    }
}

impl Finding {
    pub fn to_failure(&self) -> CommandError {
        match self {
            Finding::Damaged(failure) | Finding::Unusable(failure) => failure.clone(),
            Finding::Doubt(text) => configuration_failure(text.clone()),
        }
    }
}

impl Texts {
    fn read(config: &Path) -> Result<Texts, CommandError> {
        let copy = LastGood::read(config)?;
        let found = drop_in_files(config).map(|drop_ins| {
            let paths = [config.to_owned()].into_iter().chain(drop_ins);
            paths.map(|path| (path.clone(), read_text(&path))).collect()
        });
        let copies = copy
            .configuration
            .iter()
            .map(|(name, text)| (config.with_file_name(name), text.clone()))
            .collect();
        Ok(Texts { found, copies, changed: copy.changed_files(config) })
    }

    /// The failure of a read for which the machine had no memory or descriptor.
    fn find_shortage(&self) -> Option<&CommandError> {
        match &self.found {
            Ok(files) => files
                .values()
                .filter_map(|text| text.as_ref().err())
                .find(|failure| failure.exit() == Exit::Later),
            Err(failure) if failure.exit() == Exit::Later => Some(failure),
            Err(_) => None,
        }
    }

    /// The settings of the files, with their copies in place of those that have these changes.
    fn merge_with_copies(&self, config: &Path, changes: &[Change]) -> Result<Layers, CommandError> {
        let replaced = self.changed.iter().filter(|file| changes.contains(&file.change));
        let mut texts =
            BTreeMap::from_iter(replaced.map(|file| (file.path.clone(), file.good_text.clone())));
        for (path, text) in self.found.clone()? {
            if let Entry::Vacant(entry) = texts.entry(path) {
                entry.insert(text?);
            }
        }
        merge(config, texts)
    }

    /// Drops the remains of lines that did nothing but place the page: half a line, or a whole file
    /// of zeros. Those lines then count as lost, and the node runs on with their last values.
    fn without_broken_page_lines(&self) -> Texts {
        let mut texts = self.clone();
        let Ok(found) = &mut texts.found else { return texts };

        for file in &mut texts.changed {
            let rest = match (file.change, found.get(&file.path)) {
                (Change::Cut, Some(Ok(text))) if !parse(&file.path, text).faults().is_empty() => {
                    text.trim_end().rsplit_once('\n').map_or("", |(whole_lines, _)| whole_lines)
                }
                (Change::Edited, Some(Err(_))) => "",
                _ => continue,
            };
            let [kept, good] = [rest, &file.good_text].map(|text| parse(&file.path, text));
            let lost = Vec::from_iter(
                SettingKey::all().filter(|key| text_of(&kept, *key) != text_of(&good, *key)),
            );

            if !lost.is_empty() && lost.iter().all(|key| PAGE.contains(key)) {
                found.insert(file.path.clone(), Ok(rest.to_owned()));
                file.change = Change::Cut;
            }
        }
        texts
    }

    /// The line of `found` with which somebody has closed the page further than `before` has it. A
    /// line that only comes to light because a later one is lost does not count.
    fn find_closing_edit<'a>(
        &self,
        key: SettingKey,
        found: &'a Layers,
        before: &Layers,
    ) -> Option<&'a Setting> {
        if !PAGE.contains(&key) {
            return None;
        }
        let setting = found.raw.get(key)?;
        let Source::Line(path, _) = &setting.source else { return None };
        let is_cut =
            self.changed.iter().any(|file| file.path == *path && file.change == Change::Cut);
        let copy = parse(path, self.copies.get(path).map_or("", String::as_str));
        let is_edit = !is_cut && text_of(&copy, key) != Some(setting.text.as_str());
        if !is_edit {
            return None;
        }

        let reach_now = reach_by_setting(found, key)?;
        let reach_before = reach_by_setting(before, key)?;
        (reach_now < reach_before).then_some(setting)
    }

    fn first_with(&self, change: Change) -> Option<&Path> {
        self.changed.iter().find(|file| file.change == change).map(|file| &*file.path)
    }

    fn describe_cut(&self) -> Option<String> {
        Some(format!("{} has vanished or lost its end", self.first_with(Change::Cut)?.display()))
    }
}

fn describe_doubt(cut: &str, lost: &[SettingKey], config: &Path) -> String {
    let names = Vec::from_iter(lost.iter().map(|key| key.name())).join(", ");
    let exception = if lost.iter().any(|key| is_guard(*key)) {
        ", except where a new value lets fewer people in"
    } else {
        ""
    };
    let advice = advice_for_an_edit(config);
    format!("{cut}, which set {names}. The last values count until you choose{exception}; {advice}")
}

/// What an owner with a shell does if the files are right as they are.
pub(crate) fn advice_for_an_edit(config: &Path) -> String {
    let [copy, _] = LastGood::paths(config);
    format!("if that is your edit, run `rm {}*` and restart the node", copy.display())
}

/// Whether a phone that finds the page of the settings `in_force` would not find that of the files
/// `as_they_are`.
pub(crate) fn would_lose_page(in_force: &Layers, as_they_are: &Layers) -> bool {
    port_for_phones(in_force).is_some_and(|port| port_for_phones(as_they_are) != Some(port))
}

/// The number of the page's port, unless only this machine can reach it.
fn port_for_phones(layers: &Layers) -> Option<u16> {
    let Ok(Some(page)) = layers.http() else { return None };
    (!page.at.ip.is_loopback()).then_some(page.at.port)
}

/// The error for files that cannot be used. It names the line of a mistake.
fn describe(
    found: &Result<Layers, CommandError>,
    cut: Option<String>,
    config: &Path,
) -> CommandError {
    let mistake = match found {
        Ok(found) => find_mistake(found),
        Err(failure) => Some(failure.clone()),
    };
    match (mistake, cut) {
        (Some(mistake), None) => mistake,
        (Some(mistake), Some(cut)) => mistake.after(&cut),
        // Whoever deletes the copy of a configuration without its key is left with nothing.
        (None, cut) if !found.as_ref().is_ok_and(|layers| layers.key().exists()) => {
            configuration_failure(cut.unwrap_or_default()).action("put its copy back on the page")
        }
        (None, cut) => {
            configuration_failure(cut.unwrap_or_default()).action(advice_for_an_edit(config))
        }
    }
}

fn configuration_failure(message: String) -> CommandError {
    CommandError::new(Exit::Configuration, "configuration", message)
}

fn is_usable(layers: &Layers) -> bool {
    find_mistake(layers).is_none()
}

/// The first mistake with which not even the page could be served. The start finds the others.
fn find_mistake(layers: &Layers) -> Option<CommandError> {
    let fault = layers.raw.faults().first().map(|fault| fault.clone().failure());
    fault.or_else(|| layers.http().err()).or_else(|| layers.api_socket().err())
}

fn merge(config: &Path, mut texts: BTreeMap<PathBuf, String>) -> Result<Layers, CommandError> {
    let mut raw = Raw::default();
    for (path, text) in texts.remove_entry(config).into_iter().chain(texts) {
        raw.read_text(&path, &text);
    }
    raw.read_environment(std::env::vars_os());
    Layers::of(raw, Some(config))
}

fn parse(path: &Path, text: &str) -> Raw {
    let mut raw = Raw::default();
    raw.read_text(path, text);
    raw
}

fn text_of(raw: &Raw, key: SettingKey) -> Option<&str> {
    raw.get(key).map(|setting| setting.text.as_str())
}

/// Those of these settings whose values differ.
fn differing(keys: &[SettingKey], one: &Layers, other: &Layers) -> Vec<SettingKey> {
    keys.iter()
        .copied()
        .filter(|key| {
            let (one_text, _) = one.text_and_source(*key);
            let (other_text, _) = other.text_and_source(*key);
            one_text != other_text
        })
        .collect()
}

fn is_guard(key: SettingKey) -> bool {
    GUARDS.iter().any(|(guard, _)| *guard == key)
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

/// How widely an endpoint can be reached, from 0 for no endpoint to 3 for all of this machine's
/// addresses.
fn reach_of(endpoint: Option<Endpoint>) -> u8 {
    match endpoint {
        None => 0,
        Some(at) if at.ip.is_loopback() => 1,
        Some(at) if at.ip.is_unspecified() => 3,
        Some(_) => 2,
    }
}

/// How far one setting opens the page. `None` if its value is invalid.
fn reach_by_setting(layers: &Layers, key: SettingKey) -> Option<u8> {
    layers.value(key, |settings| reach_of_page(settings.http.or(settings.local_page))).ok()
}

fn reach_of_page(port: Option<HttpPortConfig>) -> u8 {
    match port {
        Some(port) if port.is_home_network_only => 2,
        port => reach_of(port.map(|port| port.at)),
    }
}
