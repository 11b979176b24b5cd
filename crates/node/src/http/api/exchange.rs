//! One connection of the API: reads its request, checks access, calls the route's handler, and
//! writes the answer, all within the connection's deadline.

use std::cell::Cell;
use std::io::ErrorKind;
use std::time::Duration;

use hyper::body::{Body, Bytes, Incoming};
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_ENCODING, HeaderMap, HeaderValue, LOCATION, RETRY_AFTER, VARY,
    WWW_AUTHENTICATE,
};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use hypernode_http::server::{self, Connection, FullResponse};
use smol::Timer;
use smol::future::FutureExt;
use smol::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use smol::lock::{Semaphore, SemaphoreGuard};

use super::access::{Access, Listener};
use super::answer::ApiResult;
pub use super::deadline::CONNECTION_TIMEOUT_MS;
use super::deadline::Deadline;
use super::error::ApiError;
use super::health_stream::HealthStream;
use super::node_handle::NodeHandle;
use super::request::{ApiRequest, Query};
use super::route::{self, Handler, JSON};
use super::service::ApiState;
use super::service::places::{ClientClass, LongBodyPermit};
use super::stream::{self, RecordStream};
use super::{body, public_list, writing};
use crate::http::page::{self, PageFile};

/// The longest head of a request.
pub(crate) const HEAD_BYTES_MAX: usize = 16 * 1024;
/// The longest body of most routes. A message has at most 4,096 bytes, and twice that in hex.
pub(crate) const BODY_BYTES_MAX: usize = 16 * 1024;
/// The longest body with records. One text can take 360 KiB in JSON if every byte is escaped.
pub(crate) const LONG_BODY_BYTES_MAX: usize = 512 * 1024;
/// How long the owner may wait for work on a file. A slow board needs many seconds for a backup.
const SLOW_WORK_TIMEOUT_MS: u64 = 60_000;
/// The headers of every answer. Browsers must not keep or frame it, guess its type, or let another
/// site load it. The page loads only its own files.
const SECURITY_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
];

/// The handling of the one request on a connection.
pub struct HttpExchange<'a> {
    service: &'a ApiState,
    pub handle: &'a NodeHandle,
    listener: &'a Listener,
    connection: &'a Connection,
    deadline: Deadline,
}

enum Reply {
    /// The status, the media type and the complete body.
    Whole(StatusCode, &'static str, Bytes),
    Stream(Box<EventStream>),
    /// A file of the page, and the status of the answer.
    File(StatusCode, PageFile),
    /// The address at which the page is.
    Redirect(String),
}

#[allow(clippy::large_enum_variant, reason = "it is boxed as a whole")]
enum EventStream {
    Records(RecordStream),
    Health(HealthStream),
}

/// Answers one request on a stream, and closes it. `may_send` is asked whether there is memory for
/// an answer of the given length.
pub(crate) async fn serve_connection(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    service: &ApiState,
    listener: &Listener,
    connection: &Connection,
    may_send: impl Fn(usize) -> bool,
) {
    let handle = &service.handle;
    let deadline = Deadline::new(handle.now().mono);
    let exchange = HttpExchange { service, handle, listener, connection, deadline };

    let serving = async {
        // The future is boxed, so that its memory is free while a stream runs.
        if let Some(events) = Box::pin(exchange.serve(&mut stream, may_send)).await {
            exchange.send_events(stream, events).await;
        }
    };
    serving.or(exchange.deadline.expired(handle)).await;
}

impl HttpExchange<'_> {
    /// The state of an application, for its own handlers.
    pub fn app<T: 'static>(&self) -> &T {
        self.service.app()
    }

    pub fn close_after(&self, ms: u64) {
        self.deadline.set(self.handle.now().mono.plus(ms));
    }

    /// Reads the request and answers it. If it asks for a stream of events, this returns the
    /// stream, and writes nothing.
    async fn serve(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        may_send: impl Fn(usize) -> bool,
    ) -> Option<EventStream> {
        let is_too_large = Cell::new(false);
        let (events_sender, events_receiver) = smol::channel::bounded(1);
        let respond = async |request| match self.dispatch(request).await {
            Ok(Reply::Whole(_, _, bytes) | Reply::File(_, PageFile { bytes, .. }))
                if !may_send(bytes.len()) =>
            {
                error_response(&busy_error())
            }
            Ok(Reply::Whole(status, media_type, bytes)) => response(status, media_type, bytes),
            Ok(Reply::File(status, file)) => file_response(status, file),
            Ok(Reply::Stream(events)) => {
                // hyper must not answer. The `or` below takes the stream, and drops hyper's future.
                let _ = events_sender.try_send(*events);
                smol::future::pending().await
            }
            Ok(Reply::Redirect(location)) => redirect_response(&location),
            Err(error) => {
                is_too_large.set(error.status == StatusCode::PAYLOAD_TOO_LARGE);
                error_response(&error)
            }
        };

        let answered = async {
            let serving = server::serve_http1(
                &mut stream,
                Duration::from_millis(CONNECTION_TIMEOUT_MS),
                |http| http.max_buf_size(HEAD_BYTES_MAX).keep_alive(false),
                respond,
            );
            if let Err(error) = serving.await {
                log::debug!("the API lost a connection: {error}");
            }
            if is_too_large.get() {
                body::linger(&mut stream).await;
            }
            None
        };
        answered.or(async { events_receiver.recv().await.ok() }).await
    }

    /// Finds the route of a request, checks access, and runs the handler.
    async fn dispatch(&self, request: Request<Incoming>) -> Result<Reply, ApiError> {
        let HttpExchange { service, handle, connection, .. } = *self;
        let (head, incoming) = request.into_parts();
        let (needed, route) = route::find(&service.apps, &head.method, head.uri.path());
        let client = self.listener.authorize(service, &head, needed)?;
        if let Some(location) = service.page.find_redirect(head.uri.path()) {
            return Ok(Reply::Redirect(location));
        }
        // An unknown path is reported only to a client that has passed the access check.
        let route = route?;

        service.refresh_stale_health_problems(handle.now().mono);

        let request = |body: Bytes| -> Result<ApiRequest<'_>, ApiError> {
            if !body.is_empty() {
                refuse_compressed(&head.headers)?;
            }
            let query = Query::parse(
                head.uri.query().unwrap_or(""),
                &route.numeric_query_options,
                &route.text_query_options,
            )?;
            let path_parameter = head.uri.path().rsplit('/').next().unwrap_or("");
            Ok(ApiRequest {
                service,
                handle,
                connection,
                client,
                path_parameter,
                query,
                body,
                deadline: &self.deadline,
            })
        };
        let is_post = head.method == Method::POST;
        let short_request = async |incoming| {
            let body =
                if is_post { read_body(incoming, BODY_BYTES_MAX).await? } else { Bytes::new() };
            request(body)
        };

        // A HEAD runs the same handler as a GET, and hyper leaves the body out of the answer.
        let (status, body) = match route.handler {
            Handler::Sync(handler) if is_post => handler(&short_request(incoming).await?)?,
            Handler::Sync(handler) => self.throttle(|| handler(&request(Bytes::new())?)).await?,
            Handler::Async(handler) => handler(&short_request(incoming).await?).await?,
            Handler::LongBody(handler) => {
                if needed >= Access::Write {
                    self.close_after(SLOW_WORK_TIMEOUT_MS);
                }
                let _permit = self.wait_for_long_body(&incoming, client.access).await?;
                let body = read_body(incoming, LONG_BODY_BYTES_MAX).await?;
                handler(&request(body)?).await?
            }
            Handler::WriteRecords => {
                let key = head.headers.get("idempotency-key").map(HeaderValue::as_bytes);
                self.write_records(incoming, client.access, request, key).await?
            }
            Handler::Stream if head.method == Method::HEAD => {
                self.throttle(|| RecordStream::open(&request(Bytes::new())?, None)).await?;
                (StatusCode::OK, Vec::new())
            }
            Handler::Stream => {
                let last_event_id = head.headers.get("last-event-id").map(HeaderValue::as_bytes);
                let records = RecordStream::open(&request(Bytes::new())?, last_event_id)?;
                return self.start_stream(EventStream::Records(records));
            }
            Handler::HealthStream if head.method == Method::HEAD => {
                HealthStream::open(&request(Bytes::new())?)?;
                (StatusCode::OK, Vec::new())
            }
            Handler::HealthStream => {
                let health = HealthStream::open(&request(Bytes::new())?)?;
                return self.start_stream(EventStream::Health(health));
            }
            Handler::Raw(handler) => {
                let (status, media_type, answer) = handler(self, &head, incoming).await?;
                // A read can wait for changes, and its token may have been revoked meanwhile.
                if needed == Access::Read {
                    self.listener.authorize(service, &head, needed)?;
                }
                return Ok(Reply::Whole(status, media_type, answer));
            }
            Handler::PageFile => return self.serve_page_file(&head).await,
        };

        if !head.method.is_safe() {
            handle.request_tick();
        }
        Ok(Reply::Whole(status, route.media_type, body.into()))
    }

    fn start_stream(&self, events: EventStream) -> Result<Reply, ApiError> {
        self.mark_long_lived(match events {
            EventStream::Health(_) => ClientClass::Service,
            EventStream::Records(_) => ClientClass::LocalProgram,
        })?;
        Ok(Reply::Stream(Box::new(events)))
    }

    /// Counts this connection as long-lived, or fails if there are too many. A client of the socket
    /// has the class `on_socket`, and a client of the port is a guest.
    fn mark_long_lived(&self, on_socket: ClientClass) -> Result<(), ApiError> {
        let class = match self.listener {
            Listener::Socket => on_socket,
            Listener::Port { .. } => ClientClass::Guest,
        };
        self.service.places.mark_long_lived(self.connection, class)
    }

    /// Waits for a permit to read a long body. A short body needs none, and a body that is too long
    /// is refused at once.
    async fn wait_for_long_body(
        &self,
        incoming: &Incoming,
        access: Access,
    ) -> Result<Option<LongBodyPermit<'_>>, ApiError> {
        body::check_announced_length(incoming, LONG_BODY_BYTES_MAX)?;
        if is_short(incoming) {
            return Ok(None);
        }
        Ok(Some(self.service.places.wait_for_long_body(access).await))
    }

    async fn serve_page_file(&self, head: &Parts) -> Result<Reply, ApiError> {
        let path = head.uri.path();

        // A visitor gets the list's page also while the list is off. The page then says so.
        let is_off = path == page::PUBLIC_LIST_PATH && !public_list::is_on(self.service);
        let status = if is_off { StatusCode::NOT_FOUND } else { StatusCode::OK };

        let file = self.throttle(|| self.service.page.find(path, &head.headers)).await;
        let file = file.ok_or_else(|| ApiError::not_found("there is nothing of this name"))?;
        Ok(Reply::File(status, file))
    }

    /// Runs a read: at once for the socket, and in turn with other clients for the port.
    pub async fn throttle<T>(&self, read: impl FnOnce() -> T) -> T {
        if matches!(self.listener, Listener::Socket) {
            return read();
        }
        self.connection.is_request_queued.set(true);
        let result = self.handle.throttle(read).await;
        self.connection.is_request_queued.set(false);
        result
    }

    /// Writes the records in a body, which is dropped before any wait for their seal.
    async fn write_records<'r>(
        &self,
        incoming: Incoming,
        access: Access,
        request: impl Fn(Bytes) -> Result<ApiRequest<'r>, ApiError>,
        key: Option<&[u8]>,
    ) -> ApiResult {
        let HttpExchange { service, handle, connection, .. } = *self;

        connection.is_request_queued.set(true);
        // This is polled only if no permit is free, and never completes. The requests that have the
        // permits may be waiting for the quota, so our connection must stay open for as long.
        let extend_deadline = async {
            if let Some(wait_ms) = writing::quota_wait_ms(&handle.context, key) {
                let _ = self.keep_open_for(wait_ms);
            }
            smol::future::pending().await
        };
        let permit = self.wait_for_long_body(&incoming, access).or(extend_deadline).await;
        connection.is_request_queued.set(false);
        let permit = permit?;
        self.close_after(CONNECTION_TIMEOUT_MS);

        let request = request(read_body(incoming, LONG_BODY_BYTES_MAX).await?)?;
        if !writing::should_wait_for_seal(&request.query)? {
            return self.write_within_quota(&request, key).await?.answer(&handle.context);
        }

        // If too many others are waiting, the request must fail before anything is written.
        let wait_ms = writing::seal_wait_ms(&handle.context);
        self.keep_open_for(wait_ms)?;
        let accepted = self.write_within_quota(&request, key).await?;

        // A wait for the quota may have used up or changed the deadline.
        self.close_after(wait_ms + CONNECTION_TIMEOUT_MS);
        drop((request, permit));
        accepted.answer_when_sealed(service, wait_ms).await
    }

    /// Writes records, and tries again in later rounds as far as [`writing::quota_wait_ms`] allows.
    async fn write_within_quota(
        &self,
        request: &ApiRequest<'_>,
        key: Option<&[u8]>,
    ) -> Result<writing::AcceptedRecords, ApiError> {
        let mut waited_ms = 0;
        loop {
            let refusal = match writing::write(request, key).await {
                Err(error) if error.status == StatusCode::TOO_MANY_REQUESTS => error,
                result => return result,
            };
            let pause_ms = 1_000 * refusal.retry_after.unwrap_or(0).max(1);
            waited_ms += pause_ms;
            let wait_ms_max = writing::quota_wait_ms(request.context(), key);
            let is_too_long = wait_ms_max.is_none_or(|max| waited_ms > max);
            if is_too_long || self.keep_open_for(pause_ms).is_err() {
                return Err(refusal);
            }
            Timer::after(Duration::from_millis(pause_ms)).await;
        }
    }

    /// Lets the connection outlast a wait. Fails if too many others are waiting.
    pub fn keep_open_for(&self, wait_ms: u64) -> Result<(), ApiError> {
        self.mark_long_lived(ClientClass::LocalProgram)?;
        self.close_after(wait_ms + CONNECTION_TIMEOUT_MS);
        Ok(())
    }

    /// Writes a stream of events without hyper, which would hold 40 KiB for each. The next piece
    /// is made when the kernel has taken the last, so a slow reader costs one piece and no work.
    async fn send_events(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        mut events: EventStream,
    ) {
        let (mut reader, mut writer) = smol::io::split(stream);
        // Without `x-accel-buffering`, nginx would hold the events back.
        let stream_headers = [
            ("content-type", stream::MEDIA_TYPE),
            ("connection", "close"),
            ("x-accel-buffering", "no"),
        ];

        let mut piece = b"HTTP/1.1 200 OK\r\n".to_vec();
        for (name, value) in SECURITY_HEADERS.into_iter().chain(stream_headers) {
            piece.extend(format!("{name}: {value}\r\n").bytes());
        }
        piece.extend(b"\r\n");

        self.deadline.relax(self.handle.now().mono, stream::CLIENT_STALL_TIMEOUT_MS);
        let writing = async {
            loop {
                self.close_after(stream::CLIENT_STALL_TIMEOUT_MS);
                writer.write_all(&std::mem::take(&mut piece)).await.ok()?;
                piece = match &mut events {
                    EventStream::Records(records) => {
                        self.close_after(stream::CLIENT_STALL_TIMEOUT_MS);
                        records.next(self.service).await?
                    }
                    EventStream::Health(health) => {
                        self.close_after(health.silence_ms_max + stream::CLIENT_STALL_TIMEOUT_MS);
                        health.next(self.service).await?
                    }
                };
            }
        };
        // The client sends nothing after its request, so any read that returns ends the stream.
        writing.or(async { reader.read(&mut [0]).await.ok() }).await;
    }
}

/// Waits for a permit, unless the body is known to be within [`BODY_BYTES_MAX`].
pub async fn acquire_long_body_permit<'a>(
    body: &Incoming,
    permits: &'a Semaphore,
) -> Option<SemaphoreGuard<'a>> {
    if is_short(body) { None } else { Some(permits.acquire().await) }
}

fn is_short(body: &Incoming) -> bool {
    body.size_hint().upper().is_some_and(|length| length <= BODY_BYTES_MAX as u64)
}

/// Refuses a compressed body. The node does not unpack any, and a parser would blame its content.
pub fn refuse_compressed(headers: &HeaderMap) -> Result<(), ApiError> {
    // Some clients name a character set in this header, and send a plain body.
    let is_compressed = headers.get(CONTENT_ENCODING).is_some_and(|encoding| {
        let methods = ["gzip", "x-gzip", "deflate", "br", "zstd"];
        methods.iter().any(|method| encoding.as_bytes().eq_ignore_ascii_case(method.as_bytes()))
    });
    if is_compressed {
        let message = "the body is compressed, and the node does not unpack gzip or the like";
        let action = "send it uncompressed, without Content-Encoding";
        return Err(ApiError::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "compressed",
            message,
            action,
        ));
    }
    Ok(())
}

fn busy_error() -> ApiError {
    let message = "your programs have too many answers that they have not read yet";
    ApiError::unavailable("busy", message, "ask again in a moment, with fewer requests at once")
}

pub fn error_response(error: &ApiError) -> FullResponse {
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

fn redirect_response(location: &str) -> FullResponse {
    let mut response = response(StatusCode::MOVED_PERMANENTLY, "text/plain", Bytes::new());
    response.headers_mut().insert(LOCATION, location.parse().expect("it is the name of a page"));
    response
}

pub fn response(status: StatusCode, media_type: &'static str, body: Bytes) -> FullResponse {
    let mut response = server::response(status, media_type, body);
    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// The answer with a file of the page.
pub fn file_response(status: StatusCode, file: PageFile) -> FullResponse {
    let mut response = response(status, file.media_type, file.bytes);
    let headers = response.headers_mut();
    headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
    if file.is_compressed {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    if file.is_immutable {
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("max-age=31536000, immutable"));
    }
    response
}

/// Reads a whole body. One that announces more than `bytes_max` is refused before it arrives.
pub async fn read_body(incoming: Incoming, bytes_max: usize) -> Result<Bytes, ApiError> {
    body::check_announced_length(&incoming, bytes_max)?;
    hypernode_http::read_body(incoming, bytes_max).await.map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => body::too_long_error(bytes_max),
        _ => ApiError::bad_request("bad_body", "the body did not arrive whole"),
    })
}
