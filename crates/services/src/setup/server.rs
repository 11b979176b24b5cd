//! The HTTP server of a board whose node does not run. `/login` and `/claim` are as on the node,
//! and so are the checks of who may ask. The setup page and the rescue page add their [`Routes`].

use std::cell::Cell;
use std::net::IpAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use async_net::{TcpListener, TcpStream};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_http::server::{self, Connections, FullResponse};
use hypernode_http::{RequestSender, timeout};
use hypernode_node::disk::tokens::TokenFile;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::http::api::{self, ApiError, body, exchange};
use hypernode_node::http::login::{self, Login, PasswordRequest, Visitor};
use hypernode_node::http::page::{PUBLIC_LIST_PATH, PageFiles};
use hypernode_node::settings::value::HttpPortConfig;
use serde::Serialize;
use serde::de::DeserializeOwned;
use smol::future::FutureExt;
use smol::{LocalExecutor, Timer};

use crate::first_boot::setup_request::WISH_BYTES_MAX;

/// A few browsers need no more, and each connection may hold a head and a body.
const CONNECTIONS_MAX: usize = 32;
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// The largest body of anybody but the owner, who may send a network file.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// How long a connection may stay open. A slow board needs seconds to hash a password.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);
const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// What one page adds to the server.
pub(crate) trait Routes: Sized {
    /// The path of the file that is served at `/`.
    const FRONT_PAGE: &str;
    /// Whether a node exists, so that its rules for visitors behind a proxy apply.
    const GUARDS_NODE: bool;

    /// Answers a request that is neither for a file nor for logging in.
    async fn answer(
        &self,
        server: &Server<'_, Self>,
        head: &Parts,
        body: Incoming,
    ) -> Result<FullResponse, ApiError>;
}

/// Serves one page. It never opens a claim.
pub(crate) struct Server<'a, R> {
    port: &'a HttpPortConfig,
    data_dir: &'a Path,
    clock: Rc<SystemClock>,
    login: Login,
    page: PageFiles,
    routes: &'a R,
}

impl<'a, R: Routes> Server<'a, R> {
    pub(crate) fn new(port: &'a HttpPortConfig, data_dir: &'a Path, routes: &'a R) -> Self {
        let clock = Rc::new(SystemClock::start());
        let login = Login::new(data_dir, Rc::clone(&clock));
        Server { port, data_dir, login, page: PageFiles::default(), clock, routes }
    }

    /// Answers on `listener` until `work` ends, and then closes all connections.
    pub(crate) async fn serve_during<T>(
        &self,
        listener: TcpListener,
        work: impl Future<Output = T>,
    ) -> T {
        let executor = Rc::new(LocalExecutor::new());
        let connections = Connections::default();
        let accept_next = async || {
            let (stream, client) = listener.accept().await?;
            Ok(((stream, client.ip()), api::client_id(client.ip())))
        };
        let serve = |(stream, client), _| self.serve_connection(stream, client);
        let weak = Rc::downgrade(&executor);
        let accepting = async {
            loop {
                let Err(error) =
                    connections.accept(&weak, CONNECTIONS_MAX, &accept_next, serve).await;
                print_stderr(format_args!("the page cannot accept a connection: {error}"));
                Timer::after(TICK_INTERVAL).await;
            }
        };
        let ticking = async {
            loop {
                self.login.tick(self.clock.now().mono);
                Timer::after(TICK_INTERVAL).await;
            }
        };
        let result = executor.run(work.or(accepting).or(ticking)).await;
        executor.run(connections.close()).await;
        result
    }

    async fn serve_connection(&self, mut stream: TcpStream, client: IpAddr) {
        let local_ip = stream.local_addr().map_or(self.port.at.ip, |address| address.ip());
        let is_refused = Cell::new(false);
        let respond = async |request| {
            let answer = self.answer(request, client, local_ip).await;
            is_refused.set(answer.is_err());
            answer.unwrap_or_else(|error| exchange::error_response(&error))
        };
        let serving = server::serve_http1(
            &mut stream,
            CONNECTION_TIMEOUT,
            |http| http.max_buf_size(HEAD_BYTES_MAX).keep_alive(false),
            respond,
        );
        // A browser that has gone asks again.
        let _ = timeout(CONNECTION_TIMEOUT, serving).await;
        if is_refused.get() {
            body::linger(stream).await;
        }
    }

    async fn answer(
        &self,
        request: Request<Incoming>,
        client: IpAddr,
        local_ip: IpAddr,
    ) -> Result<FullResponse, ApiError> {
        let (head, body) = request.into_parts();
        self.port.check_sender(&head, client, local_ip)?;

        let mut visitor = Visitor::new(&head, client, local_ip);
        if R::GUARDS_NODE && !self.is_owner(&head).unwrap_or(false) {
            self.port.check_forwarded_client(&head)?;
            // A client on loopback may be a proxy that leaves no trace. Only a visitor at home may
            // claim the page, so with `require_token` such a client does not count as one.
            if self.port.requires_token && client.to_canonical().is_loopback() {
                visitor.is_at_home = false;
            }
        }

        let is_get = [Method::GET, Method::HEAD].contains(&head.method);
        let file = match head.uri.path() {
            "/" => self.page.find(R::FRONT_PAGE, &head.headers),
            path if path.starts_with("/page/") => self.page.find(path, &head.headers),
            _ => None,
        };
        if is_get && let Some(file) = file {
            return Ok(exchange::file_response(StatusCode::OK, file));
        }

        // Visitors of a reader's public list get its page, which says that the node does not run.
        if R::GUARDS_NODE
            && is_get
            && head.uri.path() == PUBLIC_LIST_PATH
            && let Some(file) = self.page.find(PUBLIC_LIST_PATH, &head.headers)
        {
            return Ok(exchange::file_response(StatusCode::SERVICE_UNAVAILABLE, file));
        }

        match head.uri.path() {
            "/login" if is_get => {
                Ok(json("hypernode.login/1", &self.login.state(visitor, self.clock.now().mono)?))
            }
            path @ ("/login" | "/claim") if head.method == Method::POST => {
                let PasswordRequest { password } = read_json(&head, body, BODY_BYTES_MAX).await?;
                let session = if path == "/claim" {
                    let session = self.login.claim(visitor, &password).await?;
                    print_stderr(format_args!("{} has set the password", client.to_canonical()));
                    session
                } else {
                    self.login.log_in(visitor, &password).await?
                };
                Ok(json("hypernode.session/1", &session))
            }
            _ => self.routes.answer(self, &head, body).await,
        }
    }

    /// Reads the body of a request, which has to come from the owner.
    pub(crate) async fn read_request<T: DeserializeOwned>(
        &self,
        head: &Parts,
        body: Incoming,
    ) -> Result<T, ApiError> {
        if !self.is_owner(head)? {
            let message = "only the owner may do this";
            return Err(ApiError::new(StatusCode::UNAUTHORIZED, "no_token", message, "log in"));
        }
        let most = usize::try_from(WISH_BYTES_MAX).expect("it is a few MiB");
        read_json(head, body, most).await
    }

    /// Whether the page has a password, or has lost it.
    pub(crate) fn requires_password(&self) -> Result<bool, ApiError> {
        self.login.requires_password()
    }

    /// Checks the password of a visitor who is logged in. All of those share one limit of attempts.
    pub(crate) async fn check_password(&self, password: &str) -> Result<(), ApiError> {
        self.login.check_password(Visitor::ON_SOCKET, password).await.map(drop)
    }

    /// Whether the request has a token that may write.
    pub(crate) fn is_owner(&self, head: &Parts) -> Result<bool, ApiError> {
        let Some(token) = RequestSender::new(head).bearer_token() else { return Ok(false) };
        let found = TokenFile::in_dir(self.data_dir).find(TokenFile::digest(token))?;
        Ok(found.is_some_and(|token| token.write))
    }
}

async fn read_json<T: DeserializeOwned>(
    head: &Parts,
    body: Incoming,
    most: usize,
) -> Result<T, ApiError> {
    let bytes = exchange::read_body(body, most).await?;
    login::require_json(head)?;
    body::check_json_size(&bytes)?;
    serde_json::from_slice(&bytes)
        .map_err(|error| ApiError::bad_request("bad_body", error.to_string()))
}

/// A successful answer with this document.
pub(crate) fn json(schema: &str, document: &impl Serialize) -> FullResponse {
    let mut value = serde_json::to_value(document).expect("it is plain data");
    value["schema"] = schema.into();
    exchange::response(StatusCode::OK, "application/json", value.to_string().into())
}
