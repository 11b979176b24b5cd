//! The route for the holder's list of payouts.

use std::ops::Range;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Source;

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use crate::shell::disk::payout_file;

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    engine.node()?;
    if engine.network().source != Source::Ledger {
        return Err(ApiError::not_found("this network has no coin, so nothing is paid")
            .with_advice("`hypernode rewards` shares a sum among its members"));
    }

    let [since, until] = ["since", "until"].map(|it| request.query.number(it));
    let to_time = |seconds: u64| Timestamp(seconds.saturating_mul(1000));
    let times =
        since.or(until).map(|_| to_time(since.unwrap_or(0))..to_time(until.unwrap_or(u64::MAX)));
    if times.as_ref().is_some_and(Range::is_empty) {
        return Err(ApiError::bad_query("since must be before until"));
    }

    let mut document = request.service.list_payouts(&engine, times).ok_or_else(|| {
        let message = format!("the node cannot read its file {}", payout_file::FILE);
        ApiError::storage_failed(message, "see `hypernode check`")
    })?;
    if request.query.number("csv").is_some_and(|it| it > 0) {
        document.csv = Some(document.to_csv());
    }
    ok("hypernode.payouts/1", document)
}
