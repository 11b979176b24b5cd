//! The port for JSON-RPC over HTTP and WebSocket, and which web sites may use it.

mod page;
mod websocket;

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use hyper::body::{Bytes, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use hypernode_http::server::{FullResponse, accept_without_eviction, response, serve_http1};
use hypernode_http::{RequestSender, read_body, timeout};
use hypernode_runner::Error;
use smol::LocalExecutor;
use smol::lock::{Semaphore, SemaphoreGuard};
use smol::net::{TcpListener, TcpStream};

use crate::rpc::{Client, RpcServer};
use page::RefusedExtensions;

/// The most connections at once. Further clients wait until one is closed.
const CONNECTIONS_MAX: usize = 256;
/// How many connections may be WebSockets. WebSockets stay open, so a further one is refused
/// rather than made to wait.
const WEBSOCKETS_MAX: usize = 128;
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// How long a client may take to send the head of a request, and again for its body.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// What all connections of the port share.
struct Port<'a> {
    rpc: &'a RpcServer,
    chain_name: &'a str,
    /// The web origins that may use the port.
    sites: &'a [String],
    /// The port's address if that is a loopback address, which means that the port is for this
    /// machine alone.
    loopback: Option<IpAddr>,
    websocket_permits: Semaphore,
    refused_extensions: RefCell<RefusedExtensions>,
}

/// Answers clients until the chain stops on this member, and returns why it stopped. `sites` are
/// the web origins that may use the port.
pub(crate) async fn serve(
    listener: &TcpListener,
    rpc: &RpcServer,
    chain_name: &str,
    sites: &[String],
) -> Error {
    let port = &Port {
        rpc,
        chain_name,
        sites,
        loopback: listener
            .local_addr()
            .ok()
            .map(|address| address.ip())
            .filter(IpAddr::is_loopback),
        websocket_permits: Semaphore::new(WEBSOCKETS_MAX),
        refused_extensions: RefCell::default(),
    };
    let executor = Rc::new(LocalExecutor::new());
    let accept = accept_without_eviction(
        Rc::downgrade(&executor),
        CONNECTIONS_MAX,
        async move || listener.accept().await,
        move |(stream, _)| port.serve_connection(stream),
        |error| log::warn!("no connection is accepted: {error}"),
    );
    executor.spawn(accept).detach();
    executor.spawn(rpc.run()).detach();
    executor.run(rpc.space.stopped()).await
}

impl Port<'_> {
    async fn serve_connection(&self, stream: TcpStream) {
        // If this fails, answers are only slower.
        let _ = stream.set_nodelay(true);
        let websocket_permit = Cell::new(None);
        let respond = async |request| self.respond(request, &websocket_permit).await;
        // Without `writev`, hyper copies an answer, whose memory would then count as free.
        let served =
            serve_http1(stream.clone(), READ_TIMEOUT, |builder| builder.writev(true), respond)
                .await;
        match (served, websocket_permit.take()) {
            // After status 101, hyper returns and leaves the socket open.
            (Ok(()), Some(_permit)) => websocket::serve(stream, self.rpc).await,
            (Ok(()), None) => {}
            (Err(error), _) => log::debug!("a connection is lost: {error}"),
        }
    }

    /// Answers one request. If it switches the connection to WebSocket, it sets `websocket_permit`.
    async fn respond<'s>(
        &'s self,
        request: Request<Incoming>,
        websocket_permit: &Cell<Option<SemaphoreGuard<'s>>>,
    ) -> FullResponse {
        let (head, body) = request.into_parts();
        if let Some(why) = self.reason_to_refuse(&head) {
            return text_response(StatusCode::FORBIDDEN, why);
        }
        let mut response = match head.method {
            Method::OPTIONS => text_response(StatusCode::NO_CONTENT, ""),
            Method::POST => answer_post(body, self.rpc).await,
            Method::GET if websocket::is_requested(&head.headers) => {
                let Some(permit) = self.websocket_permits.try_acquire() else {
                    let text = format!("there are {WEBSOCKETS_MAX} WebSockets already; use HTTP\n");
                    return text_response(StatusCode::SERVICE_UNAVAILABLE, text);
                };
                let response = websocket::answer_handshake(&head.headers);
                let has_switched = response.status() == StatusCode::SWITCHING_PROTOCOLS;
                websocket_permit.set(has_switched.then_some(permit));
                response
            }
            Method::GET | Method::HEAD if head.uri.path() == "/" => self.answer_page(&head).await,
            _ => text_response(
                StatusCode::METHOD_NOT_ALLOWED,
                "this port takes Ethereum's JSON-RPC by POST and over WebSocket; see its page at /\n",
            ),
        };
        if let Some(origin) = head.headers.get(header::ORIGIN) {
            let headers = response.headers_mut();
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
            headers.insert(
                header::ACCESS_CONTROL_ALLOW_HEADERS,
                HeaderValue::from_static("content-type"),
            );
            headers.insert(header::VARY, HeaderValue::from_static("origin"));
        }
        response
    }

    fn reason_to_refuse(&self, head: &Parts) -> Option<String> {
        let source = RequestSender::new(head);
        // A browser names the site in each POST and each WebSocket's handshake, also where that
        // site's name points at us.
        if let Some(origin) = head.headers.get(header::ORIGIN)
            && source.is_foreign_site(self.sites)
        {
            self.refused_extensions.borrow_mut().note(origin.to_str().unwrap_or_default());
            return Some(format!("the origin {origin:?} is not allowed; see --allow-origin\n"));
        }
        let is_passed_on = self.loopback.is_some_and(|ip| !source.is_local(ip));
        if is_passed_on && !source.host_matches_any_origin(self.sites) {
            let why = "this port is for its own machine; to serve it through a proxy, name the \
                       proxy's site with --allow-origin, and let the proxy pass on the header \
                       Host\n";
            return Some(why.to_owned());
        }
        None
    }

    async fn answer_page(&self, head: &Parts) -> FullResponse {
        // A browser names no origin in a GET, so a site that points its name at us could read this.
        let source = RequestSender::new(head);
        if !source.has_trusted_host(&[]) && !source.host_matches_any_origin(self.sites) {
            let text = "open this page by its address, or name this site with --allow-origin\n";
            return text_response(StatusCode::FORBIDDEN, text);
        }
        let refused = self.refused_extensions.borrow().to_html();
        page::respond(head, &self.rpc.space, self.chain_name, &refused).await
    }
}

async fn answer_post(body: Incoming, rpc: &RpcServer) -> FullResponse {
    let Some(Ok(body)) = timeout(READ_TIMEOUT, read_body(body, BODY_BYTES_MAX)).await else {
        let text = "a request has 1 MiB at most, and must come within 20 s; split a long batch\n";
        return text_response(StatusCode::PAYLOAD_TOO_LARGE, text);
    };
    let answer = rpc.answer(&body, &Client::new(None)).await;
    response(StatusCode::OK, "application/json", Bytes::from_owner(answer))
}

fn text_response(status: StatusCode, text: impl Into<Bytes>) -> FullResponse {
    response(status, "text/plain; charset=utf-8", text.into())
}
