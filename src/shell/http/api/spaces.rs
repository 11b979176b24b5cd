//! The part of the API for programs beside the node: fresh reads, how their key spaces are, and snapshots.

use std::path::Path;

use hyper::StatusCode;
use hypernode_core::contract::event::{Answer, Request, WriteOrder};
use hypernode_core::contract::snapshot::{self, Snapshot};
use hypernode_core::contract::status::FreshReadFailure;
use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::node::Node;
use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::{Height, Monotonic};
use hypernode_core::types::hash::hash;
use hypernode_core::types::hex;
use hypernode_core::types::message::space::SnapshotPart;
use hypernode_core::types::name::title;
use hypernode_core::types::network::Source;
use hypernode_runner::{Outlook, Phase, Report};
use serde_json::json;

use super::answer::{Answered, ask, failed, ok, parse, unreadable};
use super::service::Service;
use super::{ApiContext, ApiError, query, writing};
use crate::shell::disk::snapshot_file;
use crate::shell::http::document::{RootDocument, SpaceDocument, SpacesDocument};

/// The key spaces that are remembered. Beyond that the one that was heard of longest ago is forgotten.
const SPACES_MAX: usize = 64;
/// A program reports every five seconds. After so long without a report it counts as stopped, and later it is forgotten.
const SILENT_MS: u64 = 15_000;
const FORGOTTEN_MS: u64 = 24 * 3_600_000;
/// A program is told of so many snapshots.
const SNAPSHOTS_MAX: usize = 3;
/// Voters that are away do not come back within a moment.
const AWAY_RETRY_SECONDS: u64 = 30;

/// `GET /v1/fresh`.
pub async fn fresh(context: &ApiContext) -> Answered {
    // A program that could read but not write would look healthy.
    need_rules_2(context)?;
    let Answer::Fresh(Some(height)) = ask(context, Request::Fresh).await? else {
        let engine = context.engine.borrow();
        return Err(no_quorum(
            engine.node().map_err(failed)?.fresh_read_failure(context.clock.now()),
        ));
    };
    ok("hypernode.fresh/1", json!({ "height": height }))
}

/// An error without `retry_after` tells a program that only a write can help. The answers of 0.2.0 never have it.
fn no_quorum(failure: FreshReadFailure) -> ApiError {
    let (message, action, retry_after) = match failure {
        FreshReadFailure::NotConnected => (
            "this node is not connected with enough voters to ask them",
            "write a record and wait for its seal",
            None,
        ),
        FreshReadFailure::VotersAway => (
            "too many voters are away to know the newest state",
            "`hypernode members` says who",
            Some(AWAY_RETRY_SECONDS),
        ),
        FreshReadFailure::Connecting => (
            "too few voters are connected at present to know the newest state",
            "`hypernode status` says who is missing",
            Some(1),
        ),
        _ => ("too few voters answer", "`hypernode peers` shows how slow they are", Some(1)),
    };
    ApiError { retry_after, ..unavailable("no_quorum", message, action) }
}

/// No call can be written before.
pub(super) fn need_rules_2(context: &ApiContext) -> Result<(), ApiError> {
    if context.engine.borrow().node().map_err(failed)?.sealed_state().has_rules_2() {
        return Ok(());
    }
    let action = "`hypernode status` says how far the network is";
    Err(unavailable("rules_1", "the key-value store and other programs need rules 2", action))
}

/// `POST /v1/spaces`.
pub fn report(service: &Service, body: &[u8]) -> Answered {
    let report: Report = parse(body, "bad_report")?;
    let (engine, now) = (service.context.engine.borrow(), service.context.clock.now());
    if !snapshot::is_topic_of_calls(&report.topic) {
        return Err(ApiError::bad("bad_report", "the topic of a key space is PROGRAM:NAME"));
    }
    let (topic, mut reports) = (report.topic.clone(), service.spaces.borrow_mut());
    reports.insert(topic.clone(), (report, now.mono));
    if let Some(oldest) = reports
        .iter()
        .min_by_key(|it| it.1.1)
        .filter(|_| reports.len() > SPACES_MAX)
        .map(|it| it.0.clone())
    {
        reports.remove(&oldest);
    }
    let agreed = |db: &dyn Reader| {
        let gone = snapshot::calls_gone_below(db, &topic);
        snapshot::snapshots(db, &topic)
            .take(SNAPSHOTS_MAX)
            .filter(|it| it.height >= gone)
            .map(of_runner)
            .collect()
    };
    let node = engine.node().map_err(failed)?;
    let voters = node
        .sealed_state()
        .voters
        .iter()
        .map(|it| (it.public_key.to_string(), u64::from(it.weight)))
        .collect();
    let members = node.sealed_state().registry.iter().map(|it| u64::from(it.weight));
    let members_weight = (engine.network().source == Source::Members).then(|| members.sum());
    let status = node.status(now);
    let beat_ms = status.beats.map_or(1, |it| it.beat_rounds) * status.round_ms;
    ok(
        "hypernode.outlook/1",
        Outlook {
            voters,
            members_weight,
            beat_ms,
            snapshots: engine.read(agreed).map_err(unreadable)?,
        },
    )
}

fn of_runner(
    Snapshot { topic, height, records, bytes, root }: Snapshot,
) -> hypernode_runner::Snapshot {
    hypernode_runner::Snapshot {
        topic,
        height: height.0,
        records,
        bytes,
        root: hex::encode(&root.0),
    }
}

/// `GET /v1/spaces`. Programs on this machine are told where their directories belong. With `height` a program learns whether its
/// state belongs to our chain.
pub fn read(service: &Service, is_owner: bool, query: &str) -> Answered {
    let height = query::numbers(query, &["height"])?.get("height").copied().map(Height);
    let data_dir =
        service.data_dir.as_ref().filter(|_| is_owner).and_then(|it| it.canonicalize().ok());
    let (spaces, data_dir) = (list(service).spaces, data_dir.as_deref().and_then(Path::to_str));
    let engine = service.context.engine.borrow();
    let node = engine.node().ok();
    let final_height = node.map(Node::sealed_height);
    let height = height.filter(|it| Some(*it) <= final_height);
    let block = engine.read(|db| tables::main_hash(db, height?));
    ok(
        "hypernode.spaces/1",
        json!({
            "spaces": spaces,
            "data_dir": data_dir,
            "network_id": engine.network().id(),
            "switch_height": node.and_then(|node| node.sealed_state().switch_height()),
            "final_height": final_height,
            "block": block.ok().flatten(),
        }),
    )
}

/// The key spaces that have reported since the node has started.
pub fn list(service: &Service) -> SpacesDocument {
    let (engine, now, reports) = (
        service.context.engine.borrow(),
        service.context.clock.now().mono,
        service.spaces.borrow(),
    );
    let document = |(report, at): &(Report, Monotonic)| {
        let Report { topic, mut phase, mut reason, height, bytes, agreement, recovered_at } =
            report.clone();
        if phase != Phase::Stopped && now.since(*at) > SILENT_MS {
            (phase, reason) = (Phase::Stopped, Some("its program does not run".to_owned()));
        }
        if phase == Phase::Running
            && engine.node().is_ok_and(|node| !node.sealed_state().has_rules_2())
        {
            (phase, reason) = (Phase::Starting, Some("it waits for rules 2".to_owned()));
        }
        let root = agreement.map(|it| RootDocument {
            height: it.height,
            hash: it.root,
            agree: called(engine.names(), it.same),
            differ: called(engine.names(), it.other),
        });
        let read = |db: &dyn Reader| {
            (
                snapshot::snapshots(db, &topic).next().map(|it| it.height.0),
                snapshot::calls_gone_below(db, &topic).0,
            )
        };
        let (snapshot, calls_gone_below) = engine.read(read).unwrap_or_default();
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
    };
    SpacesDocument {
        spaces: reports
            .values()
            .filter(|it| now.since(it.1) < FORGOTTEN_MS)
            .map(document)
            .collect(),
    }
}

fn called(names: Names<'_>, keys: Vec<String>) -> Vec<String> {
    let members = keys.iter().filter_map(|key| key.parse().ok()).map(|key| names.of(&key));
    let mut called: Vec<String> = members.map(|(address, name)| title(name, &address)).collect();
    called.sort();
    called
}

/// `POST /v1/snapshots`: writes the record that says this member holds one. Others will rely on it, so it must be here.
pub async fn hold(service: &Service, body: &[u8]) -> Answered {
    let said: Snapshot = parse(body, "bad_snapshot")?;
    if service
        .data_dir
        .as_ref()
        .and_then(|dir| snapshot_file::length(dir, &said.topic, said.height))
        != Some(said.bytes)
    {
        let action = "keep the key space in programs/ in the node's data directory";
        return Err(ApiError::unprocessable(
            "no_snapshot",
            "the node cannot read this snapshot",
            action,
        ));
    }
    let content = said.to_text();
    let key = Some(hash("snapshot held", &[content.as_bytes()]));
    let order = WriteOrder { topic: snapshot::TOPIC.to_owned(), content, number: None, key };
    writing::place(&service.context, vec![order], true).await?.answer(&service.context)
}

/// `GET /v1/snapshots`: fetches a part of one from another member.
pub async fn part(context: &ApiContext, query: &str) -> Result<Vec<u8>, ApiError> {
    let numbers = query::numbers_beside(query, &["height", "part", "source"], &["topic"])?;
    let number = |name: &str| numbers.get(name).copied().unwrap_or(0);
    let topic = query::text(query, "topic")?.filter(|it| snapshot::is_topic_of_calls(it));
    let topic = topic
        .ok_or_else(|| ApiError::bad("bad_query", "the topic of a key space is PROGRAM:NAME"))?;
    let part = SnapshotPart {
        topic,
        height: Height(number("height")),
        number: number("part").try_into().unwrap_or(u32::MAX),
    };
    let request = Request::SnapshotPart {
        part: Box::new(part),
        source: number("source").try_into().unwrap_or(0),
    };
    let Answer::SnapshotPart(Some(bytes)) = ask(context, request).await? else {
        return Err(unavailable(
            "no_snapshot",
            "the member that was asked does not send it",
            "ask with another source",
        ));
    };
    Ok(bytes)
}

pub(super) fn unavailable(
    code: &'static str,
    message: impl Into<String>,
    action: &str,
) -> ApiError {
    ApiError::new(StatusCode::SERVICE_UNAVAILABLE, code, message, action)
}
