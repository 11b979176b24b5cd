//! The routes for programs beside the node: fresh reads, reports on their key spaces, and
//! snapshots.

use std::path::Path;

use hyper::StatusCode;
use hypernode_core::contract::event::{Answer, Request, WriteRequest};
use hypernode_core::contract::snapshot::{self, Snapshot};
use hypernode_core::contract::status::FreshReadError;
use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::node::Node;
use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::Height;
use hypernode_core::types::hash::hash;
use hypernode_core::types::hex;
use hypernode_core::types::message::space::SnapshotPart;
use hypernode_core::types::network::Source;
use hypernode_node::api_types::{ADVICE_TO_WRITE, RootDocument, SpaceDocument, display_name};
use hypernode_node::disk::snapshot_file;
use hypernode_node::engine::Engine;
use hypernode_node::http::api::access::Access::{self, Owner, Read};
use hypernode_node::http::api::answer::{ApiResult, ask_core, ok};
use hypernode_node::http::api::metrics::{MetricsWriter, label};
use hypernode_node::http::api::node_handle::NodeHandle;
use hypernode_node::http::api::request::ApiRequest;
use hypernode_node::http::api::route::Handler::{Async, Sync};
use hypernode_node::http::api::route::{Route, get, post};
use hypernode_node::http::api::{ApiContext, ApiError, writing};
use hypernode_runner::{Outlook, Phase, Quota, Report};
use serde_json::json;

use super::StoreApp;
use crate::health::{KeySpaces, REPORT_TIMEOUT_MS};

/// The name of a key space if a client or a command gives none.
pub(crate) const DEFAULT_KEY_SPACE: &str = "default";
/// A key space is no longer listed after this time without a report.
const REPORT_EXPIRY_MS: u64 = 24 * 3_600_000;
/// The most snapshots that the answer to a report lists.
const SNAPSHOTS_PER_ANSWER_MAX: usize = 3;
/// The `Retry-After` of a fresh read while voters are away, who will not be back at once.
const NO_QUORUM_RETRY_SECONDS: u64 = 30;
const TOPIC_FORM: &str = "the topic of a key space is PROGRAM:NAME";

pub(crate) fn routes() -> Vec<Route> {
    vec![
        get("/v1/fresh", Read, Async(|request| Box::pin(serve_fresh_read_height(request))))
            .summary("A height above which nothing was final anywhere"),
        get("/v1/spaces", Read, Sync(serve_key_spaces))
            .summary("How the key spaces of this node are")
            .numeric_options(&["height"]),
        post("/v1/spaces", Owner, Sync(receive_key_space_report))
            .summary("A program says how its key space is"),
        get("/v1/snapshots", Owner, Async(|request| Box::pin(fetch_snapshot_part(request))))
            .summary("Fetch a part of a snapshot from another member")
            .numeric_options(&["height", "part", "source"])
            .text_options(&["topic"])
            .media_type("application/octet-stream"),
        post("/v1/snapshots", Owner, Async(|request| Box::pin(announce_snapshot(request))))
            .summary("Tell all members that this one holds a snapshot"),
    ]
}

pub(crate) fn write_metrics(spaces: &[SpaceDocument], metrics: &mut MetricsWriter) {
    let running = spaces
        .iter()
        .map(|space| (label("topic", &space.topic), u8::from(space.phase == Phase::Running)));
    metrics.write_family("space_running", "Whether a key space runs, and has caught up.", running);
    let sizes = spaces.iter().map(|space| (label("topic", &space.topic), space.bytes));
    metrics.write_family("space_bytes", "Size of a key space's state.", sizes);
}

/// Asks the voters for a height above which nothing was final anywhere.
async fn serve_fresh_read_height(request: &ApiRequest<'_>) -> ApiResult {
    request.connection.is_request_queued.set(true);
    // A program that could read but not write would look healthy.
    require_rules_2(request.context())?;
    let Answer::Fresh(Some(height)) = ask_core(request.context(), Request::Fresh).await? else {
        let engine = request.engine();
        return Err(no_quorum_error(engine.node()?.fresh_read_failure(request.now())));
    };
    ok("hypernode.fresh/1", json!({ "height": height }))
}

/// An error without `retry_after` tells a program that only a write can help.
fn no_quorum_error(failure: FreshReadError) -> ApiError {
    let (message, action, retry_after) = match failure {
        FreshReadError::NotConnected => {
            ("this node is not connected with enough voters to ask them", ADVICE_TO_WRITE, None)
        }
        FreshReadError::VotersAway => (
            "too many voters are away to know the newest state",
            "`hypernode members` says who",
            Some(NO_QUORUM_RETRY_SECONDS),
        ),
        FreshReadError::Connecting => (
            "too few voters are connected at present to know the newest state",
            "`hypernode status` says who is missing",
            Some(1),
        ),
        _ => ("too few voters answer", "`hypernode peers` shows how slow they are", Some(1)),
    };
    ApiError { retry_after, ..ApiError::unavailable("no_quorum", message, action) }
}

/// Fails unless the network has rules 2, without which programs cannot write calls.
pub(crate) fn require_rules_2(context: &ApiContext) -> Result<(), ApiError> {
    if context.engine.borrow().node()?.sealed_state().rule_set().has_rules_2() {
        return Ok(());
    }
    let action =
        "`hypernode status` says whether this node is still joining, or how far the network is";
    let message =
        "the key-value store and other programs need rules 2, which this node does not have yet";
    Err(ApiError::unavailable("rules_1", message, action))
}

/// Stores a program's report on its key space, and answers with the voters and the agreed
/// snapshots.
fn receive_key_space_report(request: &ApiRequest<'_>) -> ApiResult {
    let report: Report = request.parse_json_body("bad_report")?;
    if !snapshot::is_topic_of_calls(&report.topic) {
        return Err(ApiError::bad_request("bad_report", TOPIC_FORM));
    }
    let topic = report.topic.clone();
    let now = request.now();
    request.app::<StoreApp>().key_spaces.borrow_mut().insert(report, now.mono);
    // Each report is checked, since a program can restart between two periodic checks.
    request.service.refresh_health_problems();

    let engine = request.engine();
    let node = engine.node()?;
    let voters = node.sealed_state().voters.iter();
    let voters =
        voters.map(|voter| (voter.public_key.to_string(), u64::from(voter.weight))).collect();
    let members = node.sealed_state().registry.iter().map(|member| u64::from(member.weight));
    let members_weight = (engine.network().source == Source::Members).then(|| members.sum());
    let status = node.status(now);
    let beat_ms = status.beats.map_or(1, |beats| beats.beat_rounds) * status.round_ms;
    let snapshots = engine.read(|db| agreed_snapshots(db, &topic))?;
    ok("hypernode.outlook/1", Outlook { voters, members_weight, beat_ms, snapshots })
}

/// The newest agreed snapshots of a topic, if the calls that follow them are still there.
fn agreed_snapshots(db: &dyn DbView, topic: &str) -> Vec<hypernode_runner::Snapshot> {
    let gone = snapshot::calls_gone_below(db, topic);
    snapshot::snapshots(db, topic)
        .take(SNAPSHOTS_PER_ANSWER_MAX)
        .filter(|agreed| agreed.height >= gone)
        .map(to_runner_snapshot)
        .collect()
}

fn to_runner_snapshot(snapshot: Snapshot) -> hypernode_runner::Snapshot {
    let Snapshot { topic, height: Height(height), records, bytes, root } = snapshot;
    hypernode_runner::Snapshot { topic, height, records, bytes, root: hex::encode(&root.0) }
}

/// Lists the key spaces. Clients on the socket also get the data directory. With `height`, a
/// program gets the hash of that block, to check that its state belongs to our chain.
fn serve_key_spaces(request: &ApiRequest<'_>) -> ApiResult {
    let height = request.query.number("height").map(Height);
    let is_owner = request.client.access == Access::Owner;
    let data_dir = match &request.handle.data_dir {
        Some(dir) if is_owner => dir.canonicalize().ok(),
        Some(_) | None => None,
    };
    let data_dir = data_dir.as_deref().and_then(Path::to_str);
    let spaces = list(&request.app::<StoreApp>().key_spaces.borrow(), request.handle);
    let engine = request.engine();
    let node = engine.node().ok();
    let final_height = node.map(Node::sealed_height);
    let height = height.filter(|height| Some(*height) <= final_height);
    let block = engine.read(|db| tables::main_hash(db, height?));
    let quota = node.map(|node| {
        let (bytes, bytes_left) = node.record_quota(request.now());
        let mut quota = Quota::new(bytes, bytes_left);
        quota.bytes_waiting = node.waiting_record_bytes();
        quota
    });
    ok(
        "hypernode.spaces/1",
        json!({
            "spaces": spaces,
            "data_dir": data_dir,
            "network_id": engine.network().id(),
            "switch_height": node.and_then(|node| node.sealed_state().rule_switch_height()),
            "final_height": final_height,
            "quota": quota,
            "block": block.ok().flatten(),
        }),
    )
}

/// The key spaces that have reported since the node has started.
pub(crate) fn list(known: &KeySpaces, handle: &NodeHandle) -> Vec<SpaceDocument> {
    let engine = handle.engine();
    let now = handle.now().mono;
    let recent = known.reports.values().filter(|(_, at)| now.since(*at) < REPORT_EXPIRY_MS);
    recent.map(|(report, at)| to_document(report, now.since(*at), &engine)).collect()
}

/// Describes a key space by its last report, which came `age_ms` ago.
fn to_document(report: &Report, age_ms: u64, engine: &Engine) -> SpaceDocument {
    let Report { topic, mut phase, mut reason, height, bytes, agreement, recovered_at } =
        report.clone();
    if phase != Phase::Stopped && age_ms > REPORT_TIMEOUT_MS {
        phase = Phase::Stopped;
        reason = Some("its program does not run".to_owned());
    }
    if phase == Phase::Running
        && engine.node().is_ok_and(|node| !node.sealed_state().rule_set().has_rules_2())
    {
        phase = Phase::Starting;
        reason = Some("it waits for rules 2 on this node".to_owned());
    }

    let root = agreement.map(|agreement| RootDocument {
        height: agreement.height,
        hash: agreement.root,
        agree: member_names(engine.names(), agreement.same),
        differ: member_names(engine.names(), agreement.other),
    });
    let stored = engine.read(|db| {
        let newest = snapshot::snapshots(db, &topic).next().map(|newest| newest.height.0);
        (newest, snapshot::calls_gone_below(db, &topic).0)
    });
    let (snapshot, calls_gone_below) = stored.unwrap_or_default();
    SpaceDocument {
        topic,
        phase,
        reason,
        height,
        bytes,
        root,
        recovered_at,
        snapshot,
        calls_gone_below,
    }
}

fn member_names(names: Names<'_>, keys: Vec<String>) -> Vec<String> {
    let members = keys.iter().filter_map(|key| key.parse().ok());
    let mut display_names: Vec<String> = members.map(|key| display_name(names, &key)).collect();
    display_names.sort();
    display_names
}

/// Writes the record that says that this member holds a snapshot. Others will rely on that, so the
/// file must exist.
async fn announce_snapshot(request: &ApiRequest<'_>) -> ApiResult {
    let held: Snapshot = request.parse_json_body("bad_snapshot")?;
    let data_dir = request.handle.data_dir.as_ref();
    let length =
        data_dir.and_then(|dir| snapshot_file::snapshot_size(dir, &held.topic, held.height));
    if length != Some(held.bytes) {
        let action = "keep the key space in programs/ in the node's data directory";
        let message = "the node cannot read this snapshot";
        return Err(ApiError::unprocessable("no_snapshot", message, action));
    }
    let content = held.to_text();
    let key = Some(hash("snapshot held", &[content.as_bytes()]).into());
    let write = WriteRequest { topic: snapshot::TOPIC.to_owned(), content, number: None, key };
    writing::submit(request.context(), vec![write], true).await?.answer(request.context())
}

/// Fetches a part of a snapshot from another member.
async fn fetch_snapshot_part(request: &ApiRequest<'_>) -> ApiResult {
    request.mark_long_lived()?;
    let topic = request.query.text("topic")?.filter(|topic| snapshot::is_topic_of_calls(topic));
    let topic = topic.ok_or_else(|| ApiError::bad_query(TOPIC_FORM))?;
    let part = SnapshotPart {
        topic,
        height: Height(request.query.number("height").unwrap_or(0)),
        number: request.query.number("part").unwrap_or(0).try_into().unwrap_or(u32::MAX),
    };
    let fetch = Request::SnapshotPart {
        part: Box::new(part),
        source: request.query.number("source").unwrap_or(0).try_into().unwrap_or(0),
    };
    let Answer::SnapshotPart(Some(bytes)) = ask_core(request.context(), fetch).await? else {
        return Err(ApiError::unavailable(
            "no_snapshot",
            "the member that was asked does not send it",
            "ask with another source",
        ));
    };
    Ok((StatusCode::OK, bytes))
}

#[cfg(test)]
mod tests {
    /// The runner does not depend on the core, so it has a copy of the limit.
    #[test]
    fn runner_and_core_have_the_same_limit_for_topics() {
        assert_eq!(hypernode_runner::TOPIC_BYTES_MAX, hypernode_core::types::record::TOPIC_MAX);
    }
}
