//! The key-value store, which is a process of its own: starts it when it is needed, and passes
//! `/v1/kv` on to it.

use std::cell::{Cell, RefCell};
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use hyper::{Method, Request};
use hypernode_core::records::index::RecordIndex;
use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::Monotonic;
use hypernode_http::timeout;
use hypernode_kv::{Store, write_timeout};
use hypernode_node::api_types::SpaceDocument;
use hypernode_node::engine::Engine;
use hypernode_node::host::child;
use hypernode_node::host::tasks::Job;
use hypernode_node::http::api::Access::{Read, WriteData};
use hypernode_node::http::api::app::{App, AppContext};
use hypernode_node::http::api::body::discard_body;
use hypernode_node::http::api::exchange::{self, CONNECTION_TIMEOUT_MS, HttpExchange};
use hypernode_node::http::api::metrics::MetricsWriter;
use hypernode_node::http::api::route::{Handler, JSON, Route, get, post};
use hypernode_node::http::api::{ApiError, ApiRequest, NodeHandle, RawResult, text_option};
use hypernode_node::http::page::Screen;
use hypernode_runner::http::{self, Server};
use hypernode_runner::{CALL_BYTES_MAX, Phase, Program};
use smol::channel::{Receiver, Sender};
use smol::lock::{Mutex, Semaphore};
use smol::{Task, Timer};

use crate::health::KeySpaces;
use spaces::{DEFAULT_KEY_SPACE, require_rules_2};

pub(crate) mod spaces;

/// The longest body that the node holds in memory. A longer one is passed on as it arrives.
const BODY_BYTES_MAX: usize = 128 * 1024;
/// The most long bodies that are held at the same time. Further requests wait.
const CONCURRENT_BODIES_MAX: usize = 12;
/// The most bodies that are streamed to the store at the same time. Further requests wait.
const CONCURRENT_STREAMS_MAX: usize = 8;
/// How long a long request may wait for its turn, here and again in the store.
const PERMIT_TIMEOUT_MS: u64 = 30_000;
/// How much longer than the store a connection waits, so that the store's refusal arrives.
const TIMEOUT_MARGIN_MS: u64 = 10_000;
/// How often we try to connect to a store that is starting.
const CONNECT_TRIES: u32 = 60;
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How often we check whether a store that somebody else has started still runs.
const EXTERNAL_STORE_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The state that the store's task and routes share.
pub struct StoreApp {
    /// What the programs beside the node have reported.
    pub(crate) key_spaces: RefCell<KeySpaces>,
    /// Closed when a client first needs the store. Nothing is ever sent.
    start_signal: (Sender<()>, Receiver<()>),
    /// When the store's process last ended. Its reports from before say nothing about the next one.
    ended_at: Cell<Monotonic>,
    body_permits: Semaphore,
    stream_permits: Semaphore,
    /// Held while an answer of the store is read. They can be long, so we read one at a time.
    response_lock: Mutex<()>,
}

/// One key space of the store. The node runs the default one, and the owner may run others.
struct KeySpace<'a> {
    handle: &'a NodeHandle,
    name: String,
    topic: String,
    server: Server,
}

/// All routes are forwarded to the key space that the option `space` names, which checks the query.
fn forwarded_routes() -> Vec<Route> {
    let store = Handler::Raw(|client, head, body| Box::pin(forward(client, head, body)));
    let routes = [
        get("/v1/kv", Read, store)
            .summary("Keys with their values")
            .numeric_options(&["limit", "stale", "revision"])
            .text_options(&["key", "key_base64", "prefix", "prefix_base64", "from", "from_base64"]),
        post("/v1/kv/put", WriteData, store).summary("Give a key a value"),
        post("/v1/kv/delete", WriteData, store).summary("Delete a key, or all with a prefix"),
        post("/v1/kv/txn", WriteData, store).summary("A transaction in etcd's JSON"),
        get("/v1/kv/changes", Read, store)
            .summary("The changes from a revision on; waits eight seconds for one")
            .numeric_options(&["from"])
            .text_options(&["key", "key_base64", "prefix", "prefix_base64"]),
        get("/v1/kv/records", Read, store)
            .summary("The texts that were appended to a topic")
            .numeric_options(&["from", "limit", "stale"])
            .text_options(&["topic"]),
        post("/v1/kv/records", WriteData, store).summary("Append a text to a topic"),
        get("/v1/kv/epoch", Read, store).summary("How many calls of each gateway have run"),
        post("/v1/kv/calls", WriteData, store)
            .summary("The numbered calls of a gateway, in postcard"),
        post("/v1/kv/renewals", WriteData, store)
            .summary("The leases that a gateway renews, in postcard"),
        post("/v1/kv/query", Read, store).summary("A read of a gateway, in protobuf"),
    ];
    routes.into_iter().map(|route| route.text_options(&["space"])).collect()
}

impl App for StoreApp {
    fn routes(&self) -> Vec<Route> {
        spaces::routes().into_iter().chain(forwarded_routes()).collect()
    }

    fn screen(&self) -> Option<Screen> {
        Some(Screen { files: vec![("keys.js", include_str!("../page/keys.js").into())] })
    }

    /// The store is a process of its own, so that no fault in it can stop a seal.
    fn start(self: Rc<Self>, context: &AppContext) -> Vec<Task<()>> {
        let Some(child_command) = &context.child_command else { return Vec::new() };
        let settings = &context.handle.settings.configured;
        let listen =
            settings.etcd_listen.map_or_else(|| "off".to_owned(), |address| address.to_string());

        let mut command = child_command(&["kv", "serve", "--listen", &listen]);
        command.env("HYPERNODE_LOG", settings.log.general.as_str());
        // The file may have lost this line since the node has read it.
        if settings.requires_token {
            command.env("HYPERNODE_REQUIRE_TOKEN", "on");
        }

        let run = self.run(Rc::clone(&context.handle), command, settings.etcd_listen.is_some());
        vec![context.executor.spawn(run)]
    }

    fn write_metrics(&self, request: &ApiRequest<'_>, metrics: &mut MetricsWriter) {
        spaces::write_metrics(&self.key_spaces(request.handle), metrics);
    }

    fn find_problems(&self, handle: &NodeHandle, engine: &Engine) -> Vec<Reason> {
        self.key_spaces.borrow_mut().find_problems(engine, &handle.tasks, handle.now())
    }

    fn key_spaces(&self, handle: &NodeHandle) -> Vec<SpaceDocument> {
        spaces::list(&self.key_spaces.borrow(), handle)
    }
}

impl Default for StoreApp {
    fn default() -> StoreApp {
        StoreApp {
            key_spaces: RefCell::default(),
            start_signal: smol::channel::bounded(1),
            ended_at: Cell::default(),
            body_permits: Semaphore::new(CONCURRENT_BODIES_MAX),
            stream_permits: Semaphore::new(CONCURRENT_STREAMS_MAX),
            response_lock: Mutex::new(()),
        }
    }
}

impl StoreApp {
    /// The most memory that the node uses for the store's requests and answers.
    pub const MEMORY_BYTES: usize = CONCURRENT_BODIES_MAX * BODY_BYTES_MAX
        + CONCURRENT_STREAMS_MAX * 4 * http::STREAMING_BUFFER_BYTES
        + http::ANSWER_BYTES_MAX;

    /// Runs the store until the future is dropped. It starts now if `at_once` is set, and otherwise
    /// when any member first uses it: members can compare their states and prune old calls only if
    /// all of them run the store.
    async fn run(self: Rc<Self>, handle: Rc<NodeHandle>, mut command: Command, at_once: bool) {
        let Ok(space) = KeySpace::new(&handle, None) else { return };
        while !(at_once || self.start_signal.1.is_closed() || space.has_calls()) {
            smol::future::or(handle.ticker.next(), async { _ = self.start_signal.1.recv().await })
                .await;
        }
        while space.server.answers().await {
            Timer::after(EXTERNAL_STORE_POLL_INTERVAL).await;
        }
        handle
            .tasks
            .run(Job::Store, async || {
                let how = child::run_once(&mut command).await;
                self.ended_at.set(handle.now().mono);
                how
            })
            .await;
    }
}

/// Passes a request to its key space, once there is memory for its body and the key space runs.
async fn forward(client: &HttpExchange<'_>, head: &Parts, body: Incoming) -> RawResult {
    client.keep_open_for(PERMIT_TIMEOUT_MS)?;
    let app = client.app::<StoreApp>();
    let is_streamed = length_max(&body) > BODY_BYTES_MAX;
    let permits = if is_streamed { &app.stream_permits } else { &app.body_permits };

    let prepared = async {
        exchange::refuse_compressed(&head.headers)?;
        let permit = exchange::acquire_long_body_permit(&body, permits);
        let permit = timeout(Duration::from_millis(PERMIT_TIMEOUT_MS), permit).await;
        let permit = permit.ok_or_else(busy_error)?;
        client.close_after(CONNECTION_TIMEOUT_MS);
        let name = text_option(head.uri.query().unwrap_or(""), "space")?;
        let space = KeySpace::new(client.handle, name)?;
        space.wait_until_running(app).await?;
        Ok((permit, space))
    };

    match prepared.await {
        Ok((_permit, space)) => space.ask(client, head, body).await,
        Err(error) => {
            discard_body(body).await;
            Err(error)
        }
    }
}

impl<'a> KeySpace<'a> {
    /// The key space of this name, or else the default one.
    fn new(handle: &'a NodeHandle, name: Option<String>) -> Result<KeySpace<'a>, ApiError> {
        let name = name.unwrap_or_else(|| DEFAULT_KEY_SPACE.to_owned());
        let Some(data_dir) = handle.data_dir.as_deref() else {
            return Err(ApiError::not_found("this API has no store"));
        };
        let topic = hypernode_runner::topic(Store::NAME, &name)
            .map_err(|why| ApiError::bad_query(format!("space: {why}")))?;
        let server = Server::Space(hypernode_runner::directory(data_dir, &topic));
        Ok(KeySpace { handle, name, topic, server })
    }

    fn has_calls(&self) -> bool {
        let engine = self.handle.engine();
        engine.read(|db| RecordIndex::has_topic(db, &self.topic)).unwrap_or(false)
    }

    /// Starts the key space if it is the node's own, and gives it a moment to come up.
    async fn wait_until_running(&self, app: &StoreApp) -> Result<(), ApiError> {
        require_rules_2(&self.handle.context)?;
        let is_ours = self.name == DEFAULT_KEY_SPACE;
        if is_ours {
            app.start_signal.0.close();
        }
        if let Some((report, at)) = app.key_spaces.borrow().reports.get(&self.topic)
            && report.phase == Phase::Running
            && *at > app.ended_at.get()
        {
            return Ok(());
        }
        let tries = if is_ours { CONNECT_TRIES } else { 1 };
        for _ in 0..tries {
            if self.server.answers().await {
                return Ok(());
            }
            Timer::after(CONNECT_RETRY_DELAY).await;
        }
        Err(self.not_running_error(app))
    }

    async fn ask(&self, client: &HttpExchange<'_>, head: &Parts, body: Incoming) -> RawResult {
        let mut request = Request::builder()
            .method(if head.method == Method::HEAD { &Method::GET } else { &head.method })
            .uri(head.uri.path_and_query().map_or("/", |path| path.as_str()));
        if let Some(key) = head.headers.get("idempotency-key") {
            request = request.header("idempotency-key", key);
        }

        let read = async |response: hyper::Response<_>| {
            let is_json =
                response.headers().get(CONTENT_TYPE).is_some_and(|media_type| media_type == JSON);
            let media_type = if is_json { JSON } else { "application/octet-stream" };
            let _turn = client.app::<StoreApp>().response_lock.lock().await;
            Ok((response.status(), media_type, http::whole(response).await))
        };

        let length = length_max(&body);
        let answer = if length > BODY_BYTES_MAX {
            client.close_after(answer_timeout_ms(length));
            self.server.ask_streaming((request, body), read).await
        } else {
            let body = exchange::read_body(body, BODY_BYTES_MAX).await?;
            client.close_after(answer_timeout_ms(length));
            self.server.ask((request, body), read).await
        };

        let is_write = hypernode_etcd::is_write(&head.method, head.uri.path());
        match answer {
            Ok((status, kind, Ok(body))) => Ok((status, kind, body)),
            Ok((_, _, Err(_))) => Err(ApiError::unprocessable(
                "too_much",
                "the answer is longer than 4 MiB",
                "ask for less, or on etcd's port",
            )),
            // A write may have arrived before the store stopped, so it gets the error below.
            Err(_) if !self.server.answers().await && !is_write => {
                Err(self.not_running_error(client.app()))
            }
            Err(_) => Err(ApiError::unavailable(
                "unavailable",
                "the key-value store does not answer",
                "see `hypernode status`; a write may still happen",
            )),
        }
    }

    fn not_running_error(&self, app: &StoreApp) -> ApiError {
        let name = self.name.as_str();
        let spaces = app.key_spaces.borrow();
        let reason = spaces.reports.get(&self.topic).and_then(|(report, _)| report.reason.as_ref());
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        let message = format!("the key space {name} does not run on this node{reason}");
        let action = match name {
            DEFAULT_KEY_SPACE => "see `hypernode status`, and the node's log",
            _ => &format!("run `hypernode kv serve --space {name} --listen off` there"),
        };
        ApiError::unavailable("unavailable", message, action)
    }
}

/// The length of a body, or `usize::MAX` if the client has not announced it.
fn length_max(body: &Incoming) -> usize {
    body.size_hint().upper().and_then(|length| length.try_into().ok()).unwrap_or(usize::MAX)
}

/// How long a connection may wait for the answer to a body of this length.
fn answer_timeout_ms(body_bytes: usize) -> u64 {
    let turn_ms = if body_bytes > CALL_BYTES_MAX { PERMIT_TIMEOUT_MS } else { 0 };
    write_timeout(body_bytes).as_secs() * 1000 + turn_ms + TIMEOUT_MARGIN_MS
}

fn busy_error() -> ApiError {
    let message = "too many large requests wait for the key-value store";
    ApiError::unavailable("busy", message, "try again later, with fewer requests at once")
}
