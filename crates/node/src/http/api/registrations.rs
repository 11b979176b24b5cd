//! The route that tells a payout when each node was registered according to this node's ledger.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::ledger::LedgerFollower;
use hypernode_core::contract::ledger_news::LedgerError;
use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::types::clock::{Round, Slot};
use hypernode_rewards::announced::PayoutRefusal;
use hypernode_rewards::registrations::{
    LEAVING_ROUNDS, LedgerSource, RegistrationSpan, RegistrationsDocument, SealCutoffs,
};

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::payouts::require_coin;
use super::request::ApiRequest;
use crate::disk::ledger::LedgerFile;
use crate::engine::Engine;

/// The most seals in one answer. Each may take a search in the ledger's file, and the node has only
/// one thread.
const SEALS_PER_ANSWER_MAX: usize = 200;

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let ledger = engine.node()?.ledger();
    let network = engine.network();
    require_coin(&engine)?;
    if !engine.has_ledger() {
        let refusal = PayoutRefusal::NoLedger;
        return Err(ApiError::unprocessable(refusal.code(), refusal.message(), refusal.advice()));
    }
    let newest_block_at = match ledger.readable_tip() {
        Some(tip) if ledger.is_current() => tip.mined_at,
        _ => return Err(unread_error(ledger)),
    };

    let from = Round(request.query.number("from").unwrap_or(0));
    let to = Round(request.query.number("to").unwrap_or(u64::MAX));
    let sealed = engine.read(|db| {
        list_sealed_rounds(db, from, |round| {
            round <= to && network.clock.start_of(round.next(), Slot(0)) <= newest_block_at
        })
    })?;

    let registrations =
        ledger.registrations().map(|(registration, end)| RegistrationSpan::new(registration, end));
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
    db: &dyn DbView,
    from: Round,
    is_wanted: impl Fn(Round) -> bool,
) -> Vec<Round> {
    let sealed = std::iter::successors(first_sealed_round_from(db, from), |round| {
        first_sealed_round_from(db, round.next())
    });
    sealed.take_while(|round| is_wanted(*round)).take(SEALS_PER_ANSWER_MAX).collect()
}

fn first_sealed_round_from(db: &dyn DbView, from: Round) -> Option<Round> {
    Some(tables::counted_rounds_from(db, from)?.0)
}

/// The rounds whose cut-offs matter for the seal of a round.
fn leaving_window(sealed: Round) -> impl Iterator<Item = Round> {
    (sealed.0.saturating_sub(LEAVING_ROUNDS)..=sealed.0).map(Round)
}

/// Takes the cut-offs from the follower as far as it remembers them, and the others from the file.
fn find_cutoffs(
    engine: &Engine,
    ledger: &LedgerFollower,
    sealed: &[Round],
) -> Result<Vec<SealCutoffs>, ApiError> {
    let mut heights = BTreeMap::new();
    let mut old_rounds = Vec::new();
    for round in BTreeSet::from_iter(sealed.iter().copied().flat_map(leaving_window)) {
        // No block counts for round 0.
        let cutoff = if round == Round(0) { Some(0) } else { ledger.cutoff_height(round) };
        if let Some(height) = cutoff {
            heights.insert(round, height);
        } else {
            old_rounds.push(round);
        }
    }

    if !old_rounds.is_empty() {
        let path = engine.ledger_path.as_deref().ok_or_else(|| unread_error(ledger))?;
        let found = LedgerFile::new(path).find_cutoff_heights(engine.network(), &old_rounds);
        let found = found.map_err(|fault| fault_error(&fault))?;
        heights.extend(old_rounds.into_iter().zip(found));
    }

    let cutoffs = sealed.iter().map(|&round| SealCutoffs {
        round,
        heights: leaving_window(round).map(|earlier| heights[&earlier]).collect(),
    });
    Ok(cutoffs.collect())
}

fn unread_error(ledger: &LedgerFollower) -> ApiError {
    let (why, advice) = if ledger.fault().is_some() || ledger.damage().is_some() {
        ("cannot read its ledger", "`hypernode status` says what to do")
    } else {
        ("is still reading its ledger", "try again in a few minutes")
    };
    let message = format!("this node {why}, so it cannot say who has sold");
    ApiError::unavailable("ledger_unread", message, advice)
}

fn fault_error(fault: &LedgerError) -> ApiError {
    let message = format!("this node cannot say who has sold: {fault}");
    ApiError::unavailable("ledger_unread", message, fault.action())
}
