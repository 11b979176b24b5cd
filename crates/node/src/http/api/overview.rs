//! The routes about the node itself: its health, status and peers, and the overview that the page
//! shows. Clients without a token get no addresses or paths.

use std::collections::BTreeSet;

use hypernode_core::node::{Node, OutageView};
use hypernode_core::report::facts::Facts;
use hypernode_core::report::health::{Health, Reason, Verdict};
use hypernode_core::report::reasons::Explanation;
use hypernode_core::report::standing::Leaving;
use hypernode_core::types::network::Source;
use hypernode_notices::document::NoticeText;
use hypernode_rewards::plan::is_reader;
use serde::Serialize;

use super::access::Access;
use super::answer::{ApiResult, ok, status_code};
use super::error::redact_storage_error;
use super::request::ApiRequest;
use super::{masternode, public_list};
use crate::api_types::{
    AwayDocument, DaysDocument, HaltDocument, MemberNames, OverviewDocument, PeersDocument,
    StatusDocument, TaskReport, WatchDocument, find_member, redact_for_public,
};
use crate::disk::status_history::HOURS_KEPT;
use crate::health;
use crate::host::process;
use crate::settings::contact::why_unusable;
use crate::settings::followed::is_followed;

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
    /// Whether `/masternodes` shows the members to everybody.
    has_public_list: bool,
    /// Whether this node is one of a coin's readers, and so has the maintainer's screen.
    is_reader: bool,
    /// What the owner calls this board. Null without such a name, and without a login.
    board_name: Option<String>,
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
        let reasons = reasons
            .into_iter()
            .map(|reason| ExplainedReason { words: reason.explain(is_public), reason });
        ExplainedVerdict { health, reasons: reasons.collect() }
    }
}

pub(crate) fn serve_health(request: &ApiRequest<'_>) -> ApiResult {
    let (verdict, _) = request.engine().judge(request.now());
    let verdict = visible_health(verdict, request.client.access);
    let status = status_code(verdict.health);
    let (_, json) = ok("hypernode.health/1", verdict)?;
    Ok((status, json))
}

/// Answers with everything that the page refreshes each second.
pub(crate) fn serve_overview(request: &ApiRequest<'_>) -> ApiResult {
    let access = request.client.access;
    let after = request.query.number("after");
    let engine = request.engine();
    let now = request.now();
    let traffic = request.service.traffic.borrow();
    let network = engine.network();
    let (verdict, facts) = engine.judge(now);

    let known = match (engine.node(), &facts) {
        (Ok(node), Some(facts)) => engine.read(|db| {
            Some(OverviewDocument::new(
                db,
                node,
                &facts.status,
                (&engine.line, &request.service.counts),
                now,
                &traffic.events_after(after),
            ))
        }),
        _ => Ok(None),
    };
    let (known, verdict) = match (known, request.service.find_repairable_damage(&engine)) {
        (Ok(known), _) => (known, verdict),
        // The page shows its repair button only if it gets an answer, so damage is no error here. The
        // verdict is replaced, since a core that does not need the damaged part may look healthy.
        (Err(_), Some(damage)) => {
            let health = Health::StorageFailed;
            (None, Verdict { health, reasons: vec![Reason { health, ..damage }] })
        }
        (Err(error), None) => return Err(redact_storage_error(error)),
    };

    let mut known = known.unwrap_or_else(|| OverviewDocument::without_database(network, now));
    let verdict = visible_health(verdict, access);
    let verdict = ExplainedVerdict::new(verdict, network.source == Source::Ledger);

    let mut tasks = request.handle.tasks.reports();
    tasks.retain(|task| task.describe().is_some());
    if access == Access::None {
        // The cause may name a path, which a client without a token must not see.
        for cause in tasks.iter_mut().filter_map(|task| task.down.as_mut()) {
            "`hypernode status` says why".clone_into(cause);
        }
    }

    // A node loses its name when the members let it leave, but the page goes on showing that name.
    let leaving = facts.as_ref().and_then(Leaving::of);
    let former_name = request.handle.settings.saved().name_before_leaving;
    if leaving != Some(Leaving::Asked)
        && let Some(name) = former_name
    {
        known.name = name.to_string();
    }

    let last_id = traffic.last_id();
    let has_public_list = public_list::is_on(request.service);
    let board_name = if access == Access::None {
        None
    } else {
        request.handle.settings.in_force().board_name.clone()
    };
    let document = Overview {
        version: env!("CARGO_PKG_VERSION"),
        access,
        verdict,
        known,
        leaving,
        tasks,
        last_id,
        has_public_list,
        is_reader: engine.node().is_ok_and(is_reader),
        board_name,
    };
    ok("hypernode.overview/1", document)
}

/// The members' last 30 days.
pub(crate) fn serve_daily_uptime(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let now = request.now();
    let node = engine.node().map_err(redact_storage_error)?;
    let days = engine.read(|db| DaysDocument::read(db, node, engine.network(), &engine.line, now));
    ok("hypernode.days/1", days.map_err(redact_storage_error)?)
}

pub(crate) fn serve_status(request: &ApiRequest<'_>) -> ApiResult {
    let spaces =
        request.service.apps.iter().flat_map(|mounted| mounted.app.key_spaces(request.handle));
    let engine = request.engine();
    let now = request.now();
    let access = request.client.access;
    let (verdict, facts) = engine.judge(now);
    let refused = request.context().refused.counts();

    let mut document = StatusDocument {
        refused_connections: refused
            .iter()
            .map(|(code, count)| ((*code).to_owned(), *count))
            .collect(),
        open_files_max: process::open_files_max(),
        bytes_written: process::bytes_written(),
        process_ms: now.mono.0,
        spaces: spaces.collect(),
        tasks: request.handle.tasks.reports(),
        ..StatusDocument::of_core(visible_health(verdict, access), None)
    };

    if let (Some(Facts { mut status, holder, admission, .. }), Ok(node)) = (facts, engine.node()) {
        if let Some(alerts) = &mut status.alerts {
            // A client that may not see the contact gets a placeholder. It cannot check by itself
            // whether the real contact is usable, so we check that here.
            let hidden = if access.sees_secrets() { None } else { alerts.contact.as_ref() };
            let reported_error = access.visible_error(alerts.error.take());
            alerts.error = hidden.and_then(why_unusable).or(reported_error);
            alerts.contact = access.visible_contact(alerts.contact.take());
        }

        document.turns = engine.turns(now.wall);
        if let Some(turns) = &document.turns {
            engine.tally.correct(&mut status.duties, turns);
        }
        document.holder = masternode::describe(request, holder);
        document.away = away_and_followed(request, node);
        let notices = request.service.shown_notices(&engine);
        document.notices =
            notices.iter().filter(|notice| now.wall < notice.ends_at).map(NoticeText::of).collect();
        document.switch = node.rule_switch_status(now);
        document.founder_name = MemberNames::of(engine.network()).name(None, &status.address);
        document.status = Some(status);
        document.admission = admission;
    }

    ok("hypernode.status/1", document)
}

/// The members that are away. On a public network, only those that the owner follows.
fn away_and_followed(request: &ApiRequest<'_>, node: &Node) -> Vec<AwayDocument> {
    let mut away = WatchDocument::new(node, request.now().wall, &[]).away;
    let unknown = OutageView::new(node, &request.engine().line).connectivity(request.now()).unknown;
    let unknown: BTreeSet<&String> = unknown.iter().collect();
    away.retain(|away| !unknown.contains(&away.member));
    if request.engine().network().source == Source::Ledger {
        let followed = request.handle.settings.in_force().follow.clone();
        away.retain(|away| {
            let named = node.sealed_state().members().filter(|member| member.name.is_some());
            match find_member(named, &away.member) {
                Some(member) => is_followed(&followed, member.name, &member.address.to_string()),
                None => followed.contains(&away.member),
            }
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
    ended.extend(request.context().refused.ended(engine.network()));
    ended.sort_by_key(|end| end.ended_ms);
    let peers = node.peers(now);
    let banned = node.banned(now);
    let reach = OutageView::new(node, &engine.line).connectivity(now);
    let unreached = node.unreached();
    ok("hypernode.peers/1", PeersDocument { peers, ended, banned, unreached, reach })
}

pub(crate) fn serve_status_history(request: &ApiRequest<'_>) -> ApiResult {
    let hours = request.query.bounded_number("hours", HISTORY_HOURS_DEFAULT, HOURS_KEPT)?;
    let document = request.service.history.borrow().document(request.now().wall, hours)?;
    ok("hypernode.history/1", document)
}

pub(super) fn visible_health(mut verdict: Verdict, access: Access) -> Verdict {
    if !access.sees_secrets() {
        health::hide_wallet(&mut verdict);
    }
    if access == Access::None { redact_for_public(verdict) } else { verdict }
}
