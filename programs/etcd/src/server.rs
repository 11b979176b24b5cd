//! Takes connections, tells HTTP/2 from HTTP/1, and gives each request a task.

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
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hypernode_kv::Refusal;
use hypernode_runner::Error;
use hypernode_runner::access::Source;
use smol::future::FutureExt;
use smol::io::{AsyncRead, AsyncWrite};
use smol::lock::Semaphore;
use smol::net::unix::UnixListener;
use smol::net::{TcpListener, TcpStream};
use smol::{LocalExecutor, Timer};
use smol_hyper::rt::{FuturesIo, SmolTimer};

use crate::plain;
use crate::service::{Client, Service};
use crate::wire::{Codec, Parts, Requests, Responses};

/// Further clients wait until one has gone.
const CONNECTIONS_MAX: usize = 512;
/// Calls under way, watches too, on one connection and on all.
const STREAMS_MAX: u32 = 1_024;
const CALLS_MAX: usize = 2_048;
/// A client has so long to begin a request, and to answer a ping.
const PATIENCE: Duration = Duration::from_secs(20);

/// The tasks of one server.
#[derive(Clone)]
struct Tasks {
    executor: Weak<LocalExecutor<'static>>,
    calls: Arc<Semaphore>,
    service: Rc<Service>,
}

type Ends = Option<(IpAddr, SocketAddr)>;
type Ended = Result<(), Box<dyn std::error::Error>>;

impl<F: Future + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        if let Some(executor) = self.executor.upgrade() {
            executor.spawn(task).detach();
        }
    }
}

/// Where a server takes clients.
#[derive(Default)]
pub struct Listeners {
    pub port: Option<TcpListener>,
    /// For our node, which passes requests on.
    pub socket: Option<UnixListener>,
}

/// Answers clients until the key space stops. Returns why it has.
pub async fn serve(listeners: Listeners, service: Service) -> Error {
    let executor = Rc::new(LocalExecutor::new());
    let (service, calls) = (Rc::new(service), Arc::new(Semaphore::new(CALLS_MAX)));
    let tasks = Tasks { executor: Rc::downgrade(&executor), calls, service };
    let port = listeners.port.map(|port| {
        let next = async move |tasks: Tasks| Ok(converse(port.accept().await?.0, tasks));
        executor.spawn(accept(next, tasks.clone()))
    });
    let socket = listeners.socket.map(|socket| {
        let next = async move |tasks: Tasks| Ok(in_http1(socket.accept().await?.0, None, tasks));
        executor.spawn(accept(next, tasks.clone()))
    });
    let why = executor.run(tasks.service.space.run()).await;
    drop((port, socket));
    why
}

async fn accept<F: Future<Output = Ended> + 'static>(
    next: impl AsyncFn(Tasks) -> io::Result<F>,
    tasks: Tasks,
) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let place = places.acquire_arc().await;
        let Ok(connection) = next(tasks.clone())
            .await
            .inspect_err(|error| log::warn!("the store accepts no connection: {error}"))
        else {
            Timer::after(Duration::from_secs(1)).await;
            continue;
        };
        tasks.execute(async move {
            if let Err(error) = connection.await {
                log::debug!("the store has lost a connection: {error}");
            }
            drop(place);
        });
    }
}

async fn converse(stream: TcpStream, tasks: Tasks) -> Ended {
    stream.set_nodelay(true)?;
    let ends = Some((stream.peer_addr()?.ip().to_canonical(), stream.local_addr()?));
    // HTTP/2 begins with PRI, as no method of the gateway does.
    let mut start = [0; 2];
    let late = async {
        Timer::after(PATIENCE).await;
        Err(io::ErrorKind::TimedOut.into())
    };
    stream.peek(&mut start).or(late).await?;
    if start != *b"PR" {
        return in_http1(stream, ends, tasks).await;
    }
    let mut http = http2::Builder::new(tasks.clone());
    http.timer(SmolTimer::new()).max_concurrent_streams(STREAMS_MAX);
    http.keep_alive_interval(3 * PATIENCE).keep_alive_timeout(PATIENCE);
    let answer = service_fn(move |request| respond(request, ends, tasks.clone()));
    Ok(http.serve_connection(FuturesIo::new(stream), answer).await?)
}

async fn in_http1(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    ends: Ends,
    tasks: Tasks,
) -> Ended {
    let answer = service_fn(move |request| respond(request, ends, tasks.clone()));
    let mut http = http1::Builder::new();
    http.timer(SmolTimer::new()).header_read_timeout(3 * PATIENCE);
    Ok(http.serve_connection(FuturesIo::new(stream), answer).await?)
}

async fn respond(
    request: Request<Incoming>,
    ends: Ends,
    tasks: Tasks,
) -> Result<Response<Parts>, Infallible> {
    let ((head, body), place) = (request.into_parts(), tasks.calls.try_acquire_arc());
    let is_plain = head.uri.path().starts_with("/v1/");
    let admitted = match place {
        None => Err(Refusal::of_etcd((8, "too many requests"))),
        // Loopback needs no token, and any web site could have a browser ask there.
        Some(_) if Source::of(&head).is_foreign_site(&[]) => Err(Refusal {
            code: if is_plain { plain::FOREIGN_ORIGIN } else { 7 },
            message: "web sites may not use this port".to_owned(),
        }),
        Some(place) => Ok(place),
    };
    if is_plain {
        let answer = async {
            let _place = admitted?;
            let answer = plain::answer(&tasks.service, &head, client(&head, ends), body).await;
            answer.map(|(response, sending)| {
                tasks.execute(sending);
                response
            })
        };
        return Ok(answer.await.unwrap_or_else(|refusal| plain::refused(&refusal)));
    }
    let is_grpc = head
        .headers
        .get(CONTENT_TYPE)
        .is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"));
    let codec = if is_grpc { Codec::Grpc } else { Codec::Json };
    let ((responses, parts), service) = (Responses::new(codec), Rc::clone(&tasks.service));
    tasks.execute(async move {
        let work = async {
            let _place = admitted?;
            if head.method != Method::POST && head.uri.path() != "/version" {
                return Err(Refusal {
                    code: 12,
                    message: "this port takes POST, and GET /version".to_owned(),
                });
            }
            service
                .answer(
                    head.uri.path(),
                    client(&head, ends),
                    Requests::new(codec, body),
                    &responses,
                )
                .await
        };
        let outcome = work.or(async { Err(responses.gone().await) }).await;
        responses.end(outcome).await;
    });
    Ok(parts.into_response().await)
}

fn client(head: &Head, ends: Ends) -> Client<'_> {
    let text = |name: &str| head.headers.get(name)?.to_str().ok();
    let token =
        text("token").or_else(|| text("authorization")).map(|it| it.trim_start_matches("Bearer "));
    // Guards trust loopback. So a client behind a proxy on this machine is shown to them without an address.
    let is_proxied = |ip: IpAddr| ip.is_loopback() && !Source::of(head).is_local(ip);
    let ends =
        ends.map(|(ip, own)| (if is_proxied(ip) { Ipv4Addr::UNSPECIFIED.into() } else { ip }, own));
    Client { ends, token, key: text("idempotency-key") }
}
