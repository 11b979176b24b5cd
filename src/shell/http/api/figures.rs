//! The part of the API that says how well members do their work.

use std::time::{Duration, UNIX_EPOCH};

use hyper::StatusCode;
use hypernode_core::contract::pruned::Floor;
use hypernode_core::rules::registry::Registry;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::pow::PowAddress;

use super::super::document::{FiguresDocument, PeriodDocument};
use super::answer::{Answered, failed, ok, unreadable};
use super::query::numbers;
use super::{ApiContext, ApiError};

/// The figures of some rounds: from the first sealed one to the last, if nothing else is asked for.
pub fn read(context: &ApiContext, query: &str) -> Answered {
    let query = numbers(query, &["from", "to", "since", "until", "left"])?;
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let (network, state) = (engine.network(), node.sealed_state());
    let round = |name: &str| query.get(name).copied().map(Round);
    for (round, time) in [("from", "since"), ("to", "until")] {
        if query.contains_key(round) && query.contains_key(time) {
            return Err(ApiError::bad(
                "bad_query",
                format!("{round} and {time} exclude each other"),
            ));
        }
    }
    let begun = |name: &str| {
        query
            .get(name)
            .map(|seconds| network.clock.first_round_from(Timestamp(seconds.saturating_mul(1000))))
    };
    let from = round("from").or(begun("since"));
    let to = match (round("to"), begun("until")) {
        (None, Some(next)) if next <= from.unwrap_or_default().max(network.first_round) => {
            return Err(ApiError::not_found("no round of this network begins in this time"));
        }
        (to, next) => to.or(next.map(Round::previous)),
    };
    let (from, to) = (from.unwrap_or(network.first_round), to.unwrap_or(state.round));
    if from > to {
        return Err(ApiError::bad("bad_query", "from is after to"));
    }
    let not_sealed = || {
        let (first, last) = (network.first_round, state.round);
        if (first..=last).contains(&to)
            && engine.read(Floor::of).is_ok_and(|it| it != Floor::default())
        {
            let message = format!(
                "this node has jumped over some of rounds {from} to {to}, and has no figures of them"
            );
            return ApiError::new(
                StatusCode::GONE,
                "pruned",
                message,
                "ask a member that ran at that time",
            );
        }
        if query.contains_key("until") && to > last {
            let end =
                UNIX_EPOCH + Duration::from_millis(network.clock.start_of(last.next(), Slot(0)).0);
            let message = format!(
                "only the time before {} is sealed",
                humantime::format_rfc3339_seconds(end)
            );
            return ApiError {
                action: "end the period earlier".to_owned(),
                ..ApiError::not_found(message)
            };
        }
        ApiError::not_found(format!(
            "the network has sealed rounds {first} to {last}, and not {to}"
        ))
    };
    let ledger = node.ledger().registry();
    // Those who have left are looked for in old seals, so only on request.
    if query.get("left").is_some_and(|left| *left > 0) {
        let found = engine.read(|db| PeriodDocument::read(db, (network, ledger), (from, to)));
        return ok("hypernode.figures/1", found.map_err(unreadable)?.ok_or_else(not_sealed)?);
    }
    let found = engine.read(|db| FiguresDocument::read(db, (network, state), (from, to)));
    let mut document = found.map_err(unreadable)?.ok_or_else(not_sealed)?;
    document.members.iter_mut().flat_map(|it| &mut it.reward).for_each(|it| spell(ledger, it));
    ok("hypernode.figures/1", document)
}

/// Replaces the digest of a `Bis1` address with its text, if our ledger has that.
pub fn spell(ledger: &Registry, shown: &mut String) {
    if let Some(address) = PowAddress::from_shown(shown) {
        *shown = ledger.text_of(&address);
    }
}
