//! `join` for a public network. Nobody has to be asked: the line or the file has all that a node
//! needs, and its owner registers it on the PoW ledger afterwards.

use hypernode_core::types::address::Address;
use hypernode_core::types::compact::CompactSort;
use hypernode_core::types::network::Network;
use serde::Serialize;

use super::{Join, Report};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::file;
use crate::base::text::network_summary::NetworkSummary;
use crate::base::text::output::{Output, escape_path, print_stderr};
use crate::cli::global_options::GlobalOptions;
use crate::cli::start::launch;
use crate::cli::start::new_node::{NewNode, default_listen};
use crate::units::number::format_count;

#[derive(Serialize)]
struct PublicReport<'a> {
    #[serde(flatten)]
    report: Report<'a>,
    /// The address that the owner registers.
    address: Address,
    /// Whether the node existed, and its network file has changed.
    updated: bool,
}

impl Join {
    /// Creates the node, or updates its network file if it exists.
    pub(super) fn with_public_network(
        &self,
        global: &GlobalOptions,
        network: &Network,
        out: &mut Output,
    ) -> Result<NewNode, Failure> {
        if self.name.is_some() {
            print_stderr("the name is not used: a public network knows its members by address");
        }
        let node = self.prepare(network.id())?;
        let updated = node.config_existed && update_network_file(&node, network)?;
        if !node.config_existed {
            let listen = self.listen.unwrap_or_else(|| default_listen(network, &node.public_key));
            let (file, peers) = (node.write_network(network)?, self.peer.as_slice());
            node.finish(network, &file.to_string_lossy(), listen, peers, self.contact.as_ref())?;
        } else if self.peer.is_some() {
            print_stderr(format_args!(
                "the peer is not added, since this node exists already: set `peers` in {}",
                escape_path(&node.config)
            ));
        }
        if updated && (self.no_start || !launch::restart_service(&node.config)) {
            print_stderr("if the node is running, restart it so that it reads the new file");
        }
        let address = network.address_of(&node.public_key);
        let is_founder = network.founders.iter().any(|it| it.public_key == node.public_key);
        if global.json {
            let report = Report::new(network, &node, None, is_founder);
            out.json("join", &PublicReport { report, address, updated })?;
            return Ok(node);
        }
        self.print_summary(global, network, out)?;
        out.line(format_args!("\nThis node has the address {address}."))?;
        let config = node.config_option();
        out.line(match (node.config_existed, updated) {
            (true, true) => "Its network file is updated.".to_owned(),
            (true, false) => "It is on this network already, so nothing has changed.".to_owned(),
            (false, _) if network.register_command().is_some() => {
                format!(
                    "Once it runs, its page and `hypernode status{config}` show how to register it."
                )
            }
            (false, _) => {
                format!(
                    "Once it runs, register it on its page, or with: hypernode registry \
                 register{config} --owner YOUR-POW-ADDRESS"
                )
            }
        })?;
        Ok(node)
    }

    /// Prints which network this is, and whom its nodes trust.
    pub(super) fn print_summary(
        &self,
        global: &GlobalOptions,
        network: &Network,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let summary = NetworkSummary::new(network);
        if global.json {
            return out.json("join.check", &summary);
        }
        out.line(format_args!("Public network {}, id {}", summary.network, summary.id))?;
        out.line(format_args!(
            "A node needs a collateral of {}.",
            format_count(summary.collateral, "coin")
        ))?;
        for group in &summary.trust {
            out.line(format_args!("\nIt trusts {}. {}", group.who, group.power))?;
            group.keys.iter().try_for_each(|key| out.line(format_args!("  {key}")))?;
        }
        summary.warnings.iter().try_for_each(|warning| out.line(format_args!("\n{warning}")))
    }
}

/// Gives an existing node the hosts, readers and restart keys of `given`, and says whether its file
/// has changed. The node keeps its checkpoints, since its chain may rest on them.
fn update_network_file(node: &NewNode, given: &Network) -> Result<bool, Failure> {
    let layers = Layers::read(Some(&node.config))?;
    let (present, mut merged) = (layers.network()?, given.clone());
    merged.checkpoints.extend(present.checkpoints.iter().cloned());
    merged.checkpoints.compact_sort_by_key(|listed| listed.checkpoint.index);
    merged.checkpoints.dedup();
    let Some(path) = layers.network_file().filter(|_| merged != present) else { return Ok(false) };
    let text = merged.to_toml();
    Network::parse(&text).map_err(|_| {
        let message = format!("these checkpoints contradict those in {}", escape_path(&path));
        Failure::new(Exit::Failed, "other_history", message)
            .action("ask the network's maintainer which are right")
    })?;
    let old = path.with_extension("old.toml");
    std::fs::copy(&path, &old).map_err(|error| file::write_failure(&old, &error))?;
    file::replace_keeping_mode(&path, &text)?;
    print_stderr(format_args!("the old network file is {} now", escape_path(&old)));
    Ok(true)
}
