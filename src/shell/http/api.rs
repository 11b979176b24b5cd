//! The API: HTTP/1.1 on a Unix socket, for commands, scripts and pages.
//!
//! Reads go straight to the core's values and the database; what changes something is an event for the driver. One
//! request for each connection. Connections, the bytes of requests and of unread answers, and time are bounded.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::fmt;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::Duration;

use async_net::unix::UnixListener;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Bytes};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hypernode_core::contract::event::{self as core, Answer};
use hypernode_core::types::clock::Monotonic;
use rustix::fs::Mode;
use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use smol::channel::Sender;
use smol::future::FutureExt;
use smol::io::{AsyncRead, AsyncWrite};
use smol::{Async, LocalExecutor, Task, Timer};
use smol_hyper::rt::{FuturesIo, SmolTimer};

use crate::shell::disk::file_permissions;
use crate::shell::engine::Engine;
use crate::shell::host::clock::SystemClock;
use crate::shell::net::connection_limits::Refused;

mod answer;
mod error;
mod figures;
mod invitations;
mod members;
mod query;
mod records;
mod route;
mod watch;

use answer::Answered;
pub use error::ApiError;

/// Connections served at once. When there are more, the oldest of the user who has most is closed. An answer takes milliseconds, so it
/// is one whose client sends nothing or does not read, and no other user's program must keep the owner from asking how the node is.
const CONNECTIONS_MAX: usize = 32;
/// Bytes of a request before its body.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Bytes of a body: a message has at most 4,096, twice that in hex.
const BODY_BYTES_MAX: usize = 16 * 1024;
/// Bytes of all answers that clients have not read yet: as much as our own client takes in one.
const UNREAD_BYTES_MAX: usize = super::client::ANSWER_BYTES_MAX;
/// An answer up to this length always has room: it needs no more memory than was set aside for the request, which is gone by then.
const SHORT_ANSWER_BYTES: usize = BODY_BYTES_MAX;
/// The memory that the API may take, in bytes: a request on each connection, and the answers that clients have not read yet.
pub const MEMORY_BYTES: usize =
    CONNECTIONS_MAX * (HEAD_BYTES_MAX + BODY_BYTES_MAX) + UNREAD_BYTES_MAX;
/// From accepting a connection to closing it.
const CONNECTION_TIME: Duration = Duration::from_secs(10);
/// Longest path of a Unix socket, in bytes: the kernel has 108, one of them a zero.
pub const SOCKET_PATH_MAX: usize = 107;
/// For the node's user and group.
const SOCKET_MODE: u32 = 0o660;
/// Between two looks whether the socket is still there.
const LOOK_EVERY_MS: u64 = 2_000;
/// Connections that wait to be accepted.
const BACKLOG: i32 = 64;

/// What a client wants of the core, and where the answer goes. Dropped without an answer, the storage has failed.
pub struct Submission {
    pub request: core::Request,
    pub answer: Sender<Answer>,
}

/// What the API reads, and where it sends what it cannot read.
pub struct ApiContext {
    pub engine: Rc<RefCell<Engine>>,
    pub clock: Rc<SystemClock>,
    pub refused: Refused,
    pub submissions: Sender<Submission>,
}

/// The running API. Dropping it ends it and takes its socket away.
pub struct Api {
    path: PathBuf,
    executor: Rc<LocalExecutor<'static>>,
    context: Rc<ApiContext>,
    accepting: Option<Task<()>>,
    connections: Connections,
    /// When it looked whether its socket is still there, and whether it was.
    looked: Monotonic,
    is_there: bool,
}

/// Those being served, the oldest first.
type Connections = Rc<RefCell<Vec<Connection>>>;

struct Connection {
    /// The user whose program has connected, as the kernel says.
    user: u32,
    /// The length of its answer, once there is one. We hold it until the client has read it all.
    answer_bytes: Rc<Cell<usize>>,
    serving: Task<()>,
}

/// Why there is no API.
#[derive(Debug)]
pub enum SocketError {
    /// A socket's path has at most 107 bytes.
    TooLong {
        path: PathBuf,
    },
    /// Something else has this name.
    NoSocket {
        path: PathBuf,
    },
    /// Another process answers there.
    InUse {
        path: PathBuf,
    },
    Io {
        path: PathBuf,
        error: io::Error,
    },
}

/// Makes the socket. The caller holds the data directory, so that a socket nobody answers is a leftover.
pub fn bind(path: &Path) -> Result<UnixListener, SocketError> {
    let failed = |error| SocketError::Io { path: path.to_owned(), error };
    if path.as_os_str().len() > SOCKET_PATH_MAX {
        return Err(SocketError::TooLong { path: path.to_owned() });
    }
    match std::fs::symlink_metadata(path) {
        Ok(there) if !there.file_type().is_socket() => {
            return Err(SocketError::NoSocket { path: path.to_owned() });
        }
        Ok(_) if std::os::unix::net::UnixStream::connect(path).is_ok() => {
            return Err(SocketError::InUse { path: path.to_owned() });
        }
        Ok(_) => std::fs::remove_file(path).map_err(failed)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(failed(error)),
    }
    let listener = make(path).map_err(failed)?;
    Async::new(listener).map(UnixListener::from).map_err(failed)
}

/// A socket that is never open to others: its name appears with the mode that the socket has by then, and the umask of
/// the process, which all threads share, stays as it is.
fn make(path: &Path) -> io::Result<std::os::unix::net::UnixListener> {
    let (flags, address) = (SocketFlags::CLOEXEC, SocketAddrUnix::new(path)?);
    let socket = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    rustix::fs::fchmod(&socket, Mode::from_raw_mode(SOCKET_MODE))?;
    net::bind(&socket, &address)?;
    // The umask may have taken rights away.
    std::fs::set_permissions(path, Permissions::from_mode(SOCKET_MODE))?;
    file_permissions::give_name(path);
    net::listen(&socket, BACKLOG)?;
    Ok(socket.into())
}

impl Api {
    /// Answers on a socket made by [`bind`].
    pub fn start(
        executor: &Rc<LocalExecutor<'static>>,
        listener: UnixListener,
        path: &Path,
        context: ApiContext,
    ) -> Api {
        let mut api = Api {
            path: path.to_owned(),
            executor: Rc::clone(executor),
            looked: context.clock.now().mono,
            context: Rc::new(context),
            accepting: None,
            connections: Connections::default(),
            is_there: true,
        };
        api.answer_on(listener);
        api
    }

    fn answer_on(&mut self, listener: UnixListener) {
        let (executor, connections) = (Rc::downgrade(&self.executor), Rc::clone(&self.connections));
        let accepting = accept(listener, Rc::clone(&self.context), executor, connections);
        self.accepting = Some(self.executor.spawn(accepting));
    }

    /// Makes the socket again when somebody has deleted it: nobody could ask the node any more, and all commands would say
    /// that none is running. Called on each turn of the driver; it looks every few seconds.
    pub fn keep(&mut self) {
        let now = self.context.clock.now().mono;
        if now.since(self.looked) < LOOK_EVERY_MS {
            return;
        }
        self.looked = now;
        let was_there = std::mem::replace(&mut self.is_there, self.path.exists());
        if self.is_there {
            return;
        }
        match bind(&self.path) {
            Ok(listener) => {
                log::warn!("{} was deleted: the API's socket is made again", self.path.display());
                self.answer_on(listener);
                self.is_there = true;
            }
            // Said once.
            Err(error) if was_there => log::error!("the API's socket was deleted: {error}"),
            Err(_) => {}
        }
    }

    /// Ends it; when this returns, it holds nothing of what it was started with.
    pub async fn stop(mut self) {
        if let Some(accepting) = self.accepting.take() {
            accepting.cancel().await;
        }
        let connections = std::mem::take(&mut *self.connections.borrow_mut());
        for connection in connections {
            connection.serving.cancel().await;
        }
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        // It may be gone already.
        let _ = std::fs::remove_file(&self.path);
    }
}

async fn accept(
    listener: UnixListener,
    context: Rc<ApiContext>,
    executor: Weak<LocalExecutor<'static>>,
    connections: Connections,
) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let Some(executor) = executor.upgrade() else { return };
                let context = Rc::clone(&context);
                let user = net::sockopt::socket_peercred(&stream).map_or(0, |it| it.uid.as_raw());
                let answer_bytes = Rc::new(Cell::new(0));
                let (own, all) = (Rc::clone(&answer_bytes), Rc::downgrade(&connections));
                let may_send = move |bytes| {
                    let is_room = all
                        .upgrade()
                        .is_some_and(|all| make_room(&mut all.borrow_mut(), user, bytes));
                    own.set(if is_room { bytes } else { 0 });
                    is_room
                };
                let serving =
                    executor.spawn(async move { serve(stream, &context, may_send).await });
                let mut connections = connections.borrow_mut();
                connections.retain(|connection| !connection.serving.is_finished());
                if connections.len() >= CONNECTIONS_MAX {
                    let held: Vec<_> = connections.iter().map(|it| (it.user, 1)).collect();
                    connections.remove(gives_way(&held));
                }
                connections.push(Connection { user, answer_bytes, serving });
            }
            Err(error) => {
                log::warn!("the API accepts no connection: {error}");
                Timer::after(Duration::from_secs(1)).await;
            }
        }
    }
}

/// Makes room for an answer to this user, by closing connections of users who have more unread than he. Returns false if it is he who
/// has most: a clear refusal is better than cutting off an answer that he may be reading. A short answer always has room.
fn make_room(connections: &mut Vec<Connection>, user: u32, bytes: usize) -> bool {
    connections.retain(|connection| !connection.serving.is_finished());
    loop {
        let unread = connections.iter().map(|it| (it.user, it.answer_bytes.get()));
        let held: Vec<_> = unread.chain([(user, bytes)]).collect();
        let all_bytes: usize = held.iter().map(|it| it.1).sum();
        if bytes <= SHORT_ANSWER_BYTES || all_bytes <= UNREAD_BYTES_MAX {
            return true;
        }
        let at = gives_way(&held);
        if held[at].0 == user {
            return false;
        }
        connections.remove(at);
    }
}

/// The place of the connection that is closed, given the user of each and how much it holds: the oldest of the user who holds most.
fn gives_way(held: &[(u32, usize)]) -> usize {
    let of = |user: u32| held.iter().filter(|it| it.0 == user).map(|it| it.1).sum::<usize>();
    let holders = held.iter().enumerate().filter(|(_, (_, amount))| *amount > 0);
    holders.rev().max_by_key(|(_, (user, _))| of(*user)).map_or(0, |(at, _)| at)
}

/// Answers the one request of a client, and ends its stream. `may_send` is asked whether there is room for an answer of so many bytes.
pub async fn serve<S>(stream: S, context: &ApiContext, may_send: impl Fn(usize) -> bool)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let service = service_fn(|request| async {
        let result = answer(context, request).await;
        let result = result.and_then(|(status, json)| {
            may_send(json.len()).then_some((status, json)).ok_or_else(busy)
        });
        Ok::<_, Infallible>(response(result))
    });
    let connection = http1::Builder::new()
        .timer(SmolTimer::new())
        .header_read_timeout(CONNECTION_TIME)
        .max_buf_size(HEAD_BYTES_MAX)
        .keep_alive(false)
        .serve_connection(FuturesIo::new(stream), service);
    let late = async {
        Timer::after(CONNECTION_TIME).await;
        Ok(())
    };
    if let Err(error) = connection.or(late).await {
        log::debug!("the API lost a connection: {error}");
    }
}

async fn answer<B>(context: &ApiContext, request: Request<B>) -> Answered
where
    B: Body,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let path = request.uri().path();
    match (request.method(), path) {
        (&Method::POST, path) if route::method(path).is_some_and(|it| it.contains("POST")) => {
            let path = path.to_owned();
            let key = request.headers().get("idempotency-key").cloned();
            let bytes = body(request.into_body()).await?;
            route::post(context, &path, key.as_ref().map(HeaderValue::as_bytes), &bytes).await
        }
        // hyper leaves the body out of the answer to a HEAD.
        (&Method::GET | &Method::HEAD, path) if route::method(path) != Some("POST") => {
            route::read(context, path, request.uri().query().unwrap_or(""))
        }
        (_, path) => Err(match route::method(path) {
            Some(allowed) => ApiError::method(allowed),
            None => ApiError::not_found("there is nothing of this name"),
        }),
    }
}

fn busy() -> ApiError {
    let (status, message) = (
        StatusCode::SERVICE_UNAVAILABLE,
        "your programs have too many answers that they have not read yet",
    );
    ApiError::new(status, "busy", message, "ask again in a moment, with fewer requests at once")
}

fn response(result: Answered) -> Response<Full<Bytes>> {
    let allowed = result.as_ref().err().and_then(|error| error.allowed);
    let retry_after = result.as_ref().err().and_then(|error| error.retry_after);
    let (status, json) = result.unwrap_or_else(|error| (error.status, error.to_json()));
    let mut response = Response::new(Full::new(Bytes::from(json)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Some(seconds) = retry_after {
        headers.insert(RETRY_AFTER, seconds.into());
    }
    if let Some(method) = allowed {
        headers.insert(ALLOW, HeaderValue::from_static(method));
    }
    response
}

async fn body<B>(body: B) -> Result<Bytes, ApiError>
where
    B: Body,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    match Limited::new(body, BODY_BYTES_MAX).collect().await {
        Ok(whole) => Ok(whole.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(ApiError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too_large",
            "the body is longer than 16 KiB",
            "send less",
        )),
        Err(_) => Err(ApiError::bad("bad_body", "the body did not arrive whole")),
    }
}

impl fmt::Display for SocketError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SocketError::TooLong { path } => write!(
                f,
                "the path of the API's socket is longer than {SOCKET_PATH_MAX} bytes: {}",
                path.display()
            ),
            SocketError::NoSocket { path } => {
                write!(f, "{} is there and is no socket", path.display())
            }
            SocketError::InUse { path } => {
                write!(f, "another node answers on {}", path.display())
            }
            SocketError::Io { path, error } => {
                write!(f, "cannot make the API's socket {}: {error}", path.display())
            }
        }
    }
}

impl std::error::Error for SocketError {}

#[cfg(test)]
mod tests;
