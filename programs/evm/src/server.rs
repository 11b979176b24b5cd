//! The HTTP port for JSON-RPC, and which web sites may use it.

use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hypernode_runner::Error;
use hypernode_runner::access::Source;
use smol::future::FutureExt;
use smol::lock::Semaphore;
use smol::net::TcpListener;
use smol::{LocalExecutor, Timer};
use smol_hyper::rt::{FuturesIo, SmolTimer};

use crate::rpc::Rpc;

/// Further clients wait until one has gone.
const CONNECTIONS_MAX: usize = 128;
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// A client has so long for the head of a request, and for its body.
const PATIENCE: Duration = Duration::from_secs(20);

/// Answers clients until the chain stops on this member, and returns why it has. `sites` are the origins that are let in.
pub async fn serve(listener: &TcpListener, rpc: &Rpc, sites: &[String]) -> Error {
    let places = Semaphore::new(CONNECTIONS_MAX);
    let loopback = listener.local_addr().ok().map(|it| it.ip()).filter(IpAddr::is_loopback);
    let executor = LocalExecutor::new();
    let accept = async {
        loop {
            let place = places.acquire().await;
            let Ok((stream, _)) = listener
                .accept()
                .await
                .inspect_err(|error| log::warn!("no connection is accepted: {error}"))
            else {
                Timer::after(Duration::from_secs(1)).await;
                continue;
            };
            let connection = async move {
                // It only costs time.
                let _ = stream.set_nodelay(true);
                let answer = service_fn(|request| async {
                    Ok::<_, Infallible>(respond(request, rpc, sites, loopback).await)
                });
                let mut http = http1::Builder::new();
                http.timer(SmolTimer::new()).header_read_timeout(PATIENCE);
                // Otherwise hyper copies an answer, and it would count as sent.
                http.writev(true);
                if let Err(error) = http.serve_connection(FuturesIo::new(stream), answer).await {
                    log::debug!("a connection is lost: {error}");
                }
                drop(place);
            };
            executor.spawn(connection).detach();
        }
    };
    executor.run(rpc.space.stopped().or(accept)).await
}

/// `loopback` is our address if we listen only there, and so are meant for this machine alone.
async fn respond(
    request: Request<Incoming>,
    rpc: &Rpc,
    sites: &[String],
    loopback: Option<IpAddr>,
) -> Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let (source, origin) = (Source::of(&head), head.headers.get(header::ORIGIN).cloned());
    // A browser names the site in each POST, also where that site's name points at us.
    if let Some(origin) = origin.as_ref().filter(|_| source.is_foreign_site(sites)) {
        return plain(
            StatusCode::FORBIDDEN,
            format!("the origin {origin:?} is not allowed; see --allow-origin\n"),
        );
    }
    if loopback.is_some_and(|ip| !source.is_local(ip)) && !source.is_for_one_of(sites) {
        let text = "this port is for its own machine; to serve it through a proxy, name the proxy's site with --allow-origin, \
                    and let the proxy pass on the header Host\n";
        return plain(StatusCode::FORBIDDEN, text.to_owned());
    }
    let mut response = match head.method {
        Method::OPTIONS => plain(StatusCode::NO_CONTENT, String::new()),
        Method::POST => post(body, rpc).await,
        _ => plain(
            StatusCode::METHOD_NOT_ALLOWED,
            "this port takes Ethereum's JSON-RPC by POST, and has no WebSocket\n".to_owned(),
        ),
    };
    if let Some(origin) = origin {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers
            .insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("content-type"));
        headers.insert(header::VARY, HeaderValue::from_static("origin"));
    }
    response
}

async fn post(body: Incoming, rpc: &Rpc) -> Response<Full<Bytes>> {
    let late = async {
        Timer::after(PATIENCE).await;
        None
    };
    let Some(body) =
        async { Limited::new(body, BODY_BYTES_MAX).collect().await.ok() }.or(late).await
    else {
        return plain(
            StatusCode::PAYLOAD_TOO_LARGE,
            "a request has 1 MiB at most, and must come within 20 s\n".to_owned(),
        );
    };
    let mut response =
        Response::new(Full::from(Bytes::from_owner(rpc.answer(&body.to_bytes()).await)));
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn plain(status: StatusCode, text: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}
