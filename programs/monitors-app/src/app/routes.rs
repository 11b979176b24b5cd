//! The routes that manage monitors, take the reports of jobs, and hand out probes.

use std::time::Duration;

use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{StatusCode, Uri};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::is_called;
use hypernode_core::types::network::Source;
use hypernode_http::timeout;
use hypernode_monitors::definition::{
    Definition, MONITORS_PER_MEMBER_MAX, MonitorId, Secrets, fold_name,
};
use hypernode_monitors::document::{
    MonitorDocument, MonitorState, MonitorsDocument, PublicMonitorsDocument,
};
use hypernode_monitors::file::Change;
use hypernode_monitors::notation::clean_name;
use hypernode_monitors::probe::{Work, WorkRequest};
use hypernode_monitors::request::{MonitorAction, MonitorRequest, RequestError};
use hypernode_monitors::{HistoryDepth, JobSignal};
use hypernode_node::api_types::find_member;
use hypernode_node::http::api::Access::{self, Owner, Read, Write};
use hypernode_node::http::api::body::discard_body;
use hypernode_node::http::api::metrics::{MetricsWriter, label, seconds};
use hypernode_node::http::api::route::Handler::{Async, LongBody, PageFile, Raw, Sync};
use hypernode_node::http::api::route::{Route, get, post};
use hypernode_node::http::api::{
    ApiContext, ApiError, ApiRequest, ApiResult, HttpExchange, RawResult, lookup, ok, writing,
};

use super::changes::{commit, request_context, write_request};
use super::host::member_name;
use super::worker_link::{POLL_MS, REST_MS};
use super::{MonitorsApp, file_routes, placement};

/// How the path begins at which a job reports.
const PING_PREFIX: &str = "/ping/";
const TEXT: &str = "text/plain";
const MONITOR_SCHEMA: &str = "hypernode.monitor/1";

pub(super) fn routes() -> Vec<Route> {
    let ping = Raw(|http, head, body| Box::pin(answer_ping(http, head, body)));
    vec![
        get("/v1/monitors", Read, Sync(list))
            .summary("The monitors of all members")
            .numeric_options(&["history"])
            .text_options(&["member"]),
        post("/v1/monitors", Write, Async(|request| Box::pin(change(request))))
            .summary("Add, change, pause, resume or remove a monitor"),
        get("/v1/monitors/{name}", Read, Sync(show))
            .summary("A monitor with its incidents")
            .text_options(&["member"]),
        get("/v1/monitor-file", Read, Sync(file_routes::export))
            .summary("This member's monitors as a file")
            .numeric_options(&["secrets"]),
        post("/v1/monitor-file", Write, LongBody(|request| Box::pin(file_routes::import(request))))
            .summary("Import a file of monitors"),
        get("/status", Access::None, PageFile).summary("The status page of the public monitors"),
        get("/overview/monitors", Access::None, Sync(list_public)).summary("The public monitors"),
        get("/ping/{secret}", Access::None, ping).summary("A job's report").media_type(TEXT),
        post("/ping/{secret}", Access::None, ping).summary("A job's report").media_type(TEXT),
        post("/v1/probes", Owner, Async(|request| Box::pin(exchange_work(request))))
            .summary("Report probes and alerts, and fetch new ones"),
    ]
}

/// Lists the monitors of all members, or of one.
fn list(request: &ApiRequest<'_>) -> ApiResult {
    let depth = match request.query.number("history") {
        Some(0) => HistoryDepth::None,
        _ => HistoryDepth::ForList,
    };
    let monitors = describe(request, depth, owner_filter(request)?)?;
    let is_probing = request.app::<MonitorsApp>().host()?.worker.is_present(request.now().mono);
    let has_contact = request.engine().node()?.watchers().contact().is_some();
    ok("hypernode.monitors/1", MonitorsDocument { monitors, is_probing, has_contact })
}

/// Lists the monitors that their owners have made public, without their targets.
fn list_public(request: &ApiRequest<'_>) -> ApiResult {
    let public = describe(request, HistoryDepth::ForList, |_, definition| definition.public)?;
    let monitors = public.into_iter().map(|monitor| monitor.summary).collect();
    let network = request.engine().network().name.to_string();
    ok("hypernode.public-monitors/1", PublicMonitorsDocument { network, monitors })
}

/// Answers with the monitor whose name is in the path: ours, or else the only one of that name.
fn show(request: &ApiRequest<'_>) -> ApiResult {
    let name = fold_name(&clean_name(&request.decoded_parameter()));
    let is_of_owner = owner_filter(request)?;
    let found = describe(request, HistoryDepth::Full, |owner, definition| {
        is_of_owner(owner, definition) && fold_name(&definition.name) == name
    })?;
    match &found[..] {
        [] => Err(no_such_monitor()),
        [only] => ok(MONITOR_SCHEMA, only),
        [first, ..] if first.own => ok(MONITOR_SCHEMA, first),
        several => {
            let owners: Vec<&str> =
                several.iter().map(|monitor| &*monitor.summary.member).collect();
            let message = format!("{} each have a monitor of this name", owners.join(" and "));
            Err(ApiError::bad_query(message).with_advice("name the member, too"))
        }
    }
}

/// Adds, changes, pauses, resumes or removes one of our monitors.
async fn change(request: &ApiRequest<'_>) -> ApiResult {
    let app = request.app::<MonitorsApp>();
    let mut monitor_request: MonitorRequest = request.parse_json_body("bad_monitor")?;
    let id = MonitorId::new(&request.engine().public_key(), &clean_name(&monitor_request.name));
    let (draft, _) = apply(request, &id, &monitor_request)?;
    let decides_place = monitor_request.home.is_some() || monitor_request.target.is_some();
    if decides_place && monitor_request.home.is_none() {
        monitor_request.home = placement::is_at_home(&draft).await;
    }
    // Each change builds on the one before, so they must not overlap.
    let _turn = app.change_lock.lock().await;
    let monitor = apply(request, &id, &monitor_request)?;
    let (removed, change) = match monitor_request.action {
        MonitorAction::Remove => {
            (Some(describe_by_id(request, id)?), Change::Remove(monitor.0.name))
        }
        _ => (None, Change::Set(Box::new(monitor))),
    };
    commit(app, request.handle, &[change]).await?;
    if decides_place {
        placement::set_unplaced(app, id, monitor_request.home.is_none());
    }
    let document = match removed {
        Some(document) => document,
        None => describe_by_id(request, id)?,
    };
    ok(MONITOR_SCHEMA, document)
}

fn describe_by_id(request: &ApiRequest<'_>, id: MonitorId) -> Result<MonitorDocument, ApiError> {
    let mut found = describe(request, HistoryDepth::Full, |owner, definition| {
        MonitorId::new(owner, &definition.name) == id
    })?;
    found.pop().ok_or_else(no_such_monitor)
}

/// Ignores the body of a job's report, in which clients of Healthchecks send a log.
async fn answer_ping(http: &HttpExchange<'_>, head: &Parts, body: Incoming) -> RawResult {
    let taken = http.throttle(|| take_ping(http, &head.uri)).await;
    discard_body(body).await;
    taken.map(|()| (StatusCode::OK, TEXT, "OK\n".into()))
}

/// Takes a job's report. The path is `/ping/SECRET`, with what the job says behind it.
fn take_ping(http: &HttpExchange<'_>, uri: &Uri) -> Result<(), ApiError> {
    let rest = uri.path().trim_start_matches(PING_PREFIX).trim_end_matches('/');
    let (secret, word) = rest.split_once('/').unwrap_or((rest, ""));
    let signal = JobSignal::parse(word).ok_or_else(|| {
        ApiError::not_found("a job cannot report this")
            .with_advice("let start, fail, log or an exit code from 0 to 255 follow the secret")
    })?;
    let app = http.app::<MonitorsApp>();
    let now = http.handle.now().wall;
    if !app.host()?.machine.on_ping(now, secret, signal.with_query(uri.query().unwrap_or(""))) {
        let advice = "`hypernode monitor show` on its owner's board prints the right address";
        return Err(ApiError::not_found("no job has this secret").with_advice(advice));
    }
    app.wake();
    Ok(())
}

/// Takes a worker's results, and gives it new work if it waits for some.
async fn exchange_work(request: &ApiRequest<'_>) -> ApiResult {
    let app = request.app::<MonitorsApp>();
    let now = request.now();
    let work_request: WorkRequest = request.parse_json_body("bad_order")?;
    let signal = {
        let mut host = app.host()?;
        for (ticket, outcome) in work_request.outcomes {
            host.machine.on_outcome(now.wall, ticket, outcome);
        }
        for (ticket, delivery) in work_request.deliveries {
            host.machine.on_delivery(now.wall, ticket, delivery);
        }
        if !work_request.wait || !host.worker.is_present(now.mono) {
            app.wake();
        }
        let is_admitted =
            work_request.wait && host.worker.admit(now.mono, work_request.is_fallback);
        is_admitted.then(|| host.worker.signal())
    };

    let is_coin = request.engine().network().source == Source::Ledger;
    if signal.is_some() && is_coin && !app.host()?.machine.needs_worker() {
        request.mark_long_lived()?;
        let rest = app.host()?.worker.begin_rest(now.mono, work_request.is_fallback);
        if let Some(rest) = rest {
            request.allow_wait(REST_MS);
            timeout(Duration::from_millis(REST_MS), rest).await;
            return ok("hypernode.work/1", Work::default());
        }
    }

    let next_work = async {
        let Some(signal) = signal else { return Ok::<_, ApiError>(Work::default()) };
        request.mark_long_lived()?;
        loop {
            let work = app.host()?.worker.take();
            if let Some(work) = work {
                return Ok(work);
            }
            if signal.recv().await.is_err() {
                return Ok(Work::default());
            }
        }
    };
    let work = timeout(Duration::from_millis(POLL_MS), next_work).await;
    ok("hypernode.work/1", work.transpose()?.unwrap_or_default())
}

/// Counts all our monitors, and names those of all members that the client may know of.
pub(super) fn write_metrics(request: &ApiRequest<'_>, metrics: &mut MetricsWriter) {
    use MonitorState::{Down, Paused, Unknown, Up};
    let Ok(all) = describe(request, HistoryDepth::None, |_, _| true) else { return };
    let counts = [Up, Down, Unknown, Paused].map(|state| {
        let own = all.iter().filter(|monitor| monitor.own && monitor.summary.state == state);
        (label("state", state.name()), own.count())
    });
    metrics.write_family("monitors", "This member's monitors by their state.", counts);

    let named =
        all.iter().filter(|monitor| monitor.definition.public || request.client.access >= Read);
    let known = named.clone().filter(|monitor| matches!(monitor.summary.state, Up | Down));
    let up = known.map(|monitor| (labels(monitor, ""), u8::from(monitor.summary.state == Up)));
    metrics.write_family("monitor_up", "Whether a monitor is up, as long as that is known.", up);

    let times = named.clone().flat_map(|monitor| {
        monitor.homes.iter().filter_map(move |home| {
            Some((labels(monitor, &format!(",home=\"{}\"", home.member)), seconds(home.time_ms?)))
        })
    });
    let help = "How long the last probe from a home took.";
    metrics.write_family("monitor_response_seconds", help, times);

    let ends =
        named.filter_map(|monitor| Some((labels(monitor, ""), monitor.certificate_ends?.0 / 1000)));
    let help = "When the certificate of a monitor's target ends.";
    metrics.write_family("monitor_certificate_end_timestamp_seconds", help, ends);
}

/// The labels of a monitor's metric, with `more` at their end.
fn labels(monitor: &MonitorDocument, more: &str) -> String {
    let name = monitor.summary.name.replace('\\', r"\\").replace('"', "\\\"");
    format!("{{monitor=\"{name}\",member=\"{}\"{more}}}", monitor.summary.member)
}

/// Has the core write a record of the monitors' topic, and returns its number.
pub(super) async fn write_record(context: &ApiContext, content: String) -> Result<u64, ApiError> {
    let written = writing::submit(context, vec![write_request(content)], false).await?;
    Ok(written.first_number())
}

/// The documents of the monitors that `is_wanted` accepts, ours first.
fn describe(
    request: &ApiRequest<'_>,
    depth: HistoryDepth,
    is_wanted: impl Fn(&PublicKey, &Definition) -> bool,
) -> Result<Vec<MonitorDocument>, ApiError> {
    let engine = request.engine();
    let host = request.app::<MonitorsApp>().host()?;
    let node = engine.node()?;
    let name_of = |key: &PublicKey| member_name(node, key);
    let view = host.machine.view(request.now().wall, &name_of);
    let documents = view.ids().into_iter().filter_map(|(id, owner)| {
        if !is_wanted(&owner, host.machine.definition(&id)?) {
            return None;
        }
        let mut document = view.describe(&id, depth)?;
        if request.client.access.sees_secrets()
            && let Some(secrets) = host.secrets_of(&id)
        {
            document.ping_path =
                secrets.ping.as_ref().map(|secret| format!("{PING_PREFIX}{secret}"));
        }
        Some(document)
    });
    Ok(documents.collect())
}

/// Accepts the monitors of the member that the option `member` names, or all without that option.
fn owner_filter(
    request: &ApiRequest<'_>,
) -> Result<impl Fn(&PublicKey, &Definition) -> bool, ApiError> {
    let who = lookup::member_option(request)?;
    if let Some(who) = &who
        && let Ok(node) = request.engine().node()
        && find_member(node.sealed_state().registry.iter(), who).is_none()
    {
        let advice = "see who there is with `hypernode members`";
        return Err(ApiError::not_found("there is no such member").with_advice(advice));
    }
    Ok(move |owner: &PublicKey, _: &Definition| {
        who.as_ref().is_none_or(|who| {
            let (address, name) = request.engine().names().of(owner);
            is_called(name, &address, who)
        })
    })
}

/// The definition and the secrets of our monitor `id` after this request.
fn apply(
    request: &ApiRequest<'_>,
    id: &MonitorId,
    monitor_request: &MonitorRequest,
) -> Result<(Definition, Secrets), ApiError> {
    let host = request.app::<MonitorsApp>().host()?;
    let old = host.machine.definition(id);
    match (monitor_request.action, old) {
        (MonitorAction::Add, Some(_)) => {
            let message = "you have a monitor of this name";
            let action = "change it, or choose another name";
            return Err(ApiError::conflict("exists", message, action));
        }
        (MonitorAction::Add, None) if !host.machine.has_room() => {
            let message = format!("a member can have {MONITORS_PER_MEMBER_MAX} monitors");
            return Err(ApiError::unprocessable("too_many", message, "remove one first"));
        }
        (MonitorAction::Add, None) | (_, Some(_)) => {}
        (_, None) => {
            let advice = "check the name in the list; only its owner can change a monitor";
            return Err(ApiError::not_found("you have no monitor of this name").with_advice(advice));
        }
    }
    let old_secrets = host.secrets_of(id).cloned().unwrap_or_default();
    let applied = monitor_request
        .apply(old.map(|old| (old, &old_secrets)), &request_context(request.handle)?);
    applied.map_err(|RequestError { message, action }| {
        ApiError::bad_request("bad_monitor", message).with_advice(&action)
    })
}

fn no_such_monitor() -> ApiError {
    ApiError::not_found("there is no monitor of this name")
        .with_advice("check the name in the list")
}
