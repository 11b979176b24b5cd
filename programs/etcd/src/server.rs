//! The store's port and socket: detects HTTP/2 or HTTP/1, and runs each request in a task of its
//! own.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts as Head;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hypernode_http::server::{accept_or_refuse, serve_http1};
use hypernode_http::{RequestSender, timeout};
use hypernode_kv::{Code, Refusal};
use hypernode_runner::Error;
use smol::LocalExecutor;
use smol::channel::{self, Sender};
use smol::future::FutureExt;
use smol::io::{AsyncRead, AsyncWrite};
use smol::lock::{Semaphore, SemaphoreGuardArc};
use smol::net::unix::UnixListener;
use smol::net::{TcpListener, TcpStream};
use smol_hyper::rt::{FuturesIo, SmolTimer};

use crate::authority::AnyAuthority;
use crate::chunk::Watchdog;
use crate::request_body::{
    CONNECTION_WINDOW_BYTES, RequestBody, RequestMemory, STREAM_WINDOW_BYTES,
};
use crate::service::{Client, Service};
use crate::wire::{Codec, RequestReader, ResponseBody, ResponseWriter};
use crate::{method, plain};

/// How long a client may take to begin its first request, and to answer a ping.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(20);

/// The most connections on the socket. The node forwards fewer requests than that at once.
const SOCKET_CONNECTIONS_MAX: usize = 512;

/// How many clients a server takes. Beyond that it refuses them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientLimits {
    connections: usize,
}

impl ClientLimits {
    /// The limits for this many connections on the port. It allows twice as many requests in
    /// progress, and as many watches on a stream as it allows requests.
    pub fn for_connections(connections: usize) -> ClientLimits {
        ClientLimits { connections }
    }

    fn requests(self) -> usize {
        self.connections.saturating_mul(2)
    }

    fn watches_per_stream(self) -> usize {
        self.requests()
    }
}

impl Default for ClientLimits {
    fn default() -> ClientLimits {
        ClientLimits::for_connections(1_024)
    }
}

/// What all connections of one server share. It also spawns the tasks of hyper's HTTP/2.
#[derive(Clone)]
struct ServerContext {
    executor: Weak<LocalExecutor<'static>>,
    call_permits: Arc<Semaphore>,
    request_memory: Rc<RequestMemory>,
    service: Rc<Service>,
    limits: ClientLimits,
    /// Set for a connection beyond the limit, whose requests are all refused.
    is_refused: bool,
    /// Set for a connection of HTTP/1, which ends when this channel is closed.
    http1_connection: Option<Sender<()>>,
}

/// The client's IP address and our own address. `None` on the Unix socket.
type ClientAndLocalAddress = Option<(IpAddr, SocketAddr)>;
type ConnectionResult = Result<(), Box<dyn std::error::Error>>;

impl<F: Future + 'static> Executor<F> for ServerContext {
    fn execute(&self, task: F) {
        if let Some(executor) = self.executor.upgrade() {
            executor.spawn(task).detach();
        }
    }
}

/// The listeners on which a server accepts clients.
#[derive(Default)]
pub struct Listeners {
    pub port: Option<TcpListener>,
    /// The socket to which our node forwards requests.
    pub socket: Option<UnixListener>,
}

/// Answers clients until the key space stops, and returns why it stopped.
pub async fn serve(listeners: Listeners, service: Service) -> Error {
    serve_with_limits(listeners, service, ClientLimits::default()).await
}

/// Like [`serve`], with other limits than the default ones.
pub async fn serve_with_limits(
    listeners: Listeners,
    service: Service,
    limits: ClientLimits,
) -> Error {
    let executor = Rc::new(LocalExecutor::new());
    let server = ServerContext {
        executor: Rc::downgrade(&executor),
        call_permits: Arc::new(Semaphore::new(limits.requests())),
        request_memory: Rc::new(RequestMemory::new(service.space.request_memory_bytes())),
        service: Rc::new(service),
        limits,
        is_refused: false,
        http1_connection: None,
    };
    let port = listeners.port.map(|port| {
        let next_stream = async move || Ok(port.accept().await?.0);
        executor.spawn(accept(limits.connections, next_stream, serve_tcp, server.clone()))
    });
    let socket = listeners.socket.map(|socket| {
        let next_stream = async move || Ok(socket.accept().await?.0);
        let serve = |stream, server| answer_http1(stream, None, server);
        executor.spawn(accept(SOCKET_CONNECTIONS_MAX, next_stream, serve, server.clone()))
    });
    let why = executor.run(server.service.space.run()).await;
    drop((port, socket));
    why
}

async fn accept<S: 'static, F: Future<Output = ConnectionResult> + 'static>(
    connections_max: usize,
    next_stream: impl AsyncFn() -> io::Result<S>,
    serve: fn(S, ServerContext) -> F,
    server: ServerContext,
) {
    let serve = |stream, is_refused| {
        let server = ServerContext { is_refused, ..server.clone() };
        async move {
            if let Err(error) = serve(stream, server).await {
                log::debug!("the store has lost a connection: {error}");
            }
        }
    };
    accept_or_refuse(server.executor.clone(), connections_max, next_stream, serve, |error| {
        log::warn!("the store accepts no connection: {error}");
    })
    .await
}

async fn serve_tcp(stream: TcpStream, server: ServerContext) -> ConnectionResult {
    stream.set_nodelay(true)?;
    let addresses = Some((stream.peer_addr()?.ip().to_canonical(), stream.local_addr()?));
    // HTTP/2 begins with `PRI`, and no HTTP/1 method that we serve begins with `PR`.
    let mut start = [0; 2];
    timeout(CLIENT_TIMEOUT, stream.peek(&mut start)).await.ok_or("timed out")??;
    if start != *b"PR" {
        return answer_http1(stream, addresses, server).await;
    }
    let mut http = http2::Builder::new(server.clone());
    // A client would queue its calls beyond HTTP/2's limit of streams. So that limit is above our
    // limit of requests, which refuses such calls at once.
    let streams_max =
        u32::try_from(server.limits.requests()).unwrap_or(u32::MAX).saturating_add(64);
    http.timer(SmolTimer::new()).max_concurrent_streams(streams_max);
    // A date would enter the table of headers that both ends keep, once a second. Without it the
    // table stays the same, as with etcd, and a client survives a proxy that has dropped an answer.
    http.auto_date_header(false);
    http.initial_stream_window_size(STREAM_WINDOW_BYTES);
    http.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    http.keep_alive_interval(3 * CLIENT_TIMEOUT).keep_alive_timeout(CLIENT_TIMEOUT);
    let answer = service_fn(move |request| {
        let server = server.clone();
        async move { Ok::<_, Infallible>(respond(request, addresses, server).await) }
    });
    Ok(http.serve_connection(FuturesIo::new(AnyAuthority::new(stream)), answer).await?)
}

async fn answer_http1(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    addresses: ClientAndLocalAddress,
    server: ServerContext,
) -> ConnectionResult {
    let (connection, closed) = channel::bounded(1);
    let server = ServerContext { http1_connection: Some(connection), ..server };
    let respond = async |request| respond(request, addresses, server.clone()).await;
    // Without `writev`, hyper copies each chunk into a buffer that no permit covers.
    let serve = async {
        Ok(serve_http1(stream, 3 * CLIENT_TIMEOUT, |builder| builder.writev(true), respond).await?)
    };
    serve.or(async { closed.recv().await.map_err(|_| "the client does not read".into()) }).await
}

async fn respond(
    request: Request<Incoming>,
    addresses: ClientAndLocalAddress,
    server: ServerContext,
) -> Response<ResponseBody> {
    let (head, body) = request.into_parts();
    let permit = server.call_permits.try_acquire_arc();
    let body = RequestBody::new(body, Rc::clone(&server.request_memory));
    let is_plain = head.uri.path().starts_with("/v1/");
    let admitted = match permit {
        // With this code a client tries another member.
        _ if server.is_refused => Err(Refusal::new(
            Code::Unavailable,
            format!(
                "this member takes {} connections, and has that many",
                server.limits.connections
            ),
        )),
        None => Err(Refusal::with_etcd_prefix(Code::ResourceExhausted, "too many requests")),
        // Loopback needs no token, and any web site could have a browser ask there.
        Some(_) if RequestSender::new(&head).is_foreign_site(&[]) => Err(Refusal {
            code: if is_plain { plain::FOREIGN_ORIGIN_CODE } else { Code::PermissionDenied as u8 },
            message: "web sites may not use this port".to_owned(),
        }),
        Some(permit) => Ok(permit),
    };
    if is_plain {
        let answer = async {
            let _permit = admitted?;
            let client = identify_client(&head, addresses);
            let (response, sending) = plain::answer(&server.service, &head, client, body).await?;
            server.execute(sending);
            Ok::<_, Refusal>(response)
        };
        return answer.await.unwrap_or_else(|refusal| plain::error_response(&refusal));
    }
    // A store that is at its limits is alive, and a supervisor must not restart it for that.
    if head.method != Method::POST
        && (admitted.is_ok() || head.uri.path().starts_with("/livez"))
        && let Some(response) = server.service.answer_get(&head.uri).await
    {
        return response;
    }
    start_call(head, body, addresses, admitted, server).await
}

/// Runs a call of etcd's API in a task, and returns the response once it has begun.
async fn start_call(
    head: Head,
    body: RequestBody,
    addresses: ClientAndLocalAddress,
    admitted: Result<SemaphoreGuardArc, Refusal>,
    server: ServerContext,
) -> Response<ResponseBody> {
    let is_grpc = head
        .headers
        .get(CONTENT_TYPE)
        .is_some_and(|content_type| content_type.as_bytes().starts_with(b"application/grpc"));
    let codec = if is_grpc { Codec::Grpc } else { Codec::Json };
    let (mut responses, parts) = ResponseWriter::new(codec);
    let service = Rc::clone(&server.service);
    responses.watchdog = server.http1_connection.clone().map(Watchdog::new);
    // A client of gRPC cancels its call itself.
    responses.timeout = if is_grpc { None } else { requested_timeout(&head) };
    let is_stream = head.method == Method::POST
        && method::Method::from_path(head.uri.path()).is_ok_and(method::Method::is_stream);
    let unimplemented_status = unimplemented_status(&head);
    let watches_max = server.limits.watches_per_stream();
    server.execute(async move {
        let work = async {
            let _permit = admitted?;
            if head.method != Method::POST {
                let message = "this port takes POST, and GET /version, /health, /livez and \
                               /readyz; metrics are on the node's HTTP port";
                return Err(Refusal::new(Code::Unimplemented, message));
            }
            let client = identify_client(&head, addresses);
            let requests = RequestReader::new(codec, body);
            service.answer(head.uri.path(), client, watches_max, requests, &responses).await
        };
        let outcome = work.await;
        responses.end(outcome).await;
    });
    let mut response = parts.into_response(is_stream, server.http1_connection.is_some()).await;
    if response.status() == StatusCode::NOT_IMPLEMENTED {
        *response.status_mut() = unimplemented_status;
    }
    response
}

/// The HTTP status for a request that we do not implement. It is 501 only if etcd would serve it.
fn unimplemented_status(head: &Head) -> StatusCode {
    match head.uri.path() {
        "/version" | "/health" | "/livez" | "/readyz" => StatusCode::METHOD_NOT_ALLOWED,
        "/metrics" => StatusCode::NOT_IMPLEMENTED,
        path if !method::is_etcd_path(path) => StatusCode::NOT_FOUND,
        _ if head.method != Method::POST => StatusCode::METHOD_NOT_ALLOWED,
        _ => StatusCode::NOT_IMPLEMENTED,
    }
}

/// Reads the header `Grpc-Timeout`, such as `5S`. As in etcd, zero means no limit.
fn requested_timeout(head: &Head) -> Option<Duration> {
    let text = head.headers.get("grpc-timeout")?.to_str().ok()?;
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3_600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(count.parse().ok()?).filter(|duration| !duration.is_zero())
}

fn identify_client(head: &Head, addresses: ClientAndLocalAddress) -> Client<'_> {
    let token = ["token", "grpc-metadata-token", "authorization"]
        .into_iter()
        .find_map(|name| header_text(head, name))
        .map(|token| token.trim_start_matches("Bearer "));
    // Guards trust loopback. So a client behind a proxy on this machine is shown to them without an
    // address.
    let addresses = addresses.map(|(ip, own)| {
        let is_proxied = ip.is_loopback() && !RequestSender::new(head).is_local(ip);
        (if is_proxied { Ipv4Addr::UNSPECIFIED.into() } else { ip }, own)
    });
    // etcd's JSON gateway takes gRPC's metadata under a prefix.
    let leader_header =
        header_text(head, "hasleader").or_else(|| header_text(head, "grpc-metadata-hasleader"));
    let requires_leader = leader_header == Some("true");
    let idempotency_key = header_text(head, "idempotency-key");
    let is_tls = header_text(head, "x-forwarded-proto") == Some("https");
    let tls_host = if is_tls { header_text(head, "x-forwarded-host") } else { None };
    Client {
        remote_and_local_address: addresses,
        tls_host,
        token,
        idempotency_key,
        requires_leader,
    }
}

fn header_text<'a>(head: &'a Head, name: &str) -> Option<&'a str> {
    head.headers.get(name)?.to_str().ok()
}
