//! The key-value store, which is a process of its own: starts it when it is needed, and passes `/v1/kv` on to it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use hyper::body::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use hypernode_core::records::index::RecordIndex;
use hypernode_kv::Store;
use hypernode_runner::Program;
use hypernode_runner::http::{self, Server};
use smol::Timer;

use super::service::Service;
use super::service::store_link::LONG_BODIES_MAX;
use super::spaces::{need_rules_2, unavailable};
use super::{ApiError, query};
use crate::shell::host::child;
use crate::shell::host::tasks::Job;

/// The key space that the node runs itself.
pub const DEFAULT_SPACE: &str = "default";
/// The longest request.
pub const BODY_BYTES_MAX: usize = 128 * 1024;
pub const MEMORY_BYTES: usize = LONG_BODIES_MAX * BODY_BYTES_MAX + http::ANSWER_BYTES_MAX;
/// The store gives up a request after 30 seconds.
pub const ANSWER_MS: u64 = 40_000;
/// A store that is starting is tried so often, with this pause.
const TRIES: u32 = 60;
const PAUSE: Duration = Duration::from_millis(50);
/// Between two looks whether a store that somebody else has started still runs.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Whether a path is one of the store's.
pub fn has(path: &str) -> bool {
    path.strip_prefix("/v1/kv").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Once members use the store, all run it. Only then can they compare their states, and let old calls go.
pub fn look_for_calls(service: &Service) {
    let is_used = |topic: String| {
        service.context.engine.borrow().read(|db| RecordIndex::has_topic(db, &topic))
    };
    if !service.store.unneeded.0.is_closed()
        && topic(DEFAULT_SPACE).is_ok_and(|it| is_used(it).unwrap_or(false))
    {
        service.store.need();
    }
}

/// Runs the store from when it is needed, until the future is dropped.
pub async fn run(service: &Service, mut command: Command) {
    service.store.unneeded.1.recv().await.unwrap_or_default();
    let Ok(dir) = directory(service.data_dir.as_deref(), DEFAULT_SPACE) else { return };
    while Server::Space(dir.clone()).answers().await {
        Timer::after(LOOK_EVERY).await;
    }
    service.tasks.run(Job::Store, async || child::run_once(&mut command).await).await;
}

/// Has the store answer a request. Returns the status, the media type and the body.
pub async fn pass_on(
    service: &Service,
    head: &Parts,
    body: Bytes,
) -> Result<(StatusCode, &'static str, Bytes), ApiError> {
    let name = query::text(head.uri.query().unwrap_or(""), "space")?
        .unwrap_or_else(|| DEFAULT_SPACE.to_owned());
    let store = Server::Space(directory(service.data_dir.as_deref(), &name)?);
    need_rules_2(&service.context)?;
    if name == DEFAULT_SPACE {
        service.store.need();
    }
    let mut request = Request::builder()
        .method(if head.method == Method::HEAD { &Method::GET } else { &head.method })
        .uri(head.uri.path_and_query().map_or("/", |it| it.as_str()));
    if let Some(key) = head.headers.get("idempotency-key") {
        request = request.header("idempotency-key", key);
    }
    let is_there = service
        .spaces
        .borrow()
        .get(&topic(&name)?)
        .is_some_and(|it| it.0.phase == hypernode_runner::Phase::Running);
    if !is_there && !comes_up(&store, name == DEFAULT_SPACE).await {
        return Err(not_running(service, &name));
    }
    let read = async |response: hyper::Response<_>| {
        let is_json =
            response.headers().get(CONTENT_TYPE).is_some_and(|it| it == "application/json");
        let (status, _turn) = (response.status(), service.store.reading.lock().await);
        Ok((
            status,
            if is_json { "application/json" } else { "application/octet-stream" },
            http::whole(response).await,
        ))
    };
    match store.ask((request, body), read).await {
        Ok((status, kind, Ok(body))) => Ok((status, kind, body)),
        Ok((_, _, Err(_))) => Err(ApiError::unprocessable(
            "too_much",
            "the answer is longer than 4 MiB",
            "ask for less, or on etcd's port",
        )),
        Err(_)
            if !store.answers().await
                && !hypernode_etcd::is_write(&head.method, head.uri.path()) =>
        {
            Err(not_running(service, &name))
        }
        Err(_) => Err(unavailable(
            "unavailable",
            "the key-value store does not answer",
            "see `hypernode status`; a write may still happen",
        )),
    }
}

async fn comes_up(store: &Server, is_ours: bool) -> bool {
    for _ in 0..if is_ours { TRIES } else { 1 } {
        if store.answers().await {
            return true;
        }
        Timer::after(PAUSE).await;
    }
    false
}

fn not_running(service: &Service, name: &str) -> ApiError {
    let reason =
        topic(name).ok().and_then(|topic| service.spaces.borrow().get(&topic)?.0.reason.clone());
    let message = format!(
        "the key space {name} does not run on this node{}",
        reason.map(|it| format!(": {it}")).unwrap_or_default()
    );
    match name {
        DEFAULT_SPACE => {
            unavailable("unavailable", message, "see `hypernode status`, and the node's log")
        }
        _ => unavailable(
            "unavailable",
            message,
            &format!("run `hypernode kv serve --space {name} --listen off` there"),
        ),
    }
}

fn topic(name: &str) -> Result<String, ApiError> {
    hypernode_runner::topic(Store::NAME, name)
        .map_err(|why| ApiError::bad("bad_query", format!("space: {why}")))
}

fn directory(data_dir: Option<&Path>, name: &str) -> Result<PathBuf, ApiError> {
    let data_dir = data_dir.ok_or_else(|| ApiError::not_found("this API has no store"))?;
    Ok(hypernode_runner::directory(data_dir, &topic(name)?))
}
