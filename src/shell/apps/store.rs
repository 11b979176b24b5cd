//! The key-value store, which is a process of its own: starts it when it is needed, and passes
//! `/v1/kv` on to it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use hyper::body::{Bytes, Incoming};
use hyper::header::CONTENT_TYPE;
use hyper::http::request::{Builder, Parts};
use hyper::{Method, Request, StatusCode};
use hypernode_core::records::index::RecordIndex;
use hypernode_kv::{Store, write_timeout};
use hypernode_runner::http::{self, Server};
use hypernode_runner::{CALL_BYTES_MAX, Program};
use smol::Timer;

use super::ApiError;
use super::request::text_option;
use super::service::{ApiState, CONCURRENT_KV_BODIES_MAX, CONCURRENT_KV_STREAMS_MAX};
use super::spaces::require_rules_2;
use crate::shell::host::child;
use crate::shell::host::tasks::Job;

/// The key space that the node runs itself.
pub(crate) const DEFAULT_KEY_SPACE: &str = "default";
/// The longest body of a request to the store that the node holds in memory.
pub(crate) const BODY_BYTES_MAX: usize = 128 * 1024;
pub(crate) const BUFFER_MEMORY_BYTES_MAX: usize = CONCURRENT_KV_BODIES_MAX * BODY_BYTES_MAX
    + CONCURRENT_KV_STREAMS_MAX * 4 * http::STREAMING_BUFFER_BYTES
    + http::ANSWER_BYTES_MAX;
/// How long a long request may wait for its turn, here and again in the store.
pub(crate) const PERMIT_TIMEOUT_MS: u64 = 30_000;
/// How much longer than the store a connection waits, so that the store's refusal arrives.
const TIMEOUT_MARGIN_MS: u64 = 10_000;
/// How often we try to connect to a store that is starting.
const CONNECT_TRIES: u32 = 60;
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How often we check whether a store that somebody else has started still runs.
const EXTERNAL_STORE_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The status, the media type and the body of the store's answer.
pub(crate) type Answer = (StatusCode, &'static str, Bytes);

pub(crate) enum RequestBody {
    Whole(Bytes),
    Streamed(Incoming),
}

/// A request to a store that runs, still without its body.
pub(crate) struct Forward<'a> {
    service: &'a ApiState,
    name: String,
    store: Server,
    request: Builder,
    is_write: bool,
}

/// How long a connection may wait for the answer to a body of this length.
pub(crate) fn timeout_ms(body_bytes: usize) -> u64 {
    let turn_ms = if body_bytes > CALL_BYTES_MAX { PERMIT_TIMEOUT_MS } else { 0 };
    write_timeout(body_bytes).as_secs() * 1000 + turn_ms + TIMEOUT_MARGIN_MS
}

pub(crate) fn busy_error() -> ApiError {
    let message = "too many large requests wait for the key-value store";
    ApiError::unavailable("busy", message, "try again later, with fewer requests at once")
}

/// Starts the store once any member has used it. Only if all members run it can they compare their
/// states and prune old calls.
pub(crate) fn start_if_used(service: &ApiState) {
    let is_used = |topic: String| {
        service.context.engine.borrow().read(|db| RecordIndex::has_topic(db, &topic))
    };
    if !service.kv_store_start_signal.0.is_closed()
        && key_space_topic(DEFAULT_KEY_SPACE).is_ok_and(|it| is_used(it).unwrap_or(false))
    {
        service.start_kv_store();
    }
}

/// Runs the store from when it is needed, until the future is dropped.
pub(crate) async fn run(service: &ApiState, mut command: Command) {
    service.kv_store_start_signal.1.recv().await.unwrap_or_default();
    let Ok(dir) = key_space_dir(service.data_dir.as_deref(), DEFAULT_KEY_SPACE) else { return };
    while Server::Space(dir.clone()).answers().await {
        Timer::after(EXTERNAL_STORE_POLL_INTERVAL).await;
    }
    let attempt = async || {
        let how = child::run_once(&mut command).await;
        service.kv_store_ended_at.set(service.context.clock.now().mono);
        how
    };
    service.tasks.run(Job::Store, attempt).await;
}

impl<'a> Forward<'a> {
    /// Finds the store that a request is for, and waits a moment if it is starting.
    pub(crate) async fn prepare(
        service: &'a ApiState,
        head: &Parts,
    ) -> Result<Forward<'a>, ApiError> {
        let name = text_option(head.uri.query().unwrap_or(""), "space")?
            .unwrap_or_else(|| DEFAULT_KEY_SPACE.to_owned());
        let store = Server::Space(key_space_dir(service.data_dir.as_deref(), &name)?);
        require_rules_2(&service.context)?;
        if name == DEFAULT_KEY_SPACE {
            service.start_kv_store();
        }
        let mut request = Request::builder()
            .method(if head.method == Method::HEAD { &Method::GET } else { &head.method })
            .uri(head.uri.path_and_query().map_or("/", |it| it.as_str()));
        if let Some(key) = head.headers.get("idempotency-key") {
            request = request.header("idempotency-key", key);
        }
        let phase = service
            .key_space_reports
            .borrow()
            .get(&key_space_topic(&name)?)
            .filter(|(_, at)| *at > service.kv_store_ended_at.get())
            .map(|(report, _)| report.phase);
        let is_running = phase == Some(hypernode_runner::Phase::Running);
        if !is_running && !wait_for_start(&store, name == DEFAULT_KEY_SPACE).await {
            return Err(not_running_error(service, &name));
        }
        let is_write = hypernode_etcd::is_write(&head.method, head.uri.path());
        Ok(Forward { service, name, store, request, is_write })
    }

    pub(crate) async fn send(self, body: RequestBody) -> Result<Answer, ApiError> {
        let Forward { service, name, store, request, is_write } = self;
        let read = async |response: hyper::Response<_>| {
            let is_json =
                response.headers().get(CONTENT_TYPE).is_some_and(|it| it == "application/json");
            let (status, _turn) = (response.status(), service.kv_response_lock.lock().await);
            let media_type = if is_json { "application/json" } else { "application/octet-stream" };
            Ok((status, media_type, http::whole(response).await))
        };
        let answer = match body {
            RequestBody::Whole(body) => store.ask((request, body), read).await,
            RequestBody::Streamed(body) => store.ask_streaming((request, body), read).await,
        };
        match answer {
            Ok((status, kind, Ok(body))) => Ok((status, kind, body)),
            Ok((_, _, Err(_))) => Err(ApiError::unprocessable(
                "too_much",
                "the answer is longer than 4 MiB",
                "ask for less, or on etcd's port",
            )),
            Err(_) if !store.answers().await && !is_write => Err(not_running_error(service, &name)),
            Err(_) => Err(ApiError::unavailable(
                "unavailable",
                "the key-value store does not answer",
                "see `hypernode status`; a write may still happen",
            )),
        }
    }
}

async fn wait_for_start(store: &Server, is_ours: bool) -> bool {
    for _ in 0..if is_ours { CONNECT_TRIES } else { 1 } {
        if store.answers().await {
            return true;
        }
        Timer::after(CONNECT_RETRY_DELAY).await;
    }
    false
}

fn not_running_error(service: &ApiState, name: &str) -> ApiError {
    let reason = key_space_topic(name)
        .ok()
        .and_then(|topic| service.key_space_reports.borrow().get(&topic)?.0.reason.clone());
    let message = format!(
        "the key space {name} does not run on this node{}",
        reason.map(|it| format!(": {it}")).unwrap_or_default()
    );
    let action = match name {
        DEFAULT_KEY_SPACE => "see `hypernode status`, and the node's log",
        _ => &format!("run `hypernode kv serve --space {name} --listen off` there"),
    };
    ApiError::unavailable("unavailable", message, action)
}

fn key_space_topic(name: &str) -> Result<String, ApiError> {
    hypernode_runner::topic(Store::NAME, name)
        .map_err(|why| ApiError::bad_query(format!("space: {why}")))
}

fn key_space_dir(data_dir: Option<&Path>, name: &str) -> Result<PathBuf, ApiError> {
    let data_dir = data_dir.ok_or_else(|| ApiError::not_found("this API has no store"))?;
    Ok(hypernode_runner::directory(data_dir, &key_space_topic(name)?))
}
