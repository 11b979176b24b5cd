//! Which commands take `--config`, `--api` and `--json`, and what their help says about them.
//!
//! May import: nothing else of the commands.

use argh::{CommandInfo, FlagInfo, FlagInfoKind};
use hypernode_cli_support::global_options::{ALL, API, CONFIG, Flag, JSON, api, config, json};

use crate::side_products::SIDE_PRODUCTS;

const RUN_CONFIG: Flag =
    config("configuration; otherwise the installed one, or hypernode.toml in this directory");
const NETWORK_CONFIG: Flag =
    config("configuration that names the network; without it that of the installed node");
const KEY_CONFIG: Flag =
    config("configuration that names the network, and the key file unless FILE is given");

/// The global options that a command takes. They also hold for the commands below it.
pub(crate) fn taken_by(command: &[&str]) -> &'static [Flag] {
    match command {
        // These commands ask a running node.
        ["address" | "block" | "blocks" | "headers" | "heights" | "mempool" | "seal" | "tx"]
        | ["duties" | "invite" | "outages" | "payouts" | "peers" | "rewards"]
        | ["maintainer" | "notice" | "reconnect" | "stamp" | "write"]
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
        ["init" | "join" | "replay" | "version"] | ["network" | "pow-ledger", _] => &[JSON],
        _ => SIDE_PRODUCTS.syntax(command).global_options,
    }
}

/// Adds a command's global options to the help that argh has written for it.
pub(crate) fn add_to_help(command: &[&str], help: &str) -> String {
    let start = format!("Usage: hypernode {}", command.join(" "));
    let mut usage = start.clone();
    let mut rows = String::new();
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
