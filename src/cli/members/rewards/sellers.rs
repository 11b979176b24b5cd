//! Asks the node's ledger which shares of a period are not paid, since their members had sold.
//!
//! A ledger that has stopped growing knows of no sale since. So a payout waits until the ledger has
//! a block that is dated after its period. `api_types/registrations.rs` has the rule for sellers.

use std::collections::BTreeMap;
use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::clock::Round;
use hypernode_core::types::network::Network;
use hypernode_node::api_types::MasternodeDocument;
use hypernode_rewards::figures::FiguresDocument;
use hypernode_rewards::registrations::{
    Earner, LedgerSource, LostRounds, RegistrationSpan, RegistrationsDocument,
};
use hypernode_rewards::split::LostShares;
use hypernode_units::date::format_to_second;

use crate::cli::members::registry::replay::replay_registrations;

/// Fails unless the ledger has passed the period, and returns the shares that sellers lose in it.
///
/// The time of Bitcoin's newest block is an hour behind, so a ledger has seldom passed the newest
/// seal. If the period `may_end_earlier` and the ledger grows, it ends where the ledger has got to.
pub(super) fn wait_for_ledger(
    period: &mut FiguresDocument,
    may_end_earlier: bool,
    api: &ApiClient,
) -> Result<LostShares, CommandError> {
    let FiguresDocument { from, to, .. } = *period;
    let ledger = fetch_registrations(from, to, api)?;

    match ledger.seals.last().map(|seal| seal.round) {
        Some(passed) if passed == to => {}
        Some(passed) if may_end_earlier && is_ledger_growing(api)? => {
            *period = fetch_figures(from, passed, api)?;
        }
        Some(_) | None => {
            let message = format!(
                "this node's ledger has no block that is dated after round {to}, so it cannot say who \
                 has sold, and no file is written. Its newest block is of {}",
                format_to_second(ledger.newest_block_at)
            );
            return Err(CommandError::new(Exit::Later, "ledger_behind", message).action(
                "try again after the coin's next blocks; if that lasts, check the coin's node",
            ));
        }
    }

    count_shares(&find_lost_rounds(ledger, period)?, api)
}

/// Joins the node's answers, each of which covers only some of the seals.
fn fetch_registrations(
    from: Round,
    to: Round,
    api: &ApiClient,
) -> Result<RegistrationsDocument, CommandError> {
    let mut seals = Vec::new();
    let mut page_from = from;
    loop {
        let path = format!("/v1/ledger/registrations?from={page_from}&to={to}");
        let mut answer: RegistrationsDocument = api.fetch_json(&path)?;
        let last = answer.seals.last().map(|seal| seal.round);
        seals.append(&mut answer.seals);

        match last {
            Some(last) if (page_from..to).contains(&last) => page_from = last.next(),
            _ => return Ok(RegistrationsDocument { seals, ..answer }),
        }
    }
}

fn is_ledger_growing(api: &ApiClient) -> Result<bool, CommandError> {
    let holder: MasternodeDocument = api.fetch_json("/v1/masternode")?;
    Ok(holder.status.ledger.fresh == Some(true))
}

fn fetch_figures(from: Round, to: Round, api: &ApiClient) -> Result<FiguresDocument, CommandError> {
    let period = api.fetch_json(&format!("/v1/figures?from={from}&to={to}&left=1"))?;
    super::check_exact(&period, api)?;
    Ok(period)
}

fn find_lost_rounds(
    mut ledger: RegistrationsDocument,
    period: &FiguresDocument,
) -> Result<LostRounds, CommandError> {
    let FiguresDocument { from, to, .. } = *period;
    let mut earners: BTreeMap<String, (Round, Round)> = BTreeMap::new();
    for member in period.members_and_leavers() {
        if member.shares > 0 && member.reward.is_some() {
            let rounds = period.earning_rounds.get(&member.address).copied();
            earners.insert(member.address.clone(), rounds.unwrap_or((from, to)));
        }
    }
    let earners: Vec<Earner> = earners.into_iter().collect();

    loop {
        if let Some(lost) = ledger.find_lost_rounds(from, &earners) {
            return Ok(lost);
        }
        let source = ledger.source.take().expect("only a forgotten registration leaves a doubt");
        let read = read_whole_ledger(&source);
        ledger.registrations =
            read.map_err(|failure| failure.after("the node has forgotten old sales"))?;
    }
}

fn read_whole_ledger(source: &LedgerSource) -> Result<Vec<RegistrationSpan>, CommandError> {
    let network = Network::parse(&source.network).map_err(|error| {
        CommandError::new(Exit::Failed, "old_node", "its network is not understood")
            .with_cause(&error)
            .action("run the same release as the node")
    })?;
    replay_registrations(Path::new(&source.file), &network)
}

fn count_shares(lost_rounds: &LostRounds, api: &ApiClient) -> Result<LostShares, CommandError> {
    let mut lost = LostShares::new();
    for ((from, to), sellers) in lost_rounds {
        for payee in fetch_figures(*from, *to, api)?.into_payees() {
            if payee.shares > 0 && sellers.contains(&payee.address) {
                *lost.entry((payee.address, payee.reward)).or_default() += payee.shares;
            }
        }
    }
    Ok(lost)
}
