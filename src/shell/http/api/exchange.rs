//! One request and its answer, in HTTP.

use std::cell::{Cell, OnceCell};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hypernode_core::types::clock::Monotonic;
use smol::Timer;
use smol::future::FutureExt;
use smol::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use smol_hyper::rt::{FuturesIo, SmolTimer};

use super::access::{Access, Client, Door};
use super::answer::Answered;
use super::error::ApiError;
use super::service::Service;
use super::stream::{self, RecordStream};
use super::{history, metrics, overview, query, route, spaces, store, tokens, troubles, writing};
use crate::shell::http::page;

/// Bytes of a request before its body.
pub const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Bytes of a body: a message has at most 4,096, twice that in hex.
pub const BODY_BYTES_MAX: usize = 16 * 1024;
/// Bytes of a body with records. The longest text takes 360 KiB in JSON if every byte is escaped.
pub const LONG_BODY_BYTES_MAX: usize = 512 * 1024;
/// From accepting a connection to closing it, unless it waits for seals.
const CONNECTION_MS: u64 = 10_000;
const JSON: &str = "application/json";
/// In every answer. Nothing may be stored, framed, taken for another type, or loaded by another site; the page loads only its own files.
const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
];

/// What a connection holds.
#[derive(Default)]
pub struct Place {
    /// The length of its answer, once there is one. We hold it until the client has read it all.
    pub answer_bytes: Cell<usize>,
    /// Whether it is we who keep it waiting.
    pub is_queued: Cell<bool>,
    /// When it is closed.
    pub deadline: Cell<Monotonic>,
    /// Its place among those that wait for seals.
    pub long: OnceCell<Rc<()>>,
}

enum Reply {
    Whole(StatusCode, &'static str, Bytes),
    Stream(RecordStream),
}

impl Place {
    /// Whether it waits for seals.
    pub fn is_long(&self) -> bool {
        self.long.get().is_some()
    }

    fn make_long(&self, service: &Service) -> Result<(), ApiError> {
        let long = service.take_long_place()?;
        self.long.get_or_init(|| long);
        Ok(())
    }

    fn keep_for(&self, service: &Service, ms: u64) {
        self.deadline.set(service.context.clock.now().mono.plus(ms));
    }
}

/// Answers the one request of a client, and ends its stream. `may_send` is asked whether there is room for an answer of so many bytes.
pub async fn run<S>(
    mut stream: S,
    service: &Service,
    (door, place): (&Door, &Place),
    may_send: impl Fn(usize) -> bool,
) where
    S: AsyncRead + AsyncWrite + Unpin,
{
    place.keep_for(service, CONNECTION_MS);
    let serving = async {
        // In a box, so that its memory is free while a stream runs.
        if let Some(records) =
            Box::pin(converse(&mut stream, service, (door, place), may_send)).await
        {
            send_events(stream, service, place, records).await;
        }
    };
    let late = async {
        while let left @ 1.. = place.deadline.get().since(service.context.clock.now().mono) {
            Timer::after(Duration::from_millis(left.min(CONNECTION_MS))).await;
        }
    };
    serving.or(late).await;
}

/// Lets hyper read the request and answer it. If it is for a stream of records, nothing is answered yet.
async fn converse<S>(
    stream: S,
    service: &Service,
    client: (&Door, &Place),
    may_send: impl Fn(usize) -> bool,
) -> Option<RecordStream>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (hand_over, handed) = smol::channel::bounded(1);
    let answering = service_fn(|request| async {
        Ok::<_, Infallible>(match answer(service, client, request).await {
            Ok(Reply::Whole(_, _, bytes)) if !may_send(bytes.len()) => refusal(&busy()),
            Ok(Reply::Whole(status, kind, bytes)) => response(status, kind, bytes),
            Ok(Reply::Stream(records)) => {
                hand_over.try_send(records).unwrap_or_default();
                smol::future::pending().await
            }
            Err(error) => refusal(&error),
        })
    });
    let connection = http1::Builder::new()
        .timer(SmolTimer::new())
        .header_read_timeout(Duration::from_millis(CONNECTION_MS))
        .max_buf_size(HEAD_BYTES_MAX)
        .keep_alive(false)
        .serve_connection(FuturesIo::new(stream), answering);
    let answered = async {
        if let Err(error) = connection.await {
            log::debug!("the API lost a connection: {error}");
        }
        None
    };
    answered.or(async { handed.recv().await.ok() }).await
}

async fn answer(
    service: &Service,
    (door, place): (&Door, &Place),
    request: Request<Incoming>,
) -> Result<Reply, ApiError> {
    let (request, incoming) = request.into_parts();
    let client = door.admit(service, &request)?;
    let (path, query) = (request.uri.path(), request.uri.query().unwrap_or(""));
    let header = |name: &str| request.headers.get(name).map(HeaderValue::as_bytes);
    let allowed = route::method(path).or_else(|| page::file(path).map(|_| "GET"));
    let allowed = allowed.ok_or_else(|| ApiError::not_found("there is nothing of this name"))?;
    let is_allowed = allowed.contains(if request.method == Method::HEAD {
        "GET"
    } else {
        request.method.as_str()
    });
    match request.method {
        Method::GET | Method::HEAD | Method::POST if is_allowed && store::has(path) => {
            ask_store(service, place, &request, incoming).await
        }
        Method::GET | Method::HEAD if path == "/v1/fresh" => {
            query::no_query(query)?;
            place.is_queued.set(true);
            spaces::fresh(&service.context).await.map(json)
        }
        Method::GET | Method::HEAD if path == "/v1/snapshots" => {
            place.make_long(service)?;
            Ok(Reply::Whole(
                StatusCode::OK,
                "application/octet-stream",
                spaces::part(&service.context, query).await?.into(),
            ))
        }
        Method::POST if path == "/v1/records" => {
            write(service, (client, place), (query, header("idempotency-key")), incoming)
                .await
                .map(json)
        }
        Method::POST if is_allowed => {
            let bytes = body(incoming, BODY_BYTES_MAX).await?;
            query::no_query(query)?;
            match path {
                "/v1/tokens" => tokens::change(service, &bytes).map(json),
                "/v1/spaces" => {
                    let answer = spaces::report(service, &bytes);
                    troubles::watch_spaces(service);
                    answer.map(json)
                }
                "/v1/snapshots" => spaces::hold(service, &bytes).await.map(json),
                _ => route::post(&service.context, path, &bytes).await.map(json),
            }
        }
        Method::GET if path == "/v1/stream" => {
            let records = RecordStream::open(service, client, query, header("last-event-id"))?;
            place.make_long(service).map(|()| Reply::Stream(records))
        }
        // hyper leaves the body out of the answer to a HEAD.
        Method::GET | Method::HEAD if is_allowed => match door {
            Door::Socket => get(service, client, path, query),
            Door::Port { .. } => {
                place.is_queued.set(true);
                let reply = service.in_turn(|| get(service, client, path, query)).await;
                place.is_queued.set(false);
                reply
            }
        },
        _ => Err(ApiError::method(allowed)),
    }
}

fn get(service: &Service, client: Client, path: &str, query: &str) -> Result<Reply, ApiError> {
    let whole = |kind, bytes: Bytes| Ok(Reply::Whole(StatusCode::OK, kind, bytes));
    if let Some((kind, text)) = page::file(path) {
        return whole(kind, Bytes::from_static(text.as_bytes()));
    }
    match path {
        "/metrics" => {
            return query::no_query(query)
                .and_then(|()| whole(metrics::TYPE, metrics::text(service).into()));
        }
        "/v1/stream" => {
            return RecordStream::open(service, client, query, None)
                .and_then(|_| whole(stream::TYPE, Bytes::new()));
        }
        "/health" if client.access == Access::None => overview::health(service, query),
        "/v1/status" => query::no_query(query).and_then(|()| {
            route::status(&service.context, spaces::list(service), service.tasks.reports())
        }),
        "/v1/spaces" => spaces::read(service, client.access == Access::Owner, query),
        "/overview" => overview::read(service, client.access, query),
        "/overview/days" => overview::days(service, query),
        "/v1/history" => history::read(&service.history.borrow(), &service.context, query),
        "/v1/tokens" => query::no_query(query).and_then(|()| tokens::list(service)),
        _ => route::read(&service.context, path, query),
    }
    .map(json)
}

/// Has records written. The body is dropped before the wait for their seal.
async fn write(
    service: &Service,
    (client, place): (Client, &Place),
    (query, key): (&str, Option<&[u8]>),
    incoming: Incoming,
) -> Answered {
    let is_short = incoming.size_hint().upper().is_some_and(|it| it <= BODY_BYTES_MAX as u64);
    place.is_queued.set(true);
    let turn = if is_short { None } else { Some(service.long_bodies.acquire().await) };
    place.is_queued.set(false);
    let bytes = body(incoming, LONG_BODY_BYTES_MAX).await?;
    let wait_ms = writing::wants_seal(query)?.then(|| writing::seal_wait_ms(&service.context));
    if let Some(wait_ms) = wait_ms {
        place.make_long(service)?;
        place.keep_for(service, wait_ms + CONNECTION_MS);
    }
    let ordered =
        writing::order(&service.context, |new| client.access.check_record(new), key, &bytes)
            .await?;
    drop((bytes, turn));
    match wait_ms {
        Some(wait_ms) => ordered.answer_when_sealed(service, wait_ms).await,
        None => ordered.answer(&service.context),
    }
}

/// Has the key-value store answer.
async fn ask_store(
    service: &Service,
    place: &Place,
    head: &Parts,
    incoming: Incoming,
) -> Result<Reply, ApiError> {
    place.make_long(service)?;
    let is_short = incoming.size_hint().upper().is_some_and(|it| it <= BODY_BYTES_MAX as u64);
    let _turn = if is_short { None } else { Some(service.store.long_bodies.acquire().await) };
    let bytes = body(incoming, store::BODY_BYTES_MAX).await?;
    place.keep_for(service, store::ANSWER_MS);
    let (status, kind, answer) = store::pass_on(service, head, bytes).await?;
    Ok(Reply::Whole(status, kind, answer))
}

fn json((status, bytes): (StatusCode, Vec<u8>)) -> Reply {
    Reply::Whole(status, JSON, bytes.into())
}

/// Writes a stream, whose body ends with the connection. hyper would hold 40 KiB for each. Here the next piece is made when the
/// kernel has taken the one before, so a slow reader costs one piece, and no work.
async fn send_events<S>(stream: S, service: &Service, place: &Place, mut records: RecordStream)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (mut reader, mut writer) = smol::io::split(stream);
    // Without the last one, nginx would hold the events back.
    let own =
        [("content-type", stream::TYPE), ("connection", "close"), ("x-accel-buffering", "no")];
    let fields: Vec<String> =
        HEADERS.iter().chain(&own).map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let mut piece = format!("HTTP/1.1 200 OK\r\n{}\r\n", fields.concat()).into_bytes();
    drop(fields);
    let writing = async {
        loop {
            place.keep_for(service, stream::STALL_MS);
            writer.write_all(&std::mem::take(&mut piece)).await.ok()?;
            place.keep_for(service, stream::STALL_MS);
            piece = records.next(service).await?;
        }
    };
    // A client has nothing more to say, so whatever comes is its end.
    writing.or(async { reader.read(&mut [0]).await.ok() }).await;
}

fn busy() -> ApiError {
    let (status, message) = (
        StatusCode::SERVICE_UNAVAILABLE,
        "your programs have too many answers that they have not read yet",
    );
    ApiError::new(status, "busy", message, "ask again in a moment, with fewer requests at once")
}

/// The answer that tells of an error.
pub fn refusal(error: &ApiError) -> Response<Full<Bytes>> {
    let mut response = response(error.status, JSON, error.to_json().into());
    let headers = response.headers_mut();
    if let Some(seconds) = error.retry_after {
        headers.insert(RETRY_AFTER, seconds.into());
    }
    if let Some(method) = error.allowed {
        let methods = HeaderValue::from_str(&method.replace("GET", "GET, HEAD"));
        headers.insert(ALLOW, methods.expect("they are plain words"));
    }
    if error.status == StatusCode::UNAUTHORIZED {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

fn response(status: StatusCode, kind: &'static str, body: Bytes) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    for (name, value) in HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn body<B>(body: B, bytes_max: usize) -> Result<Bytes, ApiError>
where
    B: Body,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    match Limited::new(body, bytes_max).collect().await {
        Ok(whole) => Ok(whole.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(ApiError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too_large",
            format!("the body is longer than {} KiB", bytes_max / 1024),
            "send less",
        )),
        Err(_) => Err(ApiError::bad("bad_body", "the body did not arrive whole")),
    }
}
