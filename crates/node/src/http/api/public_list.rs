//! The routes of the public list of masternodes. They exist only with the setting `public_list`.

use hyper::StatusCode;
use hypernode_core::types::network::Source;

use super::answer::{ApiResult, ok};
use super::error::redact_storage_error;
use super::request::{ApiRequest, Query, saturating_usize};
use super::service::ApiState;
use super::{ApiError, notices};
use crate::api_types::public_list::{PublicList, SEARCH_BYTES_MAX, Selection};

const ROWS_DEFAULT: u64 = 25;
const ROWS_MAX: u64 = 500;

pub(super) fn is_on(service: &ApiState) -> bool {
    let handle = &service.handle;
    handle.settings.configured.has_public_list && handle.engine().network().source == Source::Ledger
}

fn require_on(service: &ApiState) -> Result<(), ApiError> {
    if is_on(service) {
        return Ok(());
    }
    let message = "this node shows no public list of masternodes";
    let action = "on a coin's network, its owner can set public_list = \"on\"";
    Err(ApiError::new(StatusCode::NOT_FOUND, "not_found", message, action))
}

pub(super) async fn serve_notices(request: &ApiRequest<'_>) -> ApiResult {
    require_on(request.service)?;
    notices::show_public(request).await
}

pub(crate) fn serve(request: &ApiRequest<'_>) -> ApiResult {
    require_on(request.service)?;
    let selection = parse_selection(request)?;
    // The list has the notices too, so that a proxy need pass on no other path.
    let notices = notices::describe_for_list(request)?;
    let engine = request.engine();
    let node = engine.node().map_err(redact_storage_error)?;

    let mut cache = request.service.public_list.borrow_mut();
    let list = match cache.take() {
        Some(list) if list.seal == node.newest_seal() => list,
        earlier => {
            let announced = request.service.announced(&engine);
            let list = request.service.read_with_departures(&engine, |db, departures| {
                PublicList::read(db, node, &announced, departures, earlier)
            });
            list.map_err(redact_storage_error)?
        }
    };

    let next_payout = request.service.expected_payout(&engine);
    let mut part =
        cache.insert(list).select(engine.network(), request.now().wall, &selection, next_payout);
    part.notices = notices.notices;
    part.why_notices_incomplete = notices.why_incomplete;
    ok("hypernode.masternodes/1", part)
}

fn parse_selection(request: &ApiRequest<'_>) -> Result<Selection, ApiError> {
    let query = &request.query;
    let selection = Selection {
        search: short_text(query, "search")?.unwrap_or_default(),
        node: short_text(query, "node")?,
        reward: short_text(query, "reward")?,
        offset: saturating_usize(query.number("offset").unwrap_or(0)),
        limit: saturating_usize(query.bounded_number("limit", ROWS_DEFAULT, ROWS_MAX)?),
    };
    if selection.node.is_some() && selection.reward.is_some() {
        return Err(ApiError::bad_query("node and reward exclude each other"));
    }
    Ok(selection)
}

/// The value of a text option that may have at most [`SEARCH_BYTES_MAX`] bytes.
fn short_text(query: &Query<'_>, name: &str) -> Result<Option<String>, ApiError> {
    match query.text(name)? {
        Some(text) if text.len() > SEARCH_BYTES_MAX => {
            let message = format!("{name} has at most {SEARCH_BYTES_MAX} bytes");
            Err(ApiError::bad_query(message).with_advice("give only the address"))
        }
        text => Ok(text),
    }
}
