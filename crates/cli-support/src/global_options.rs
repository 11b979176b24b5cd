//! `--config`, `--api` and `--json`, which mean the same for all commands.
//!
//! argh cannot share options between commands. So the program takes these three out before argh
//! sees the words, and adds them to the help that argh writes. Only `config`,
//! `sign-state` and `update` declare their own, because their structs are public.

use std::path::{Path, PathBuf};

use argh::{FlagInfo, FlagInfoKind, Optionality};
use hypernode_core::types::network::Network;
use hypernode_node::settings::SettingKey;

use crate::error::CommandError;
use crate::input::api::ApiClient;
use crate::input::config::Layers;
use crate::input::network_file;
use crate::text::output::print_stderr;

/// The three options, with their usual descriptions.
pub const ALL: &[Flag] = &[CONFIG, API, JSON];

/// `--config`, with its usual description.
pub const CONFIG: Flag = config("configuration of the node");
/// `--api`, with its usual description.
pub const API: Flag = api("socket of the node or http://HOST:PORT, instead");
/// `--json`, with its usual description.
pub const JSON: Flag = json("print one JSON object");

/// An option as the help shows it.
pub type Flag = FlagInfo<'static>;

/// The values of the global options. Those that the command does not take are unset.
#[derive(Debug, Clone, Default)]
pub struct GlobalOptions {
    pub config: Option<PathBuf>,
    pub api: Option<PathBuf>,
    pub json: bool,
}

impl GlobalOptions {
    /// Reads options of [`ALL`], each with its value. Errors are worded like those of argh.
    pub fn parse(given: &[(&str, Option<&str>)]) -> Result<GlobalOptions, String> {
        Ok(GlobalOptions {
            config: find_path(given, CONFIG.long)?,
            api: find_path(given, API.long)?,
            json: given.contains(&(JSON.long, None)),
        })
    }

    pub fn config(&self) -> Option<&Path> {
        self.config.as_deref()
    }

    /// A client for the node that the options name, or else for the installed node.
    pub fn client(&self) -> Result<ApiClient, CommandError> {
        ApiClient::from_options(self.api.as_deref(), self.config())
    }

    /// The network that `--network` has named, or else that of the node.
    pub fn network(&self, named: Option<&str>) -> Result<Network, CommandError> {
        match named {
            Some(name) => network_file::load(name),
            None => configured_network(&Layers::read(self.config())?),
        }
    }

    /// Like [`Self::network`], for a command that prints the network's trusted keys and hosts. Those
    /// in a node's file may have been replaced since.
    pub fn network_in_force(&self, named: Option<&str>) -> Result<Network, CommandError> {
        let network = self.network(named)?;
        if named.is_some() || network.restart_keys().is_empty() {
            return Ok(network);
        }
        Ok(Layers::read(self.config())?.network_in_force().unwrap_or_else(|failure| {
            print_stderr(format_args!(
                "warning: its keys may be out of date: {}",
                failure.message_and_advice()
            ));
            network
        }))
    }

    /// The file of the node's network.
    pub fn network_file(&self) -> Result<PathBuf, CommandError> {
        Layers::read(self.config())?.network_file().ok_or_else(|| {
            CommandError::usage("no network file is given")
                .action("name it, or name a node that has one with --config")
        })
    }
}

/// The value of an option that takes a path, and may be given once.
fn find_path(given: &[(&str, Option<&str>)], option: &str) -> Result<Option<PathBuf>, String> {
    let mut values = given.iter().filter(|(name, _)| *name == option).map(|(_, value)| *value);
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(format!("{option}: duplicate values provided"));
    }
    match value {
        Some(path) => Ok(Some(PathBuf::from(path))),
        None => Err(format!("no value provided for option '{option}'")),
    }
}

/// The network of a configuration, for a command that could be given `--network` instead.
pub fn configured_network(layers: &Layers) -> Result<Network, CommandError> {
    match layers.raw.get(SettingKey::Network) {
        Some(_) => layers.network(),
        None => Err(no_network_failure()),
    }
}

pub fn no_network_failure() -> CommandError {
    CommandError::usage("no network is named")
        .action("name its file with --network FILE, or a node of it with --config")
}

/// `--config`, with another description.
pub const fn config(description: &'static str) -> Flag {
    flag("--config", FlagInfoKind::Option { arg_name: "config" }, description)
}

/// `--api`, with another description.
pub const fn api(description: &'static str) -> Flag {
    flag("--api", FlagInfoKind::Option { arg_name: "api" }, description)
}

/// `--json`, with another description.
pub const fn json(description: &'static str) -> Flag {
    flag("--json", FlagInfoKind::Switch, description)
}

const fn flag(long: &'static str, kind: FlagInfoKind<'static>, description: &'static str) -> Flag {
    Flag { kind, optionality: Optionality::Optional, long, short: None, description, hidden: false }
}
