//! Connections over TCP: listens, dials, shakes hands, and turns what happens into events of the core.
//!
//! Until the handshake is done, `connection_limits` bounds what comes in. From then on the core decides who stays, and why a
//! connection ends.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use async_net::{TcpListener, TcpStream};
use hypernode_core::contract::discovery::DialFailure;
use hypernode_core::contract::event::{Event, Fault, PeerId};
use hypernode_core::p2p::peers::MemberAddresses;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::message::{BODIES_BYTES_MAX, Message, QUORUM_BYTES_MAX};
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{Async, LocalExecutor, Task, Timer};

use super::connection::{Connection, ConnectionEvent, Frame, QueuedBytes};
use super::connection_limits::{ConnectionLimits, DialSlot, PendingHandshake, Refused};
use super::noise::{Channel, Handshake, Preamble, RECORD_PLAIN_MAX, Role, StaticKey};
use super::read_rate_limit::{PeerClass, ReadRateLimit, Strangers};
use crate::shell::host::bounds::Bounds;
use crate::shell::host::tasks::{Job, Tasks};

mod setup_error;
mod socket;
#[cfg(test)]
mod tests;

use setup_error::SetupError;
pub use socket::bind;

/// A handshake is done within this time.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);
/// Events of connections that wait for the driver: beyond them, reading stops.
const CONNECTION_EVENTS_MAX: usize = 64;
/// What these may hold: no answer that was not asked for, which is at most a quorum.
pub const CONNECTION_EVENTS_BYTES: usize = CONNECTION_EVENTS_MAX * QUORUM_BYTES_MAX;
/// What an answer with bodies may hold: its frame, and what is decoded from it.
pub const ANSWER_BYTES: usize = 2 * BODIES_BYTES_MAX;
/// Connections that stand or failed, and wait for the driver.
const SETUP_EVENTS_MAX: usize = 16;
/// Connections that we are closing, each for up to a second so that the peer hears why. When there are more, the oldest is
/// closed at once.
const CLOSING_MAX: usize = 64;
/// What these may hold: a record on its way out, sealed and plain. What is queued is counted with all queues.
pub const CLOSING_BYTES: usize = CLOSING_MAX * 2 * RECORD_PLAIN_MAX;

/// All connections of a node.
pub struct Tcp {
    executor: Rc<LocalExecutor<'static>>,
    context: Rc<HandshakeContext>,
    /// Accepts connections, and says whose handshake is next.
    listening: Option<[Task<()>; 2]>,
    limits: Rc<ConnectionLimits>,
    /// The address from which we dial other nodes on loopback: there the system would take 127.0.0.1 for all nodes of a
    /// devnet. Elsewhere the system knows best.
    loopback: Option<IpAddr>,
    /// Connections being made.
    attempts: Vec<Task<()>>,
    setup_events: Receiver<SetupEvent>,
    events: Receiver<(PeerId, ConnectionEvent)>,
    events_sender: Sender<(PeerId, ConnectionEvent)>,
    /// Those that we dialled have a slot.
    connections: BTreeMap<PeerId, (Connection, Option<DialSlot>)>,
    strangers: Rc<Strangers>,
    /// Bytes that wait for peers. One alone may hold as much as its connection lets it; beyond `waiting_max`, the one that holds
    /// most goes.
    waiting: Rc<Cell<usize>>,
    waiting_max: usize,
    last_peer: u64,
    /// What is known already and not yet told.
    due: VecDeque<Event>,
    closing: Vec<Task<()>>,
}

/// What the tasks that make connections share.
struct HandshakeContext {
    ours: Preamble,
    key: StaticKey,
    setup_events: Sender<SetupEvent>,
    refused: Refused,
}

/// A step on the way to a connection.
enum SetupEvent {
    Accepted {
        from: Endpoint,
        stream: TcpStream,
    },
    Connected {
        endpoint: Endpoint,
        stream: TcpStream,
        channel: Box<Channel>,
        slot: Option<DialSlot>,
    },
    Failed {
        endpoint: Endpoint,
        why: DialFailure,
    },
}

impl Tcp {
    /// No connections yet.
    pub fn new(executor: &Rc<LocalExecutor<'static>>, network_id: Hash, bounds: &Bounds) -> Tcp {
        let (setup_sender, setup_events) = smol::channel::bounded(SETUP_EVENTS_MAX);
        let (events_sender, events) = smol::channel::bounded(CONNECTION_EVENTS_MAX);
        let context = HandshakeContext {
            ours: Preamble::of(network_id),
            key: StaticKey::generate(),
            setup_events: setup_sender,
            refused: Refused::default(),
        };
        Tcp {
            executor: Rc::clone(executor),
            context: Rc::new(context),
            listening: None,
            limits: Rc::new(ConnectionLimits::new(bounds.dialled)),
            loopback: None,
            attempts: Vec::new(),
            setup_events,
            events,
            events_sender,
            connections: BTreeMap::new(),
            strangers: Rc::default(),
            waiting: Rc::default(),
            waiting_max: bounds.sending_bytes,
            last_peer: 0,
            due: VecDeque::new(),
            closing: Vec::new(),
        }
    }

    /// Accepts connections from now on.
    pub fn listen(&mut self, listener: std::net::TcpListener) -> io::Result<()> {
        self.listen_with(&Tasks::default(), listener)
    }

    /// The same under a node's supervisor.
    pub(crate) fn listen_with(
        &mut self,
        tasks: &Tasks,
        listener: std::net::TcpListener,
    ) -> io::Result<()> {
        rustix::net::listen(&listener, socket::BACKLOG)?;
        self.loopback = Some(listener.local_addr()?.ip()).filter(IpAddr::is_loopback);
        let listener = TcpListener::from(Async::new(listener)?);
        let (setup_events, limits) = (self.context.setup_events.clone(), Rc::clone(&self.limits));
        let accepting = async move || accept(&listener, &setup_events).await;
        let turns = async move || {
            Rc::clone(&limits).give_turns().await;
            "it gives no more turns".to_owned()
        };
        self.listening = Some([
            tasks.spawn(&self.executor, Job::Listener, accepting),
            tasks.spawn(&self.executor, Job::Handshakes, turns),
        ]);
        Ok(())
    }

    /// Learns where masternodes are registered: they get in first.
    pub fn set_members(&self, members: MemberAddresses) {
        self.limits.set_members(members);
    }

    /// Learns whether the core knows a peer that has greeted as a masternode: those are read at once, strangers only so much.
    pub fn set_masternode(&self, peer: PeerId, is_masternode: bool) {
        if let Some((connection, slot)) = self.connections.get(&peer) {
            let is_chosen = is_masternode || slot.is_some();
            let class = if is_chosen { PeerClass::Masternode } else { PeerClass::Stranger };
            connection.rate_limit().set_class(class);
        }
    }

    /// Connections that came to nothing.
    pub fn refused(&self) -> Refused {
        self.context.refused.clone()
    }

    /// What happens next. May be dropped while it waits: nothing is lost.
    pub async fn next(&mut self) -> Event {
        loop {
            if let Some(event) = self.try_next() {
                return event;
            }
            let setup_events = async { Arrival::Setup(self.setup_events.recv().await) };
            let events = async { Arrival::Connection(self.events.recv().await) };
            let event = match setup_events.or(events).await {
                Arrival::Setup(Ok(event)) => self.setup_event(event),
                Arrival::Connection(Ok((peer, event))) => self.connection_event(peer, event),
                Arrival::Setup(Err(_)) | Arrival::Connection(Err(_)) => {
                    unreachable!("we hold a sender of both")
                }
            };
            if let Some(event) = event {
                return event;
            }
        }
    }

    /// What has happened already.
    pub fn try_next(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.due.pop_front() {
                return Some(event);
            }
            let event = match self.setup_events.try_recv() {
                Ok(event) => self.setup_event(event),
                Err(_) => {
                    let (peer, event) = self.events.try_recv().ok()?;
                    self.connection_event(peer, event)
                }
            };
            if event.is_some() {
                return event;
            }
        }
    }

    /// Opens a connection; `Connected` or `DialFailed` follows.
    pub fn dial(&mut self, endpoint: Endpoint) {
        match self.limits.dial() {
            Some(slot) => {
                let from = self.loopback.filter(|ip| {
                    endpoint.ip.is_loopback() && ip.is_ipv4() == endpoint.ip.is_ipv4()
                });
                self.attempt(dial(Rc::clone(&self.context), from, endpoint, slot));
            }
            None => self.due.push_back(Event::DialFailed { endpoint, why: DialFailure::Busy }),
        }
    }

    /// Queues a message for these peers. One that does not keep up is dropped, and `Disconnected` follows.
    pub fn send(&mut self, peers: &[PeerId], message: &Message) {
        let frame: Frame = Rc::new(message.to_frame());
        for peer in peers {
            let Some((connection, _)) = self.connections.get(peer) else { continue };
            if connection.send(message, &frame).is_err() {
                self.drop_stuck(*peer);
            }
        }
        while self.waiting.get() > self.waiting_max {
            let fullest =
                self.connections.iter().max_by_key(|(_, (connection, _))| connection.waiting());
            let Some((peer, _)) = fullest else { break };
            self.drop_stuck(*peer);
        }
    }

    fn drop_stuck(&mut self, peer: PeerId) {
        if let Some((connection, _)) = self.connections.remove(&peer) {
            connection.abandon();
            self.due.push_back(Event::Disconnected { peer, fault: Fault::Stuck });
        }
    }

    /// Sends what is queued, as far as it goes in a second, and closes. Nothing of this peer follows.
    pub fn close(&mut self, peer: PeerId) {
        self.due.retain(|event| !is_of(event, peer));
        if let Some((connection, slot)) = self.connections.remove(&peer) {
            self.closing.retain(|task| !task.is_finished());
            if self.closing.len() >= CLOSING_MAX {
                drop(self.closing.remove(0));
            }
            self.closing.push(self.executor.spawn(close(connection, slot)));
        }
    }

    /// Drops all connections, those being made too, and what they said.
    pub fn clear(&mut self) {
        self.attempts.clear();
        while self.setup_events.try_recv().is_ok() {}
        self.connections.clear();
        self.due.clear();
    }

    /// The peers that stand.
    pub fn peers(&self) -> Vec<PeerId> {
        self.connections.keys().copied().collect()
    }

    /// Closes all connections, and waits until what is queued has left, at most a second.
    pub async fn finish(mut self) {
        for (connection, slot) in std::mem::take(&mut self.connections).into_values() {
            self.closing.push(self.executor.spawn(close(connection, slot)));
        }
        for task in self.closing {
            task.await;
        }
    }

    fn attempt(&mut self, task: impl Future<Output = ()> + 'static) {
        self.attempts.retain(|task| !task.is_finished());
        self.attempts.push(self.executor.spawn(task));
    }

    fn setup_event(&mut self, event: SetupEvent) -> Option<Event> {
        Some(match event {
            SetupEvent::Accepted { from, stream } => {
                let pending = self.limits.begin_handshake(from.ip);
                self.attempt(admit(Rc::clone(&self.context), stream, from, pending));
                return None;
            }
            SetupEvent::Connected { endpoint, stream, channel, slot } => {
                self.last_peer += 1;
                let peer = PeerId(self.last_peer);
                let hash = channel.hash;
                let events = self.events_sender.clone();
                let waiting = QueuedBytes::new(&self.waiting);
                let dialled = slot.is_some();
                let rate_limit = ReadRateLimit::new(&self.strangers, dialled);
                let connection = Connection::start(
                    &self.executor,
                    peer,
                    (stream, *channel),
                    events,
                    waiting,
                    rate_limit,
                );
                self.connections.insert(peer, (connection, slot));
                Event::Connected { peer, endpoint, dialled, channel: hash }
            }
            SetupEvent::Failed { endpoint, why } => Event::DialFailed { endpoint, why },
        })
    }

    /// Events of a connection that was dropped meanwhile are ignored.
    fn connection_event(&mut self, peer: PeerId, event: ConnectionEvent) -> Option<Event> {
        if !self.connections.contains_key(&peer) {
            return None;
        }
        Some(match event {
            ConnectionEvent::Message(message, bytes) => Event::Received { peer, message, bytes },
            ConnectionEvent::End(fault) => {
                self.connections.remove(&peer);
                Event::Disconnected { peer, fault }
            }
        })
    }
}

enum Arrival {
    Setup(Result<SetupEvent, smol::channel::RecvError>),
    Connection(Result<(PeerId, ConnectionEvent), smol::channel::RecvError>),
}

fn is_of(event: &Event, of: PeerId) -> bool {
    match event {
        Event::Connected { peer, .. }
        | Event::Received { peer, .. }
        | Event::Disconnected { peer, .. } => *peer == of,
        Event::Wake
        | Event::DialFailed { .. }
        | Event::Ledger(_)
        | Event::LedgerSummary(_)
        | Event::Discovery(_)
        | Event::Request { .. } => false,
    }
}

/// Returns why it cannot go on.
async fn accept(listener: &TcpListener, setup_events: &Sender<SetupEvent>) -> String {
    loop {
        let event = match listener.accept().await {
            Ok((stream, from)) => SetupEvent::Accepted { from: from.into(), stream },
            Err(error) => return error.to_string(),
        };
        if let Err(error) = setup_events.send(event).await {
            return error.to_string();
        }
    }
}

async fn close(connection: Connection, slot: Option<DialSlot>) {
    connection.close().await;
    drop(slot);
}

async fn admit(
    context: Rc<HandshakeContext>,
    stream: TcpStream,
    endpoint: Endpoint,
    pending: PendingHandshake,
) {
    // It is pending until the driver takes it: then the core counts it.
    let connected = async {
        let channel = shake(&context, Role::Acceptor, &stream, Some(&pending)).await?;
        let event = SetupEvent::Connected { endpoint, stream: stream.clone(), channel, slot: None };
        // The driver is gone when nobody listens.
        let _ = context.setup_events.send(event).await;
        Ok::<(), SetupError>(())
    };
    let evicted = async {
        pending.evicted().await;
        Err(SetupError::Evicted)
    };
    if let Err(error) = connected.or(evicted).await {
        context.refused.count(error.code(), &error, endpoint, false);
    }
}

async fn dial(
    context: Rc<HandshakeContext>,
    from: Option<IpAddr>,
    endpoint: Endpoint,
    slot: DialSlot,
) {
    let event = match socket::connect(from, endpoint).await {
        Ok(stream) => match shake(&context, Role::Dialler, &stream, None).await {
            Ok(channel) => SetupEvent::Connected { endpoint, stream, channel, slot: Some(slot) },
            Err(error) => {
                context.refused.count(error.code(), &error, endpoint, true);
                SetupEvent::Failed { endpoint, why: error.dial_failure() }
            }
        },
        Err(error) => {
            context.refused.count(error.code(), &error, endpoint, true);
            SetupEvent::Failed { endpoint, why: error }
        }
    };
    // The driver is gone when nobody listens.
    let _ = context.setup_events.send(event).await;
}

/// Who comes to us has to wait for its turn, within the time that a handshake may take.
async fn shake(
    context: &HandshakeContext,
    role: Role,
    stream: &TcpStream,
    pending: Option<&PendingHandshake>,
) -> Result<Box<Channel>, SetupError> {
    stream.set_nodelay(true).map_err(SetupError::Io)?;
    let late = async {
        Timer::after(HANDSHAKE_TIME).await;
        Err(SetupError::Late)
    };
    let handshake = Handshake::new(role, context.ours, context.key.clone());
    exchange(handshake, stream.clone(), pending).or(late).await.map(Box::new)
}

async fn exchange(
    mut handshake: Handshake,
    mut stream: TcpStream,
    mut pending: Option<&PendingHandshake>,
) -> Result<Channel, SetupError> {
    let mut bytes = [0; 512];
    let mut length = 0;
    loop {
        let done = handshake.input(&bytes[..length]);
        stream.write_all(&handshake.output()).await.map_err(SetupError::Io)?;
        if let Some(channel) = done.map_err(SetupError::Noise)? {
            return Ok(channel);
        }
        length = stream.read(&mut bytes).await.map_err(SetupError::Io)?;
        if length == 0 {
            return Err(SetupError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        if let Some(pending) = pending.take() {
            pending.turn().await;
        }
    }
}
