//! The routes for the holder's list of payouts, and for what the readers have announced.

use std::ops::Range;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Source;
use hypernode_rewards::announced::AnnouncementsDocument;
use hypernode_rewards::export::TaxLayout;
use hypernode_rewards::list::PayoutsDocument;
use hypernode_rewards::plan::parse_ticker;

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use crate::disk::payout_file;
use crate::engine::Engine;

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    engine.node()?;
    require_coin(&engine)?;

    let times = match (request.query.number("since"), request.query.number("until")) {
        (None, None) => None,
        (since, until) => {
            let start = Timestamp(since.unwrap_or(0).saturating_mul(1000));
            let end = Timestamp(until.unwrap_or(u64::MAX).saturating_mul(1000));
            Some(start..end)
        }
    };
    if times.as_ref().is_some_and(Range::is_empty) {
        return Err(ApiError::bad_query("since must be before until"));
    }

    let mut document = request.service.list_payouts(&engine, times).ok_or_else(|| {
        let message = format!("the node cannot read its file {}", payout_file::FILE);
        ApiError::storage_failed(message, "see `hypernode check`")
    })?;
    if request.query.is_set("csv") {
        document.csv = Some(render_csv(request, &mut document)?);
    }
    ok("hypernode.payouts/1", document)
}

fn render_csv(request: &ApiRequest<'_>, list: &mut PayoutsDocument) -> Result<String, ApiError> {
    if let Some(text) = request.query.text("ticker")? {
        list.income.unit = parse_ticker(&text).map_err(ApiError::bad_query)?;
    }
    let Some(layout) = request.query.text("layout")? else { return Ok(list.to_csv()) };

    let layout = layout.parse::<TaxLayout>().map_err(ApiError::bad_query)?;
    list.to_tax_csv(layout).ok_or_else(|| {
        let message = "the maintainers have not named the coin's ticker, which a tax tool needs";
        ApiError::unprocessable("no_ticker", message, "give the ticker, such as LTC")
    })
}

pub(crate) fn show_announcements(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    require_coin(&engine)?;

    let announced = request.service.announced(&engine);
    let has_ledger = engine.has_ledger();
    let document =
        engine.read(|db| AnnouncementsDocument::read(db, node, &announced, has_ledger))?;
    ok("hypernode.announcements/1", document)
}

pub(super) fn require_coin(engine: &Engine) -> Result<(), ApiError> {
    if engine.network().source == Source::Ledger {
        return Ok(());
    }
    Err(ApiError::not_found("this network has no coin, so nothing is paid")
        .with_advice("`hypernode rewards` shares a sum among its members"))
}
