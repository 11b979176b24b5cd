//! The part of the API that says how well members do their work.

use hypernode_core::types::clock::Round;

use super::super::document::FiguresDocument;
use super::answer::{Answered, failed, ok, unreadable};
use super::query::numbers;
use super::{ApiContext, ApiError};

/// The figures of some rounds: from the first sealed one to the last, if nothing else is asked for.
pub fn read(context: &ApiContext, query: &str) -> Answered {
    let query = numbers(query, &["from", "to"])?;
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let (network, state) = (engine.network(), node.sealed_state());
    let round = |name: &str| query.get(name).copied().map(Round);
    let (from, to) =
        (round("from").unwrap_or(network.first_round), round("to").unwrap_or(state.round));
    if from > to {
        return Err(ApiError::bad("bad_query", "from is after to"));
    }
    let found = engine.read(|db| FiguresDocument::read(db, (network, state), (from, to)));
    match found.map_err(unreadable)? {
        Some(document) => ok("hypernode.figures/1", document),
        None => {
            let (first, last) = (network.first_round, state.round);
            let message = format!("the network has sealed rounds {first} to {last}, and not {to}");
            Err(ApiError::not_found(message))
        }
    }
}
