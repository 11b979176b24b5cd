//! `registry explain|list|feed|register|colors`: what a PoW ledger says of masternodes
//! (`docs/protocol.md` §5).

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::{
    GlobalOptions, configured_network, no_network_failure,
};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::network_file;
use hypernode_cli_support::text::output::Output;
use hypernode_core::contract::ledger_news::LedgerError;
use hypernode_core::rules::registry::Registry as Read;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::network::{Network, Source};
use hypernode_node::settings::SettingKey;
use hypernode_services::devnet::directory::MARKER_FILE;
use hypernode_services::devnet::ledger::LEDGER_FILE;
use serde::Serialize;

use colors::Colors;
use explain::Explain;
use feed::Feed;
use list::List;
use register::Register;

mod colors;
mod explain;
mod feed;
mod list;
mod register;
pub(super) mod replay;
mod running_node;
mod wallet_steps;

/// Register a node, or show what a PoW ledger says: who is registered, and why not.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "registry")]
pub(crate) struct Registry {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    Explain(Explain),
    List(List),
    Feed(Feed),
    Register(Register),
    Colors(Colors),
}

/// A registered member, as it is printed.
#[derive(Debug, Serialize)]
struct RegisteredRow {
    address: Address,
    ip: String,
    port: u16,
    weight: u8,
    owner: String,
    reward: String,
}

impl Registry {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self.action {
            Action::Explain(explain) => explain.run(global, out),
            Action::List(list) => list.run(global, out),
            Action::Feed(feed) => feed.run(global, out),
            Action::Register(register) => register.run(global, out),
            Action::Colors(colors) => colors.run(global, out),
        }
    }
}

impl RegisteredRow {
    fn new(member: &Registered, registry: &Read) -> RegisteredRow {
        RegisteredRow {
            address: member.address,
            ip: member.ip.to_string(),
            port: member.port,
            weight: member.weight,
            owner: registry.text_of(&member.owner),
            reward: registry.text_of(&member.reward),
        }
    }
}

/// Whether a member has the IP of `--ip`. Without that option, every member is wanted.
fn has_wanted_ip(member: &Registered, wanted: Option<&str>) -> bool {
    wanted.is_none_or(|ip| member.ip.to_string() == ip)
}

/// The ledger to read, and the network whose rules count. Both are the node's by default.
fn ledger_and_network(
    global: &GlobalOptions,
    ledger: Option<&Path>,
    network: Option<&str>,
) -> Result<(PathBuf, Network), CommandError> {
    let named = network.map(network_file::load).transpose()?;
    if let Some(path) = ledger {
        let network = match named {
            Some(network) => network,
            None => default_network(global)?,
        };
        return Ok((path.to_owned(), network));
    }
    let layers = Layers::read(global.config())?;
    let path = layers.ledger().or_else(|| devnet_ledger(&layers)).ok_or_else(|| {
        CommandError::usage("no ledger is given").action(
            "name its file with --ledger FILE; `hypernode status` explains the registration of \
             a node without one",
        )
    })?;
    let network = match named {
        Some(network) => network,
        None => configured_network(&layers)?,
    };
    Ok((path, network))
}

/// The ledger of a devnet lies beside its network file, also if this node does not read it.
fn devnet_ledger(layers: &Layers) -> Option<PathBuf> {
    let file = layers.network_file()?.with_file_name(LEDGER_FILE);
    let is_devnet = file.with_file_name(MARKER_FILE).is_file();
    if is_devnet && file.is_file() { Some(file) } else { None }
}

/// The network of the node that `--config` names. Without that option, the network of the node that
/// is found counts only if it has a ledger.
fn default_network(global: &GlobalOptions) -> Result<Network, CommandError> {
    if global.config.is_some() {
        return global.network(None);
    }
    if let Ok(layers) = Layers::read(None)
        && layers.raw.get(SettingKey::Network).is_some()
        && let Ok(network) = layers.network()
        && network.source == Source::Ledger
    {
        return Ok(network);
    }
    Err(no_network_failure())
}

/// The failure of a command that needs a ledger it cannot read.
fn failure(path: &Path, fault: &LedgerError) -> CommandError {
    let exit = match fault {
        LedgerError::Missing(_) => Exit::Missing,
        LedgerError::Locked => Exit::Later,
        LedgerError::Foreign(_) | LedgerError::Damaged(_) | LedgerError::Disordered => {
            Exit::Damaged
        }
    };
    let message = format!("ledger {}: {fault}", path.display());
    CommandError::new(exit, fault.code(), message).action(fault.action())
}
