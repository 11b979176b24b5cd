//! Answers the requests of the setup page. `/login` and `/claim` are as on the node, and so are the
//! checks of who may ask.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use async_net::{TcpListener, TcpStream};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::Name;
use hypernode_http::server::{self, Connections, FullResponse};
use hypernode_http::{RequestSender, timeout};
use serde::Serialize;
use serde::de::DeserializeOwned;
use smol::future::FutureExt;
use smol::lock::Mutex;
use smol::{LocalExecutor, Timer};

use super::SetupPage;
use super::restore::RestoreOrder;
use crate::base::failure::Failure;
use crate::base::input::host_name;
use crate::base::input::join_target::JoinTarget;
use crate::base::text::network_summary::NetworkSummary;
use crate::base::text::output::print_stderr;
use crate::services::first_boot::open_first_claim;
use crate::services::first_boot::wish::{WISH_BYTES_MAX, Wish};
use crate::services::first_boot::wish_files::{Progress, WishFiles};
use crate::shell::disk::publishers::Publishers;
use crate::shell::disk::tokens::TokenFile;
use crate::shell::host::clock::SystemClock;
use crate::shell::host::worker::run_in_turn;
use crate::shell::http::api::{self, ApiError, exchange};
use crate::shell::http::login::{self, Login, PasswordOrder, Visitor};
use crate::shell::http::page;

/// A few browsers need no more, and each connection may hold a head and a body.
const CONNECTIONS_MAX: usize = 32;
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// The largest body of anybody but the owner, who may send a network file.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// How long a connection may stay open. A slow board needs seconds to hash a password.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);
const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// The HTTP server of the setup page.
pub(super) struct Server<'a> {
    page: &'a SetupPage,
    clock: Rc<SystemClock>,
    login: Login,
    wish_files: WishFiles,
    /// Held while a backup file is decrypted.
    decrypting: Arc<Mutex<()>>,
}

/// The answer to `GET /setup` and `POST /setup` (`hypernode.setup/1`).
#[derive(Serialize)]
struct SetupDocument {
    /// The name of this machine, which the page suggests for the member.
    host: Option<Name>,
    /// The board's clock, which the page compares with the visitor's.
    now: Timestamp,
    /// Null without a token that may write.
    progress: Option<Progress>,
    /// Whose updates the board installs. Null without such a token, too.
    publishers: Option<Publishers>,
}

/// The answer to `POST /setup/preview` (`hypernode.setup_preview/1`).
#[derive(Serialize)]
struct PreviewDocument {
    /// Null for an invitation, which does not describe its network.
    public: Option<NetworkSummary>,
}

impl<'a> Server<'a> {
    /// Opens the hour for a claim, unless this directory has had one.
    pub(super) fn new(page: &'a SetupPage) -> Result<Server<'a>, Failure> {
        let (dir, clock) = (&page.data_dir, Rc::new(SystemClock::start()));
        open_first_claim(dir)?;
        let login = Login::new(dir, Rc::clone(&clock));
        Ok(Server {
            page,
            clock,
            login,
            wish_files: WishFiles::in_dir(dir),
            decrypting: Arc::default(),
        })
    }

    /// Answers on `listener` until `work` ends, and then closes all connections.
    pub(super) async fn serve_during<T>(
        &self,
        listener: TcpListener,
        work: impl Future<Output = T>,
    ) -> T {
        let (executor, connections) = (Rc::new(LocalExecutor::new()), Connections::default());
        let next = async || {
            let (stream, client) = listener.accept().await?;
            Ok(((stream, client.ip()), api::client_id(client.ip())))
        };
        let serve = |(stream, client), _| self.serve_connection(stream, client);
        let weak = Rc::downgrade(&executor);
        let accepting = async {
            loop {
                let Err(error) = connections.accept(&weak, CONNECTIONS_MAX, &next, serve).await;
                print_stderr(format_args!("the setup page cannot accept a connection: {error}"));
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

    async fn serve_connection(&self, stream: TcpStream, client: IpAddr) {
        let own = stream.local_addr().map_or(self.page.port.at.ip, |own| own.ip());
        let respond = async |request| {
            let answer = self.answer(request, client, own).await;
            answer.unwrap_or_else(|error| exchange::error_response(&error))
        };
        let serving = server::serve_http1(
            stream,
            CONNECTION_TIMEOUT,
            |http| http.max_buf_size(HEAD_BYTES_MAX).keep_alive(false),
            respond,
        );
        // A browser that has gone asks again.
        let _ = timeout(CONNECTION_TIMEOUT, serving).await;
    }

    async fn answer(
        &self,
        request: Request<Incoming>,
        client: IpAddr,
        own: IpAddr,
    ) -> Result<FullResponse, ApiError> {
        let (head, body) = request.into_parts();
        self.page.port.check_sender(&head, client, own)?;
        let visitor = Visitor::new(&head, client, own);
        let is_get = [Method::GET, Method::HEAD].contains(&head.method);
        let file = match head.uri.path() {
            "/" => page::file("/page/setup.html"),
            path if path.starts_with("/page/") => page::file(path),
            _ => None,
        };
        if let Some((media_type, text)) = file.filter(|_| is_get) {
            return Ok(exchange::response(StatusCode::OK, media_type, text.into()));
        }
        match (head.uri.path(), head.method == Method::POST) {
            ("/login", false) if is_get => {
                Ok(json("hypernode.login/1", &self.login.state(visitor, self.clock.now().mono)?))
            }
            (path @ ("/login" | "/claim"), true) => {
                let PasswordOrder { password } = read_json(&head, body, BODY_BYTES_MAX).await?;
                let session = match path {
                    "/claim" => self.login.claim(visitor, &password).await?,
                    _ => self.login.log_in(visitor, &password).await?,
                };
                if path == "/claim" {
                    print_stderr(format_args!("{} has set the password", client.to_canonical()));
                }
                Ok(json("hypernode.session/1", &session))
            }
            ("/setup", false) if is_get => Ok(self.state(self.is_owner(&head)?)),
            ("/setup", true) => {
                self.leave(self.read_wish(&head, body).await?).map(|()| self.state(true))
            }
            ("/setup/preview", true) => preview(&self.read_wish(&head, body).await?),
            ("/setup/restore", true) => {
                let order: RestoreOrder = self.read_wish(&head, body).await?;
                let (summary, wish) = run_in_turn(&self.decrypting, move || order.open()).await?;
                match wish {
                    Some(wish) => self.leave(wish).map(|()| self.state(true)),
                    None => Ok(json("hypernode.setup_backup/1", &summary)),
                }
            }
            _ => {
                let (status, message) = (StatusCode::SERVICE_UNAVAILABLE, "there is no node yet");
                Err(ApiError::new(status, "not_set_up", message, "open / in a browser"))
            }
        }
    }

    /// Reads the wish in a request, which has to come from the owner.
    async fn read_wish<T: DeserializeOwned>(
        &self,
        head: &Parts,
        body: Incoming,
    ) -> Result<T, ApiError> {
        if self.is_owner(head)? {
            let most = usize::try_from(WISH_BYTES_MAX).expect("it is a few MiB");
            return read_json(head, body, most).await;
        }
        // Closing with unread bytes makes a reset, which would overtake our answer.
        let _ = exchange::read_body(body, BODY_BYTES_MAX).await;
        let (status, message) = (StatusCode::UNAUTHORIZED, "only the owner may do this");
        Err(ApiError::new(status, "no_token", message, "log in"))
    }

    /// Whether the request has a token that may write.
    fn is_owner(&self, head: &Parts) -> Result<bool, ApiError> {
        let Some(token) = RequestSender::new(head).bearer_token() else { return Ok(false) };
        let found = TokenFile::in_dir(&self.page.data_dir).find(TokenFile::digest(token))?;
        Ok(found.is_some_and(|token| token.write))
    }

    fn state(&self, is_owner: bool) -> FullResponse {
        let document = SetupDocument {
            host: host_name::from_hostname("").ok(),
            now: self.clock.now().wall,
            progress: is_owner.then(|| self.wish_files.progress()),
            publishers: is_owner.then(Publishers::of_this_machine),
        };
        json("hypernode.setup/1", &document)
    }

    fn leave(&self, mut wish: Wish) -> Result<(), ApiError> {
        wish.local_clock |= self.page.is_clock_local && wish.network.is_some();
        let wish = wish.validated().map_err(|it| ApiError::bad_request(it.code(), it.why))?;
        let left = self.wish_files.leave(&wish);
        left.map_err(|it| ApiError::storage_failed(it.message(), it.advice().unwrap_or_default()))
    }
}

/// Describes the network that a wish would join, and changes nothing.
fn preview(wish: &Wish) -> Result<FullResponse, ApiError> {
    let public = match JoinTarget::parse(wish.join.as_deref().unwrap_or_default()) {
        Ok(JoinTarget::Public(network)) => Some(NetworkSummary::new(&network)),
        Ok(JoinTarget::Invited(_)) => None,
        Err(failure) => {
            return Err(ApiError::bad_request("bad_invitation", failure.message_and_advice()));
        }
    };
    Ok(json("hypernode.setup_preview/1", &PreviewDocument { public }))
}

async fn read_json<T: DeserializeOwned>(
    head: &Parts,
    body: Incoming,
    most: usize,
) -> Result<T, ApiError> {
    let bytes = exchange::read_body(body, most).await?;
    login::require_json(head)?;
    serde_json::from_slice(&bytes).map_err(|it| ApiError::bad_request("bad_body", it.to_string()))
}

fn json(schema: &str, document: &impl Serialize) -> FullResponse {
    let mut value = serde_json::to_value(document).expect("it is plain data");
    value["schema"] = schema.into();
    exchange::response(StatusCode::OK, "application/json", value.to_string().into())
}
