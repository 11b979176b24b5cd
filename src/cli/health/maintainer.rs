//! `maintainer`: shows how a coin's network stands, and what needs its maintainers.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_core::contract::registry_status::ReaderState;
use hypernode_core::report::holder::QuorumState;
use hypernode_node::api_types::maintainer::{MaintainerDocument, ReaderDocument};
use hypernode_units::date::format_in_words;

const PATH: &str = "/v1/maintainer";

/// On a coin's reader: show what needs you, what is owed, how long the wallet lasts, each reader's
/// ledger, the quorum, open ports, versions, and when the release expires.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "maintainer")]
pub(crate) struct Maintainer {}

impl Maintainer {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        if global.json {
            return api.fetch_and_print(PATH, out);
        }

        let screen: MaintainerDocument = api.fetch_json(PATH)?;
        print_needs(&screen, out)?;
        for (label, text) in list_figures(&screen) {
            out.line(format_args!("{label:<8}  {text}"))?;
        }
        out.line("")?;
        out.table(&tabulate_readers(&screen.readers))?;
        Ok(Exit::Done)
    }
}

fn print_needs(screen: &MaintainerDocument, out: &mut Output) -> Result<(), CommandError> {
    let style = out.style();
    let headline = if !screen.needs.is_empty() {
        style.warn(&screen.headline)
    } else if !screen.unknown.is_empty() {
        style.bold(&screen.headline)
    } else {
        style.good(&screen.headline)
    };
    out.line(format_args!("{}: {headline}", screen.network))?;

    for need in &screen.needs {
        out.line(format_args!("  {}\n    {}", style.bold(&need.title), need.step))?;
    }
    out.line("")
}

/// Each figure with its label.
fn list_figures(screen: &MaintainerDocument) -> Vec<(&'static str, String)> {
    let MaintainerDocument { unit, owed, next_payout, wallet, quorum, .. } = screen;
    let next = match next_payout.amount {
        None if next_payout.due_at.is_some() => next_payout.message.clone(),
        _ => describe_amount(next_payout.amount.as_deref(), unit, &next_payout.message),
    };
    let spare = match quorum.spare_weight {
        Some(spare) => format!("A weight of {spare} of {} may still fail. ", quorum.weight),
        None => String::new(),
    };

    // A need has named the missing voters already, unless the margin is safe.
    let missing = match &screen.missing_voters {
        Some(missing) if quorum.state == QuorumState::Safe => format!(" {}", missing.message),
        Some(_) | None => String::new(),
    };

    let total_weight: u64 = screen.versions.iter().map(|share| share.weight).sum();
    let versions =
        screen.versions.iter().map(|share| format!("{} has {}", share.version, share.weight));
    let versions =
        format!("Of a weight of {total_weight}, {}.", Vec::from_iter(versions).join(", "));

    let mut figures = vec![
        ("owed", describe_amount(owed.amount.as_deref(), unit, &owed.message)),
        ("next pay", next),
        ("balance", describe_amount(wallet.balance.as_deref(), unit, &wallet.message)),
        ("quorum", format!("{spare}{}{missing}", quorum.message)),
        ("ports", screen.ports.message.clone()),
        ("versions", versions),
        ("release", screen.release.message.clone()),
        ("ledger", screen.ledger.message.clone()),
    ];
    if let Some(reorganisation) = &screen.reorganisation {
        let first = reorganisation.first_height;
        let last = reorganisation.last_height;
        let at = format_in_words(reorganisation.noticed_at);
        figures.push(("", format!("Its blocks {first} to {last} were replaced on {at}.")));
    }
    figures
}

fn describe_amount(amount: Option<&str>, unit: &str, message: &str) -> String {
    match amount {
        Some(amount) => format!("{amount} {unit}. {message}"),
        None => format!("Unknown. {message}"),
    }
}

fn tabulate_readers(readers: &[ReaderDocument]) -> Table {
    let mut table = Table::new(&["reader", "host", "ledger", "counts up to"]);
    for ReaderDocument { name, own, status } in readers {
        let state = match status.state {
            ReaderState::Agrees => "agrees",
            ReaderState::Differs => "differs",
            ReaderState::Unconfirmed => "not known yet",
            ReaderState::Behind => "is behind",
            ReaderState::Silent => "does not answer",
        };
        table.add_row(vec![
            if *own { format!("{name} (you)") } else { name.clone() },
            status.host.clone(),
            state.to_owned(),
            status.height.map_or_else(|| "unknown".to_owned(), |height| format!("block {height}")),
        ]);
    }
    table
}
