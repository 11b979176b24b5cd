//! `registry explain`: lists each registration and unregistration in the ledger with its result,
//! and the final registry.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_core::report::holder::NETWORK_IS_FULL;
use hypernode_core::rules::registration::Verdict;
use hypernode_core::types::checkpoint::REGISTRY_MAX;
use hypernode_core::types::pow::RegistryRequest;
use hypernode_units::number::{format_count, parse_unsigned};
use serde::Serialize;

use super::replay::{Replay, ReplayExtent, stale_warning};
use super::running_node::{Wanted, fetch_or_replay};
use super::{RegisteredRow, has_wanted_ip, ledger_and_network};

/// Characters of a data field in the table.
const DATA_CHARS_SHOWN: usize = 72;

/// Explain the registry: each row of the ledger that registers or unregisters, and what became of
/// it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "explain")]
pub(crate) struct Explain {
    /// the PoW ledger; without it that of the node's configuration
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// the path of a network file, or main for Bismuth's own ledger; otherwise the node's
    #[argh(option)]
    pub network: Option<String>,

    /// only what counts for this round: its time, depth and step
    #[argh(option, from_str_fn(parse_unsigned))]
    pub round: Option<u64>,

    /// only rows up to this height, without depth and step
    #[argh(option, from_str_fn(parse_unsigned))]
    pub height: Option<u64>,

    /// only what is about this IP
    #[argh(option)]
    pub ip: Option<String>,
}

#[derive(Serialize)]
struct OwnerReport {
    rows: Vec<Row>,
    dropped: Vec<Dropped>,
    registry: Vec<RegisteredRow>,
}

#[derive(Serialize)]
struct Row {
    height: i64,
    sender: String,
    operation: &'static str,
    data: String,
    accepted: bool,
    code: &'static str,
    #[serde(skip)]
    verdict: Verdict,
}

#[derive(Serialize)]
struct Dropped {
    height: u64,
    sender: String,
    code: &'static str,
}

impl Explain {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let extent = ReplayExtent::from_args(self.height, self.round)?;
        let (path, network) =
            ledger_and_network(global, self.ledger.as_deref(), self.network.as_deref())?;
        let replay = fetch_or_replay(global, &path, &network, extent, Wanted::AllRows)?;
        if replay.registry_may_change
            && let Some(round) = self.round
        {
            print_stderr(format_args!(
                "the ledger ends before round {round} is settled: blocks to come may change this"
            ));
        }

        let height = replay.height;
        let is_full = replay.registry.by_owner().len() > REGISTRY_MAX;
        let report = report(replay, self.ip.as_deref());
        if global.json {
            out.json("registry.explain", &report)?;
        } else {
            print(&report, height, is_full, out)?;
            if let Some(warning) = stale_warning(&path, &network, extent) {
                out.line(out.style().warn(warning))?;
            }
        }
        Ok(Exit::Done)
    }
}

fn report(replay: Replay, ip: Option<&str>) -> OwnerReport {
    let rows =
        replay.rows.into_iter().filter(|(request, _)| ip.is_none_or(|ip| names_ip(request, ip)));
    let dropped = replay.dropped.iter().filter(|(_, member)| has_wanted_ip(member, ip));
    let mut registry: Vec<_> =
        replay.registry.by_owner().filter(|member| has_wanted_ip(member, ip)).collect();
    registry.sort_by_key(|member| member.address.to_string());

    OwnerReport {
        rows: rows
            .map(|(request, verdict)| Row {
                height: request.height,
                operation: request.kind.operation(),
                accepted: verdict == Verdict::Ok,
                code: verdict.code(),
                sender: request.sender,
                data: request.data,
                verdict,
            })
            .collect(),
        dropped: dropped
            .map(|(height, member)| Dropped {
                height: *height,
                sender: replay.registry.text_of(&member.owner),
                code: "collateral_dropped",
            })
            .collect(),
        registry: registry
            .into_iter()
            .map(|member| RegisteredRow::new(member, &replay.registry))
            .collect(),
    }
}

/// The data of a request begins with the IP, as in `IP:PORT:ADDRESS`.
fn names_ip(request: &RegistryRequest, ip: &str) -> bool {
    request.data.split_once(':').is_some_and(|(first, _)| first == ip)
}

fn print(
    report: &OwnerReport,
    height: u64,
    is_full: bool,
    out: &mut Output,
) -> Result<(), CommandError> {
    let style = out.style();
    if report.rows.is_empty() {
        out.line(format_args!("no row up to block {height} registers or unregisters anybody"))?;
    } else {
        let mut table = Table::new(&[">height", "sender", "asks", "verdict", "why", "data"]);
        for row in &report.rows {
            let asks = row.operation.strip_prefix("hypernode:").unwrap_or(row.operation);
            table.add_row(vec![
                row.height.to_string(),
                truncate_and_escape(&row.sender, 12),
                asks.to_owned(),
                row.code.to_owned(),
                row.verdict.to_string(),
                truncate_and_escape(&row.data, DATA_CHARS_SHOWN),
            ]);
        }
        out.table(&table)?;
    }

    for dropped in &report.dropped {
        let Dropped { height, sender, .. } = dropped;
        let what = style.warn("collateral_dropped");
        out.line(format_args!(
            "block {height}: {what}: {sender} holds less than its weight needs"
        ))?;
    }

    let registered = format_count(report.registry.len() as u64, "member");
    out.line(format_args!("\n{registered} registered after block {height}"))?;
    if is_full {
        out.line(style.warn(NETWORK_IS_FULL))?;
    }
    if !report.registry.is_empty() {
        out.table(&super::list::table(&report.registry))?;
    }
    Ok(())
}

/// Truncates untrusted text, and escapes its control characters.
fn truncate_and_escape(text: &str, chars_max: usize) -> String {
    let short: String = text.chars().take(chars_max).flat_map(char::escape_debug).collect();
    if text.chars().count() > chars_max { short + "…" } else { short }
}
