//! `registry explain|list|feed|register|colors`: what a PoW ledger says of masternodes
//! (`docs/protocol.md` §5).

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::contract::ledger_news::LedgerFault;
use hypernode_core::rules::registry::Registry as Read;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::network::Network;
use serde::Serialize;

use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::config::Layers;
use crate::base::input::network_file;
use crate::base::text::output::Output;
use crate::cli::global_options::GlobalOptions;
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
mod replay;
mod running_node;

/// Show what a PoW ledger says of members: who is registered, and why not.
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
    fn new(hn: &Registered, registry: &Read) -> RegisteredRow {
        RegisteredRow {
            address: hn.address,
            ip: hn.ip.to_string(),
            port: hn.port,
            weight: hn.weight,
            owner: registry.text_of(&hn.owner),
            reward: registry.text_of(&hn.reward),
        }
    }
}

/// The ledger to read, and the network whose rules count. A ledger from the node's configuration
/// comes with that node's network.
fn ledger_and_network(
    ledger: Option<&Path>,
    network: Option<&str>,
) -> Result<(PathBuf, Network), Failure> {
    let named = network.map(network_file::load).transpose()?;
    if let Some(path) = ledger {
        return Ok((path.to_owned(), named.unwrap_or_else(Network::main)));
    }
    let layers = Layers::read(None)?;
    let path = layers.ledger().ok_or_else(|| {
        Failure::usage("no ledger is given").action(
            "name its file with --ledger FILE; `hypernode status` explains the registration of \
             a node without one",
        )
    })?;
    Ok((path, named.map_or_else(|| layers.network(), Ok)?))
}

/// The failure of a command that needs a ledger it cannot read.
fn failure(path: &Path, fault: &LedgerFault) -> Failure {
    let exit = match fault {
        LedgerFault::Missing(_) => Exit::Missing,
        LedgerFault::Locked => Exit::Later,
        LedgerFault::Foreign(_) | LedgerFault::Damaged(_) | LedgerFault::Disordered => {
            Exit::Damaged
        }
    };
    let message = format!("ledger {}: {fault}", path.display());
    Failure::new(exit, fault.code(), message).action(fault.action())
}
