//! The node's API for commands, programs and the page: HTTP/1.1 on a Unix socket, and on a TCP port
//! if the owner wants one.
//!
//! Reads go straight to the core's values and the database, while a change becomes an event for the
//! driver. Each connection carries one request. The number of connections, their time, and the
//! bytes of requests and of unread answers are bounded.
//!
//! Read `route.rs` first, which lists the masternode's routes. `exchange.rs` takes a request from
//! its connection through `access.rs` to its handler. Applications plug in through `app.rs`.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use async_net::TcpListener;
use async_net::unix::UnixListener;
use hypernode_core::contract::event::{Answer, PeerId, Request};
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::hash::hash;
use hypernode_core::types::message::PeerMessage;
use hypernode_http::server::{Connection, Connections};
use rustix::net::sockopt;
use smol::channel::Sender;
use smol::io::{AsyncRead, AsyncWrite};
use smol::lock::OnceCell;
use smol::{LocalExecutor, Task};

use crate::engine::Engine;
use crate::host::clock::SystemClock;
use crate::host::idle_pace::IdlePace;
use crate::host::tasks::Job;
use crate::host::ticker::period_end;
use crate::net::connection_limits::FailedConnections;
use crate::net::tcp;
use crate::settings::value::HttpPortConfig;

pub(crate) mod absence_causes;
pub mod access;
pub mod answer;
pub mod app;
pub mod body;
mod chain;
pub mod change_state;
mod cold_key;
mod deadline;
mod error;
pub mod exchange;
mod figures;
pub(crate) mod health_stream;
mod history;
mod invitations;
pub mod login;
pub mod lookup;
mod maintainer;
mod masternode;
mod members;
pub mod metrics;
pub mod node_change;
pub mod node_handle;
mod notices;
mod overview;
mod past;
mod payouts;
mod port;
mod public_list;
mod records;
mod registration_change;
mod registrations;
pub mod request;
mod restart;
pub mod route;
mod service;
mod session;
mod settings;
mod socket;
mod stamps;
mod stream;
mod tokens;
mod trust;
mod updates;
pub mod writing;

pub use access::Access;
use access::Listener;
pub use answer::ApiResult;
pub use answer::RawResult;
pub use answer::ok;
use app::MountedApp;
pub use error::ApiError;
pub use exchange::HttpExchange;
use exchange::{BODY_BYTES_MAX, HEAD_BYTES_MAX};
pub use node_handle::NodeHandle;
pub use request::ApiRequest;
pub use request::text_option;
pub(crate) use service::ApiState;
pub use socket::{SOCKET_PATH_MAX, SocketError, bind};
pub use writing::QUOTA_WAIT_MS_MAX;

/// The most memory that the API may use, in bytes. The socket and the port each hold a request for
/// every connection, and the answers that clients have not read yet. A long body is held three
/// times: as bytes, as text and as records.
pub const MEMORY_BYTES: usize = 2
    * (CONNECTIONS_MAX * (HEAD_BYTES_MAX + BODY_BYTES_MAX) + UNREAD_BYTES_MAX)
    + 3 * service::places::CONCURRENT_LONG_BODIES_MAX * exchange::LONG_BODY_BYTES_MAX
    + stream::ALL_STREAMS_MEMORY_BYTES
    + service::sealed_answers::READ_AHEAD_BYTES_MAX
    + hypernode_core::coin::registry::leavers::DEPARTURES_BYTES
    + crate::api_types::public_list::MEMORY_BYTES
    + service::notices::MEMORY_BYTES
    + super::page::COMPRESSED_BYTES_MAX
    + APPS_MEMORY_BYTES
    + login::MEMORY_BYTES;
/// The part of [`MEMORY_BYTES`] that all applications share.
pub const APPS_MEMORY_BYTES: usize = 14 << 20;
/// The most connections of one listener, not counting long-lived ones. An answer takes
/// milliseconds, so a connection that is evicted is one whose client does not send or read.
const CONNECTIONS_MAX: usize = 32;
/// The most bytes in all answers of one listener that clients have not read yet.
const UNREAD_BYTES_MAX: usize = super::client::ANSWER_BYTES_MAX;
/// The size of the kernel's send buffer for each client of the port.
const SEND_BUFFER_BYTES: usize = 64 * 1024;
/// How long a client of the port may leave our bytes unacknowledged.
const UNACKNOWLEDGED_MS_MAX: u32 = 60_000;

/// A client's request to the core, with the channel for the answer. If the driver drops it without
/// an answer, the storage has failed.
pub struct Submission {
    pub request: Request,
    pub answer: Sender<Answer>,
}

/// The API's access to its node: the state that it reads, and the channel for requests to the core.
#[derive(Clone)]
pub struct ApiContext {
    pub engine: Rc<RefCell<Engine>>,
    pub clock: Rc<SystemClock>,
    pub refused: FailedConnections,
    pub submissions: Sender<Submission>,
}

/// The running API. Dropping this value stops the API and deletes its socket.
pub struct Api {
    path: PathBuf,
    executor: Rc<LocalExecutor<'static>>,
    pub(crate) service: Rc<ApiState>,
    socket: ListenerTasks,
    port: ListenerTasks,
    /// When the API next checks its socket file, and the problems in its health reports.
    next_check: Monotonic,
    next_health_check: Monotonic,
    pace: IdlePace,
    socket_exists: bool,
}

#[derive(Default)]
struct ListenerTasks {
    accepting: Option<Task<()>>,
    connections: Connections,
}

impl Api {
    /// Answers on a socket made by [`bind`].
    pub fn start(
        executor: &Rc<LocalExecutor<'static>>,
        listener: UnixListener,
        path: &Path,
        context: ApiContext,
    ) -> Api {
        Api::start_with(executor, listener, path, Rc::new(ApiState::new(context, None)))
    }

    /// Like [`Api::start`], for a state that may have a data directory and applications.
    pub(crate) fn start_with(
        executor: &Rc<LocalExecutor<'static>>,
        listener: UnixListener,
        path: &Path,
        service: Rc<ApiState>,
    ) -> Api {
        let pace = IdlePace::of(service.handle.engine().network());
        let mut api = Api {
            path: path.to_owned(),
            executor: Rc::clone(executor),
            next_check: period_end(service.handle.now().mono, pace.tick_ms),
            next_health_check: Monotonic(0),
            pace,
            service,
            socket: ListenerTasks::default(),
            port: ListenerTasks::default(),
            socket_exists: true,
        };
        api.serve_socket(listener);
        api
    }

    fn serve_socket(&mut self, listener: UnixListener) {
        let next_client = async move || {
            let (stream, _) = listener.accept().await?;
            let user =
                sockopt::socket_peercred(&stream).map_or(0, |credentials| credentials.uid.as_raw());
            Ok(((stream, Listener::Socket), user))
        };
        self.socket.accepting = Some(self.accept(Job::Api, &self.socket.connections, next_client));
    }

    /// Starts to answer on a TCP port, too. If `bound` is `None`, the port is bound in the
    /// background, with retries.
    pub(crate) fn open_port(&mut self, port: HttpPortConfig, bound: Option<std::net::TcpListener>) {
        let bound = Cell::new(bound);
        let listener = OnceCell::new();
        let port = Rc::new(port);
        self.service.port.replace(Some(Rc::clone(&port)));
        let next_client = async move || {
            let listen = async || {
                let bound = match bound.take() {
                    Some(bound) => Ok(bound),
                    None => tcp::bind(port.at),
                };
                let at = port.at;
                bound
                    .and_then(TcpListener::try_from)
                    .map_err(|error| io::Error::other(format!("cannot listen on {at}: {error}")))
            };
            let (stream, client) = listener.get_or_try_init(listen).await?.accept().await?;
            // A stream sends small pieces, and a client that does not read must not cost the kernel
            // megabytes.
            let _ = stream.set_nodelay(true);
            let _ = sockopt::set_socket_send_buffer_size(&stream, SEND_BUFFER_BYTES);
            // Otherwise a client that has vanished from the wifi keeps its stream for a quarter of an
            // hour.
            let _ = sockopt::set_tcp_user_timeout(&stream, UNACKNOWLEDGED_MS_MAX);
            let own = stream.local_addr().map_or(port.at.ip, |own| own.ip());
            let via = Listener::Port { port: Rc::clone(&port), client: client.ip(), own };
            Ok(((stream, via), client_id(client.ip())))
        };
        self.port.accepting = Some(self.accept(Job::Page, &self.port.connections, next_client));
    }

    fn accept<S: AsyncRead + AsyncWrite + Unpin + 'static>(
        &self,
        job: Job,
        connections: &Connections,
        next_client: impl AsyncFn() -> io::Result<((S, Listener), u32)> + 'static,
    ) -> Task<()> {
        let executor = Rc::downgrade(&self.executor);
        let service = Rc::clone(&self.service);
        let connections = connections.clone();
        let serve = move |(stream, listener), connection: Rc<Connection>| {
            let service = Rc::clone(&service);
            async move {
                // A short answer always fits, into the memory that was set aside for its request.
                let may_send = |bytes| {
                    let max = if bytes <= BODY_BYTES_MAX { usize::MAX } else { UNREAD_BYTES_MAX };
                    connection.reserve_answer(bytes, max)
                };
                exchange::serve_connection(stream, &service, &listener, &connection, may_send)
                    .await;
            }
        };
        self.service.handle.tasks.spawn(&self.executor, job, async move || {
            let Err(error) =
                connections.accept(&executor, CONNECTIONS_MAX, &next_client, &serve).await;
            error.to_string()
        })
    }

    /// Records a message between this node and a peer, for the page's picture of the traffic.
    pub(crate) fn record_traffic(&self, peer: PeerId, message: &PeerMessage, is_sent: bool) {
        if self.port.accepting.is_some() {
            let clock = &self.service.handle.context.clock;
            self.service.traffic.borrow_mut().record(clock, peer, is_sent, message);
        }
    }

    /// Does the API's periodic work. The driver calls this on each turn.
    ///
    /// It wakes the clients that wait for a seal. Every few seconds it also recreates the socket if
    /// somebody has deleted it, since all commands would otherwise say that no node is running.
    pub fn keep(&mut self) {
        let now = self.service.handle.now().mono;
        self.service.after_input(now);
        if now < self.next_check {
            return;
        }

        self.next_check = period_end(now, self.pace.tick_ms);
        // After a failure, the next check tries again.
        let _ = self.service.handle.settings.read_if_unread(&self.service.handle.context);
        members::forget_old_wish_to_leave(&self.service.handle);
        if now >= self.next_health_check {
            self.next_health_check = period_end(now, self.pace.health_ms);
            self.service.refresh_stale_health_problems(now);
        }
        self.service.update_payouts(&self.service.handle.engine());
        self.service.keep_notices_up(&self.service.handle.engine());

        let existed = self.socket_exists;
        self.socket_exists = self.path.exists();
        if self.socket_exists {
            return;
        }
        match bind(&self.path) {
            Ok(listener) => {
                log::warn!("{} was deleted: the API's socket is made again", self.path.display());
                self.serve_socket(listener);
                self.socket_exists = true;
            }
            // Only the first failure is logged.
            Err(error) if existed => log::error!("the API's socket was deleted: {error}"),
            Err(_) => {}
        }
    }

    /// Stops the API. When this returns, no task holds a reference to the [`ApiContext`].
    pub async fn stop(mut self) {
        for listening in [&mut self.socket, &mut self.port] {
            if let Some(accepting) = listening.accepting.take() {
                accepting.cancel().await;
            }
            listening.connections.close().await;
        }
        self.service.history.borrow_mut().save_on_shutdown(&self.service.handle.context);
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        // The socket may have been deleted already.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// The id under which a client's connections are counted. All addresses of an IPv6 /64 share one
/// id, since a single client can use any of them.
pub fn client_id(ip: IpAddr) -> u32 {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.to_bits(),
        IpAddr::V6(ip) => u32::from_be_bytes(
            *hash("client", &[&ip.octets()[..8]]).0.first_chunk().expect("a hash has 32 bytes"),
        ),
    }
}

/// Answers one request on a stream, with the owner's rights, and closes the stream. `may_send` is
/// asked whether there is memory for an answer of the given length.
pub async fn serve<S>(stream: S, context: &ApiContext, may_send: impl Fn(usize) -> bool)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let service = ApiState::new(context.clone(), None);
    let connection = Connection::default();
    exchange::serve_connection(stream, &service, &Listener::Socket, &connection, may_send).await;
}

#[cfg(test)]
mod tests;
