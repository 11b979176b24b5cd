//! The released views of the configuration.

use std::path::PathBuf;
use std::rc::Rc;

use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::network::Network;
use log::LevelFilter;
use raw::{Key, Raw, Setting, Source};

use crate::base::failure::Failure;
use crate::settings::Settings;
use crate::settings::memory::{Bounds, MemoryClass};
use crate::shell::net::discovery::DiscoveryOptions;

pub use crate::base::input::config::{FILE, Layers, PORT};
pub use crate::settings::{API_SOCKET, DATA_DIR, KEY_FILE, SIGN_DIR};

/// The configuration as it is written.
pub mod raw {
    pub use crate::base::input::config::fault::Source;
    pub use crate::base::input::config::raw::{ENVIRONMENT, Raw, Setting};
    use crate::settings::SettingKey;

    macro_rules! released_keys {
        ($($key:ident)*) => {
            /// A key of the configuration.
            #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
            pub enum Key {
                $($key),*
            }

            impl Key {
                /// All keys, in the order of the documentation.
                pub const ALL: [Key; 21] = [$(Key::$key),*];

                /// The key's name in files.
                pub fn name(self) -> &'static str {
                    self.in_table().name()
                }

                pub(super) fn in_table(self) -> SettingKey {
                    match self {
                        $(Key::$key => SettingKey::$key),*
                    }
                }
            }
        };
    }

    released_keys! {
        Network Secret Listen Peers Public PortMapping LocalDiscovery Contact Line DataDir SignDir
        ApiSocket Ledger Memory MapSize Log LivesWith Http HttpNames Keep Etcd
    }
}

/// The validated configuration of a node. `config/hypernode.toml` explains the settings.
#[derive(Debug, Clone)]
pub struct Config {
    pub network: Network,
    pub key: PathBuf,
    pub listen: Endpoint,
    pub peers: Vec<HostPort>,
    pub public: Option<HostPort>,
    pub discovery: DiscoveryOptions,
    pub contact: Option<Contact>,
    pub is_metered: bool,
    pub data_dir: PathBuf,
    pub sign_dir: PathBuf,
    pub api_socket: PathBuf,
    pub ledger: Option<PathBuf>,
    pub bounds: Bounds,
    pub memory: MemoryClass,
    pub log: LevelFilter,
    pub lives_with: Option<u32>,
}

impl Config {
    /// The keys whose values differ and take effect only after a restart, not on SIGHUP.
    pub fn changed(&self, other: &Config) -> Vec<&'static str> {
        let pairs = [
            (Key::Secret, self.key == other.key),
            (Key::Listen, self.listen == other.listen),
            (Key::Peers, self.peers == other.peers),
            (Key::Public, self.public == other.public),
            (Key::PortMapping, self.discovery.port_mapping == other.discovery.port_mapping),
            (
                Key::LocalDiscovery,
                self.discovery.local_discovery == other.discovery.local_discovery,
            ),
            (Key::Contact, self.contact == other.contact),
            (Key::Line, self.is_metered == other.is_metered),
            (Key::DataDir, self.data_dir == other.data_dir),
            (Key::SignDir, self.sign_dir == other.sign_dir),
            (Key::ApiSocket, self.api_socket == other.api_socket),
            (Key::Ledger, self.ledger == other.ledger),
            (Key::Memory, self.memory == other.memory),
            (Key::MapSize, self.bounds.map_bytes == other.bounds.map_bytes),
        ];
        pairs.into_iter().filter(|(_, is_same)| !is_same).map(|(key, _)| key.name()).collect()
    }
}

impl Layers {
    /// Parses all values, and fails on the first invalid one.
    pub fn validate(&self) -> Result<Config, Failure> {
        let settings = self.settings()?;
        let Settings { port_mapping, local_discovery, .. } = settings;
        Ok(Config {
            bounds: settings.bounds(),
            network: Rc::unwrap_or_clone(settings.network),
            discovery: DiscoveryOptions { port_mapping, local_discovery },
            log: settings.log.general,
            key: settings.key,
            memory: settings.memory,
            listen: settings.listen,
            peers: settings.peers,
            public: settings.public,
            contact: settings.contact,
            is_metered: settings.is_metered,
            data_dir: settings.data_dir,
            sign_dir: settings.sign_dir,
            api_socket: settings.api_socket,
            ledger: settings.ledger,
            lives_with: settings.lives_with,
        })
    }

    /// The value in effect for a key, and its source. A default has no source.
    pub fn effective(&self, key: Key) -> (Option<String>, Option<&Source>) {
        self.text_and_source(key.in_table())
    }
}

impl Raw {
    /// What is set for a key.
    pub fn setting(&self, key: Key) -> Option<&Setting> {
        self.get(key.in_table())
    }

    /// Applies a command-line flag, if it was given.
    pub fn flag(&mut self, name: &'static str, key: Key, value: Option<String>) {
        self.set_by_flag(name, key.in_table(), value);
    }
}
