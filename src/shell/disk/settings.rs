//! What the owner has chosen through the API. The node cannot write its configuration, so it keeps
//! these in its data directory.

use std::io;
use std::path::{Path, PathBuf};

use hypernode_core::contract::event::step::IntendedRegistration;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use serde::{Deserialize, Serialize};

use super::json_file;

/// The file's name in the data directory.
pub(crate) const FILE: &str = "settings.json";

/// The file with a node's [`Settings`].
#[derive(Debug, Clone)]
pub(crate) struct SettingsFile {
    path: PathBuf,
}

/// The contents of `settings.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Settings {
    /// Where alerts go, unless the configuration names a contact.
    pub contact: Option<Contact>,
    /// Gets a copy of every alert, unless the configuration names a second contact.
    pub second_contact: Option<Contact>,
    /// The IANA name of the owner's time zone. One that the system does not know counts as none.
    pub time_zone: Option<String>,
    /// What the node's registration on a PoW ledger should contain.
    pub registration: IntendedRegistration,
    /// The members about which the owner wants alerts, unless the configuration names some.
    pub follow: Vec<String>,
    /// The version that the updater may install without waiting.
    pub allowed_update: Option<String>,
    /// Whether the updater may install a version that was not allowed. `None` counts as yes.
    pub automatic_updates: Option<bool>,
    /// Whether the owner has voted to drop this node. The chain does not keep who wanted a drop.
    pub has_asked_to_leave: bool,
    /// The name that the page goes on showing, since a node loses its name when it has left.
    pub name_before_leaving: Option<Name>,
    /// `on`, `off` or the URL of the mailbox's server. `None` until the owner has been asked.
    pub mailbox: Option<String>,
    /// The members that the mailbox is for. A backup carries them to a board without a chain.
    pub mailbox_members: Vec<PublicKey>,
    /// The DNS name of this home with the node's port, unless the configuration has one.
    pub public_name: Option<String>,
}

impl Settings {
    /// The settings of a node that starts over: those that the owner has `chosen` for it, and ours
    /// where those are `None`.
    pub(crate) fn for_new_network(&self, mut chosen: Settings) -> Settings {
        // The form knows only on and off, and "on" must not replace a server of the owner's own.
        let was_on = self.mailbox.as_deref().is_some_and(|it| it != "off");
        chosen.mailbox.take_if(|it| was_on && it == "on");
        let (old, mut merged) = (serde_json::json!(self), serde_json::json!(chosen));
        for (key, value) in merged.as_object_mut().into_iter().flatten().filter(|it| it.1.is_null())
        {
            *value = old[key].clone();
        }
        let merged = serde_json::from_slice(merged.to_string().as_bytes()).unwrap_or(chosen);
        Settings { name_before_leaving: None, ..merged }
    }
}

impl SettingsFile {
    /// The settings file in a node's data directory.
    pub(crate) fn in_dir(data_dir: &Path) -> SettingsFile {
        SettingsFile { path: data_dir.join(FILE) }
    }

    pub(crate) fn read(&self) -> io::Result<Settings> {
        json_file::read(&self.path)
    }

    pub(crate) fn write(&self, settings: &Settings) -> io::Result<()> {
        json_file::write_even_if_full(&self.path, settings)
    }
}
