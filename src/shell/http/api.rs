//! The API: HTTP/1.1 on a Unix socket, and on a TCP port if the owner wants one. For commands, programs and the page.
//!
//! Reads go straight to the core's values and the database; what changes something is an event for the driver. One
//! request for each connection. Connections, the bytes of requests and of unread answers, and time are bounded.

use std::cell::Cell;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::{Rc, Weak};

use async_net::TcpListener;
use async_net::unix::UnixListener;
use hypernode_core::contract::event::PeerId;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::hash::hash;
use hypernode_core::types::message::Message;
use rustix::net::sockopt;
use smol::future::yield_now;
use smol::io::{AsyncRead, AsyncWrite};
use smol::lock::OnceCell;
use smol::{LocalExecutor, Task};

use crate::shell::host::tasks::{Job, Tasks};
use crate::shell::net::tcp;

mod access;
mod answer;
mod connections;
mod context;
mod error;
mod exchange;
mod figures;
mod history;
mod invitations;
mod members;
mod metrics;
mod outages;
mod overview;
mod past;
mod port;
mod query;
mod records;
mod route;
mod service;
mod socket;
mod spaces;
mod store;
mod stream;
mod tokens;
mod troubles;
mod watch;
mod writing;

use access::Door;
use connections::{CONNECTIONS_MAX, Connections, UNREAD_BYTES_MAX};
pub use context::{ApiContext, Submission};
pub use error::ApiError;
use exchange::{BODY_BYTES_MAX, HEAD_BYTES_MAX, Place};
pub(crate) use history::HistoryDocument;
pub(crate) use port::{HttpPort, PORT as HTTP_PORT};
use service::Service;
pub use socket::{SOCKET_PATH_MAX, SocketError, bind};
pub(crate) use store::DEFAULT_SPACE;
pub(crate) use tokens::{NewToken, TokenOrder, TokensDocument};

/// The memory that the API may take, in bytes. For socket and port each: a request on each connection, and the answers that clients
/// have not read yet. Long bodies, each as bytes, text and records. And the streams.
pub const MEMORY_BYTES: usize = 2
    * (CONNECTIONS_MAX * (HEAD_BYTES_MAX + BODY_BYTES_MAX) + UNREAD_BYTES_MAX)
    + 3 * service::LONG_BODIES_MAX * exchange::LONG_BODY_BYTES_MAX
    + stream::MEMORY_BYTES
    + store::MEMORY_BYTES;
/// Between two looks whether the socket is still there.
const LOOK_EVERY_MS: u64 = 2_000;
/// What the kernel holds for a client of the port that does not read.
const SEND_BUFFER_BYTES: usize = 64 * 1024;

/// The running API. Dropping it ends it and takes its socket away.
pub struct Api {
    path: PathBuf,
    executor: Rc<LocalExecutor<'static>>,
    service: Rc<Service>,
    socket: Listening,
    port: Listening,
    /// Runs the key-value store.
    store: Option<Task<()>>,
    /// When it looked whether its socket is still there, and whether it was.
    looked: Monotonic,
    is_there: bool,
}

#[derive(Default)]
struct Listening {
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
        Api::start_in(executor, (listener, path), context, (None, Tasks::default()))
    }

    /// The same for a node with a supervisor, and a data directory for its tokens and its history.
    pub(crate) fn start_in(
        executor: &Rc<LocalExecutor<'static>>,
        (listener, path): (UnixListener, &Path),
        context: ApiContext,
        (data_dir, tasks): (Option<&Path>, Tasks),
    ) -> Api {
        let mut service = Service::new(context.clone(), data_dir);
        service.tasks = tasks;
        let mut api = Api {
            path: path.to_owned(),
            executor: Rc::clone(executor),
            looked: context.clock.now().mono,
            service: Rc::new(service),
            socket: Listening::default(),
            port: Listening::default(),
            store: None,
            is_there: true,
        };
        api.answer_on(listener);
        api
    }

    fn answer_on(&mut self, listener: UnixListener) {
        let next = async move || {
            let (stream, _) = listener.accept().await?;
            let user = sockopt::socket_peercred(&stream).map_or(0, |it| it.uid.as_raw());
            Ok(((stream, user), Door::Socket))
        };
        self.socket.accepting = Some(self.accept(Job::Api, &self.socket.connections, next));
    }

    /// Answers on a TCP port, too. Without a listener it tries to get one.
    pub(crate) fn open_port(&mut self, port: HttpPort, bound: Option<std::net::TcpListener>) {
        let (bound, listener, port) = (Cell::new(bound), OnceCell::new(), Rc::new(port));
        self.service.port.replace(Some(Rc::clone(&port)));
        let next = async move || {
            let listen = async || {
                let bound = bound.take().map_or_else(|| tcp::bind(port.at), Ok);
                let at = port.at;
                bound
                    .and_then(TcpListener::try_from)
                    .map_err(|error| io::Error::other(format!("cannot listen on {at}: {error}")))
            };
            let (stream, client) = listener.get_or_try_init(listen).await?.accept().await?;
            // A stream sends small pieces, and a client that does not read shall not cost the kernel megabytes.
            let _ = stream.set_nodelay(true);
            let _ = sockopt::set_socket_send_buffer_size(&stream, SEND_BUFFER_BYTES);
            let is_welcome =
                stream.local_addr().is_ok_and(|own| port.serves(client.ip(), own.ip()));
            Ok(((stream, user_of(client.ip())), Door::Port { port: Rc::clone(&port), is_welcome }))
        };
        self.port.accepting = Some(self.accept(Job::Page, &self.port.connections, next));
    }

    /// Runs the key-value store with this command: at once, or from when it is needed.
    pub(crate) fn run_store(&mut self, (command, is_needed): (Command, bool)) {
        let service = Rc::clone(&self.service);
        if is_needed {
            service.store.need();
        }
        self.store = Some(self.executor.spawn(async move { store::run(&service, command).await }));
    }

    fn accept<S>(
        &self,
        job: Job,
        connections: &Connections,
        next: impl AsyncFn() -> io::Result<((S, u32), Door)> + 'static,
    ) -> Task<()>
    where
        S: AsyncRead + AsyncWrite + Unpin + 'static,
    {
        let executor: Weak<LocalExecutor<'static>> = Rc::downgrade(&self.executor);
        let (service, connections) = (Rc::clone(&self.service), connections.clone());
        self.service.tasks.spawn(&self.executor, job, async move || {
            loop {
                let (client, door) = match next().await {
                    Ok(accepted) => accepted,
                    Err(error) => return error.to_string(),
                };
                connections.make_place(&service).await;
                if let Some(executor) = executor.upgrade() {
                    connections.serve(&executor, &service, client, door);
                }
                yield_now().await;
            }
        })
    }

    /// Notes a message between this node and a peer, for the page's picture.
    pub(crate) fn saw(&self, peer: PeerId, message: &Message, is_sent: bool) {
        if self.port.accepting.is_some() {
            self.service.traffic.borrow_mut().note(
                &self.service.context.clock,
                (peer, is_sent),
                message,
            );
        }
    }

    /// Makes the socket again when somebody has deleted it: nobody could ask the node any more, and all commands would say
    /// that none is running. Called on each turn of the driver; it looks every few seconds. It also wakes who waits for a seal.
    pub fn keep(&mut self) {
        let now = self.service.context.clock.now().mono;
        self.service.tick(now);
        if now.since(self.looked) < LOOK_EVERY_MS {
            return;
        }
        self.looked = now;
        store::look_for_calls(&self.service);
        troubles::look(&self.service);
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
        if let Some(store) = self.store.take() {
            store.cancel().await;
        }
        for listening in [&mut self.socket, &mut self.port] {
            if let Some(accepting) = listening.accepting.take() {
                accepting.cancel().await;
            }
            listening.connections.close().await;
        }
        self.service.history.borrow_mut().finish(&self.service.context);
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        // It may be gone already.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// One number for all addresses that a client can easily have: in IPv6 those of its network.
fn user_of(ip: IpAddr) -> u32 {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.to_bits(),
        IpAddr::V6(ip) => u32::from_be_bytes(
            *hash("client", &[&ip.octets()[..8]]).0.first_chunk().expect("a hash has 32 bytes"),
        ),
    }
}

/// Answers the one request of a client, and ends its stream. `may_send` is asked whether there is room for an answer of so many bytes.
pub async fn serve<S>(stream: S, context: &ApiContext, may_send: impl Fn(usize) -> bool)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let service = Service::new(context.clone(), None);
    exchange::run(stream, &service, (&Door::Socket, &Place::default()), may_send).await;
}

#[cfg(test)]
mod tests;
