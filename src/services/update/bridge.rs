//! Follows the publishers when their keys or their address change.
//!
//! They then publish in a new directory. The old one keeps a last release, the *bridge*, which the
//! old keys have signed. Its package names the new publishers, and those that they replace. That
//! adds no trust, since a signed package runs as root anyway.
//!
//! The new version changes the settings at its first run after the trial. So a bridge that fails
//! its trial changes nothing, and neither does one on a machine whose owner has chosen other keys.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;
use toml::de::DeTable;

use super::memory::{Crossing, Memory, PublisherSet};
use super::settings::{self, Settings};
use super::source::{FETCH_DIR, Source};
use super::version::Version;
use super::{release, system};
use crate::base::failure::Failure;
use crate::base::input::{file, toml_text};
use crate::shell::disk::publishers::{FILE_BYTES_MAX, PACKAGED_FILE};

/// While this file exists, the machine keeps its publishers.
pub(crate) const PIN_FILE: &str = "/etc/hypernode-update.pin";

/// The file of publishers in a package.
#[derive(Deserialize)]
struct Packaged {
    #[serde(flatten)]
    present: PublisherSet,
    #[serde(default)]
    replaces: Vec<PublisherSet>,
}

impl PublisherSet {
    /// Names, and the order of the keys, make no difference.
    fn is_same_as(&self, other: &PublisherSet) -> bool {
        let identity = |it: &PublisherSet| {
            let keys = BTreeSet::from_iter(it.keys.iter().map(|key| key.trim().to_owned()));
            (it.source.parse::<Source>(), keys)
        };
        identity(self) == identity(other)
    }

    /// The text of some settings with these publishers. All else in it stays, comments too.
    fn put_into(&self, text: &str) -> Option<String> {
        let table = DeTable::parse(text).ok()?;
        let is_ours = |name: &str| ["source", "keys", "names"].contains(&name);
        let entries = table.get_ref().iter().filter(|(name, _)| is_ours(name.get_ref()));
        let places =
            BTreeSet::from_iter(entries.map(|(name, value)| (name.span().start, value.span().end)));
        let (mut text, first) = (text.to_owned(), places.first()?.0);
        for (start, end) in places.into_iter().rev() {
            let end = end + usize::from(text[end..].starts_with('\n'));
            text.replace_range(start..end, "");
        }
        text.insert_str(first, &toml::to_string(self).ok()?);
        Settings::parse(&text).is_ok().then_some(text)
    }
}

/// The publishers of these settings, and those who replace them by the file of a package.
fn find_successors(settings: &str, packaged: &str) -> Option<(PublisherSet, PublisherSet)> {
    let trusted: PublisherSet = toml::from_str(settings).ok()?;
    let Packaged { present, replaces } = toml::from_str(packaged).ok()?;
    let is_replaced = replaces.iter().any(|it| it.is_same_as(&trusted));
    (is_replaced && !present.is_same_as(&trusted)).then_some((trusted, present))
}

fn read(path: &str) -> Option<String> {
    toml_text::read(Path::new(path), FILE_BYTES_MAX, "publishers").ok()
}

/// The new publishers, if the installed package says that those of this machine have moved.
pub(super) fn successors() -> Option<(PublisherSet, PublisherSet)> {
    find_successors(&read(settings::FILE)?, &read(PACKAGED_FILE)?)
}

/// Adopts the package's publishers if they replace ours, and says so.
pub(super) fn cross(memory: &mut Memory) -> Result<Option<String>, Failure> {
    let Some((from, to)) = successors().filter(|_| !Path::new(PIN_FILE).exists()) else {
        return Ok(None);
    };
    let Some(text) = read(settings::FILE).and_then(|it| to.put_into(&it)) else { return Ok(None) };
    let message = format!("the publishers have moved: releases now come from {}", to.source);
    // After a power cut below, the sequence has been reset already.
    let sequence =
        memory.crossing.take().filter(|it| it.to == to).map_or(memory.sequence, |it| it.sequence);
    memory.crossing = Some(Crossing { version: system::installed_version(), sequence, from, to });
    // A renewed bridge outranks the releases in the new directory.
    memory.rejected.iter_mut().for_each(|it| it.sequence = 0);
    (memory.sequence, memory.waiting) = (0, None);
    memory.write()?;
    write_settings(&text).map(|()| Some(message))
}

/// Goes back to the earlier publishers, if `version` is the bridge that has replaced them.
pub(super) fn undo(memory: &mut Memory, version: Option<Version>) -> Result<(), Failure> {
    let Some(crossing) = memory.crossing.take().filter(|it| it.version == version) else {
        return Ok(());
    };
    let is_unchanged =
        |text: &String| toml::from_str(text).is_ok_and(|it| crossing.to.is_same_as(&it));
    let text = read(settings::FILE).filter(is_unchanged).and_then(|it| crossing.from.put_into(&it));
    let Some(text) = text else { return Ok(()) };
    (memory.sequence, memory.settings) = (crossing.sequence, Some(text.clone()));
    write_settings(&text)
}

fn write_settings(text: &str) -> Result<(), Failure> {
    file::replace_keeping_mode(Path::new(settings::FILE), text)?;
    // With the new keys, the release that was fetched last would look forged.
    let _ = std::fs::remove_file(Path::new(FETCH_DIR).join(release::FILE));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD_KEY: &str = "RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO3";
    const NEW_KEY: &str = "RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO4";

    fn after_bridge(settings: &str) -> Option<String> {
        let packaged = format!(
            "source = 'https://example.org/2'\nkeys = ['{NEW_KEY}']\n\
             [[replaces]]\nsource = 'https://example.org/1'\nkeys = ['{OLD_KEY}']\n"
        );
        find_successors(settings, &packaged).map(|(_, to)| to.put_into(settings).unwrap())
    }

    #[test]
    fn replaced_publishers_change_and_the_owners_other_settings_stay() {
        let old = format!(
            "# Mine\nsource = 'https://example.org/1/'\nwindow = '2-5' # at night\n\
             keys = [\n  ' {OLD_KEY}',\n]\nnames = ['Anna']\npolicy = 'notify'"
        );
        let new = after_bridge(&old).unwrap();
        let expected = format!(
            "# Mine\nsource = \"https://example.org/2\"\nkeys = [\"{NEW_KEY}\"]\n\
             window = '2-5' # at night\npolicy = 'notify'"
        );
        assert_eq!(new, expected);
        assert_eq!(after_bridge(&new), None);
    }

    #[test]
    fn owner_who_chose_other_keys_or_another_source_keeps_them() {
        for (source, keys) in [
            ("/stick", format!("'{OLD_KEY}'")),
            ("https://example.org/1", format!("'{NEW_KEY}'")),
            ("https://example.org/1", format!("'{OLD_KEY}', '{NEW_KEY}'")),
        ] {
            assert_eq!(after_bridge(&format!("source = '{source}'\nkeys = [{keys}]")), None);
        }
    }
}
