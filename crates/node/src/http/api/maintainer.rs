//! The route of the maintainer's screen. The metrics have the same figures.

use hypernode_core::report::facts::Facts;
use hypernode_core::report::health::Verdict;
use hypernode_core::types::clock::SealIndex;
use hypernode_rewards::plan::is_reader;

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::overview::visible_health;
use super::request::ApiRequest;
use crate::api_types::maintainer::{
    MaintainerDocument, MaintainerInputs, PayoutFacts, TimerWallet,
};
use crate::disk::update_status::UpdateStatus;
use crate::health;

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    engine.node()?;

    let (verdict, facts) = engine.judge(request.now());
    let verdict = visible_health(verdict, request.client.access);
    let document = facts.and_then(|facts| describe(request, &verdict, &facts)).ok_or_else(|| {
        ApiError::not_found("this node is not one of a coin's readers").with_advice(
            "ask a reader, which `hypernode network trust` names; `hypernode status` shows this node",
        )
    })?;
    ok("hypernode.maintainer/1", document)
}

/// The screen as this client may see it. `None` unless the node is one of a coin's readers.
pub(super) fn describe(
    request: &ApiRequest<'_>,
    verdict: &Verdict,
    facts: &Facts,
) -> Option<MaintainerDocument> {
    let service = request.service;
    let engine = request.engine();
    let node = engine.node().ok()?;
    if !is_reader(node) {
        return None;
    }
    let network = engine.network();
    let holder = facts.holder.as_ref()?;

    let planned = service.next_payout(&engine);
    let expected = service.expected_payout(&engine);
    let announced = service.announced(&engine);
    let payouts = PayoutFacts {
        unit: announced.book.unit(network).to_owned(),
        planned,
        expected,
        first_unpaid_round: announced.schedule.first_unpaid_round(),
        sealed_round: (node.newest_seal().index > SealIndex::GENESIS)
            .then(|| node.sealed_state().round),
        is_behind: service.may_lack_reports(verdict),
        // Unlike the balance, this is no secret: blocks and payouts are on the coin's chain.
        earnings: health::read_timer_earnings(),
    };

    let wallet = if request.client.access.sees_secrets() {
        health::read_timer_wallet()
    } else {
        TimerWallet::Hidden
    };
    let updates = UpdateStatus::read(&service.updater_dir).ok();

    Some(MaintainerDocument::new(&MaintainerInputs {
        node,
        network,
        verdict,
        status: &facts.status,
        holder,
        reorganisation: node.ledger().reorganisation(),
        payouts,
        wallet,
        notices_to_confirm: service.notices_to_confirm(&engine, node),
        release_expires_at: updates.and_then(|updates| updates.expires_at),
    }))
}
