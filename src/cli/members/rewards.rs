//! `rewards`: shares a sum among the masternodes, by their weight and by the rounds in which they
//! were there.
//!
//! A period includes the days or rounds at both ends. With `--amount` or `--csv`, a day in `--to`
//! must be sealed to its end. A member that has left counts up to the last round in which the
//! network needed its vote. Each round is credited to the reward address that the member had then.
//!
//! In the CSV, `reward_address` is empty without a PoW ledger, for a founder that was not
//! registered, and for a `Bis1` address on a node that has not read the ledger. Without an amount
//! to share, the rows end with the `unit` of `amount`, which is `percent`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::period;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr, shorten_address};
use hypernode_cli_support::text::table::Table;
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::title;
use hypernode_core::types::pow::PowAddress;
use hypernode_node::api_types::MasternodeDocument;
use hypernode_node::api_types::wallet::UNKNOWN_PAYEE;
use hypernode_node::host::clock::SystemClock;
use hypernode_rewards::amount::{format_amount, parse_amount};
use hypernode_rewards::figures::FiguresDocument;
use hypernode_rewards::payout::parse_payee;
use hypernode_rewards::plan::parse_ticker;
use hypernode_rewards::split::{LostShares, Reward, split_among_payees};
use hypernode_units::date::format_to_second;
use hypernode_units::number::{format_count, parse_unsigned};
use serde::Serialize;

use payout::PayoutDirectory;
use plan::{LaterStep, parse_percentage, parse_step};

mod announce;
mod paid;
mod payout;
mod plan;
mod sellers;

/// The default amount is 100, so that the shares read as percentages.
const DEFAULT_AMOUNT: u64 = 100 * 10_u64.pow(8);
const DAY_SECONDS: u64 = 86_400;
/// The numbers that are Unix times from 2017 to 2096. No network has that many rounds.
const UNIX_TIMES: std::ops::Range<u64> = 1_500_000_000..4_000_000_000;

const PRUNED_WARNING: &str = "this time is pruned, so whole days are counted: a node that keeps all blocks may get other amounts";

/// Show what each member has earned, or share a sum: by weight, and by the rounds in which each was
/// there. All nodes compute the same amounts.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "rewards")]
pub(crate) struct Rewards {
    /// first round that counts, a day or time in UTC as in 2026-12-01, or 7d for a week ago; today
    /// by default, and with --payout the first round that is not paid
    #[argh(option, from_str_fn(parse_bound))]
    pub from: Option<PeriodBound>,

    /// last round that counts, or a day, time or duration; the newest sealed round by default
    #[argh(option, from_str_fn(parse_bound))]
    pub to: Option<PeriodBound>,

    /// what is shared, such as 1250.5; 100 otherwise, so that the shares are in percent
    #[argh(option, from_str_fn(parse_amount))]
    pub amount: Option<u64>,

    /// in place of --amount: what is shared for each round that has blocks
    #[argh(option, from_str_fn(parse_amount))]
    pub per_round: Option<u64>,

    /// write the next payout file into this directory, with one sum for each reward address
    #[argh(option)]
    pub payout: Option<PathBuf>,

    /// print lines with commas, for spreadsheets and programs that pay
    #[argh(switch)]
    pub csv: bool,

    /// on a reader: tell all holders that the payout of this .json file is mined
    #[argh(option)]
    pub announce: Option<PathBuf>,

    /// for --announce: the id of a transaction that has paid it; may be repeated
    #[argh(option)]
    pub transaction: Vec<String>,

    /// for --announce: the amount to which smaller ones were rounded up
    #[argh(option, from_str_fn(parse_amount))]
    pub at_least: Option<u64>,

    /// for --announce: a reward address that has got nothing, or another amount; may be repeated
    #[argh(option)]
    pub except: Vec<String>,

    /// for --announce: the time of the coin's block that has the payout, in Unix seconds
    #[argh(option, from_str_fn(parse_block_time))]
    pub mined_at: Option<Timestamp>,

    /// take back the report about the rounds of --announce, or about the rounds --from and --to
    #[argh(switch)]
    pub withdraw: bool,

    /// on a reader: tell all holders that you pay the amount every so many rounds, from --from on
    /// and next after round --to at the earliest; 0 ends that
    #[argh(option)]
    pub every: Option<u32>,

    /// for --every, in place of --amount: the percentage of its block rewards that your wallet shares
    #[argh(option, from_str_fn(parse_percentage))]
    pub block_share: Option<String>,

    /// for --every: what you pay from a later round on, as in 8400=350coins or 8400=90%; may be
    /// repeated
    #[argh(option, from_str_fn(parse_step))]
    pub then: Vec<LaterStep>,

    /// for --every: the coin's symbol, such as LTC, which holders need for their tax tools
    #[argh(option, from_str_fn(parse_ticker))]
    pub ticker: Option<String>,

    /// show the announced plan, and whether this node can pay
    #[argh(switch)]
    pub plan: bool,

    /// on a reader: write the reports of replaced readers again, so that new boards get them
    #[argh(switch)]
    pub repeat: bool,
}

/// One end of a period. A round belongs to the day on which it begins. Times are Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeriodBound {
    Round(u64),
    /// The start and the exclusive end of a day. For a point in time the two are equal.
    Time(u64, u64),
}

/// A sum that is shared, with what is needed to write it to a file and to print it.
struct Split {
    answer: Answer,
    network_id: Option<Hash>,
    /// How many rounds have counted. If the network `is_quiet`, only beats do.
    rounds: u64,
    is_quiet: bool,
    /// The address of the node that was asked. `None` if it gave no status.
    own_address: Option<String>,
    coin_addresses: Option<BTreeMap<String, String>>,
}

#[derive(Serialize)]
struct Answer {
    /// The first round that was counted.
    from: Round,
    to: Round,
    amount: String,
    rewards: Vec<Reward>,
    /// The members that a payout leaves out in some rounds, since they had lost their registration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sold: Vec<String>,
    /// The payout file, if one was written.
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<PathBuf>,
}

impl Rewards {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        self.check_options(global)?;
        let api = global.client()?;
        if self.withdraw {
            return announce::withdraw(&self, &api, global.json, out);
        }
        if let Some(file) = &self.announce {
            return announce::report(&self, file, &api, global.json, out);
        }
        if self.repeat {
            return announce::repeat(&api, global.json, out);
        }
        if let Some(rounds) = self.every {
            return plan::announce(&self, rounds, &api, global.json, out);
        }
        if self.plan {
            return plan::show(&api, global.json, out);
        }

        // The directory is opened first, since it tells where the next payout begins.
        let directory = self.open_directory()?;
        let mut split = self.work_out_split(&api, directory.as_ref())?;
        if let Some(directory) = directory {
            split.answer.file = Some(directory.write(split.network_id, &split.answer)?);
        }

        let is_percent = self.amount.is_none() && self.per_round.is_none();
        if global.json {
            out.json("rewards", &split.answer)?;
        } else if self.csv {
            print_csv(&split.answer.rewards, is_percent, out)?;
        } else {
            print_text(split, is_percent, &api, out)?;
        }
        Ok(Exit::Done)
    }

    /// `None` without `--payout`.
    fn open_directory(&self) -> Result<Option<PayoutDirectory>, CommandError> {
        let Some(path) = &self.payout else { return Ok(None) };
        let directory = PayoutDirectory::open(path, self.from.is_some())?;
        directory.warn_of_missing_files();
        Ok(Some(directory))
    }

    /// Shares the amount by the node's figures. With a `directory`, the result is to be paid, so
    /// the figures must be exact, and sellers lose the rounds after their sale.
    fn work_out_split(
        &self,
        api: &ApiClient,
        directory: Option<&PayoutDirectory>,
    ) -> Result<Split, CommandError> {
        let is_payout = directory.is_some();
        let mut period = self.fetch_period(api, directory.and_then(PayoutDirectory::next_round))?;
        if is_payout {
            check_exact(&period, api)?;
        }
        if !period.is_exact() {
            print_stderr(PRUNED_WARNING);
        }

        // A period can be empty in two ways. Its rounds were sealed together with earlier ones,
        // which puts `from` above `to`. Or it has no beat, and on a quiet network only beats count.
        let FiguresDocument { from, to, rounds, .. } = period;
        let status = api.status().ok();
        let beats = status.as_ref().and_then(|status| status.beats);
        let is_quiet = beats.is_some_and(|beats| beats.beat_rounds > 1);
        let is_sealed_together = from > to;
        if is_sealed_together || (is_quiet && rounds == 0) {
            return Err(empty_period_failure(is_sealed_together, is_quiet));
        }

        let mut lost = LostShares::new();
        if is_payout && status.as_ref().is_none_or(|status| status.ledger.is_some()) {
            let may_end_earlier = self.to.is_none();
            lost = sellers::wait_for_ledger(&mut period, may_end_earlier, api)?;
        }

        let FiguresDocument { to, rounds, .. } = period;
        let amount = match self.per_round {
            Some(per_round) => amount_for_rounds(per_round, rounds)?,
            None => self.amount.unwrap_or(DEFAULT_AMOUNT),
        };
        let network_id = period.network_id;
        let coin_addresses = period.coin_addresses.clone();
        let rewards = share(amount, period, &lost)?;
        let sold = list_sellers(&rewards)?;

        Ok(Split {
            answer: Answer { from, to, amount: format_amount(amount), rewards, sold, file: None },
            network_id,
            rounds,
            is_quiet,
            own_address: status.map(|status| status.address),
            coin_addresses,
        })
    }

    fn check_options(&self, global: &GlobalOptions) -> Result<(), CommandError> {
        let is_reversed = match self.from.zip(self.to) {
            Some((PeriodBound::Round(from), PeriodBound::Round(to))) => from > to,
            Some((PeriodBound::Time(since, _), PeriodBound::Time(_, until))) => since >= until,
            Some(_) | None => false,
        };
        let is_report = self.announce.is_some() || self.withdraw;
        let tasks =
            [self.payout.is_some(), is_report, self.every.is_some(), self.plan, self.repeat];

        let has_plan_option =
            self.block_share.is_some() || self.ticker.is_some() || !self.then.is_empty();
        let has_report_option =
            self.at_least.is_some() || !self.transaction.is_empty() || !self.except.is_empty();
        let mistakes = [
            (is_reversed, "--from is after --to"),
            (self.csv && global.json, "--csv and --json exclude each other"),
            (
                self.payout.is_some() && self.amount.or(self.per_round).is_none(),
                "--payout needs the --amount to pay",
            ),
            (
                self.amount.is_some() && self.per_round.is_some(),
                "--amount and --per-round exclude each other",
            ),
            (
                self.announce.is_some() && self.transaction.is_empty() && !self.withdraw,
                "--announce needs the --transaction",
            ),
            (
                tasks.iter().filter(|is_asked| **is_asked).count() > 1,
                "--payout, --announce, --every, --plan and --repeat exclude each other",
            ),
            (
                self.every.is_none() && has_plan_option,
                "--block-share, --then and --ticker need --every",
            ),
            (
                self.withdraw && self.announce.is_none() && self.to.is_none(),
                "--withdraw needs --announce, or the rounds --from and --to",
            ),
            (self.announce.is_none() && self.mined_at.is_some(), "--mined-at needs --announce"),
            (
                self.announce.is_none() && has_report_option,
                "--transaction, --at-least and --except need --announce",
            ),
            (
                self.to.is_some() && self.from.is_none() && self.payout.is_none(),
                "--to needs --from",
            ),
        ];

        if let Some((_, why)) = mistakes.iter().find(|(is_made, _)| *is_made) {
            return Err(CommandError::usage(*why));
        }
        self.refuse_unused_options()
    }

    /// Fails if an option is given that the chosen task would ignore.
    fn refuse_unused_options(&self) -> Result<(), CommandError> {
        let (task, used): (&str, &[&str]) = if self.withdraw && self.announce.is_some() {
            ("--announce --withdraw", &[])
        } else if self.withdraw {
            ("--withdraw", &["--from", "--to"])
        } else if self.announce.is_some() {
            ("--announce", &["--transaction", "--at-least", "--except", "--mined-at"])
        } else if self.plan {
            ("--plan", &[])
        } else if self.repeat {
            ("--repeat", &[])
        } else if self.every == Some(0) {
            ("--every 0", &[])
        } else if self.every.is_some() {
            ("--every", &["--from", "--to", "--amount", "--per-round", "--block-share", "--then"])
        } else {
            return Ok(());
        };

        let options = [
            ("--from", self.from.is_some()),
            ("--to", self.to.is_some()),
            ("--amount", self.amount.is_some()),
            ("--per-round", self.per_round.is_some()),
            ("--csv", self.csv),
            ("--transaction", !self.transaction.is_empty()),
            ("--at-least", self.at_least.is_some()),
            ("--except", !self.except.is_empty()),
            ("--mined-at", self.mined_at.is_some()),
            ("--block-share", self.block_share.is_some()),
            ("--then", !self.then.is_empty()),
        ];
        match options.iter().find(|(option, is_given)| *is_given && !used.contains(option)) {
            Some((option, _)) => Err(CommandError::usage(format!("{task} takes no {option}"))
                .action("nothing is changed; leave it out")),
            None => Ok(()),
        }
    }

    /// Asks the node for the figures of the period. `unpaid` is the round after the last payout.
    fn fetch_period(
        &self,
        api: &ApiClient,
        unpaid: Option<Round>,
    ) -> Result<FiguresDocument, CommandError> {
        let now = SystemClock::start().now().wall.0 / 1000;
        let start_query = match (self.from, unpaid) {
            (Some(PeriodBound::Round(round)), _) | (None, Some(Round(round))) => {
                format!("from={round}")
            }
            (Some(PeriodBound::Time(since, _)), _) => format!("since={since}"),
            (None, None) => format!("since={}", now - now % DAY_SECONDS),
        };

        // If --to names a day that has not ended, somebody who only looks gets its sealed part. A
        // program that pays by days must not, because it would never pay the rest of that day.
        let only_looks = self.amount.or(self.per_round).is_none() && !self.csv;
        let end_query = match self.to {
            Some(PeriodBound::Round(round)) => format!("&to={round}"),
            Some(PeriodBound::Time(_, until)) if until <= now || !only_looks => {
                format!("&until={until}")
            }
            Some(PeriodBound::Time(..)) | None => String::new(),
        };

        // `left=1` includes the members that have left during the period.
        let path = format!("/v1/figures?{start_query}{end_query}&left=1");
        api.fetch_json(&path).map_err(|failure| {
            // The node refuses a period without sealed rounds by one of these codes.
            let is_empty = failure.has_code("bad_query") || failure.has_code("not_found");
            if !is_empty {
                return failure;
            }

            let next_payout_from = if self.from.is_none() { unpaid } else { None };
            let message = match next_payout_from {
                // --to is not before the period's start, so the node's own error is better: it says
                // up to which round it has sealed.
                Some(round) if matches!(self.to, Some(PeriodBound::Round(to)) if to >= round.0) => {
                    return failure;
                }
                Some(round) => format!(
                    "the next payout begins with round {round}, and its period is empty or not sealed yet"
                ),
                // The period has no end, so not even its first round is sealed.
                None if end_query.is_empty() => "no round of this period is sealed yet".to_owned(),
                None => return failure,
            };
            CommandError::new(Exit::Failed, "not_found", message)
                .action("try again later; `hypernode status` shows the newest seal")
        })
    }
}

/// Fails unless every node that keeps all blocks has the same figures of the period.
fn check_exact(period: &FiguresDocument, api: &ApiClient) -> Result<(), CommandError> {
    if !period.is_exact() {
        let message = "this node has pruned or skipped some of these rounds, so it cannot compute \
            the exact amounts, and no file is written";
        return Err(CommandError::new(Exit::Failed, "pruned", message)
            .action("ask a node that ran at that time and keeps all blocks (keep = \"all\")"));
    }
    if api.status()?.halt.is_some() {
        let message = "this node has halted, so its seals may not be those of the network, and no file is written";
        return Err(
            CommandError::new(Exit::Failed, "halted", message).action("see `hypernode status`")
        );
    }
    Ok(())
}

fn amount_for_rounds(per_round: u64, rounds: u64) -> Result<u64, CommandError> {
    per_round.checked_mul(rounds).ok_or_else(|| {
        CommandError::usage(format!("--per-round is too large for {rounds} rounds"))
            .action("check the amount, which is in coins")
    })
}

/// The members that have lost shares. Fails if nothing is left to pay.
fn list_sellers(rewards: &[Reward]) -> Result<Vec<String>, CommandError> {
    let sellers = rewards.iter().filter(|reward| reward.paid_shares.is_some());
    let mut sold = Vec::from_iter(sellers.map(|reward| reward.address.clone()));
    sold.dedup();
    if sold.is_empty() {
        return Ok(sold);
    }

    print_stderr(format_args!(
        "warning: these are left out of the rounds in which they had lost their registration, and \
         stayed members only because the list of members was stuck: {}",
        sold.join(", ")
    ));
    if rewards.iter().all(|reward| reward.amount == 0) {
        return Err(CommandError::new(
            Exit::Failed,
            "nobody",
            "nobody else was there in these rounds",
        ));
    }
    Ok(sold)
}

/// Splits an amount among the payees, and warns of those who cannot be paid.
fn share(
    amount: u64,
    period: FiguresDocument,
    lost: &LostShares,
) -> Result<Vec<Reward>, CommandError> {
    let may_have_digests = period.has_only_hex_addresses != Some(true);
    let mut rewards = split_among_payees(amount, period, lost).ok_or_else(|| {
        let message = "nobody was there in these rounds, so there is nobody to share with";
        CommandError::new(Exit::Failed, "nobody", message)
    })?;

    warn_of_missing_addresses(&mut rewards, may_have_digests);
    Ok(rewards)
}

fn print_text(
    split: Split,
    is_percent: bool,
    api: &ApiClient,
    out: &mut Output,
) -> Result<(), CommandError> {
    let Split { mut answer, rounds, is_quiet, own_address, coin_addresses, .. } = split;
    let holder = api.fetch_json::<MasternodeDocument>("/v1/masternode").ok();
    if let Some(holder) = &holder {
        name_own_address(&mut answer.rewards, holder);
    }

    let period = format_rounds(answer.from, answer.to);
    let counted = format_count(rounds, if is_quiet { "beat" } else { "round" });
    let what =
        if is_percent { "Shares of the rewards" } else { &format!("{} shared", answer.amount) };
    let table = render_table(&answer.rewards, coin_addresses.as_ref(), out, is_percent);
    out.line(format_args!("{what} for {period} ({counted} with blocks)\n\n{table}"))?;

    if is_percent && let Some(address) = &own_address {
        let own = describe_own_share(&answer.rewards, address, coin_addresses.as_ref());
        out.line(format_args!("\n{own}"))?;
        if let Some(holder) = &holder {
            print_payouts(holder, out)?;
        }
    }

    if let Some(file) = &answer.file {
        let csv = escape_path(file);
        let json = escape_path(&file.with_extension("json"));
        out.line(format_args!("\nWrote {csv}. Pay it with `hypernode-wallet pay`."))?;
        out.line(format_args!("Wrote {json}. Publish it, so that holders can check it."))?;
    }
    Ok(())
}

/// Fills in this node's own reward address where the figures have only its digest. A board learns
/// the text of its `Bis1` address from the readers.
fn name_own_address(rewards: &mut [Reward], holder: &MasternodeDocument) {
    let Some(entry) = &holder.status.registration.entry else { return };
    let Some(own) = parse_payee(&entry.reward) else { return };

    for reward in rewards.iter_mut().filter(|reward| reward.digest == Some(own)) {
        reward.reward_address = Some(entry.reward.clone());
    }
}

fn print_payouts(holder: &MasternodeDocument, out: &mut Output) -> Result<(), CommandError> {
    let Some(last) = &holder.shares.last_payout else { return Ok(()) };
    out.line(&last.message)?;
    out.line("`hypernode payouts` lists all that you have received.")
}

fn print_csv(rewards: &[Reward], is_percent: bool, out: &mut Output) -> Result<(), CommandError> {
    let (unit_head, unit) = if is_percent { (",unit", ",percent") } else { ("", "") };
    if is_percent {
        print_stderr(
            "these amounts are percentages of the rewards; for the coins that you have received, \
             use `hypernode payouts --csv`",
        );
    }

    out.verbatim(format_args!("name,address,reward_address,rounds,amount{unit_head}"))?;
    for Reward { name, address, reward_address, rounds, amount, .. } in rewards {
        let name = name.map(|name| name.to_string()).unwrap_or_default();
        let to = reward_address.as_deref().unwrap_or_default();
        out.verbatim(format_args!(
            "{name},{address},{to},{rounds},{}{unit}",
            format_amount(*amount)
        ))?;
    }
    Ok(())
}

/// A table that is wider than the terminal gets short addresses, but only if it shows percentages:
/// whoever pays amounts needs the whole addresses. Those of the coin stay whole, to be searched for.
fn render_table(
    rewards: &[Reward],
    coin_addresses: Option<&BTreeMap<String, String>>,
    out: &Output,
    is_percent: bool,
) -> String {
    let whole = tabulate(rewards, coin_addresses, out, is_percent, str::to_owned);
    if is_percent && !whole.fits(out.columns()) {
        let short = tabulate(rewards, coin_addresses, out, is_percent, shorten_address);
        return short.render_to_width(out.columns());
    }
    whole.render_to_width(out.columns())
}

fn tabulate(
    rewards: &[Reward],
    coin_addresses: Option<&BTreeMap<String, String>>,
    out: &Output,
    is_percent: bool,
    show_address: fn(&str) -> String,
) -> Table {
    let unit = if is_percent { ">percent" } else { ">amount" };
    let mut table = Table::new(&["member", ">rounds", unit, "to"]);
    for Reward { name, address, reward_address, digest, rounds, amount, .. } in rewards {
        let to = match (reward_address, coin_addresses) {
            (None, _) if digest.is_some() => "Bis1… (not known here)".to_owned(),
            (None, _) => "-".to_owned(),
            (Some(hash), Some(known)) => {
                known.get(hash).map_or("(not known here)", String::as_str).to_owned()
            }
            (Some(address), None) => show_address(address),
        };
        table.add_row(vec![
            title(out.names().name(*name, address), &show_address(address)),
            rounds.to_string(),
            format_amount(*amount),
            to,
        ]);
    }
    table
}

/// This node's part in percent, which is hard to find in a table of hundreds.
fn describe_own_share(
    rewards: &[Reward],
    address: &str,
    coin_addresses: Option<&BTreeMap<String, String>>,
) -> String {
    // A member that has changed its reward address has several rows.
    let own: Vec<&Reward> = rewards.iter().filter(|reward| reward.address == address).collect();
    let rounds: u64 = own.iter().map(|reward| reward.rounds).sum();
    if rounds == 0 {
        return "This node earned nothing in these rounds: see `hypernode status`.".to_owned();
    }

    let mut payees = Vec::new();
    for reward in &own {
        if reward.amount > 0
            && let Some(payee) = &reward.reward_address
        {
            payees.push(match coin_addresses {
                Some(known) => known.get(payee).map_or(UNKNOWN_PAYEE, String::as_str),
                None => payee.as_str(),
            });
        }
    }
    let paid_to =
        if payees.is_empty() { String::new() } else { format!(", for {}", payees.join(" and ")) };

    let percent = format_amount(own.iter().map(|reward| reward.amount).sum());
    let percent = percent.trim_end_matches('0').trim_end_matches('.');
    format!("This node earned {percent} percent, in {}{paid_to}.", format_count(rounds, "round"))
}

/// Why a period has no figures: it has no seal of its own, or the network is quiet and the period
/// has no beat.
fn empty_period_failure(is_sealed_together: bool, is_quiet: bool) -> CommandError {
    let code = if is_sealed_together { "sealed_together" } else { "nobody" };
    if is_quiet {
        let message = "only beats count for rewards, and these rounds have no beat with blocks";
        return CommandError::new(Exit::Failed, code, message)
            .action("choose a longer time; `hypernode status` says how often beats come");
    }
    CommandError::new(
        Exit::Failed,
        code,
        "these rounds were sealed together with rounds before them",
    )
    .action("begin earlier: the seal counts for all of them")
}

/// Warns about members without a usable reward address, and leaves their address empty.
fn warn_of_missing_addresses(rewards: &mut [Reward], may_have_digests: bool) {
    // On a network without a PoW ledger nobody has such an address.
    let has_addresses = rewards.iter().any(|reward| reward.reward_address.is_some());
    for reward in rewards.iter_mut() {
        let who = title(reward.name, &reward.address);
        let shown = reward.reward_address.as_deref().and_then(PowAddress::from_shown);
        if may_have_digests && shown.is_some_and(|address| address.is_digest()) {
            reward.reward_address = None;
            reward.digest = shown;
        } else if has_addresses && reward.reward_address.is_none() && reward.rounds > 0 {
            print_stderr(format_args!(
                "{who} was not registered with a reward address for {}, which cannot be paid",
                format_count(reward.rounds, "round")
            ));
        }
    }

    let unknown = rewards.iter().filter(|reward| reward.digest.is_some()).count() as u64;
    if unknown > 0 {
        print_stderr(format_args!(
            "for {}, only the PoW ledger knows the Bis1 reward address: ask a node that has read it",
            format_count(unknown, "member")
        ));
    }
}

/// A round, a day or a moment from its text.
fn parse_bound(text: &str) -> Result<PeriodBound, String> {
    if parse_unsigned(text).is_ok() {
        return parse_round(text).map(|round| PeriodBound::Round(round.0));
    }
    let (since, until) = period::parse_range(text).map_err(|why| format!("{why}, nor a round"))?;
    Ok(PeriodBound::Time(since.0 / 1000, until.0 / 1000))
}

fn parse_round(text: &str) -> Result<Round, String> {
    let number = parse_unsigned(text).map_err(|_| format!("{text:?} is no round"))?;
    if UNIX_TIMES.contains(&number) {
        let time = format_to_second(Timestamp::from_secs(number));
        return Err(format!(
            "a number is a round, and {number} looks like the Unix time of {time}"
        ));
    }
    Ok(Round(number))
}

fn parse_block_time(text: &str) -> Result<Timestamp, String> {
    match parse_unsigned(text) {
        Ok(seconds) if (1..UNIX_TIMES.end).contains(&seconds) => Ok(Timestamp::from_secs(seconds)),
        _ => Err(format!("{text:?} is no time in Unix seconds, such as 1799159711")),
    }
}

fn format_rounds(from: Round, to: Round) -> String {
    if from == to { format!("round {from}") } else { format!("rounds {from} to {to}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_ends_at_a_round_a_day_or_a_moment() {
        let (day, six) = (1_796_083_200, 1_796_148_000);
        assert_eq!(parse_bound("2026"), Ok(PeriodBound::Round(2026)));
        assert_eq!(parse_bound("2026-12-01"), Ok(PeriodBound::Time(day, day + 86_400)));
        for text in ["2026-12-01 18:00", "2026-12-01T18:00:00Z", "2026-12-01 18:00:00+00:00"] {
            assert_eq!(parse_bound(text), Ok(PeriodBound::Time(six, six)), "{text}");
        }
        for bad in ["", "-1", "2026-02-30", "1.12.2026", "2026-12-01T18:00:00+01:00", "1969-01-01"]
        {
            assert!(parse_bound(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn unix_time_is_not_taken_for_a_round() {
        assert!(parse_bound("1799159711").unwrap_err().contains("2027-01-05 14:35:11Z"));
        assert!(parse_block_time("1799159711000").is_err());
    }

    #[test]
    fn seller_is_paid_for_the_shares_that_are_left_and_the_others_no_more() {
        let payee = |node: &str, reward: &str, shares: u64| {
            serde_json::json!({
                "name": null, "address": node, "reward": reward, "shares": shares, "rounds": 1,
                "of_rounds": 1, "slots": 0, "blocks": 0, "tests_passed": 0, "tests_failed": 0,
                "tests_disputed": 0, "tests_disputed_as_tester": 0, "median_latency_ms": null,
            })
        };
        let members = vec![payee("2", "x", 6), payee("3", "y", 4)];
        let rewards_after = |lost: &[(&str, &str, u64)]| {
            let period = serde_json::json!({
                "from": 0, "to": 9, "rounds": 10, "members": members, "left": [],
                "coin_addresses": {"x": "ltc1x"},
            });
            let lost = lost.iter().map(|(node, reward, shares)| {
                (((*node).to_owned(), Some((*reward).to_owned())), *shares)
            });
            share(100, serde_json::from_value(period).unwrap(), &lost.collect()).unwrap()
        };

        let rewards = rewards_after(&[("2", "x", 4)]);
        let parts = Vec::from_iter(rewards.iter().map(|it| (it.amount, it.paid_shares)));
        assert_eq!(parts, [(20, Some(2)), (40, None)]);
        assert_eq!(rewards[0].coin_address.as_deref(), Some("ltc1x"));
        assert_eq!(list_sellers(&rewards).unwrap(), ["2"]);

        let all_sold = rewards_after(&[("2", "x", 6), ("3", "y", 4)]);
        assert!(list_sellers(&all_sold).unwrap_err().has_code("nobody"));
    }

    #[test]
    fn amount_for_all_rounds_is_exact_or_refused() {
        assert_eq!(amount_for_rounds(7, 24).unwrap(), 168);
        assert!(amount_for_rounds(u64::MAX / 23, 24).is_err());
    }
}
