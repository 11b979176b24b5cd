//! `rewards --announce` and `--every`: write the records from which holders learn of a mined payout,
//! and of the plan for the next ones.

use std::path::Path;

use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::pow::coins;
use hypernode_core::types::record::LONG_CONTENT_MAX;
use serde::Deserialize;

use super::paid::FILE_BYTES_MAX;
use super::{PeriodBound, Rewards, check_exact, format_rounds, parse_amount};
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::api::ApiClient;
use crate::base::input::file;
use crate::base::text::output::{Output, escape_path};
use crate::documents::payout::{PayoutReport, Withdrawal, find_last_rounded_up};
use crate::documents::payout_plan::PayoutPlan;
use crate::documents::{MasternodeDocument, PeriodDocument};

/// The length of Bismuth's ids, which are the shortest.
const ID_CHARS_MIN: usize = 56;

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
    amount: String,
}

pub(super) fn run(
    options: &Rewards,
    path: &Path,
    api: &ApiClient,
    is_json: bool,
    out: &mut Output,
) -> CommandResult {
    let is_id = |it: &&String| it.len() >= ID_CHARS_MIN && PayoutReport::is_transaction_id(it);
    if let Some(text) = options.transaction.iter().find(|it| !is_id(it)) {
        return Err(Failure::usage(format!("--transaction: {text:?} is no id of a transaction")));
    }

    let text = file::read_any_encoding(path, FILE_BYTES_MAX, "the payout")?;
    let published: Published = serde_json::from_str(&text).map_err(|_| not_a_payout(path))?;
    let rounds = format_rounds(published.from, published.to);
    require_reader(api)?;

    if options.withdraw {
        let withdrawal = Withdrawal { withdrawn_from: published.from, withdrawn_to: published.to };
        api.post("/v1/records", &withdrawal.to_record())?;
        match is_json {
            true => out.json("rewards.withdrawn", &withdrawal)?,
            false => out.line(format_args!(
                "Boards will forget the payout for {rounds} once this round is sealed."
            ))?,
        }
        return Ok(Exit::Done);
    }

    let report = make_report(options, path, published, api)?;
    api.post("/v1/records", &report.to_record())?;
    match is_json {
        true => out.json("rewards.announced", &report)?,
        false => out.line(format_args!(
            "Boards will show the payout for {rounds} once this round is sealed."
        ))?,
    }
    Ok(Exit::Done)
}

fn make_report(
    options: &Rewards,
    path: &Path,
    published: Published,
    api: &ApiClient,
) -> Result<PayoutReport, Failure> {
    let Published { network_id, from, to, amount, rewards, mut sold } = published;
    let amount = parse_amount(&amount).map_err(|_| not_a_payout(path))?;

    let period: PeriodDocument =
        api.fetch_json(&format!("/v1/figures?from={from}&to={to}&left=1"))?;
    if network_id.is_some_and(|it| Some(it) != period.network_id) {
        return Err(not_a_payout(path));
    }
    check_exact(&period, api)?;
    let payees = period.into_payees();

    // A file of release 0.6.0 lists sellers under `sold` too, but pays them. Only a seller who has
    // got nothing is added to the report's exceptions.
    let is_paid = |it: &PublishedReward| parse_amount(&it.amount).is_ok();
    sold.retain(|seller| !rewards.iter().any(|it| it.address == *seller && is_paid(it)));
    let mut except = options.except.clone();
    let left_out = payees.iter().filter(|it| sold.contains(&it.address));
    except.extend(
        left_out.filter_map(|it| it.reward.clone()).filter(|it| !options.except.contains(it)),
    );

    let mut report = PayoutReport {
        from,
        to,
        amount: coins(amount.into()),
        at_least: coins(options.at_least.unwrap_or_default().into()),
        all_shares: payees.iter().map(|it| it.shares).sum(),
        transactions: options.transaction.clone(),
        except,
        last_rounded_up: find_last_rounded_up(amount, &payees),
    };

    if report.to_record().content.len() > LONG_CONTENT_MAX {
        // The exceptions do not fit into one record, and without them boards would show wrong
        // amounts. No board's figures match 0 shares, so each tells its holder to look into the
        // wallet instead.
        report.all_shares = 0;
        report.except.clear();
    }
    Ok(report)
}

fn not_a_payout(path: &Path) -> Failure {
    let message = format!("{} is damaged, or no payout of this network", escape_path(path));
    Failure::new(Exit::Configuration, "payout_unclear", message)
        .action("give the .json file that `rewards --payout` has written")
}

/// `rewards --every`: tells the boards to expect a payout every `rounds` rounds, or none if that is 0.
pub(super) fn run_for_plan(
    options: &Rewards,
    rounds: u32,
    api: &ApiClient,
    is_json: bool,
    out: &mut Output,
) -> CommandResult {
    let round_of = |bound: Option<PeriodBound>| match bound {
        None => Ok(Round(0)),
        Some(PeriodBound::Round(round)) => Ok(Round(round)),
        Some(PeriodBound::Time(..)) => {
            Err(Failure::usage("with --every, --from and --to take rounds"))
        }
    };
    let plan = PayoutPlan {
        first_round: round_of(options.from)?,
        rounds: rounds.into(),
        amount: options.amount.map(|it| coins(it.into())),
        per_round: options.per_round.map(|it| coins(it.into())),
        earliest_end: round_of(options.to)?,
    };
    if rounds > 0 && (options.from.is_none() || options.amount.or(options.per_round).is_none()) {
        return Err(Failure::usage("--every needs --from, and --amount or --per-round"));
    }

    require_reader(api)?;
    api.post("/v1/records", &plan.to_record())?;
    match (is_json, rounds) {
        (true, _) => out.json("rewards.plan", &plan)?,
        (false, 0) => out.line("Boards will expect no payout once this round is sealed.")?,
        (false, _) => out.line(format_args!(
            "Boards will expect {} once this round is sealed.",
            plan.describe("coins")
        ))?,
    }
    Ok(Exit::Done)
}

/// Any member can write records, so boards believe only those of readers.
fn require_reader(api: &ApiClient) -> Result<(), Failure> {
    let holder: MasternodeDocument = api.fetch_json("/v1/masternode")?;
    let own = api.status()?.public_key;
    if holder.status.registry.readers.iter().any(|it| it.key == own) {
        return Ok(());
    }
    Err(Failure::new(
        Exit::Failed,
        "no_reader",
        "this node is no reader, so boards would not believe it",
    )
    .action("run this on one of the nodes that `hypernode network trust` lists as readers"))
}
