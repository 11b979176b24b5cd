//! The part of the API that says how well members do their work.

use hyper::StatusCode;
use hypernode_core::contract::pruned::Floor;
use hypernode_core::rules::registry::Registry;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::pow::PowAddress;
use hypernode_rewards::figures::FiguresDocument;
use hypernode_units::date::format_to_second;

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use crate::documents::wallet::AddressBook;

/// Answers with the members' figures for a range of rounds, by default all sealed rounds.
pub(crate) fn serve_member_statistics(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    let (network, state) = (engine.network(), node.sealed_state());

    // Each end of the range is given as a round, or as a time in seconds.
    for (round, time) in [("from", "since"), ("to", "until")] {
        if request.query.has_number(round) && request.query.has_number(time) {
            return Err(ApiError::bad_query(format!("{round} and {time} exclude each other")));
        }
    }

    let round = |name: &str| request.query.number(name).map(Round);
    let first_round_from = |name: &str| {
        let time = Timestamp(request.query.number(name)?.saturating_mul(1000));
        Some(network.clock.first_round_from(time))
    };
    let from = round("from").or(first_round_from("since"));
    // The range includes the round `to`, but no round that begins at the time `until` or later.
    let to = match (round("to"), first_round_from("until")) {
        (None, Some(next)) if next <= from.unwrap_or_default().max(network.first_round) => {
            return Err(ApiError::not_found("no round of this network begins in this time"));
        }
        (to, next) => to.or(next.map(Round::previous)),
    };

    let (from, to) = (from.unwrap_or(network.first_round), to.unwrap_or(state.round));
    if from > to {
        return Err(ApiError::bad_query("from is after to"));
    }

    let explain_missing_figures = || {
        let (first, last) = (network.first_round, state.round);
        if (first..=last).contains(&to)
            && engine.read(Floor::of).is_ok_and(|it| it != Floor::default())
        {
            let message = format!(
                "this node has jumped over some of rounds {from} to {to}, and has no figures of them"
            );
            let action = "ask a member that ran at that time";
            return ApiError::new(StatusCode::GONE, "pruned", message, action);
        }
        if request.query.has_number("until") && to > last {
            let end = network.clock.start_of(last.next(), Slot(0));
            let message = format!("only the time before {} is sealed", format_to_second(end));
            return ApiError::not_found(message).with_advice("end the period earlier");
        }
        ApiError::not_found(format!(
            "the network has sealed rounds {first} to {last}, and not {to}"
        ))
    };

    let ledger = node.ledger().registry();
    // Finding former members means reading old seals, so it is done only on request.
    if request.query.number("left").is_some_and(|left| left > 0) {
        let found = request.service.read_with_departures(&engine, |db, departures| {
            FiguresDocument::read_with_leavers(db, network, ledger, from, to, departures)
        });
        let mut period = found?.ok_or_else(explain_missing_figures)?;
        if let Some(book) = AddressBook::new(node, network, request.now(), "") {
            period.add_coin_addresses(|hash| book.find(hash));
        }
        return ok("hypernode.figures/1", period);
    }

    let found = engine.read(|db| FiguresDocument::read(db, (network, state), (from, to)));
    let mut document = found?.ok_or_else(explain_missing_figures)?;
    for reward in document.members.iter_mut().flat_map(|it| &mut it.reward) {
        expand_pow_address(ledger, reward);
    }
    ok("hypernode.figures/1", document)
}

/// Replaces the digest of a `Bis1` address with its text, if our ledger has that.
pub(crate) fn expand_pow_address(ledger: &Registry, shown: &mut String) {
    if let Some(address) = PowAddress::from_shown(shown) {
        *shown = ledger.text_of(&address);
    }
}
