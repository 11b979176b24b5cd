//! `--config`, `--api` and `--json`: what they mean, and which commands take them.
//!
//! argh cannot share options between commands. So `command_line` takes these three out before argh
//! sees the words, and they are added here to the help that argh writes. Only `config`,
//! `sign-state` and `update` declare their own, because their structs are public.
//!
//! May import: nothing else of the commands.

use std::path::{Path, PathBuf};

use argh::{CommandInfo, FlagInfo, FlagInfoKind, Optionality};
use hypernode_core::types::network::Network;

use crate::base::failure::Failure;
use crate::base::input::api::ApiClient;
use crate::base::input::config::Layers;
use crate::base::input::network_file;
use crate::base::text::output::print_stderr;
use crate::settings::SettingKey;

pub(crate) const ALL: &[Flag] = &[CONFIG, API, JSON];

const CONFIG: Flag = config("configuration of the node");
const API: Flag = api("socket of the node or http://HOST:PORT, instead");
const JSON: Flag = json("print one JSON object");
const RUN_CONFIG: Flag =
    config("configuration; otherwise the installed one, or hypernode.toml in this directory");
const NETWORK_CONFIG: Flag =
    config("configuration that names the network; without it that of the installed node");
const KEY_CONFIG: Flag =
    config("configuration that names the network, and the key file unless FILE is given");
const KV_API: Flag = api("socket of the node, or http://HOST:PORT of a node or gateway, instead");

type Flag = FlagInfo<'static>;

/// The values of the global options. Those that the command does not take are unset.
#[derive(Debug, Clone, Default)]
pub(crate) struct GlobalOptions {
    pub config: Option<PathBuf>,
    pub api: Option<PathBuf>,
    pub json: bool,
}

impl GlobalOptions {
    /// Reads options of [`ALL`], each with its value. Errors are worded like those of argh.
    pub(crate) fn parse(given: &[(&str, Option<&str>)]) -> Result<GlobalOptions, String> {
        let path = |option: &str| {
            let mut values = given.iter().filter(|it| it.0 == option).map(|it| it.1);
            match (values.next(), values.next()) {
                (_, Some(_)) => Err(format!("{option}: duplicate values provided")),
                (Some(None), _) => Err(format!("no value provided for option '{option}'")),
                (value, None) => Ok(value.flatten().map(PathBuf::from)),
            }
        };
        let json = given.contains(&(JSON.long, None));
        Ok(GlobalOptions { config: path(CONFIG.long)?, api: path(API.long)?, json })
    }

    pub(crate) fn config(&self) -> Option<&Path> {
        self.config.as_deref()
    }

    /// A client for the node that the options name, or else for the installed node.
    pub(crate) fn client(&self) -> Result<ApiClient, Failure> {
        ApiClient::from_options(self.api.as_deref(), self.config())
    }

    /// The network that `--network` has named, or else that of the node.
    pub(crate) fn network(&self, named: Option<&str>) -> Result<Network, Failure> {
        named.map_or_else(|| configured_network(&Layers::read(self.config())?), network_file::load)
    }

    /// Like [`Self::network`], for a command that prints the network's trusted keys and hosts. Those
    /// in a node's file may have been replaced since.
    pub(crate) fn network_in_force(&self, named: Option<&str>) -> Result<Network, Failure> {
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
    pub(crate) fn network_file(&self) -> Result<PathBuf, Failure> {
        Layers::read(self.config())?.network_file().ok_or_else(|| {
            Failure::usage("no network file is given")
                .action("name it, or name a node that has one with --config")
        })
    }
}

/// The network of a configuration, for a command that could be given `--network` instead.
pub(crate) fn configured_network(layers: &Layers) -> Result<Network, Failure> {
    match layers.raw.get(SettingKey::Network) {
        Some(_) => layers.network(),
        None => Err(no_network_failure()),
    }
}

pub(crate) fn no_network_failure() -> Failure {
    Failure::usage("no network is named")
        .action("name its file with --network FILE, or a node of it with --config")
}

/// The global options that a command takes. They also hold for the commands below it.
pub(crate) fn taken_by(command: &[&str]) -> &'static [Flag] {
    match command {
        // These commands ask a running node.
        ["address" | "block" | "blocks" | "headers" | "heights" | "mempool" | "seal" | "tx"]
        | ["duties" | "invite" | "monitor" | "outages" | "payouts" | "peers" | "rewards"]
        | ["reconnect" | "stamp" | "write"]
        | ["network", "checkpoint" | "restart" | "trust"]
        | ["registry", "register"] => ALL,
        ["follow"] => &[CONFIG, API],
        ["members" | "status"] => {
            const { &[CONFIG, API, json("print one JSON object (each second with --watch)")] }
        }
        ["read"] => const { &[CONFIG, API, json("print one JSON object for each record")] },
        ["round"] => const { &[CONFIG, API, json("print one JSON object, with the tests drawn")] },
        ["watch"] => const { &[CONFIG, API, json("print one JSON object for each message")] },
        ["halt", "show"] => {
            const { &[CONFIG, API, json("print one JSON object, with all the evidence")] }
        }
        ["kv", "get" | "list" | "put" | "delete"] => &[CONFIG, KV_API, JSON],
        ["kv", "watch"] => {
            const { &[CONFIG, KV_API, json("print one JSON object for each change")] }
        }
        ["page"] | ["token", _] => {
            const { &[CONFIG, api("unix socket of the node, instead"), JSON] }
        }

        // These work on the files of a node.
        ["archive", "check"] => const { &[config("configuration of a node of its network"), JSON] },
        ["db", "export"] => const { &[CONFIG, json("print one JSON object; needs a file")] },
        ["halt", "clear"] => const { &[CONFIG, json("print one JSON object: what was cleared")] },
        ["check"] | ["registry", "explain" | "list"] | ["archive" | "db", _] | ["key", "cold"] => {
            &[CONFIG, JSON]
        }
        ["repair"] => &[CONFIG, JSON],
        ["key", "export"] => &[KEY_CONFIG],
        ["key", _] => &[KEY_CONFIG, JSON],
        ["kv", "serve"] => &[CONFIG],
        ["clock" | "ping" | "verify"] | ["network", "check" | "line" | "show"] => {
            &[NETWORK_CONFIG, JSON]
        }
        ["run"] => &[RUN_CONFIG],

        // These need no node.
        ["devnet"] => {
            const { &[json("print the summary as one JSON object; the blocks go to standard error")] }
        }
        ["registry", "colors"] => {
            const { &[CONFIG, json("print them under the key `colors` of a JSON object with a schema")] }
        }
        ["registry", "feed"] => const { &[CONFIG, json("print one JSON object a line")] },
        ["init" | "join" | "replay" | "sim" | "version"] | ["network" | "pow-ledger", _] => &[JSON],
        _ => &[],
    }
}

/// Adds a command's global options to the help that argh has written for it.
pub(crate) fn add_to_help(command: &[&str], help: &str) -> String {
    let start = format!("Usage: hypernode {}", command.join(" "));
    let (mut usage, mut rows) = (start.clone(), String::new());
    for FlagInfo { long, kind, description, .. } in taken_by(command) {
        usage += &match kind {
            FlagInfoKind::Switch => format!(" [{long}]"),
            FlagInfoKind::Option { arg_name } => format!(" [{long} <{arg_name}>]"),
        };
        // argh lays out options and subcommands in the same way.
        let row = CommandInfo { name: long, description, ..CommandInfo::default() };
        rows += &argh::print_subcommands([row].iter());
    }
    help.replacen(&start, &usage, 1).replacen("\n  --help", &format!("{rows}\n  --help"), 1)
}

const fn config(description: &'static str) -> Flag {
    flag("--config", FlagInfoKind::Option { arg_name: "config" }, description)
}

const fn api(description: &'static str) -> Flag {
    flag("--api", FlagInfoKind::Option { arg_name: "api" }, description)
}

const fn json(description: &'static str) -> Flag {
    flag("--json", FlagInfoKind::Switch, description)
}

const fn flag(long: &'static str, kind: FlagInfoKind<'static>, description: &'static str) -> Flag {
    Flag { kind, optionality: Optionality::Optional, long, short: None, description, hidden: false }
}
