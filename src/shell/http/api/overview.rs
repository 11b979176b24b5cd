//! The routes about the node itself: its health, status and peers, and the overview that the page
//! shows. Clients without a token get no addresses or paths.

use hypernode_core::membership::admission::AdmissionProgress;
use hypernode_core::monitor::health::{Explanation, Health, Reason, Verdict};
use hypernode_core::node::{Node, SwitchStatus};
use hypernode_core::types::compact::CompactSort;
use hypernode_core::types::network::Source;
use serde::Serialize;

use super::access::Access;
use super::answer::{ApiResult, ok, status_code};
use super::error::ApiError;
use super::request::ApiRequest;
use super::service::ApiState;
use super::{masternode, spaces};
use crate::shell::disk::status_history::HOURS_KEPT;
use crate::shell::engine::OutageView;
use crate::shell::health::{Leaving, judge_health, judge_with_holder};
use crate::shell::host::tasks::TaskReport;
use crate::shell::http::contact::why_unusable;
use crate::shell::http::document::{
    AwayDocument, DaysDocument, HaltDocument, MasternodeDocument, OverviewDocument, PeersDocument,
    SpacesDocument, StatusDocument, WatchDocument, WithReachability, find_member, is_followed,
    redact_for_public,
};

const HISTORY_HOURS_DEFAULT: u64 = 24;

#[derive(Serialize)]
struct Overview {
    version: &'static str,
    access: Access,
    #[serde(flatten)]
    verdict: ExplainedVerdict,
    #[serde(flatten)]
    known: OverviewDocument,
    /// Null unless the owner has asked to leave.
    leaving: Option<Leaving>,
    /// The background tasks that are down, or have been restarted.
    tasks: Vec<TaskReport>,
    /// The id of the newest entry of the traffic, which the page sends back as `after`.
    last_id: u64,
}

/// A health verdict with the words that the page shows for each reason.
#[derive(Serialize)]
struct ExplainedVerdict {
    health: Health,
    /// Only `/overview` adds `title`, `advice`, `link` and `kind`, which are for the page.
    reasons: Vec<ExplainedReason>,
}

#[derive(Serialize)]
struct ExplainedReason {
    #[serde(flatten)]
    reason: Reason,
    #[serde(flatten)]
    words: Explanation,
}

impl ExplainedVerdict {
    fn new(Verdict { health, reasons }: Verdict, is_public: bool) -> ExplainedVerdict {
        let explain = |reason: Reason| ExplainedReason { words: reason.explain(is_public), reason };
        ExplainedVerdict { health, reasons: reasons.into_iter().map(explain).collect() }
    }
}

pub(crate) fn serve_health(request: &ApiRequest<'_>) -> ApiResult {
    let verdict = visible_health(request.service, request.client.access);
    let status = status_code(verdict.health);
    ok("hypernode.health/1", verdict).map(|(_, json)| (status, json))
}

/// Answers with everything that the page refreshes each second.
pub(crate) fn serve_overview(request: &ApiRequest<'_>) -> ApiResult {
    let access = request.client.access;
    let after = request.query.number("after");
    let (engine, now, traffic) =
        (request.engine(), request.now(), request.service.traffic.borrow());
    let network = engine.network();
    let read = |node| {
        engine.read(|db| {
            OverviewDocument::new(
                db,
                (node, network),
                &engine.line,
                now,
                &traffic.events_after(after),
            )
        })
    };
    let known = engine.node().ok().map(read).transpose().map_err(redact_storage_error)?;
    let mut known = known.unwrap_or_else(|| OverviewDocument::without_database(network, now));
    let (version, verdict) = (env!("CARGO_PKG_VERSION"), visible_health(request.service, access));
    let verdict = ExplainedVerdict::new(verdict, network.source == Source::Ledger);
    let mut tasks = request.service.tasks.reports();
    tasks.retain(|it| it.describe().is_some());
    for cause in
        tasks.iter_mut().filter_map(|it| it.down.as_mut()).filter(|_| access == Access::None)
    {
        // The cause may name a path, which a client without a token must not see.
        "`hypernode status` says why".clone_into(cause);
    }
    let status = engine.has_asked_to_leave.then(|| engine.status(now).ok()).flatten();
    let leaving = status.and_then(|status| Leaving::of(&engine, &status));
    let former_name = request.service.settings.saved().name_before_leaving;
    if let Some(name) = former_name.filter(|_| leaving != Some(Leaving::Asked)) {
        known.name = name.to_string();
    }
    let document =
        Overview { version, access, verdict, known, leaving, tasks, last_id: traffic.last_id() };
    ok("hypernode.overview/1", document)
}

/// The members' last 30 days.
pub(crate) fn serve_daily_uptime(request: &ApiRequest<'_>) -> ApiResult {
    let (engine, now) = (request.engine(), request.now());
    let node = engine.node().map_err(redact_storage_error)?;
    let days =
        engine.read(|db| DaysDocument::read(db, (node, engine.network()), &engine.line, now));
    ok("hypernode.days/1", days.map_err(redact_storage_error)?)
}

pub(crate) fn serve_status(request: &ApiRequest<'_>) -> ApiResult {
    /// The status of the node. While its storage has failed, only the required keys are there.
    #[derive(Serialize)]
    struct Status {
        holder: Option<MasternodeDocument>,
        #[serde(flatten)]
        node: StatusDocument,
        admission: Option<AdmissionProgress>,
        switch: Option<SwitchStatus>,
        #[serde(flatten)]
        spaces: SpacesDocument,
        tasks: Vec<TaskReport>,
        away: Vec<AwayDocument>,
    }
    let (spaces, tasks) = (spaces::list(request.service), request.service.tasks.reports());
    let (engine, now) = (request.engine(), request.now());
    let (mut status, access) = (engine.status(now), request.client.access);
    if let Some(alerts) = status.as_mut().ok().and_then(|it| it.alerts.as_mut()) {
        // A client that gets a placeholder cannot find out by itself that the contact is unusable.
        let flaw =
            alerts.contact.as_ref().filter(|_| !access.sees_secrets()).and_then(why_unusable);
        alerts.error = flaw.or(access.visible_error(alerts.error.take()));
        alerts.contact = access.visible_contact(alerts.contact.take());
    }
    let (verdict, holder) = judge_with_holder(&engine, &status);
    let holder = masternode::describe(request, holder);
    let admission = engine.node().ok().and_then(|node| node.own_admission());
    let away = engine.node().map_or(Vec::new(), |node| away_and_followed(request, node));
    let node = StatusDocument::new(status, &request.context.refused.counts(), now.mono.0);
    let node = StatusDocument { verdict, ..node };
    let switch = engine.node().ok().and_then(|node| node.rule_switch_status(now));
    ok("hypernode.status/1", Status { holder, node, admission, switch, spaces, tasks, away })
}

/// The members that are away. On a public network, only those that the owner follows.
fn away_and_followed(request: &ApiRequest<'_>, node: &Node) -> Vec<AwayDocument> {
    let mut away = WatchDocument::new(node, request.now().wall, &[]).away;
    let unknown = OutageView::new(node, &request.engine().line).connectivity(request.now()).unknown;
    away.retain(|it| !unknown.contains(&it.member));
    if request.engine().network().source == Source::Ledger {
        let followed = request.service.settings.followed();
        let named = || node.sealed_state().members().filter(|it| it.name.is_some());
        away.retain(|away| match find_member(named(), &away.member) {
            Some(it) => is_followed(&followed, it.name, &it.address.to_string()),
            None => followed.contains(&away.member),
        });
    }
    away
}

pub(crate) fn serve_halt_reason(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    ok("hypernode.halt/1", HaltDocument::new(node.halted()))
}

pub(crate) fn serve_peers(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    let now = request.now();
    let mut ended = node.ended(now);
    ended.extend(request.context.refused.ended(engine.network()));
    ended.compact_sort_by_key(|end| end.ended_ms);
    let (peers, banned) = (node.peers(now), node.banned(now));
    let document = PeersDocument { peers, ended, banned, unreached: node.unreached() };
    let reach = OutageView::new(node, &engine.line).connectivity(now);
    ok("hypernode.peers/1", WithReachability { document, reach })
}

pub(crate) fn serve_status_history(request: &ApiRequest<'_>) -> ApiResult {
    let hours = request.query.bounded_number("hours", HISTORY_HOURS_DEFAULT, HOURS_KEPT)?;
    let document = request.service.history.borrow().document(request.now().wall, hours)?;
    ok("hypernode.history/1", document)
}

fn visible_health(service: &ApiState, access: Access) -> Verdict {
    let engine = service.context.engine.borrow();
    let verdict = judge_health(&engine, &engine.status(service.context.clock.now()));
    if access == Access::None { redact_for_public(verdict) } else { verdict }
}

/// Replaces the message of a storage error, which may name a path.
fn redact_storage_error(error: impl Into<ApiError>) -> ApiError {
    ApiError { message: "the node cannot read its database".to_owned(), ..error.into() }
}
