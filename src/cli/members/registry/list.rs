//! `registry list`: the members that a PoW ledger has for a round.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_core::rules::registry::sealable;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Network;
use hypernode_node::host::clock::SystemClock;
use hypernode_units::number::{format_count, parse_unsigned};
use serde::Serialize;

use super::replay::ReplayExtent;
use super::running_node::{Wanted, fetch_or_replay};
use super::{RegisteredRow, has_wanted_ip, ledger_and_network};

/// List the members that a PoW ledger has for a round, the present one by default.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "list")]
pub(crate) struct List {
    /// the PoW ledger; without it that of the node's configuration
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// the path of a network file, or main for Bismuth's own ledger; otherwise the node's
    #[argh(option)]
    pub network: Option<String>,

    /// of this round
    #[argh(option, from_str_fn(parse_unsigned))]
    pub round: Option<u64>,

    /// after this height instead, without depth and step
    #[argh(option, from_str_fn(parse_unsigned))]
    pub height: Option<u64>,

    /// only the one with this IP
    #[argh(option)]
    pub ip: Option<String>,
}

#[derive(Serialize)]
struct RegistryReport {
    network: String,
    /// Null when a height was asked for.
    round: Option<u64>,
    /// The last block of the ledger that this list takes into account.
    height: u64,
    /// Whether future blocks of the ledger can no longer change the list.
    settled: bool,
    registry: Vec<RegisteredRow>,
}

impl List {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let (path, network) =
            ledger_and_network(global, self.ledger.as_deref(), self.network.as_deref())?;

        let round = match (self.height, self.round) {
            (None, None) => Some(default_round(&network, SystemClock::start().now().wall)),
            (_, round) => round,
        };
        let extent = ReplayExtent::from_args(self.height, round)?;
        let replay = fetch_or_replay(global, &path, &network, extent, Wanted::Registry)?;

        // If more have registered than a seal takes in, only the earliest are members.
        let registered = sealable(replay.registry.by_owner());
        let mut registry: Vec<RegisteredRow> = registered
            .iter()
            .filter(|member| has_wanted_ip(member, self.ip.as_deref()))
            .map(|member| RegisteredRow::new(member, &replay.registry))
            .collect();
        registry.sort_by_key(|member| member.address.to_string());

        let height = replay.height;
        let settled = !replay.registry_may_change;
        if global.json {
            let network = network.name;
            out.json(
                "registry.list",
                &RegistryReport { network, round, height, settled, registry },
            )?;
            return Ok(Exit::Done);
        }

        if !registry.is_empty() {
            out.table(&table(&registry))?;
        }
        let of_round = round.map_or(String::new(), |round| format!(" of round {round}"));
        let registered = format_count(registry.len() as u64, "member");
        out.line(format_args!("{registered}{of_round}, after block {height}"))?;

        if !settled {
            print_stderr(
                "the ledger ends before this round is settled: blocks to come may change it",
            );
        }
        Ok(Exit::Done)
    }
}

pub(crate) fn table(registry: &[RegisteredRow]) -> Table {
    let mut table = Table::new(&["address", "listens on", ">weight", "owner", "reward"]);
    for member in registry {
        let reward = if member.reward == member.owner {
            "to its owner".to_owned()
        } else {
            member.reward.clone()
        };
        table.add_row(vec![
            member.address.to_string(),
            if member.ip == "0.0.0.0" {
                "-".to_owned()
            } else {
                format!("{}:{}", member.ip, member.port)
            },
            member.weight.to_string(),
            member.owner.clone(),
            reward,
        ]);
    }
    table
}

/// The present round, but at least round 1, since no block of the ledger counts for round 0.
fn default_round(network: &Network, now: Timestamp) -> u64 {
    network.clock.at(now).map_or(0, |(round, _)| round.0).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_that_is_only_beginning_lists_the_members_of_round_1() {
        let network = Network::test();
        let (origin, round_ms) = (network.clock.origin, network.clock.round_ms());
        let times = [Timestamp(0), origin, origin.plus(2 * round_ms)];
        assert_eq!(times.map(|now| default_round(&network, now)), [1, 1, 2]);
    }
}
