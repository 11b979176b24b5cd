//! An address with the keys that sign for it, and the move from one such set to another.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};
use toml::de::DeTable;

use super::settings::Settings;
use super::source;

/// The part of the settings that a bridge changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublisherSet {
    pub source: String,
    pub keys: Vec<String>,
    pub names: Option<Vec<String>>,
}

/// Which publishers replace which.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Move {
    pub from: PublisherSet,
    pub to: PublisherSet,
}

/// The file of publishers in a package.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct PackagedPublishers {
    #[serde(flatten)]
    pub present: PublisherSet,
    #[serde(default)]
    pub replaces: Vec<PublisherSet>,
}

impl PublisherSet {
    /// Names, the order of the keys, and a slash at the end of the address make no difference.
    pub(super) fn is_same_as(&self, other: &PublisherSet) -> bool {
        Path::new(&self.source) == Path::new(&other.source)
            && self.has_keys_of(other)
            && other.has_keys_of(self)
    }

    fn has_keys_of(&self, other: &PublisherSet) -> bool {
        other.keys.iter().all(|key| self.keys.iter().any(|own| own.trim() == key.trim()))
    }

    /// Returns the settings `text` with these publishers in place of its own. Everything else
    /// stays, comments too. `None` if the result would not be valid settings.
    pub(super) fn put_into(&self, text: &str) -> Option<String> {
        let table = DeTable::parse(text).ok()?;
        let entries =
            table.get_ref().iter().filter(|(name, _)| is_publishers_setting(name.get_ref()));
        let spans =
            BTreeSet::from_iter(entries.map(|(name, value)| (name.span().start, value.span().end)));

        let &(first_start, _) = spans.first()?;
        let mut text = text.to_owned();
        for (start, end) in spans.into_iter().rev() {
            let end = end + usize::from(text[end..].starts_with('\n'));
            text.replace_range(start..end, "");
        }
        text.insert_str(first_start, &toml::to_string(self).ok()?);
        Settings::parse(&text).is_ok().then_some(text)
    }
}

fn is_publishers_setting(name: &str) -> bool {
    ["source", "keys", "names"].contains(&name)
}

impl Move {
    /// Describes the mistake, if following this move would leave a machine with useless settings.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.to.is_same_as(&self.from) {
            return Err("the new publishers are the old ones".to_owned());
        }
        source::check_absolute(&self.to.source)?;
        Settings::parse(&toml::to_string(&self.to).expect("plain data")).map(|_| ())
    }
}

impl PackagedPublishers {
    /// The move that the package announces to a machine with these publishers.
    pub(super) fn move_from(&self, trusted: &PublisherSet) -> Option<Move> {
        let is_replaced = self.replaces.iter().any(|replaced| replaced.is_same_as(trusted));
        if !is_replaced || self.present.is_same_as(trusted) {
            return None;
        }
        Some(Move { from: trusted.clone(), to: self.present.clone() })
    }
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
        let packaged: PackagedPublishers = toml::from_str(&packaged).unwrap();
        let moved = packaged.move_from(&toml::from_str(settings).unwrap())?;
        moved.to.put_into(settings)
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
