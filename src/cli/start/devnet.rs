//! `devnet`: a private network of real processes on loopback, from one command.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{BLOCKED_WRITE_TIMEOUT, Output};
use hypernode_core::types::network::SLOTS_MAX;
use hypernode_node::telemetry::nonblocking_writer::has_room;
use hypernode_services::devnet::directory::Directory;
use hypernode_services::devnet::files::{
    COIN_WEIGHTS, DevnetFiles, Kind, NETWORK_FILE, NetworkOptions,
};
use hypernode_services::devnet::observations::Summary;
use hypernode_services::devnet::runner::{RunOptions, Runner};
use hypernode_units::duration::{self, format_precise};
use hypernode_units::number::{format_count, parse_positive};

use crate::side_products::{SIDE_PRODUCTS, left_out};

/// Nodes of one devnet: their addresses are 127.R.S.1 to 127.R.S.254.
const NODES_MAX: u64 = 254;
/// The longest slot that a network file allows, in seconds.
const SLOT_SECONDS_MAX: u64 = 86_400;

/// Run a private network of real nodes on this machine and watch it, until Ctrl-C or for some
/// rounds.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "devnet")]
pub(crate) struct Devnet {
    /// run a coin's network, in which node-1 is a new board that registers and becomes a masternode
    #[argh(switch)]
    pub coin: bool,

    /// number of nodes; 5 otherwise, and 6 with --coin
    #[argh(option, from_str_fn(parse_positive))]
    pub nodes: Option<u64>,

    /// length of a slot, in whole seconds such as 2s or 1m; 2s otherwise
    #[argh(option, from_str_fn(duration::parse))]
    pub slot: Option<Duration>,

    /// forging slots in a round, before the seal slot; 5 otherwise
    #[argh(option, from_str_fn(parse_positive))]
    pub slots: Option<u64>,

    /// register the nodes on a PoW ledger of their own, ledger.db in the directory, and mine two
    /// blocks a slot on it
    #[argh(switch)]
    pub ledger: bool,

    /// leave mining on that ledger to `hypernode pow-ledger mine`
    #[argh(switch)]
    pub no_mining: bool,

    /// members write nothing by themselves; otherwise each says once in a round what it sees
    #[argh(switch)]
    pub no_records: bool,

    /// each node answers the clients of etcd, on port 2379 of its address
    #[argh(switch)]
    pub etcd: bool,

    /// end after so many rounds, with a summary
    #[argh(option, from_str_fn(parse_positive))]
    pub rounds: Option<u64>,

    /// directory for keys, configurations, databases and logs; devnet otherwise
    #[argh(option, default = "PathBuf::from(\"devnet\")")]
    pub dir: PathBuf,

    /// go on with the devnet that stands in the directory, instead of a new one
    #[argh(switch)]
    pub keep: bool,
}

impl Devnet {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let options = self.network_options()?;
        let directory = Directory::open(&self.dir)?;
        let kept = self.keep && directory.path().join(NETWORK_FILE).exists();
        let mut runner = if kept {
            let files = DevnetFiles::read(&directory)?;
            self.check_options_match(&files)?;
            Runner::start_existing(&directory, files, self.run_options(global))?
        } else {
            self.check_options_fit(options.kind)?;
            Runner::start_new(&directory, options, self.run_options(global))?
        };

        let (summary, agreed) = runner.run(self.rounds)?;
        let exit = if agreed { Exit::Done } else { Exit::Failed };

        // We catch signals, so Ctrl-C could not end a write of the summary that blocks.
        if !has_room(io::stdout(), BLOCKED_WRITE_TIMEOUT) {
            return Ok(exit);
        }
        if global.json {
            out.json("devnet", &summary)?;
        } else {
            print(&summary, agreed, out)?;
        }
        Ok(exit)
    }

    fn network_options(&self) -> Result<NetworkOptions, CommandError> {
        let kind = if self.coin {
            Kind::Coin
        } else if self.ledger {
            Kind::Ledger
        } else {
            Kind::Members
        };

        if self.etcd && !SIDE_PRODUCTS.are_built_in() {
            return Err(left_out::failure("--etcd"));
        }
        // The kind of a devnet that is kept is known only from its files.
        if !self.keep {
            self.check_options_fit(kind)?;
        }
        if self.coin && self.nodes == Some(1) {
            return Err(CommandError::usage("--coin needs a new board and a founder")
                .action("give --nodes 2 or more"));
        }

        let nodes = self.nodes.unwrap_or(if self.coin { COIN_WEIGHTS.len() as u64 } else { 5 });
        let nodes = match u8::try_from(nodes) {
            Ok(nodes) if u64::from(nodes) <= NODES_MAX => nodes,
            _ => {
                return Err(CommandError::usage(format!("--nodes: 1 to {NODES_MAX} are possible")));
            }
        };

        let slot_ms = self.slot.map_or(2_000, |slot| slot.as_millis());
        let slot_seconds = u64::try_from(slot_ms / 1000).unwrap_or(u64::MAX);
        if !slot_ms.is_multiple_of(1000) || !(1..=SLOT_SECONDS_MAX).contains(&slot_seconds) {
            return Err(CommandError::usage("--slot: expected whole seconds, from 1s to 24h"));
        }

        let slots = match u32::try_from(self.slots.unwrap_or(5)) {
            Ok(slots) if slots <= SLOTS_MAX => slots,
            _ => {
                return Err(CommandError::usage(format!("--slots: 1 to {SLOTS_MAX} are possible")));
            }
        };

        Ok(NetworkOptions { nodes, slot_seconds, slots, kind })
    }

    /// Fails if an option has no effect on this kind of devnet.
    fn check_options_fit(&self, kind: Kind) -> Result<(), CommandError> {
        if self.etcd && kind != Kind::Members {
            return Err(CommandError::usage(
                "--etcd needs a network whose writes are final at once",
            )
            .action("make one without --coin and --ledger"));
        }
        if self.no_mining && kind == Kind::Members {
            return Err(CommandError::usage("--no-mining needs a devnet with --ledger or --coin"));
        }
        Ok(())
    }

    fn run_options(&self, global: &GlobalOptions) -> RunOptions {
        RunOptions {
            json: global.json,
            mining: !self.no_mining,
            records: !self.no_records,
            etcd: self.etcd,
            has_store: SIDE_PRODUCTS.are_built_in(),
        }
    }

    /// Fails if an option contradicts the existing devnet.
    fn check_options_match(&self, files: &DevnetFiles) -> Result<(), CommandError> {
        if self.coin && files.kind != Kind::Coin {
            return Err(CommandError::usage("the devnet that is kept was made without --coin")
                .action("leave --coin out, or make a new one without --keep"));
        }
        if self.ledger && files.kind == Kind::Members {
            return Err(CommandError::usage("the devnet that is kept was made without --ledger")
                .action("leave --ledger out, or make a new one without --keep"));
        }
        self.check_options_fit(files.kind)?;

        let clock = files.network.clock;
        let nodes_match = self.nodes.is_none_or(|nodes| nodes == files.nodes.len() as u64);
        let slot_length_matches =
            self.slot.is_none_or(|slot| slot.as_millis() == u128::from(clock.slot_ms));
        let slots_match = self.slots.is_none_or(|slots| slots == u64::from(clock.slots));
        if nodes_match && slot_length_matches && slots_match {
            return Ok(());
        }
        let message = "the devnet that is kept has other nodes, slots or lengths";
        Err(CommandError::usage(message)
            .action("leave --nodes, --slot and --slots out, or make a new one without --keep"))
    }
}

fn print(summary: &Summary, agreed: bool, out: &mut Output) -> Result<(), CommandError> {
    let Summary { nodes, rounds, forging_slots, blocks, missed, forks, final_tip, .. } = summary;
    out.line("")?;

    let counted = rounds.saturating_sub(1);
    let nodes = format_count(*nodes as u64, "node");
    let rounds = format_count(*rounds, "round");
    match (blocks * 100).checked_div(*forging_slots) {
        None => out.line(format_args!("{nodes}; no round but the first, which is not counted"))?,
        Some(percent) => {
            out.line(format_args!("{nodes}, {rounds}; without the first of them:"))?;
            out.line(format_args!(
                "{blocks} of {forging_slots} slots have their block ({percent} %)"
            ))?;
            for (reason, count) in missed {
                out.line(format_args!("{count} missed: {reason}"))?;
            }
            out.line(format_args!("{} beside the chain", format_count(*forks, "valid block")))?;
            out.line(describe_seals(summary, counted))?;
        }
    }

    match final_tip.values().flatten().next() {
        Some(tip) if agreed => {
            let hash = tip.hash;
            out.line(format_args!("all living nodes share the tip {} {hash}", tip.height))
        }
        _ => {
            for (name, tip) in final_tip {
                let tip = tip
                    .map_or("no answer".to_owned(), |tip| format!("{} {}", tip.height, tip.hash));
                out.line(format_args!("{name}: {tip}"))?;
            }
            out.line("the living nodes do not share one tip")
        }
    }
}

fn describe_seals(summary: &Summary, counted: u64) -> String {
    let text = format!("{} of {} sealed", summary.sealed_rounds, format_count(counted, "round"));
    match (summary.seal_delay_ms, summary.seal_delay_max_ms) {
        (Some(median), Some(most)) => {
            let median = format_precise(median);
            let most = format_precise(most);
            format!("{text}, {median} after the last slot (median), {most} at most")
        }
        _ => text,
    }
}
