//! `peers`: lists a node's open connections, and says why earlier ones ended.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_core::contract::status::{BannedPeer, EndedPeer, UnreachedMember};
use hypernode_core::types::text::plain;
use hypernode_node::api_types::PeersDocument;
use hypernode_units::duration::words;

use super::status::reach;

const LEGEND: &str =
    "out, in: who dialled (we, the peer); ms: round trip; clock: how far it is ahead";
const COUNTERS_LEGEND: &str = "owes: our requests for messages that it has not answered yet\n\
    early: its blocks that came over a slot too soon, as when a clock is wrong";
/// A terminal shows this many ended connections, so that the live ones stay in sight.
const ENDED_SHOWN: usize = 2;

/// List the connections of a node, and why others ended.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "peers")]
pub(crate) struct Peers {
    /// list all connections that have ended, as in a pipe, and not only the newest
    #[argh(switch)]
    all: bool,
}

impl Peers {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        if global.json {
            return api.fetch_and_print("/v1/peers", out);
        }

        let answer: PeersDocument = api.fetch_json("/v1/peers")?;

        let titles = [
            "peer", "", "who", ">height", "tip", "version", ">ms", ">clock", ">owes", ">early",
            ">since",
        ];
        // A narrow terminal omits tip and version, and also the counters while all of them are zero.
        let narrow = out.is_narrow();
        let has_counters =
            !narrow || answer.peers.iter().any(|peer| peer.unanswered > 0 || peer.early_blocks > 0);
        let shown = titles.map(|title| match title {
            "tip" | "version" => !narrow,
            ">owes" | ">early" => has_counters,
            _ => true,
        });

        let has_peers = !answer.peers.is_empty();
        let mut table = Table::new(&only_shown(titles, shown));
        for peer in answer.peers {
            let who = match (peer.masternode, peer.address) {
                (true, Some(address)) => out.member(peer.name, &address),
                (false, _) => "observer".to_owned(),
                (true, None) => "-".to_owned(),
            };
            let direction =
                match answer.reach.relayed.iter().find(|relayed| relayed.peer == peer.peer) {
                    Some(relayed) => format!("via {}", plain(&relayed.through)),
                    None => if peer.dialled { "out" } else { "in" }.to_owned(),
                };

            let row = [
                peer.endpoint,
                direction,
                who,
                or_dash(peer.tip.map(|tip| tip.height.to_string())),
                or_dash(peer.tip.map(|tip| tip.hash.0.short())),
                or_dash(peer.version),
                or_dash(peer.round_trip_ms.map(|ms| ms.to_string())),
                or_dash(peer.clock_offset_ms.map(|ms| format!("{ms:+} ms"))),
                peer.unanswered.to_string(),
                peer.early_blocks.to_string(),
                words(peer.connected_ms),
            ];
            table.add_row(only_shown(row, shown));
        }

        out.table(&table)?;
        if has_peers {
            out.line(format_args!("\n{}", out.style().dim(LEGEND)))?;
            if has_counters {
                out.line(out.style().dim(COUNTERS_LEGEND))?;
            }
        }

        if !answer.unreached.is_empty() {
            out.line(format_args!("\n{}", describe_unreached(&answer.unreached, out)))?;
        }
        print_ended(&answer.ended, self.all || !out.is_terminal(), out)?;
        if !answer.banned.is_empty() {
            out.line(format_args!("\n{}", banned_peers_table(&answer.banned, out)))?;
        }
        Ok(Exit::Done)
    }
}

fn or_dash(cell: Option<String>) -> String {
    cell.unwrap_or_else(|| "-".to_owned())
}

fn only_shown<T, const N: usize>(cells: [T; N], shown: [bool; N]) -> Vec<T> {
    cells.into_iter().zip(shown).filter_map(|(cell, is_shown)| is_shown.then_some(cell)).collect()
}

/// Members that the node cannot reach, and why not.
fn describe_unreached(list: &[UnreachedMember], out: &Output) -> String {
    let mut table = Table::new(&["unreached", "why"]);
    for member in list {
        for reason in reach::unreached_reasons(member) {
            table.add_row(vec![out.member(member.name, &member.address), reason]);
        }
    }
    table.render_to_width(out.columns())
}

/// Prints the closed connections, each with its reason. The list has the newest first.
fn print_ended(list: &[EndedPeer], shows_all: bool, out: &mut Output) -> Result<(), CommandError> {
    let shown = if shows_all { list.len() } else { list.len().min(ENDED_SHOWN) };
    let mut table = Table::new(&["ended", "", "who", ">times", ">ago", "by", "why"]);
    for end in &list[..shown] {
        table.add_row(vec![
            end.endpoint.clone(),
            if end.dialled { "out" } else { "in" }.to_owned(),
            or_dash(end.address.as_ref().map(|address| out.member(end.name, address))),
            end.count.to_string(),
            words(end.ended_ms),
            if end.by_us { "us" } else { "them" }.to_owned(),
            end.message.clone(),
        ]);
    }

    if shown > 0 {
        out.line("")?;
        out.table(&table)?;
    }

    let left_out = list.len() - shown;
    if left_out == 0 {
        return Ok(());
    }
    out.line(out.style().dim(format_args!("`hypernode peers --all` shows {left_out} more.")))
}

/// A table of banned peers, with the reason for each.
fn banned_peers_table(list: &[BannedPeer], out: &Output) -> String {
    let mut table = Table::new(&["banned", "who", ">for", "why"]);
    for peer in list {
        let endpoint = peer.endpoint.clone();
        let who = out.member(peer.name, &peer.address);
        table.add_row(vec![endpoint, who, words(peer.left_ms), peer.message.clone()]);
    }
    table.render_to_width(out.columns())
}
