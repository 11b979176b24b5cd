//! What `network trust` prints: a list, how it differs from the one in force, and the next step.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr, shell_quote};
use hypernode_core::types::network::Network;
use hypernode_core::types::network::trust_list::TrustList;
use hypernode_node::api_types::keepers::{MemberElsewhere, TrustDocument};
use hypernode_units::number::format_count;

use super::{Purpose, TrustReport};
use crate::cli::start::network::launch_check::find_trust_risks;

/// Which nodes get a list that is sent, and take it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    All,
    /// The nodes that follow a rival list refuse it, since their keys have not signed.
    OwnSide,
    /// No member is connected.
    OwnNode,
}

impl Reach {
    pub(super) fn of(document: &TrustDocument) -> Reach {
        let rival = document.rival.as_ref();
        if document.alone {
            Reach::OwnNode
        } else if rival.is_some_and(|list| document.next.missing_signatures(&list.restart_keys) > 0)
        {
            Reach::OwnSide
        } else {
            Reach::All
        }
    }
}

/// What the keepers should know about a network with their new list.
pub(super) fn warnings(after: &Network, rival: Option<&TrustList>) -> Vec<String> {
    let risks =
        find_trust_risks(after).into_iter().map(|risk| format!("{}: {}", risk.key, risk.message));
    let rival = rival.map(|list| {
        format!("some nodes have another list {}, so most of its keys must sign too, unless you add --force", list.number)
    });
    risks.chain(rival).collect()
}

pub(super) fn print_in_force(
    report: &TrustReport,
    network: &Network,
    out: &mut Output,
) -> Result<(), CommandError> {
    match report.in_force {
        0 => out.line(format_args!("{} has had no trust list. Its file names:", network.name))?,
        number => out.line(format_args!("Trust list {number} of {} is in force:", network.name))?,
    }
    print_rows(report, network, out)
}

/// Prints a new list. Then says that it is sent, or how it gets its other signatures.
pub(super) fn print_new_list(
    report: &TrustReport,
    network: &Network,
    purpose: Purpose,
    reach: Reach,
    file: Option<&Path>,
    out: &mut Output,
) -> Result<(), CommandError> {
    let is_change = purpose == Purpose::Change;
    if is_change {
        let TrustReport { list, id, .. } = report;
        out.line(format_args!("Trust list {} of {}. Its id is\n{id}", list.number, network.name))?;
        print_rows(report, network, out)?;
    } else {
        print_reunion(report, network, out)?;
    }

    let Some(path) = &report.network_file else {
        let command = if is_change { "trust" } else { "restart" };
        return print_next_signature(report, command, file, out);
    };

    out.line(match reach {
        Reach::All if is_change => "It is sent, and all nodes follow by themselves.",
        Reach::All => "It is sent. The nodes on the winning chain go on by themselves, and the others alert their owners.",
        Reach::OwnSide => "It is sent. The nodes that follow the other list refuse it, so their owners must paste the new join line.",
        Reach::OwnNode => "Only this node has it so far. Keep the node running: it passes the list on when a member connects.",
    })?;
    if let Some(list_file) = &report.list_file {
        out.line(format_args!(
            "Keep {} and any replaced keys until `hypernode network trust` shows list {} on another node.",
            escape_path(list_file),
            report.list.number
        ))?;
    }

    let path = escape_path(path);
    if is_change {
        return out.line(format_args!(
            "Publish {path} and the join line that `hypernode invite` prints."
        ));
    }
    out.line(format_args!(
        "Publish {path} as the new network file.\n\
         If no seal comes within two rounds, run `hypernode network restart` once more, beside the node that has drafted this list."
    ))
}

/// What `network restart` prints when the nodes are divided, and need a list.
fn print_reunion(
    report: &TrustReport,
    network: &Network,
    out: &mut Output,
) -> Result<(), CommandError> {
    let TrustReport { list, id, .. } = report;
    out.line(format_args!(
        "The nodes of {} are divided. Trust list {} makes one chain win: it keeps the restarts on that chain, and voids all others. Its id is\n{id}",
        network.name, list.number
    ))?;
    for restart in &list.restarts {
        out.line(format_args!("  keeps restart {restart}"))?;
    }
    if list.restarts.is_empty() {
        out.line("  keeps no restart")?;
    }

    if !report.elsewhere.is_empty() {
        out.line("These members have another last seal than this node. Those on another chain lose its seals, and must fetch the chain again. Do not pay the rounds of such a chain.")?;
    }
    for MemberElsewhere { address, name, seal } in &report.elsewhere {
        let name = name.as_ref().map_or(String::new(), |name| format!("  {name}"));
        out.line(format_args!("  at seal {seal}  {address}{name}"))?;
    }

    // The list takes over the changes of a rival, and a file from another keeper may hold more.
    let unchanged = TrustList { restarts: list.restarts.clone(), ..TrustList::after(network) };
    if *list == unchanged {
        return print_warnings(report, out);
    }
    out.line("It also changes whom the nodes trust:")?;
    print_rows(report, network, out)
}

/// Says how a list that is not sent gets its other signatures, with this `network` command.
fn print_next_signature(
    report: &TrustReport,
    command: &str,
    file: Option<&Path>,
    out: &mut Output,
) -> Result<(), CommandError> {
    if report.missing_signatures > 0 {
        let missing = format_count(report.missing_signatures as u64, "more signature");
        out.line(format_args!("Nothing is sent. It needs at least {missing} of these keys:"))?;
        for key in &report.may_sign {
            out.line(format_args!("  {key}"))?;
        }
    }
    match (file.map(shell_quote), report.missing_signatures) {
        (None, _) => out.line("Give --key for each, or collect the signatures with --file list.json."),
        (Some(file), 0) => out.line(format_args!(
            "It has all its signatures, but is not sent. Run this where a node runs:\n  hypernode network {command} --file {file}"
        )),
        (Some(file), _) => out.line(format_args!(
            "The next keeper runs this beside their own node:\n  hypernode network {command} --file {file} --key KEY"
        )),
    }
}

/// Marks what the list adds with `+`, and what it removes with `-`.
fn print_rows(
    report: &TrustReport,
    network: &Network,
    out: &mut Output,
) -> Result<(), CommandError> {
    let old = rows(&TrustList::after(network), network);
    let new = rows(&report.list, network);
    for row in &new {
        out.line(format_args!("{} {row}", if old.contains(row) { ' ' } else { '+' }))?;
    }
    for row in old.iter().filter(|row| !new.contains(row)) {
        out.line(format_args!("- {row}"))?;
    }
    print_warnings(report, out)
}

fn print_warnings(report: &TrustReport, out: &mut Output) -> Result<(), CommandError> {
    out.flush()?;
    for warning in &report.warnings {
        print_stderr(format_args!("warning: {warning}"));
    }
    Ok(())
}

fn rows(list: &TrustList, network: &Network) -> Vec<String> {
    let readers = list.readers.iter().map(|reader| {
        let founder = network.founders.iter().find(|founder| founder.public_key == reader.key);
        let name = founder
            .and_then(|founder| founder.name)
            .map(|name| format!("{name} "))
            .unwrap_or_default();
        format!("reader       {}\n{:15}{name}at {}", reader.key, "", reader.host)
    });
    let keys = list.restart_keys.iter().map(|key| format!("restart key  {key}"));
    let hosts = list.hosts.iter().map(|host| format!("host         {host}"));
    let restarts = list.restarts.iter().map(|id| format!("restart      {id}"));
    readers.chain(keys).chain(hosts).chain(restarts).collect()
}
