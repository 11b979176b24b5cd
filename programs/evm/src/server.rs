//! The HTTP port for JSON-RPC, and which web sites may use it.

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use hyper::body::{Bytes, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::{Method, Request, StatusCode};
use hypernode_http::server::{FullResponse, accept_without_eviction, response, serve_http1};
use hypernode_http::{RequestSender, read_body, timeout};
use hypernode_runner::Error;
use smol::LocalExecutor;
use smol::net::{TcpListener, TcpStream};

use crate::rpc::RpcServer;

/// The most connections at once. Further clients wait until one is closed.
const CONNECTIONS_MAX: usize = 128;
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// How long a client may take to send the head of a request, and again for its body.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// Answers clients until the chain stops on this member, and returns why it stopped. `sites` are
/// the web origins that may use the port.
pub(crate) async fn serve(listener: &TcpListener, rpc: &RpcServer, sites: &[String]) -> Error {
    let loopback = listener.local_addr().ok().map(|it| it.ip()).filter(IpAddr::is_loopback);
    let serve = move |(stream, _): (TcpStream, _)| async move {
        // If this fails, answers are only slower.
        let _ = stream.set_nodelay(true);
        let respond = async |request| respond(request, rpc, sites, loopback).await;
        // Without `writev`, hyper copies an answer, whose memory would then count as free.
        if let Err(error) = serve_http1(stream, READ_TIMEOUT, |it| it.writev(true), respond).await {
            log::debug!("a connection is lost: {error}");
        }
    };
    let executor = Rc::new(LocalExecutor::new());
    let next = async move || listener.accept().await;
    let warn = |error| log::warn!("no connection is accepted: {error}");
    let accept =
        accept_without_eviction(Rc::downgrade(&executor), CONNECTIONS_MAX, next, serve, warn);
    executor.spawn(accept).detach();
    executor.run(rpc.space.stopped()).await
}

/// Answers one request. `loopback` is the port's address if that is a loopback address, which means
/// that the port is for this machine alone.
async fn respond(
    request: Request<Incoming>,
    rpc: &RpcServer,
    sites: &[String],
    loopback: Option<IpAddr>,
) -> FullResponse {
    let (head, body) = request.into_parts();
    let (source, origin) = (RequestSender::new(&head), head.headers.get(header::ORIGIN).cloned());
    // A browser names the site in each POST, also where that site's name points at us.
    if let Some(origin) = origin.as_ref().filter(|_| source.is_foreign_site(sites)) {
        return text_response(
            StatusCode::FORBIDDEN,
            format!("the origin {origin:?} is not allowed; see --allow-origin\n"),
        );
    }
    if loopback.is_some_and(|ip| !source.is_local(ip)) && !source.host_matches_any_origin(sites) {
        let text = "this port is for its own machine; to serve it through a proxy, name the proxy's site with --allow-origin, \
                    and let the proxy pass on the header Host\n";
        return text_response(StatusCode::FORBIDDEN, text);
    }
    let mut response = match head.method {
        Method::OPTIONS => text_response(StatusCode::NO_CONTENT, ""),
        Method::POST => answer_post(body, rpc).await,
        _ => text_response(
            StatusCode::METHOD_NOT_ALLOWED,
            "this port takes Ethereum's JSON-RPC by POST, and has no WebSocket\n",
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

async fn answer_post(body: Incoming, rpc: &RpcServer) -> FullResponse {
    let Some(Ok(body)) = timeout(READ_TIMEOUT, read_body(body, BODY_BYTES_MAX)).await else {
        let text = "a request has 1 MiB at most, and must come within 20 s\n";
        return text_response(StatusCode::PAYLOAD_TOO_LARGE, text);
    };
    response(StatusCode::OK, "application/json", Bytes::from_owner(rpc.answer(&body).await))
}

fn text_response(status: StatusCode, text: impl Into<Bytes>) -> FullResponse {
    response(status, "text/plain; charset=utf-8", text.into())
}
