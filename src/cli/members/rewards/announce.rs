//! `rewards --announce`: writes the record from which holders learn of a mined payout.

use std::path::Path;

use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::pow::coins;
use serde::Deserialize;

use super::paid::FILE_BYTES_MAX;
use super::{Rewards, check_exact, format_rounds, parse_amount};
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::api::ApiClient;
use crate::base::input::file;
use crate::base::text::output::{Output, escape_path};
use crate::documents::payout::PayoutReport;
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
    let not_a_payout = || {
        Failure::new(
            Exit::Configuration,
            "payout_unclear",
            format!("{} is damaged, or no payout of this network", escape_path(path)),
        )
        .action("give the .json file that `rewards --payout` has written")
    };
    let text = file::read_any_encoding(path, FILE_BYTES_MAX, "the payout")?;
    let Published { network_id, from, to, amount } =
        serde_json::from_str(&text).map_err(|_| not_a_payout())?;
    let amount = parse_amount(&amount).map_err(|_| not_a_payout())?;
    require_reader(api)?;
    let period: PeriodDocument =
        api.fetch_json(&format!("/v1/figures?from={from}&to={to}&left=1"))?;
    if network_id.is_some_and(|it| Some(it) != period.network_id) {
        return Err(not_a_payout());
    }
    check_exact(&period, api)?;
    let report = PayoutReport {
        from,
        to,
        amount: coins(amount.into()),
        at_least: coins(options.at_least.unwrap_or_default().into()),
        all_shares: period.into_payees().iter().map(|it| it.shares).sum(),
        transactions: options.transaction.clone(),
        except: options.except.clone(),
    };
    api.post("/v1/records", &report.to_record())?;
    match is_json {
        true => out.json("rewards.announced", &report)?,
        false => out.line(format_args!(
            "Boards will show the payout for {} once this round is sealed.",
            format_rounds(from, to)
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
