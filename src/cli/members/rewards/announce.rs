//! `rewards --announce`, `--withdraw` and `--repeat`: write the records from which holders learn of
//! mined payouts.
//!
//! On a board, a record replaces all reports that overlap it. So one wrong report could take many
//! payouts off every holder's list, and the command writes none that touches other rounds' reports.

use std::collections::BTreeMap;
use std::path::Path;

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::pow::coins;
use hypernode_core::types::record::LONG_CONTENT_MAX;
use hypernode_node::host::clock::SystemClock;
use hypernode_rewards::amount::parse_amount;
use hypernode_rewards::announced::{AnnouncementsDocument, PayoutRefusal, ReportedPeriod};
use hypernode_rewards::figures::{FigureDocument, FiguresDocument};
use hypernode_rewards::payout::{
    PaidShares, PayoutReport, Withdrawal, find_last_rounded_up, parse_payee,
};
use hypernode_units::date::format_day;
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use super::paid::FILE_BYTES_MAX;
use super::{PeriodBound, Rewards, check_exact, format_rounds};
use crate::cli::freshness::Lag;

/// The lengths of Bismuth's ids, and of Bitcoin's.
const ID_CHARS: [usize; 2] = [56, 64];
/// Miners date their blocks by their own clocks.
const BLOCK_TIME_SLACK_MS: u64 = 86_400_000;
/// An error names so many of the reports that are in the way.
const NAMED_OVERLAPS_MAX: usize = 10;

/// What a payout's `.json` file says about the whole of it.
#[derive(Deserialize)]
struct Published {
    network_id: Option<Hash>,
    from: Round,
    to: Round,
    amount: String,
    #[serde(default)]
    rewards: Vec<PublishedReward>,
    #[serde(default)]
    sold: Vec<String>,
}

#[derive(Deserialize)]
struct PublishedReward {
    address: String,
    reward_address: Option<String>,
    amount: String,
    paid_shares: Option<u64>,
}

#[derive(Serialize)]
struct Repeated {
    /// How many records were written now.
    written: usize,
    /// How many reports are left for a later run.
    reports_to_repeat: usize,
}

pub(super) fn report(
    options: &Rewards,
    path: &Path,
    api: &ApiClient,
    is_json: bool,
    out: &mut Output,
) -> CommandResult {
    if let Some(text) = options.transaction.iter().find(|text| !is_whole_id(text)) {
        return Err(CommandError::usage(format!(
            "--transaction: {text:?} is no id of a transaction"
        ))
        .action("copy the whole id, which has 64 characters, or 56 on Bismuth"));
    }

    let published = Published::read(path)?;
    let rounds = format_rounds(published.from, published.to);
    let announced = fetch_with_all_reports(api)?;
    let earlier = find_corrected(&announced.reports, published.from, published.to)?;
    check_mined_at(options.mined_at, published.to, &announced)?;

    let mut report = make_report(options, path, &published, api)?;
    report.first_reported_at = earlier.and_then(|earlier| earlier.first_reported_at);
    report.mined_at = options.mined_at.or(earlier.and_then(|earlier| earlier.mined_at));
    if !fit_into_record(&mut report) {
        print_stderr(
            "warning: the exceptions do not fit into one record, so boards will show some or all \
             amounts of this payout as unknown",
        );
    }

    api.post("/v1/records", &report.to_record())?;
    if is_json {
        out.json("rewards.announced", &report)?;
    } else {
        print_promise(&format!("show the payout for {rounds}"), api, out)?;
    }
    Ok(Exit::Done)
}

fn is_whole_id(text: &str) -> bool {
    ID_CHARS.contains(&text.len()) && PayoutReport::is_transaction_id(text)
}

/// Fails if the payout cannot have been mined at `mined_at`. A wrong time would move it into
/// another year of the holders' tax lists.
fn check_mined_at(
    mined_at: Option<Timestamp>,
    last_round: Round,
    announced: &AnnouncementsDocument,
) -> Result<(), CommandError> {
    let earliest = Timestamp(announced.origin.0.saturating_sub(BLOCK_TIME_SLACK_MS));
    let now = SystemClock::start().now().wall.max(announced.start_of(last_round));
    let possible = earliest..=now.plus(BLOCK_TIME_SLACK_MS);
    let Some(wrong) = mined_at.filter(|time| !possible.contains(time)) else { return Ok(()) };

    let day = format_day(wrong);
    Err(CommandError::usage(format!(
        "--mined-at is on {day}, when this payout cannot have been mined"
    ))
    .action("give the time of its block in Unix seconds, as the coin's node shows it"))
}

pub(super) fn withdraw(
    options: &Rewards,
    api: &ApiClient,
    is_json: bool,
    out: &mut Output,
) -> CommandResult {
    let announced = fetch_with_all_reports(api)?;
    let (from, to) = match (&options.announce, options.from, options.to) {
        (Some(path), ..) => {
            let Published { network_id, from, to, .. } = Published::read(path)?;
            if network_id.is_some_and(|id| id != announced.network_id) {
                return Err(not_a_payout(path));
            }
            (from, to)
        }
        (None, Some(PeriodBound::Round(from)), Some(PeriodBound::Round(to))) => {
            (Round(from), Round(to))
        }
        (None, ..) => {
            return Err(CommandError::usage("with --withdraw, --from and --to take rounds"));
        }
    };
    let standing = find_corrected(&announced.reports, from, to)?;

    // It is written in any case, since another reader's report may still wait for its seal.
    let withdrawal = Withdrawal { withdrawn_from: from, withdrawn_to: to };
    api.post("/v1/records", &withdrawal.to_record())?;
    let rounds = format_rounds(from, to);
    if is_json {
        out.json("rewards.withdrawn", &withdrawal)?;
    } else if standing.is_some() {
        print_promise(&format!("forget the payout for {rounds}"), api, out)?;
    } else {
        out.line(format_args!(
            "The withdrawal is written, but this node knows no report about {rounds}. Check the rounds."
        ))?;
    }
    Ok(Exit::Done)
}

/// Says what boards will do because of a record that was just written, and if it has to wait.
pub(super) fn print_promise(
    what: &str,
    api: &ApiClient,
    out: &mut Output,
) -> Result<(), CommandError> {
    out.line(format_args!("Boards will {what} once this record is sealed."))?;
    match api.why_no_seal() {
        Some(why) => out.line(format_args!("No seal can come at present: {why}.")),
        None => Ok(()),
    }
}

pub(super) fn repeat(api: &ApiClient, is_json: bool, out: &mut Output) -> CommandResult {
    let mut announced = fetch_with_all_reports(api)?;
    let written = announced.repeats.len();
    if written > 0 {
        api.post("/v1/records", &announced.repeats)?;
        announced = fetch_announcements(api)?;
    }

    let left = announced.state.reports_to_repeat;
    if is_json {
        out.json("rewards.repeated", &Repeated { written, reports_to_repeat: left })?;
        return Ok(Exit::Done);
    }

    out.line(format_args!("Wrote {} again.", format_count(written as u64, "report")))?;
    if written == 0 && left == 0 {
        out.line(
            "This node knows of no report that new boards lack. A reader that has run longer may.",
        )?;
    }
    if left > 0 {
        let reports = format_count(left as u64, "report");
        out.line(format_args!("Run this again after the next seal, for {reports} more."))?;
    }
    Ok(Exit::Done)
}

pub(super) fn fetch_announcements(api: &ApiClient) -> Result<AnnouncementsDocument, CommandError> {
    api.fetch_json("/v1/payouts/announcements")
}

/// Fails unless this node can write records that boards believe.
pub(super) fn fetch_as_reader(api: &ApiClient) -> Result<AnnouncementsDocument, CommandError> {
    let announced = fetch_announcements(api)?;
    for refusal in [PayoutRefusal::NoReader, PayoutRefusal::NotRegistered] {
        if announced.obstacle_code.as_deref() == Some(refusal.code()) {
            return Err(CommandError::new(Exit::Failed, refusal.code(), refusal.message())
                .action(refusal.advice()));
        }
    }
    Ok(announced)
}

fn fetch_with_all_reports(api: &ApiClient) -> Result<AnnouncementsDocument, CommandError> {
    let announced = fetch_as_reader(api)?;
    if announced.is_fetching || Lag::of(api) == Some(Lag::CatchingUp) {
        let message = "this node still fetches blocks or records, so it does not know all reports";
        return Err(CommandError::new(Exit::Later, "fetching_records", message)
            .action("try again when `hypernode status` no longer says so"));
    }
    Ok(announced)
}

/// The report about exactly these rounds. Fails if reports about other rounds overlap them.
fn find_corrected(
    reports: &[ReportedPeriod],
    from: Round,
    to: Round,
) -> Result<Option<ReportedPeriod>, CommandError> {
    let overlapping =
        Vec::from_iter(reports.iter().filter(|report| report.from <= to && from <= report.to));
    match overlapping[..] {
        [] => return Ok(None),
        [only] if (only.from, only.to) == (from, to) => return Ok(Some(*only)),
        _ => {}
    }

    let named = overlapping
        .iter()
        .take(NAMED_OVERLAPS_MAX)
        .map(|report| format_rounds(report.from, report.to));
    let mut names = Vec::from_iter(named);
    if overlapping.len() > names.len() {
        names.push(format!("and {} more", overlapping.len() - names.len()));
    }
    let message = format!(
        "a record about {} would take these payouts off the holders' lists: {}",
        format_rounds(from, to),
        names.join(", ")
    );
    Err(CommandError::new(Exit::Failed, "overlaps", message).action(
        "a round can be in only one report; if one of those is wrong, first take it back with \
         `hypernode rewards --withdraw --from FIRST --to LAST`",
    ))
}

impl Published {
    fn read(path: &Path) -> Result<Published, CommandError> {
        let text = file::read(path, FILE_BYTES_MAX, "the payout")?;
        serde_json::from_str(&text).map_err(|_| not_a_payout(path))
    }

    /// The members that were paid for only some of their shares, or for none.
    fn list_sellers(&self) -> Vec<PaidShares> {
        let mut sellers = Vec::new();
        for row in &self.rewards {
            let shares = match row.paid_shares {
                Some(shares) => shares,
                // An older file has no `paid_shares`. It pays a seller either nothing, or all of
                // its part.
                None if self.is_unpaid_seller(&row.address) => 0,
                None => continue,
            };
            if let Some(reward) = row.reward_address.clone() {
                sellers.push(PaidShares { member: row.address.clone(), reward, shares });
            }
        }
        sellers
    }

    fn is_unpaid_seller(&self, member: &str) -> bool {
        let mut rows = self.rewards.iter().filter(|row| row.address == member);
        self.sold.iter().any(|seller| seller == member)
            && rows.all(|row| parse_amount(&row.amount).is_err())
    }
}

fn make_report(
    options: &Rewards,
    path: &Path,
    published: &Published,
    api: &ApiClient,
) -> Result<PayoutReport, CommandError> {
    let Published { network_id, from, to, .. } = *published;
    let amount = parse_amount(&published.amount).map_err(|_| not_a_payout(path))?;

    let mut period: FiguresDocument =
        api.fetch_json(&format!("/v1/figures?from={from}&to={to}&left=1"))?;
    if network_id.is_some_and(|id| Some(id) != period.network_id) {
        return Err(not_a_payout(path));
    }
    check_exact(&period, api)?;

    let coin_addresses = period.coin_addresses.take().unwrap_or_default();
    let (except, paid_shares) =
        list_exceptions(&options.except, published.list_sellers(), &coin_addresses);
    let payees = period.into_payees();
    warn_of_unknown_exceptions(&options.except, &except, &payees);
    Ok(PayoutReport {
        from,
        to,
        amount: coins(amount.into()),
        at_least: coins(options.at_least.unwrap_or_default().into()),
        all_shares: payees.iter().map(|payee| payee.shares).sum(),
        transactions: options.transaction.clone(),
        except,
        last_rounded_up: find_last_rounded_up(amount, &payees),
        paid_shares,
        mined_at: None,
        first_reported_at: None,
    })
}

/// Warns of each `--except` that names no payee, since a mistyped address would show its holder an
/// amount that has never come. It is no error, since a restart of the network can take a payee's
/// shares away. `written` begins with the `named` addresses, in the form that the report has.
fn warn_of_unknown_exceptions(named: &[String], written: &[String], payees: &[FigureDocument]) {
    let rewards = payees.iter().filter_map(|payee| parse_payee(payee.reward.as_ref()?));
    let rewards = Vec::from_iter(rewards);
    for (typed, address) in named.iter().zip(written) {
        if !parse_payee(address).is_some_and(|address| rewards.contains(&address)) {
            print_stderr(format_args!(
                "warning: --except {typed:?} is no reward address of these rounds; if it is \
                 mistyped, announce the payout again"
            ));
        }
    }
}

/// A report's `except` and `paid_shares`. An address that the maintainer has `named` got some other
/// amount, so a seller's paid shares do not explain it.
fn list_exceptions(
    named: &[String],
    mut sellers: Vec<PaidShares>,
    coin_addresses: &BTreeMap<String, String>,
) -> (Vec<String>, Vec<PaidShares>) {
    // Boards know a coin's address only by its hash.
    let mut except = Vec::new();
    for text in named {
        match coin_addresses.iter().find(|(_, address)| *address == text) {
            Some((hash, _)) => except.push(hash.clone()),
            None => except.push(text.clone()),
        }
    }

    let named = Vec::from_iter(except.iter().map(|address| parse_payee(address)));
    sellers.retain(|seller| !named.contains(&parse_payee(&seller.reward)));
    for seller in &sellers {
        if !except.contains(&seller.reward) {
            except.push(seller.reward.clone());
        }
    }
    (except, sellers)
}

/// Leaves out what does not fit into one record. Boards then show amounts as unknown, never wrong.
/// Returns whether the report is still whole.
fn fit_into_record(report: &mut PayoutReport) -> bool {
    if is_short_enough(report) {
        return true;
    }

    report.paid_shares.clear();
    if !is_short_enough(report) {
        // No board's figures match 0 shares, so each tells its holder to look into the wallet.
        report.all_shares = 0;
        report.except.clear();
    }
    false
}

fn is_short_enough(report: &PayoutReport) -> bool {
    // A repeat adds the date of the first report.
    report.to_record().content.len() + 64 <= LONG_CONTENT_MAX
}

fn not_a_payout(path: &Path) -> CommandError {
    let message = format!("{} is damaged, or no payout of this network", escape_path(path));
    CommandError::new(Exit::Configuration, "payout_unclear", message)
        .action("give the .json file that `rewards --payout` has written")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn record_may_correct_the_report_of_its_own_rounds_and_touch_no_other() {
        let reports = [(0, 9), (10, 19)].map(|(from, to)| ReportedPeriod {
            from: Round(from),
            to: Round(to),
            first_reported_at: None,
            mined_at: None,
        });
        let find = |from, to| find_corrected(&reports, Round(from), Round(to));

        assert!(find(20, 29).unwrap().is_none());
        assert_eq!(find(10, 19).unwrap().unwrap().from, Round(10));
        assert!(find(10, 15).unwrap_err().has_code("overlaps"));
        assert!(find(0, 19).unwrap_err().message().ends_with("rounds 0 to 9, rounds 10 to 19"));
    }

    #[test]
    fn sellers_are_read_from_files_with_and_without_paid_shares() {
        let row = |member: &str, amount: &str, paid_shares: Option<u64>| json!({"address": member, "reward_address": "x", "amount": amount, "paid_shares": paid_shares});
        let rewards =
            [row("a", "2", Some(3)), row("b", "0", None), row("c", "5", None), row("d", "0", None)];
        let file =
            json!({"from": 0, "to": 9, "amount": "9", "rewards": rewards, "sold": ["a", "b", "c"]});

        let sellers = serde_json::from_value::<Published>(file).unwrap().list_sellers();
        let sellers = Vec::from_iter(sellers.iter().map(|it| (it.member.as_str(), it.shares)));
        assert_eq!(sellers, [("a", 3), ("b", 0)]);
    }

    #[test]
    fn seller_is_an_exception_that_its_paid_shares_explain_unless_the_maintainer_names_it() {
        let hashes = ["1", "2"].map(|it| it.repeat(56));
        let sellers =
            hashes.clone().map(|reward| PaidShares { member: String::new(), reward, shares: 1 });
        let coin_addresses = BTreeMap::from([(hashes[0].clone(), "ltc1x".to_owned())]);

        let (except, paid_shares) =
            list_exceptions(&["ltc1x".to_owned()], sellers.to_vec(), &coin_addresses);
        assert_eq!((&except[..], &paid_shares[..]), (&hashes[..], &sellers[1..]));
    }
}
