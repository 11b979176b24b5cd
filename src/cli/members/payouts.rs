//! `payouts`: lists what the holder of this node has received.

use argh::{ArgsInfo, FromArgs};

use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::period;
use crate::base::text::output::{Output, print_stderr};
use crate::base::text::table::Table;
use crate::cli::global_options::GlobalOptions;
use crate::documents::payout_list::{PayoutsDocument, ReceivedPayout};
use crate::units::date::format_day;
use crate::units::number::format_count;

/// List the payouts to this node's reward address, and their sum. These are the maintainers'
/// reports: only your wallet proves that the coins have arrived.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "payouts")]
pub(crate) struct Payouts {
    /// only those reported from this year, day or time in UTC on, as in 2027 or 2027-04-06, or in
    /// the last 30d
    #[argh(option, from_str_fn(parse_span))]
    pub from: Option<TimeSpan>,

    /// only those reported up to the end of this year, day or time
    #[argh(option, from_str_fn(parse_span))]
    pub to: Option<TimeSpan>,

    /// print lines with commas, for a spreadsheet or the tax office
    #[argh(switch)]
    pub csv: bool,
}

/// A year, a day or a moment, in Unix seconds. The end is exclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeSpan {
    start: u64,
    end: u64,
}

impl Payouts {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.csv && global.json {
            return Err(Failure::usage("--csv and --json exclude each other"));
        }
        if self.from.zip(self.to).is_some_and(|(from, to)| from.start >= to.end) {
            return Err(Failure::usage("--from is after --to"));
        }

        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(self.from.map(|it| ("since", it.start.to_string())));
        query.extend_pairs(self.to.map(|it| ("until", it.end.to_string())));
        let path = format!("/v1/payouts?{}", query.finish());

        let api = global.client()?;
        if global.json {
            return api.fetch_and_print(&path, out);
        }
        let list: PayoutsDocument = api.fetch_json(&path)?;
        if self.csv {
            out.verbatim(list.to_csv().trim_end())?;
            list_caveats(&list).into_iter().for_each(print_stderr);
        } else {
            self.print(&list, out)?;
        }
        Ok(Exit::Done)
    }

    /// The sum comes last, where a long list does not push it off the screen.
    fn print(&self, list: &PayoutsDocument, out: &mut Output) -> Result<(), Failure> {
        let is_whole = self.from.or(self.to).is_none();
        if list.payouts.is_empty() && !is_whole {
            return out.line("The maintainers have reported no payout to you in this time.");
        }
        if !list.payouts.is_empty() {
            out.line(format_args!("{}\n", render_table(list, out)))?;
        }

        out.line(&list.income.message)?;
        list_caveats(list).iter().try_for_each(|it| out.line(it))?;
        match list.income.describe_next().filter(|_| is_whole) {
            Some(next) => out.line(format_args!("Next: {next}")),
            None => Ok(()),
        }
    }
}

fn render_table(list: &PayoutsDocument, out: &Output) -> String {
    let amount = format!(">{}", list.income.unit);
    let mut table = Table::new(&["reported", &amount, "period", "to", "transaction"]);
    for payout in list.payouts.iter().rev() {
        table.add_row(vec![
            payout.reported_at.map_or("no report".to_owned(), format_day),
            payout.amount.as_deref().map_or("unknown".to_owned(), pad_decimals),
            describe_days(payout),
            payout.address.as_deref().map_or(String::new(), |it| out.address(it)),
            shorten_reference(payout, out),
        ]);
    }

    if list.payouts.iter().all(|it| it.reference().is_empty()) {
        table.drop_columns_to_fit(&["transaction"], 0);
    }
    table.drop_columns_to_fit(&["period"], out.columns());
    table.render_to_width(out.columns())
}

/// Eight decimals, so that the points stand below each other.
fn pad_decimals(amount: &str) -> String {
    let (whole, decimals) = amount.split_once('.').unwrap_or((amount, ""));
    format!("{whole}.{decimals:0<8}")
}

fn describe_days(payout: &ReceivedPayout) -> String {
    let first = format_day(payout.begins_at);
    let last = format_day(payout.ends_at);
    if first == last { first } else { format!("{first} to {last}") }
}

fn shorten_reference(payout: &ReceivedPayout, out: &Output) -> String {
    let ids = Vec::from_iter(payout.transactions.iter().map(|it| out.address(it)));
    payout.data.clone().unwrap_or_else(|| ids.join(" "))
}

/// What the rows do not add up to.
fn list_caveats(list: &PayoutsDocument) -> Vec<String> {
    let mut caveats = Vec::new();
    if list.income.missing > 0 {
        caveats.push(format!(
            "This board cannot tell what you got for {}, so look into your wallet.",
            format_count(list.income.missing, "period")
        ));
    } else if !list.income.is_complete {
        caveats
            .push("The board is still working out some payouts. Ask again in a minute.".to_owned());
    }

    if list.unlisted > 0 {
        let payouts = format_count(list.unlisted, "older payout");
        caveats.push(format!("The list lacks {payouts}, of which only the sum is kept."));
    }
    caveats
}

fn parse_span(text: &str) -> Result<TimeSpan, String> {
    let is_year = text.len() == 4 && text.bytes().all(|it| it.is_ascii_digit());
    let (first, last) = match is_year {
        true => (format!("{text}-01-01"), format!("{text}-12-31")),
        false => (text.to_owned(), text.to_owned()),
    };

    let (start, _) =
        period::parse_range(&first).map_err(|why| format!("{why}, nor a year such as 2027"))?;
    let (_, end) = period::parse_range(&last)?;
    Ok(TimeSpan { start: start.0 / 1000, end: end.0 / 1000 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn year_and_day_count_to_their_end() {
        let new_year = 1_798_761_600;
        let span = |days: u64| Ok(TimeSpan { start: new_year, end: new_year + days * 86_400 });

        assert_eq!(parse_span("2027"), span(365));
        assert_eq!(parse_span("2027-01-01"), span(1));
        assert!(parse_span("2027-02-30").is_err());
    }
}
