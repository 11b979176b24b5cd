//! The routes of the public list of masternodes. They exist only with the setting `public_list`.

use hyper::StatusCode;
use hypernode_core::types::network::Source;

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::error::redact_storage_error;
use super::request::ApiRequest;
use super::service::ApiState;
use crate::documents::public_list::PublicList;

const ROWS_DEFAULT: u64 = 25;
const ROWS_MAX: u64 = 500;

pub(super) fn is_on(service: &ApiState) -> bool {
    let handle = &service.handle;
    handle.settings.configured.has_public_list && handle.engine().network().source == Source::Ledger
}

pub(super) fn require_on(service: &ApiState) -> Result<(), ApiError> {
    let error = || {
        let message = "this node shows no public list of masternodes";
        let action = "on a coin's network, its owner can set public_list = \"on\"";
        ApiError::new(StatusCode::NOT_FOUND, "not_found", message, action)
    };
    is_on(service).then_some(()).ok_or_else(error)
}

pub(crate) fn serve(request: &ApiRequest<'_>) -> ApiResult {
    require_on(request.service)?;
    let (query, engine) = (&request.query, request.engine());
    let search = query.text("search")?.unwrap_or_default();
    let limit = query.bounded_number("limit", ROWS_DEFAULT, ROWS_MAX)?;
    let [offset, limit] = [query.number("offset").unwrap_or(0), limit]
        .map(|it| usize::try_from(it).unwrap_or(usize::MAX));
    let node = engine.node().map_err(redact_storage_error)?;
    let mut cache = request.service.public_list.borrow_mut();
    let list = match cache.take().filter(|it| it.seal == node.newest_seal()) {
        Some(list) => list,
        None => request
            .service
            .read_with_departures(&engine, |db, departures| {
                PublicList::read(db, (node, engine.network()), departures)
            })
            .map_err(redact_storage_error)?,
    };
    let part =
        cache.insert(list).select(engine.network(), request.now().wall, &search, (offset, limit));
    ok("hypernode.masternodes/1", part)
}
