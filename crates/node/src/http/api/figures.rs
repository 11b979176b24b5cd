//! The part of the API that says how well members do their work.

use hyper::StatusCode;
use hypernode_core::contract::pruned::Floor;
use hypernode_core::rules::registry::Registry;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::PowAddress;
use hypernode_rewards::figures::FiguresDocument;
use hypernode_units::date::format_to_second;

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use crate::api_types::wallet::AddressBook;
use crate::engine::Engine;

/// Answers with the members' figures for a range of rounds, by default all sealed rounds.
pub(crate) fn serve_member_statistics(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    let network = engine.network();
    let state = node.sealed_state();
    let (from, to) = requested_rounds(request, network, state.round)?;

    let ledger = node.ledger().registry();
    // Finding former members means reading old seals, so it is done only on request.
    if request.query.is_set("left") {
        let found = request.service.read_with_departures(&engine, |db, departures| {
            FiguresDocument::read_with_leavers(db, network, ledger, from, to, departures)
        });
        let Some(mut period) = found? else {
            return Err(missing_figures_error(request, &engine, from, to, state.round));
        };
        if let Some(book) = AddressBook::new(node, network, request.now(), "") {
            period.add_coin_addresses(|hash| book.find(hash));
        }
        return ok("hypernode.figures/1", period);
    }

    let found = engine.read(|db| FiguresDocument::read(db, (network, state), (from, to)));
    let Some(mut document) = found? else {
        return Err(missing_figures_error(request, &engine, from, to, state.round));
    };
    for reward in document.members.iter_mut().flat_map(|member| &mut member.reward) {
        expand_pow_address(ledger, reward);
    }
    ok("hypernode.figures/1", document)
}

/// The first and the last round that a query asks for. Each end is given as a round, or as a time
/// in seconds.
fn requested_rounds(
    request: &ApiRequest<'_>,
    network: &Network,
    last_sealed: Round,
) -> Result<(Round, Round), ApiError> {
    let query = &request.query;
    for (round, time) in [("from", "since"), ("to", "until")] {
        if query.has_number(round) && query.has_number(time) {
            return Err(ApiError::bad_query(format!("{round} and {time} exclude each other")));
        }
    }

    let since = query.number("since").map(|seconds| first_round_from(network, seconds));
    let until = query.number("until").map(|seconds| first_round_from(network, seconds));
    let from = query.number("from").map(Round).or(since);
    // The range includes the round `to`, but no round that begins at the time `until` or later.
    let to = match query.number("to") {
        Some(to) => Round(to),
        None => match until {
            Some(first_excluded) => {
                if first_excluded <= from.unwrap_or_default().max(network.first_round) {
                    return Err(ApiError::not_found(
                        "no round of this network begins in this time",
                    ));
                }
                first_excluded.previous()
            }
            None => last_sealed,
        },
    };

    let from = from.unwrap_or(network.first_round);
    if from > to {
        return Err(ApiError::bad_query("from is after to"));
    }
    Ok((from, to))
}

fn first_round_from(network: &Network, unix_seconds: u64) -> Round {
    network.clock.first_round_from(Timestamp(unix_seconds.saturating_mul(1000)))
}

/// Explains why there are no figures of the rounds `from` to `to`.
fn missing_figures_error(
    request: &ApiRequest<'_>,
    engine: &Engine,
    from: Round,
    to: Round,
    last_sealed: Round,
) -> ApiError {
    let network = engine.network();
    let first = network.first_round;
    if (first..=last_sealed).contains(&to)
        && engine.read(Floor::of).is_ok_and(|floor| floor != Floor::default())
    {
        let message = format!(
            "this node has jumped over some of rounds {from} to {to}, and has no figures of them"
        );
        let action = "ask a member that ran at that time";
        return ApiError::new(StatusCode::GONE, "pruned", message, action);
    }
    if request.query.has_number("until") && to > last_sealed {
        let end = network.clock.start_of(last_sealed.next(), Slot(0));
        let message = format!("only the time before {} is sealed", format_to_second(end));
        return ApiError::not_found(message).with_advice("end the period earlier");
    }
    ApiError::not_found(format!(
        "the network has sealed rounds {first} to {last_sealed}, and not {to}"
    ))
}

/// Replaces the digest of a `Bis1` address with its text, if our ledger has that.
pub(crate) fn expand_pow_address(ledger: &Registry, shown: &mut String) {
    if let Some(address) = PowAddress::from_shown(shown) {
        *shown = ledger.text_of(&address);
    }
}
