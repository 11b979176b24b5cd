//! The route that tells a payout when each node was registered according to this node's ledger.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::ledger::LedgerFollower;
use hypernode_core::contract::ledger_news::LedgerFault;
use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::types::clock::{Round, Slot};
use hypernode_rewards::announced::Obstacle;
use hypernode_rewards::registrations::{
    LEAVING_ROUNDS, LedgerSource, RegistrationSpan, RegistrationsDocument, SealCutoffs,
};

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::payouts::require_coin;
use super::request::ApiRequest;
use crate::disk::ledger::LedgerFile;
use crate::engine::Engine;

/// Each may take a search in the ledger's file, and the node has only one thread.
const SEALS_PER_ANSWER_MAX: usize = 200;

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let (ledger, network) = (engine.node()?.ledger(), engine.network());
    require_coin(&engine)?;
    if !engine.has_ledger() {
        let obstacle = Obstacle::NoLedger;
        return Err(ApiError::unprocessable(
            obstacle.code(),
            obstacle.message(),
            obstacle.advice(),
        ));
    }
    let tip = ledger.readable_tip().filter(|_| ledger.is_current());
    let newest_block_at = tip.ok_or_else(|| unread_error(ledger))?.mined_at;

    let from = Round(request.query.number("from").unwrap_or(0));
    let to = Round(request.query.number("to").unwrap_or(u64::MAX));
    let has_passed =
        |round: Round| network.clock.start_of(round.next(), Slot(0)) <= newest_block_at;
    let sealed = engine.read(|db| list_sealed_rounds(db, from, |it| it <= to && has_passed(it)))?;

    let registrations = ledger.registrations().map(|(it, end)| RegistrationSpan::new(it, end));
    let source = ledger.has_forgotten_rows().then(|| LedgerSource {
        file: engine.ledger_path.clone().unwrap_or_default().display().to_string(),
        network: network.to_toml(),
    });
    let document = RegistrationsDocument {
        newest_block_at,
        seals: find_cutoffs(&engine, ledger, &sealed)?,
        registrations: registrations.collect(),
        source,
    };
    ok("hypernode.registrations/1", document)
}

fn list_sealed_rounds(
    db: &dyn Reader,
    from: Round,
    is_wanted: impl Fn(Round) -> bool,
) -> Vec<Round> {
    let first_from = |round: Round| Some(tables::counted_rounds_from(db, round)?.0);
    let sealed = std::iter::successors(first_from(from), |it| first_from(it.next()));
    sealed.take_while(|it| is_wanted(*it)).take(SEALS_PER_ANSWER_MAX).collect()
}

/// Takes the cut-offs from the follower as far as it remembers them, and the others from the file.
fn find_cutoffs(
    engine: &Engine,
    ledger: &LedgerFollower,
    sealed: &[Round],
) -> Result<Vec<SealCutoffs>, ApiError> {
    let window = |round: &Round| (round.0.saturating_sub(LEAVING_ROUNDS)..=round.0).map(Round);

    let (mut heights, mut old_rounds) = (BTreeMap::new(), Vec::new());
    for round in BTreeSet::from_iter(sealed.iter().flat_map(window)) {
        // No block counts for round 0.
        match if round == Round(0) { Some(0) } else { ledger.cutoff_height(round) } {
            Some(height) => drop(heights.insert(round, height)),
            None => old_rounds.push(round),
        }
    }

    if !old_rounds.is_empty() {
        let path = engine.ledger_path.as_deref().ok_or_else(|| unread_error(ledger))?;
        let found = LedgerFile::new(path).find_cutoff_heights(engine.network(), &old_rounds);
        heights.extend(old_rounds.into_iter().zip(found.map_err(|it| fault_error(&it))?));
    }

    let describe = |round: &Round| SealCutoffs {
        round: *round,
        heights: window(round).map(|it| heights[&it]).collect(),
    };
    Ok(sealed.iter().map(describe).collect())
}

fn unread_error(ledger: &LedgerFollower) -> ApiError {
    let (why, advice) = match ledger.fault().is_some() || ledger.damage().is_some() {
        true => ("cannot read its ledger", "`hypernode status` says what to do"),
        false => ("is still reading its ledger", "try again in a few minutes"),
    };
    let message = format!("this node {why}, so it cannot say who has sold");
    ApiError::unavailable("ledger_unread", message, advice)
}

fn fault_error(fault: &LedgerFault) -> ApiError {
    let message = format!("this node cannot say who has sold: {fault}");
    ApiError::unavailable("ledger_unread", message, fault.action())
}
