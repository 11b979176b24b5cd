//! Whose releases this machine installs, for the page to show. Only root can write these files, and
//! the updater validates them for itself.

use std::fs::File;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::file_io::read_up_to;
use super::stored_text;

/// The updater's settings.
pub const TRUSTED_FILE: &str = "/etc/hypernode-update.toml";
/// The package's copy of `config/publishers.toml`.
pub const PACKAGED_FILE: &str = "/usr/share/hypernode/publishers.toml";
pub const FILE_BYTES_MAX: u64 = 64 * 1024;

/// Who publishes updates for this machine.
#[derive(Debug, Serialize)]
pub struct Publishers {
    pub state: PublishersState,
    pub signers: Vec<Publisher>,
    /// The web address or the directory of their releases.
    #[serde(skip)]
    source: String,
}

/// What the page needs of a file with publishers.
#[derive(Default, Deserialize)]
struct Listed {
    #[serde(default)]
    source: String,
    keys: Vec<String>,
    #[serde(default)]
    names: Vec<String>,
}

/// Whether this machine gets updates, or why not.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PublishersState {
    /// The updater has settings.
    Trusted,
    /// The package names publishers, and root has not yet run `update enable`.
    Offered,
    /// The package names nobody.
    Unnamed,
    /// The program was not installed from a package, so the updater cannot replace it.
    NoPackage,
}

/// Somebody who signs releases.
#[derive(Debug, Serialize)]
pub struct Publisher {
    pub name: Option<String>,
    /// The public key of minisign.
    pub key: String,
}

impl Publishers {
    pub fn of_this_machine() -> Publishers {
        Publishers::read(Path::new(TRUSTED_FILE), Path::new(PACKAGED_FILE))
    }

    fn read(trusted: &Path, packaged: &Path) -> Publishers {
        let is_trusted = trusted.exists();
        let Listed { source, keys, names } =
            read_listed(if is_trusted { trusted } else { packaged }).unwrap_or_default();
        let mut names = names.into_iter();
        let signers: Vec<Publisher> =
            keys.into_iter().map(|key| Publisher { name: names.next(), key }).collect();

        let state = if is_trusted {
            PublishersState::Trusted
        } else if !signers.is_empty() {
            PublishersState::Offered
        } else if packaged.exists() {
            PublishersState::Unnamed
        } else {
            PublishersState::NoPackage
        };
        Publishers { state, signers, source }
    }

    /// The address of the releases, if a browser can open it and it holds no login.
    pub(crate) fn web_address(&self) -> Option<&str> {
        let url = self.source.trim().trim_end_matches('/');
        let is_web = ["https://", "http://"].iter().any(|scheme| url.starts_with(scheme));
        (is_web && !url.contains(['@', '?'])).then_some(url)
    }
}

/// Whether somebody has pasted a secret key of minisign, which must not be shown.
pub fn is_secret_key(key: &str) -> bool {
    const SECRET_KEY_CHARS: usize = 212;
    key.len() >= SECRET_KEY_CHARS
}

/// `None` if the file cannot be read. The updater reports why.
fn read_listed(path: &Path) -> Option<Listed> {
    let bytes = read_up_to(File::open(path).ok()?, FILE_BYTES_MAX).ok()?;
    let listed: Listed = toml::from_str(&stored_text::decode(&bytes)?).ok()?;
    if listed.keys.iter().any(|key| is_secret_key(key)) {
        return None;
    }
    Some(listed)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_web_address_without_a_login_is_shown() {
        let dir = tempfile::tempdir().unwrap();
        let packaged = dir.path().join("packaged");
        for (source, shown) in [
            ("https://example.org/1/", Some("https://example.org/1")),
            ("https://anna:secret@example.org/1", None),
            ("/media/stick", None),
            ("javascript:alert(1)", None),
        ] {
            std::fs::write(&packaged, format!("source = '{source}'\nkeys = ['a']")).unwrap();
            assert_eq!(Publishers::read(&dir.path().join("none"), &packaged).web_address(), shown);
        }
    }

    #[test]
    fn roots_settings_come_before_those_of_the_package() {
        let dir = tempfile::tempdir().unwrap();
        let (trusted, packaged) = (dir.path().join("trusted"), dir.path().join("packaged"));
        let after_writing = |path: &Path, text: &str| {
            std::fs::write(path, text).unwrap();
            json!(Publishers::read(&trusted, &packaged))
        };
        assert_eq!(Publishers::read(&trusted, &packaged).state, PublishersState::NoPackage);
        assert_eq!(after_writing(&packaged, "#keys = ['a']")["state"], "unnamed");
        assert_eq!(
            after_writing(&packaged, "keys = ['a']\nnames = ['Anna']"),
            json!({"state": "offered", "signers": [{"name": "Anna", "key": "a"}]})
        );
        assert_eq!(
            after_writing(&trusted, "keys = ['b']"),
            json!({"state": "trusted", "signers": [{"name": null, "key": "b"}]})
        );
        let secret = format!("keys = ['{}']", "R".repeat(212));
        assert_eq!(after_writing(&trusted, &secret)["signers"], json!([]));
        assert_eq!(after_writing(&trusted, "keys ="), json!({"state": "trusted", "signers": []}));
    }
}
