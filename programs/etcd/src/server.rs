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
use hyper::{Method, Request, Response};
use hypernode_http::server::{accept_without_eviction, serve_http1};
use hypernode_http::{RequestSender, timeout};
use hypernode_kv::{Code, Refusal};
use hypernode_runner::Error;
use smol::LocalExecutor;
use smol::future::FutureExt;
use smol::io::{AsyncRead, AsyncWrite};
use smol::lock::Semaphore;
use smol::net::unix::UnixListener;
use smol::net::{TcpListener, TcpStream};
use smol_hyper::rt::{FuturesIo, SmolTimer};

use crate::plain;
use crate::service::{Client, Service};
use crate::wire::{Codec, RequestReader, ResponseBody, ResponseWriter};

/// The most connections on one listener. Further clients wait until one is closed.
const CONNECTIONS_MAX: usize = 512;
/// The most calls in progress on one connection, including watches.
const STREAMS_PER_CONNECTION_MAX: u32 = 1_024;
const CALLS_IN_FLIGHT_MAX: usize = 2_048;
/// How long a client may take to begin its first request, and to answer a ping.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(20);

/// What all connections of one server share. It also spawns the tasks of hyper's HTTP/2.
#[derive(Clone)]
struct ServerContext {
    executor: Weak<LocalExecutor<'static>>,
    call_permits: Arc<Semaphore>,
    service: Rc<Service>,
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
    let executor = Rc::new(LocalExecutor::new());
    let (service, call_permits) = (Rc::new(service), Arc::new(Semaphore::new(CALLS_IN_FLIGHT_MAX)));
    let tasks = ServerContext { executor: Rc::downgrade(&executor), call_permits, service };
    let port = listeners.port.map(|port| {
        let next = async move || Ok(port.accept().await?.0);
        executor.spawn(accept(next, serve_tcp, tasks.clone()))
    });
    let socket = listeners.socket.map(|socket| {
        let next = async move || Ok(socket.accept().await?.0);
        executor.spawn(accept(next, |it, tasks| answer_http1(it, None, tasks), tasks.clone()))
    });
    let why = executor.run(tasks.service.space.run()).await;
    drop((port, socket));
    why
}

async fn accept<S: 'static, F: Future<Output = ConnectionResult> + 'static>(
    next: impl AsyncFn() -> io::Result<S>,
    serve: fn(S, ServerContext) -> F,
    tasks: ServerContext,
) {
    let serve = |stream| {
        let tasks = tasks.clone();
        async move {
            if let Err(error) = serve(stream, tasks).await {
                log::debug!("the store has lost a connection: {error}");
            }
        }
    };
    let warn = |error| log::warn!("the store accepts no connection: {error}");
    accept_without_eviction(tasks.executor.clone(), CONNECTIONS_MAX, next, serve, warn).await
}

async fn serve_tcp(stream: TcpStream, tasks: ServerContext) -> ConnectionResult {
    stream.set_nodelay(true)?;
    let ends = Some((stream.peer_addr()?.ip().to_canonical(), stream.local_addr()?));
    // HTTP/2 begins with `PRI`, and no HTTP/1 method that we serve begins with `PR`.
    let mut start = [0; 2];
    timeout(CLIENT_TIMEOUT, stream.peek(&mut start)).await.ok_or("timed out")??;
    if start != *b"PR" {
        return answer_http1(stream, ends, tasks).await;
    }
    let mut http = http2::Builder::new(tasks.clone());
    http.timer(SmolTimer::new()).max_concurrent_streams(STREAMS_PER_CONNECTION_MAX);
    http.keep_alive_interval(3 * CLIENT_TIMEOUT).keep_alive_timeout(CLIENT_TIMEOUT);
    let answer = service_fn(move |request| {
        let tasks = tasks.clone();
        async move { Ok::<_, Infallible>(respond(request, ends, tasks).await) }
    });
    Ok(http.serve_connection(FuturesIo::new(stream), answer).await?)
}

async fn answer_http1(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    ends: ClientAndLocalAddress,
    tasks: ServerContext,
) -> ConnectionResult {
    let respond = async |request| respond(request, ends, tasks.clone()).await;
    Ok(serve_http1(stream, 3 * CLIENT_TIMEOUT, |it| it, respond).await?)
}

async fn respond(
    request: Request<Incoming>,
    ends: ClientAndLocalAddress,
    tasks: ServerContext,
) -> Response<ResponseBody> {
    let ((head, body), permit) = (request.into_parts(), tasks.call_permits.try_acquire_arc());
    let is_plain = head.uri.path().starts_with("/v1/");
    let admitted = match permit {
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
            let answer =
                plain::answer(&tasks.service, &head, identify_client(&head, ends), body).await;
            answer.map(|(response, sending)| {
                tasks.execute(sending);
                response
            })
        };
        return answer.await.unwrap_or_else(|refusal| plain::error_response(&refusal));
    }
    let is_grpc = head
        .headers
        .get(CONTENT_TYPE)
        .is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"));
    let codec = if is_grpc { Codec::Grpc } else { Codec::Json };
    let ((responses, parts), service) = (ResponseWriter::new(codec), Rc::clone(&tasks.service));
    tasks.execute(async move {
        let work = async {
            let _permit = admitted?;
            if head.method != Method::POST && head.uri.path() != "/version" {
                return Err(Refusal::new(
                    Code::Unimplemented,
                    "this port takes POST, and GET /version",
                ));
            }
            let requests = RequestReader::new(codec, body);
            service
                .answer(head.uri.path(), identify_client(&head, ends), requests, &responses)
                .await
        };
        let outcome = work.or(async { Err(responses.wait_for_disconnect().await) }).await;
        responses.end(outcome).await;
    });
    parts.into_response().await
}

fn identify_client(head: &Head, ends: ClientAndLocalAddress) -> Client<'_> {
    let text = |name: &str| head.headers.get(name)?.to_str().ok();
    let token =
        text("token").or_else(|| text("authorization")).map(|it| it.trim_start_matches("Bearer "));
    // Guards trust loopback. So a client behind a proxy on this machine is shown to them without an
    // address.
    let is_proxied = |ip: IpAddr| ip.is_loopback() && !RequestSender::new(head).is_local(ip);
    let ends =
        ends.map(|(ip, own)| (if is_proxied(ip) { Ipv4Addr::UNSPECIFIED.into() } else { ip }, own));
    Client { remote_and_local_address: ends, token, idempotency_key: text("idempotency-key") }
}
