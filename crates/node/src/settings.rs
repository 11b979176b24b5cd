//! The settings of a node: their table, the parsers of their values, and what follows from them.
//! Read `settings/table.rs` first. The configuration files are read in `cli-support/input/config.rs`.
//!
//! May import: nothing else of the node.

use std::rc::Rc;

use hypernode_core::types::contact::Contact;
use hypernode_core::types::host_port::HostPort;
use serde_json::{Value, json};

use mailbox::MailboxChoice;
use memory::Bounds;
use row::Form;
use value::HttpPortConfig;

pub(crate) mod board_name;
pub mod change;
pub mod contact;
pub mod followed;
pub(crate) mod log_levels;
pub mod mailbox;
pub mod memory;
pub mod pow_address;
pub mod providers;
pub mod row;
pub mod saved;
mod table;
pub mod value;

pub use table::{SettingKey, Settings};

/// The Unix socket of an installed node.
pub const API_SOCKET: &str = "/run/hypernode/api.sock";
/// The key of an installed node.
pub const KEY_FILE: &str = "/etc/hypernode/key.pem";
/// The database of an installed node.
pub const DATA_DIR: &str = "/var/lib/hypernode";
/// The sign state of an installed node.
pub const SIGN_DIR: &str = "/var/lib/hypernode-sign";

/// The settings of `/v1/settings`: each one's key, its description, and whether it is a list.
pub fn page_settings() -> impl Iterator<Item = (&'static str, &'static str, bool)> {
    let rows = SettingKey::all().map(SettingKey::row);
    rows.filter_map(|row| Some((row.name, row.page?.description, row.form == Form::List)))
}

impl SettingKey {
    /// The key's name in files.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    pub fn from_name(name: &str) -> Option<SettingKey> {
        SettingKey::all().find(|key| key.name() == name)
    }

    /// The settings that `/v1/settings` shows and changes.
    pub fn on_page() -> impl Iterator<Item = SettingKey> {
        SettingKey::all().filter(|key| key.row().page.is_some())
    }

    /// The text for this setting's parser. `None` if the JSON is of the wrong type.
    pub(crate) fn text_of(self, value: &Value) -> Option<String> {
        if self.row().form != Form::List {
            return value.as_str().map(str::to_owned);
        }
        let words: Option<Vec<&str>> = value.as_array()?.iter().map(Value::as_str).collect();
        Some(words?.join(","))
    }
}

impl Settings {
    /// Whether a setting has another value than its default.
    pub(crate) fn is_set(&self, key: SettingKey) -> bool {
        self.differs(&Settings::defaults(Rc::clone(&self.network)), key)
    }

    /// The keys whose values differ and take effect only after a restart.
    pub fn changes_needing_restart(&self, other: &Settings) -> Vec<&'static str> {
        let changed = SettingKey::all().filter(|key| self.differs(other, *key));
        changed.filter(|key| key.row().needs_restart).map(SettingKey::name).collect()
    }

    /// One of the page's settings as JSON: a list of texts, or else a text or null.
    pub(crate) fn page_value(&self, key: SettingKey) -> Value {
        let texts = key.row().page.map_or(Vec::new(), |page| (page.write)(self));
        if key.row().form == Form::List { json!(texts) } else { json!(texts.first()) }
    }

    pub fn bounds(&self) -> Bounds {
        let usual = self.memory.bounds();
        Bounds { map_bytes: self.map_bytes.unwrap_or(usual.map_bytes), ..usual }
    }

    /// The TCP port of the API, if there is to be one.
    pub fn http_port(&self) -> Option<HttpPortConfig> {
        let port = self.http.as_ref().or(self.local_page.as_ref())?;
        Some(HttpPortConfig {
            names: self.http_names.clone(),
            requires_token: self.requires_token,
            ..*port
        })
    }

    pub(crate) fn contacts(&self) -> [Option<Contact>; 2] {
        [self.contact.clone(), self.second_contact.clone()]
    }

    /// The contact for the core, and the other one. The core knows only one contact, and looks for
    /// watchers only if that is public. More boards can send to the web than by mail.
    pub(crate) fn contacts_by_reach(&self) -> [Option<Contact>; 2] {
        let [first, second] = self.contacts();
        let second = second.filter(|second| Some(second) != first.as_ref());
        if second.as_ref().map(rank_by_reach) > first.as_ref().map(rank_by_reach) {
            [second, first]
        } else {
            [first, second]
        }
    }

    /// `public`, if that is a DNS name.
    pub(crate) fn public_name(&self) -> Option<&HostPort> {
        self.public.as_ref().filter(|host| host.name().is_some())
    }

    pub(crate) fn mailbox_server(&self) -> Option<String> {
        match &self.mailbox {
            Some(MailboxChoice::Server(url)) => Some(url.clone()),
            Some(MailboxChoice::Off) | None => None,
        }
    }

    pub(crate) fn has_registration(&self) -> bool {
        self.owner.is_some() || self.reward.is_some()
    }
}

/// The more boards can write to a contact, the higher it ranks.
fn rank_by_reach(contact: &Contact) -> (bool, bool) {
    (contact.is_public(), contact.web_host().is_some())
}
