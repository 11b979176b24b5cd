//! What the table says about a setting besides its type, and the macro that the table is written in.

use std::path::PathBuf;

use hypernode_core::types::pow::{AddressForms, Coin};

use super::Settings;

/// A value as the owner has given it.
pub struct Given<'a> {
    pub text: &'a str,
    /// The text as a path, resolved from the directory of the configuration file.
    pub path: PathBuf,
    /// The PoW addresses that the network accepts.
    pub forms: AddressForms,
    /// The coin that the network names.
    pub coin: Option<Coin>,
}

/// One row of the table of settings.
pub struct Row {
    /// The key in files. Its environment variable is `HYPERNODE_` and this name in capitals.
    pub name: &'static str,
    pub form: Form,
    pub default: Option<&'static str>,
    /// What other programs call the setting, so that an error can suggest our name.
    pub aliases: &'static [&'static str],
    /// Whether a change in the configuration counts only from the next start, and not on SIGHUP.
    pub needs_restart: bool,
    pub page: Option<OnPage>,
}

/// How a value may be written besides as a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Text,
    Path,
    /// As `true` or `false`.
    Switch,
    /// As an array of texts.
    List,
}

/// How `/v1/settings` offers a setting.
pub struct OnPage {
    /// For the reference of the API.
    pub description: &'static str,
    /// Writes the value as it would be typed: no text for none, and several for a list.
    pub write: fn(&Settings) -> Vec<String>,
}

impl Given<'_> {
    pub(crate) fn text(text: &str) -> Given<'_> {
        Given { text: text.trim(), path: text.into(), forms: AddressForms::All, coin: None }
    }
}

pub(super) fn key(name: &'static str, form: Form) -> Row {
    Row { name, form, default: None, aliases: &[], needs_restart: true, page: None }
}

impl Row {
    pub(super) fn default(self, text: &'static str) -> Row {
        Row { default: Some(text), ..self }
    }

    pub(super) fn aliases(self, aliases: &'static [&'static str]) -> Row {
        Row { aliases, ..self }
    }

    pub(super) fn reloads(self) -> Row {
        Row { needs_restart: false, ..self }
    }

    /// Lets the page change the setting while the configuration leaves it at its default.
    pub(super) fn on_page(
        self,
        description: &'static str,
        write: fn(&Settings) -> Vec<String>,
    ) -> Row {
        Row { page: Some(OnPage { description, write }), ..self }
    }
}

/// Makes `SettingKey` and `Settings` of lines like `Key => field: Type = parser, row;`.
macro_rules! settings {
    ($($(#[$doc:meta])* $key:ident => $field:ident: $type:ty = $parse:expr, $row:expr;)*) => {
        /// Names one setting.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum SettingKey {
            $($key),*
        }

        impl SettingKey {
            /// All settings, in the order of the table.
            pub fn all() -> impl Iterator<Item = SettingKey> {
                [$(SettingKey::$key),*].into_iter()
            }

            pub fn row(self) -> Row {
                match self {
                    $(SettingKey::$key => $row),*
                }
            }

            fn default_value(self) -> Given<'static> {
                Given::text(self.row().default.unwrap_or_default())
            }
        }

        /// The checked value of each setting.
        #[derive(Debug, Clone)]
        pub struct Settings {
            /// The network that `network_source` names.
            pub network: Rc<Network>,
            $($(#[$doc])* pub $field: $type),*
        }

        impl Settings {
            pub fn defaults(network: Rc<Network>) -> Settings {
                Settings {
                    network,
                    $($field: $parse(&SettingKey::$key.default_value())
                        .expect("defaults are valid")),*
                }
            }

            /// Parses a value, and keeps it if it is valid.
            pub fn set(&mut self, key: SettingKey, given: &Given) -> Result<(), String> {
                match key {
                    $(SettingKey::$key => self.$field = $parse(given)?),*
                }
                Ok(())
            }

            pub(crate) fn differs(&self, other: &Settings, key: SettingKey) -> bool {
                match key {
                    $(SettingKey::$key => self.$field != other.$field),*
                }
            }
        }
    };
}

pub(super) use settings;
