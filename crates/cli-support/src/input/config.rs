//! Configuration of a node: raw texts in, checked values out. Every error names its source.
//!
//! Relative paths count from the directory of the configuration file, so that a directory can be
//! moved as a whole.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hypernode_core::types::host_port;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{AddressForms, Coin};
use hypernode_node::disk::directory::folder_of;
use hypernode_node::disk::recovery_state::RecoveryState;
use hypernode_node::http::api::SOCKET_PATH_MAX;
use hypernode_node::settings::row::{Form, Given};
use hypernode_node::settings::value::HttpPortConfig;
use hypernode_node::settings::{SettingKey, Settings};

use super::{home, network_file};
use crate::error::CommandError;
use crate::exit::Exit;
use error::{ConfigError, Source};
use raw::Raw;

pub mod error;
pub mod raw;

/// The configuration file of an installed node.
pub const FILE: &str = "/etc/hypernode/hypernode.toml";
/// The name of the configuration file in a node's own directory.
pub const CONFIG_FILE_NAME: &str = "hypernode.toml";
/// The default port of the peer protocol.
pub const PORT: u16 = host_port::PORT;

/// The texts that `--config` and the environment give. Without `--config` the file of an installed
/// node counts, if there is one, and otherwise that in the present directory.
#[derive(Debug)]
pub struct Layers {
    pub raw: Raw,
    /// The main configuration file, if one was found.
    pub file: Option<PathBuf>,
    /// The directory against which relative paths are resolved.
    base_dir: PathBuf,
}

impl Layers {
    /// Reads the files and the environment, and fails on the first error in them.
    pub fn read(file: Option<&Path>) -> Result<Layers, CommandError> {
        let layers = Layers::read_leniently(file)?;
        let fault = layers.raw.faults().first().cloned().or_else(|| layers.path_faults().next());
        match fault {
            None => Ok(layers),
            Some(fault) => Err(fault.failure()),
        }
    }

    /// Like [`Layers::read`], but keeps errors in the files for [`Layers::faults`] instead of
    /// failing.
    pub fn read_leniently(file: Option<&Path>) -> Result<Layers, CommandError> {
        let file = main_file(file);
        let file = file.as_deref();
        let mut raw = match file {
            Some(file) => Raw::read(file)?,
            None => Raw::default(),
        };
        raw.read_environment(std::env::vars_os());
        Layers::of(raw, file)
    }

    /// Wraps settings that were already read. Relative paths are resolved from the directory of
    /// `file`, or else of the installed configuration.
    pub fn of(raw: Raw, file: Option<&Path>) -> Result<Layers, CommandError> {
        let path = std::path::absolute(file.unwrap_or(Path::new(FILE))).map_err(|error| {
            CommandError::new(Exit::Failed, "directory", "the working directory is gone")
                .with_cause(&error)
                .action("change to a directory that exists")
        })?;
        let base_dir = path.parent().unwrap_or(&path).to_owned();
        Ok(Layers { raw, file: file.map(Path::to_owned), base_dir })
    }

    /// The path of the key file.
    pub fn key(&self) -> PathBuf {
        self.path(SettingKey::Secret)
    }

    /// The path of the PoW ledger, unless it is unset or empty.
    pub fn ledger(&self) -> Option<PathBuf> {
        if self.text(SettingKey::Ledger)?.is_empty() {
            return None;
        }
        Some(self.path(SettingKey::Ledger))
    }

    /// The directory of the database.
    pub fn data_dir(&self) -> PathBuf {
        self.path(SettingKey::DataDir)
    }

    /// The directory of the sign state.
    pub fn sign_state_dir(&self) -> PathBuf {
        self.path(SettingKey::SignDir)
    }

    /// The path of the API's Unix socket. Fails if it is too long for the kernel.
    pub fn api_socket(&self) -> Result<PathBuf, CommandError> {
        let path = self.path(SettingKey::ApiSocket);
        if path.as_os_str().len() > SOCKET_PATH_MAX {
            let message =
                format!("{}: the kernel takes {SOCKET_PATH_MAX} bytes at most", path.display());
            return Err(CommandError::new(Exit::Configuration, "api_socket", message)
                .action("set api_socket to a shorter path"));
        }
        Ok(path)
    }

    /// Parses all values, and fails on the first invalid one.
    pub fn settings(&self) -> Result<Settings, CommandError> {
        let settings = self.parse(&Vec::from_iter(SettingKey::all()))?;
        let network = Rc::new(self.network()?);
        Ok(Settings { network, api_socket: self.api_socket()?, ..settings })
    }

    /// The settings with this network, for a node whose own files may be damaged. An invalid value
    /// has its default.
    pub fn valid_settings(&self, network: Network) -> Result<Settings, CommandError> {
        let valid = Vec::from_iter(SettingKey::all().filter(|key| self.parse(&[*key]).is_ok()));
        Ok(Settings { network: Rc::new(network), ..self.parse(&valid)? })
    }

    /// Parses one value, for a command that must work although others are invalid.
    pub fn value<T>(&self, key: SettingKey, pick: fn(Settings) -> T) -> Result<T, CommandError> {
        self.parse(&[key]).map(pick)
    }

    /// The TCP port of the API, if there is to be one.
    pub fn http(&self) -> Result<Option<HttpPortConfig>, CommandError> {
        use SettingKey::{Http, HttpNames, LocalPage, RequireToken};
        Ok(self.parse(&[Http, HttpNames, LocalPage, RequireToken])?.http_port())
    }

    /// Parses these keys, and leaves the others and the network at their defaults.
    fn parse(&self, keys: &[SettingKey]) -> Result<Settings, CommandError> {
        let mut settings = Settings::defaults(Rc::new(Network::main()));
        for &key in keys {
            let Some(setting) = self.raw.get(key) else { continue };
            let is_address = matches!(key, SettingKey::Owner | SettingKey::Reward);
            let network = if is_address { self.network().ok() } else { None };
            let coin = network.as_ref().and_then(|network| Coin::of(network).cloned());
            let forms = network.map_or(AddressForms::All, |network| network.address_forms());
            let given = Given { text: setting.text.trim(), path: self.path(key), forms, coin };
            settings.set(key, &given).map_err(|why| {
                let message = format!("{}: {}: {why}", setting.source, key.name());
                CommandError::new(Exit::Configuration, "configuration", message)
                    .action("correct it; `hypernode config example` shows every key")
            })?;
        }
        // `http = "off"` turns the local page off, too.
        if self.raw.get(SettingKey::Http).is_some() {
            settings.local_page = None;
        }
        Ok(settings)
    }

    /// All errors in the configuration.
    pub fn faults(&self) -> Vec<ConfigError> {
        let values = SettingKey::all().filter_map(|key| {
            let source = self.raw.get(key)?.source.clone();
            let failure = match key {
                SettingKey::Network => self.network().err(),
                SettingKey::ApiSocket => self.api_socket().err(),
                _ => self.parse(&[key]).err(),
            };
            Some(ConfigError::invalid_value(source, key, &failure?))
        });
        self.raw.faults().iter().cloned().chain(self.path_faults()).chain(values).collect()
    }

    /// The text in effect for a key, and its source. A default has no source.
    pub fn text_and_source(&self, key: SettingKey) -> (Option<String>, Option<&Source>) {
        let text = self.text(key).map(str::to_owned);
        let text = match key {
            SettingKey::Network => self.network_file().as_deref().map(path_text).or(text),
            SettingKey::Ledger => self.ledger().as_deref().map(path_text),
            _ if key.row().form == Form::Path => Some(path_text(&self.path(key))),
            _ => text,
        };
        (text, self.raw.get(key).map(|setting| &setting.source))
    }

    /// The network, by its name or its file.
    pub fn network(&self) -> Result<Network, CommandError> {
        match (self.network_file(), self.text(SettingKey::Network)) {
            (Some(file), _) => network_file::load_file(&file),
            (None, Some(name)) => network_file::load(name),
            (None, None) => Err(self.no_network_failure()),
        }
    }

    fn no_network_failure(&self) -> CommandError {
        let (message, action) = match &self.file {
            Some(file) => (
                format!("{} names no network", file.display()),
                "set `network` there to the path of the network file",
            ),
            None => (
                "there is no node here, and so no network".to_owned(),
                "name your node with --config, or make one with `hypernode join` or `hypernode network new`. \
                 `hypernode devnet` runs a network to try",
            ),
        };
        CommandError::new(Exit::Configuration, "no_network", message).action(action)
    }

    /// The network with the newest trust list that the node has saved. Fails if we may not read that.
    pub(crate) fn network_in_force(&self) -> Result<Network, CommandError> {
        let file = self.network()?;
        let dir = self.data_dir();
        if file.restart_keys().is_empty() {
            return Ok(file);
        }
        let recovery_state = RecoveryState::read(&dir, &file).map_err(|error| {
            let message = format!("the trust lists in {} cannot be read", dir.display());
            super::file::io_failure("file", message, &error)
        })?;
        Ok(recovery_state.network_in_force(file))
    }

    /// The file of the network; `None` if it is built in, or if none is named.
    pub fn network_file(&self) -> Option<PathBuf> {
        match self.text(SettingKey::Network)? {
            "main" | "test" => None,
            _ => Some(self.path(SettingKey::Network)),
        }
    }

    /// The configured text of a key, or its default.
    fn text(&self, key: SettingKey) -> Option<&str> {
        self.raw.get(key).map(|setting| setting.text.as_str()).or(key.row().default)
    }

    fn path(&self, key: SettingKey) -> PathBuf {
        let text = self.text(key).unwrap_or_default();
        home::expand_path(text, &self.base_dir).unwrap_or_else(|_| self.base_dir.join(text))
    }

    /// Errors for paths whose `~` cannot be expanded.
    fn path_faults(&self) -> impl Iterator<Item = ConfigError> {
        SettingKey::all().filter(|key| key.row().form == Form::Path).filter_map(|key| {
            let setting = self.raw.get(key)?;
            let why = home::expand_path(&setting.text, &self.base_dir).err()?;
            let failure = CommandError::new(Exit::Configuration, "configuration", why);
            Some(ConfigError::invalid_value(setting.source.clone(), key, &failure))
        })
    }
}

fn path_text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

/// The main configuration file that counts with this value of `--config`.
pub fn main_file(named: Option<&Path>) -> Option<PathBuf> {
    choose_file(named, Path::new(FILE), Path::new(CONFIG_FILE_NAME))
}

/// Picks the file given with `--config`, else the installed one, else the one in the working
/// directory.
fn choose_file(named: Option<&Path>, installed: &Path, here: &Path) -> Option<PathBuf> {
    match named {
        // Whoever has made a node with --dir may name that directory.
        Some(dir) if dir.is_dir() => Some(dir.join(CONFIG_FILE_NAME)),
        Some(file) => Some(file.to_owned()),
        // If we lack permission to check, assume that the file exists. Reading it then reports the
        // error.
        None if installed.try_exists().unwrap_or(true) => Some(installed.to_owned()),
        None if is_trusted(here, rustix::process::geteuid().as_raw()) => Some(here.to_owned()),
        None => None,
    }
}

/// Whether a configuration in the working directory is safe to use unasked. It says where commands
/// write, so one that another user has left in a place like `/tmp` is ignored.
fn is_trusted(file: &Path, user: u32) -> bool {
    file.is_file() && is_trusted_entry(file, user)
}

/// Whether a file or folder belongs to `user`, or lies where not everybody can write.
pub fn is_trusted_entry(path: &Path, user: u32) -> bool {
    let is_open_to_all =
        fs::metadata(folder_of(path)).is_ok_and(|folder| folder.mode() & 0o002 != 0);
    !is_open_to_all || fs::symlink_metadata(path).is_ok_and(|entry| entry.uid() == user)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;
    use std::os::unix::fs::PermissionsExt;

    use hypernode_core::types::endpoint::Endpoint;
    use hypernode_node::settings::memory::MemoryClass;

    use super::*;

    #[test]
    fn local_page_is_on_loopback_and_counts_only_without_http() {
        let port = |text| layers_of(text).http().unwrap().map(|it| (it.at.port, it.is_optional));
        assert_eq!(port(""), None);
        assert_eq!(port("local_page = 16969"), Some((16969, true)));
        assert_eq!(port("local_page = 16969\nhttp = 'home:80'"), Some((80, false)));
        assert_eq!(port("local_page = 16969\nhttp = 'off'"), None);
        assert_eq!(layers_of("local_page = 'home:80'").faults().len(), 1);
    }

    #[test]
    fn built_in_configuration_lacks_only_a_network() {
        assert!(layers_of("").settings().unwrap_err().has_code("no_network"));
        let layers = layers_of("network = 'test'");
        let config = layers.settings().expect("it is right");
        assert_eq!(config.listen, Endpoint { ip: Ipv6Addr::UNSPECIFIED.into(), port: PORT });
        assert_eq!(config.memory, MemoryClass::of_machine());
        assert_eq!(config.bounds(), config.memory.bounds());
        assert_eq!(layers.faults(), Vec::new());
    }

    fn layers_of(text: &str) -> Layers {
        let mut raw = Raw::default();
        raw.read_text(Path::new(CONFIG_FILE_NAME), text);
        Layers { raw, file: None, base_dir: "/".into() }
    }

    #[test]
    fn probing_for_others_is_on_by_default_and_a_change_needs_a_restart() {
        let [on, off] = ["", "probe_for_others = false"]
            .map(|it| layers_of(&format!("network = 'test'\n{it}")).settings().unwrap());
        assert!(on.probes_for_others && !off.probes_for_others);
        assert_eq!(on.changes_needing_restart(&off), ["probe_for_others"]);
        let faults = layers_of("probe_for_others = 'maybe'").faults();
        assert_eq!(faults[0].message(), "probe_for_others: \"maybe\": write on or off");
    }

    #[test]
    fn file_that_is_here_counts_only_if_none_is_named_or_installed() {
        let dir = tempfile::tempdir().unwrap();
        let [named, installed, here] =
            ["named", "installed", CONFIG_FILE_NAME].map(|it| dir.path().join(it));
        assert_eq!(choose_file(None, &installed, &here), None);
        fs::write(&here, "").unwrap();
        assert_eq!(choose_file(None, &installed, &here), Some(here.clone()));
        fs::write(&installed, "").unwrap();
        assert_eq!(choose_file(None, &installed, &here), Some(installed.clone()));
        assert_eq!(choose_file(Some(&named), &installed, &here), Some(named));
    }

    #[test]
    fn file_of_another_user_does_not_count_where_anybody_can_write() {
        let dir = tempfile::tempdir().unwrap();
        let here = dir.path().join(CONFIG_FILE_NAME);
        fs::write(&here, "").unwrap();
        let owner = fs::metadata(&here).unwrap().uid();
        assert!(is_trusted(&here, owner + 1));
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o1777)).unwrap();
        assert!(is_trusted(&here, owner) && !is_trusted(&here, owner + 1));
    }
}
