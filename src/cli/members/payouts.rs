//! `payouts`: lists what the holder of this node has received.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::period;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_rewards::export::TaxLayout;
use hypernode_rewards::list::{PayoutsDocument, ReceivedPayout};
use hypernode_rewards::plan::parse_ticker;
use hypernode_units::date::format_day;
use hypernode_units::number::format_count;

/// List the payouts to this node's reward address, and their sum. These are the maintainers'
/// reports: only your wallet proves that the coins have arrived.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "payouts")]
pub(crate) struct Payouts {
    /// only those from this year, month, day or time in UTC on, as in 2027, 2027-04 or 2027-04-06,
    /// or in the last 30d
    #[argh(option, from_str_fn(parse_span))]
    pub from: Option<TimeSpan>,

    /// only those up to the end of this year, month, day or time
    #[argh(option, from_str_fn(parse_span))]
    pub to: Option<TimeSpan>,

    /// print lines with commas, for a spreadsheet or the tax office
    #[argh(switch)]
    pub csv: bool,

    /// print the CSV that a tax tool imports: koinly or bittytax
    #[argh(option)]
    pub layout: Option<TaxLayout>,

    /// for a CSV: the coin's symbol, such as LTC, if the maintainers have not named it
    #[argh(option, from_str_fn(parse_ticker))]
    pub ticker: Option<String>,
}

/// A year, a month, a day or a moment, in Unix seconds. The end is exclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeSpan {
    start: u64,
    end: u64,
}

impl Payouts {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let is_csv = self.csv || self.layout.is_some();
        if is_csv && global.json {
            return Err(CommandError::usage("--csv and --json exclude each other"));
        }
        if self.ticker.is_some() && !is_csv {
            return Err(CommandError::usage("--ticker needs --csv or --layout"));
        }
        if let Some(from) = self.from
            && let Some(to) = self.to
            && from.start >= to.end
        {
            return Err(CommandError::usage("--from is after --to"));
        }

        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(self.from.map(|span| ("since", span.start.to_string())));
        query.extend_pairs(self.to.map(|span| ("until", span.end.to_string())));
        let path = format!("/v1/payouts?{}", query.finish());

        let api = global.client()?;
        if global.json {
            return api.fetch_and_print(&path, out);
        }
        let list: PayoutsDocument = api.fetch_json(&path)?;
        if is_csv {
            self.print_csv(list, out)?;
        } else {
            self.print(&list, out)?;
        }
        Ok(Exit::Done)
    }

    fn print_csv(self, mut list: PayoutsDocument, out: &mut Output) -> Result<(), CommandError> {
        list.income.unit = self.ticker.unwrap_or(list.income.unit);
        let text = match self.layout {
            None => list.to_csv(),
            Some(layout) => list.to_tax_csv(layout).ok_or_else(|| {
                CommandError::usage(
                    "the maintainers have not named the coin's ticker, which a tax tool needs",
                )
                .action("add it, as in --ticker LTC")
            })?,
        };

        out.verbatim(text.trim_end())?;
        if let Some(known_time) = list.income.describe_known_time() {
            print_stderr(known_time);
        }
        for caveat in list_caveats(&list) {
            print_stderr(caveat);
        }
        Ok(())
    }

    /// Prints the table, and then the sum, so that a long list does not push the sum off the screen.
    fn print(&self, list: &PayoutsDocument, out: &mut Output) -> Result<(), CommandError> {
        let is_all_time = self.from.is_none() && self.to.is_none();
        let is_list_complete = list.income.is_complete && list.income.known_since.is_none();
        if list.payouts.is_empty() && !is_all_time && is_list_complete {
            return out.line("The maintainers have reported no payout to you in this time.");
        }
        if !list.payouts.is_empty() {
            out.line(format_args!("{}\n", render_table(list, out)))?;
        }

        out.line(&list.income.message)?;
        for caveat in list_caveats(list) {
            out.line(caveat)?;
        }
        if is_all_time && let Some(next) = list.income.describe_next() {
            out.line(format_args!("Next: {next}"))?;
        }
        Ok(())
    }
}

fn render_table(list: &PayoutsDocument, out: &Output) -> String {
    let amount = format!(">{}", list.income.unit);
    let mut table = Table::new(&["date (UTC)", &amount, "period", "to", "transaction"]);
    for payout in list.payouts.iter().rev() {
        table.add_row(vec![
            if payout.reported_at.is_some() {
                format_day(payout.date())
            } else {
                "no report".to_owned()
            },
            payout.amount.as_deref().map_or("unknown".to_owned(), pad_decimals),
            describe_days(payout),
            payout.address.as_deref().map_or(String::new(), |address| out.address(address)),
            shorten_reference(payout, out),
        ]);
    }

    if list.payouts.iter().all(|payout| payout.reference().is_empty()) {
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
    let ids = Vec::from_iter(payout.transactions.iter().map(|id| out.address(id)));
    payout.data.clone().unwrap_or_else(|| ids.join(" "))
}

/// Sentences about payouts that the list lacks.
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
    let shape = text.replace(|character: char| character.is_ascii_digit(), "0");
    let (first, last) = match shape.as_str() {
        "0000" => (format!("{text}-01-01"), format!("{text}-12-31")),
        "0000-00" => {
            let mut days = (28..=31).map(|day| format!("{text}-{day}"));
            let last_day = days.rfind(|day| period::parse_range(day).is_ok()).unwrap_or_default();
            (format!("{text}-01"), last_day)
        }
        _ => (text.to_owned(), text.to_owned()),
    };

    let (start, _) = period::parse_range(&first)
        .map_err(|why| format!("{why}, nor a year or a month such as 2027 or 2027-04"))?;
    let (_, end) = period::parse_range(&last)?;
    Ok(TimeSpan { start: start.0 / 1000, end: end.0 / 1000 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn year_month_and_day_count_to_their_end() {
        let new_year = 1_798_761_600;
        let span = |days: u64| Ok(TimeSpan { start: new_year, end: new_year + days * 86_400 });

        assert_eq!(parse_span("2027"), span(365));
        assert_eq!(parse_span("2027-01-01"), span(1));
        assert_eq!(parse_span("2027-01"), span(31));
        assert_eq!(parse_span("2027-02").map(|it| it.end), span(31 + 28).map(|it| it.end));
        assert!(parse_span("2027-02-30").is_err() && parse_span("2027-13").is_err());
    }
}
