//! Takes connections, tells HTTP/2 from HTTP/1, and gives each request a task.

use std::convert::Infallible;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, ORIGIN};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hypernode_kv::Refusal;
use hypernode_runner::Error;
use smol::future::FutureExt;
use smol::lock::Semaphore;
use smol::net::{TcpListener, TcpStream};
use smol::{LocalExecutor, Timer};
use smol_hyper::rt::{FuturesIo, SmolTimer};

use crate::expiry;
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
}

impl<F: Future + 'static> hyper::rt::Executor<F> for Tasks {
    fn execute(&self, task: F) {
        if let Some(executor) = self.executor.upgrade() {
            executor.spawn(task).detach();
        }
    }
}

/// Answers clients, and lets leases expire, until the space stops. Returns why it has.
pub async fn serve(listener: TcpListener, service: Service) -> Error {
    let (executor, service) = (Rc::new(LocalExecutor::new()), Rc::new(service));
    let tasks =
        Tasks { executor: Rc::downgrade(&executor), calls: Arc::new(Semaphore::new(CALLS_MAX)) };
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let accept = async {
        loop {
            let place = places.acquire_arc().await;
            let Ok((stream, _)) =
                listener.accept().await.inspect_err(|error| log::warn!("etcd's port: {error}"))
            else {
                Timer::after(Duration::from_secs(1)).await;
                continue;
            };
            let (service, tasks) = (Rc::clone(&service), tasks.clone());
            let connection = async move {
                if let Err(error) = converse(stream, service, tasks).await {
                    log::debug!("etcd's port lost a connection: {error}");
                }
                drop(place);
            };
            executor.spawn(connection).detach();
        }
    };
    executor.run(service.space.stopped().or(accept).or(expiry::run(&service.space))).await
}

async fn converse(
    stream: TcpStream,
    service: Rc<Service>,
    tasks: Tasks,
) -> Result<(), Box<dyn std::error::Error>> {
    stream.set_nodelay(true)?;
    let client = Client { ip: stream.peer_addr()?.ip().to_canonical(), asks: stream.local_addr()? };
    // HTTP/2 begins with PRI, as no method of the gateway does.
    let mut start = [0; 2];
    let late = async {
        Timer::after(PATIENCE).await;
        Err(std::io::ErrorKind::TimedOut.into())
    };
    stream.peek(&mut start).or(late).await?;
    let spawner = tasks.clone();
    let answer =
        service_fn(move |request| respond(request, client, Rc::clone(&service), tasks.clone()));
    let io = FuturesIo::new(stream);
    if start == *b"PR" {
        let mut http = http2::Builder::new(spawner);
        http.timer(SmolTimer::new()).max_concurrent_streams(STREAMS_MAX);
        http.keep_alive_interval(3 * PATIENCE).keep_alive_timeout(PATIENCE);
        return Ok(http.serve_connection(io, answer).await?);
    }
    Ok(http1::Builder::new()
        .timer(SmolTimer::new())
        .header_read_timeout(3 * PATIENCE)
        .serve_connection(io, answer)
        .await?)
}

async fn respond(
    request: Request<Incoming>,
    client: Client,
    service: Rc<Service>,
    tasks: Tasks,
) -> Result<Response<Parts>, Infallible> {
    let (head, body) = request.into_parts();
    let is_grpc = head
        .headers
        .get(CONTENT_TYPE)
        .is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"));
    let codec = if is_grpc { Codec::Grpc } else { Codec::Json };
    let ((responses, parts), place) = (Responses::new(codec), tasks.calls.try_acquire_arc());
    hyper::rt::Executor::execute(&tasks, async move {
        let token = ["token", "authorization"]
            .into_iter()
            .find_map(|name| head.headers.get(name)?.to_str().ok());
        let outcome = if place.is_none() {
            Err(Refusal::of_etcd((8, "too many requests")))
        } else if head.headers.contains_key(ORIGIN) {
            // Loopback needs no token, and any web site could have a browser post there.
            Err(Refusal { code: 7, message: "web sites may not use this port".to_owned() })
        } else if head.method != Method::POST && head.uri.path() != "/version" {
            Err(Refusal { code: 12, message: "this port takes POST, and GET /version".to_owned() })
        } else {
            let work = service.answer(
                head.uri.path(),
                (client, token),
                Requests::new(codec, body),
                &responses,
            );
            work.or(async { Err(responses.gone().await) }).await
        };
        responses.end(outcome).await;
    });
    Ok(parts.into_response().await)
}
