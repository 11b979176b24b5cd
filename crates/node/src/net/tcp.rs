//! Connections over TCP: listens, dials, shakes hands, and turns what happens into events of the
//! core.
//!
//! Until the handshake is done, `connection_limits` bounds what comes in. From then on the core
//! decides who stays, and why a connection ends.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use async_net::TcpListener;
use hypernode_core::contract::discovery::DialError;
use hypernode_core::contract::event::{Blame, Input, PeerId};
use hypernode_core::p2p::peers::MemberIps;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::relay::Ticket;
use hypernode_core::types::message::{BODIES_BYTES_MAX, PeerMessage, QUORUM_BYTES_MAX};
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;
use smol::{Async, LocalExecutor, Task};

use super::connection::{Connection, Inbox, QueuedBytes};
use super::connection_limits::{ConnectionLimits, DialSlot, FailedConnections};
use super::noise::{Preamble, RECORD_PLAIN_MAX, Role, StaticKey};
use super::read_rate_limit::{PeerClass, ReadRateLimit, Strangers};
use super::send_queue::CountedFrame;
use crate::host::tasks::{Job, JobSupervisor};
use crate::settings::memory::Bounds;

mod patience;
mod relay;
mod setup;
mod setup_error;
mod socket;
#[cfg(test)]
mod tests;

use patience::HandshakeTimeouts;
pub(crate) use relay::BUFFER_MEMORY_BYTES_MAX as RELAY_BYTES;
use relay::Relays;
use setup::{DialSource, EncryptedSocket, HandshakeContext, SetupEvent};
pub(super) use socket::begin_connecting;
pub use socket::bind;

/// The most connection events that may queue for the driver. When the queue is full, reading
/// pauses.
const CONNECTION_EVENTS_MAX: usize = 32;
/// The memory budget of the queued connection events. The largest unsolicited message is a quorum.
pub const CONNECTION_EVENTS_BYTES: usize = CONNECTION_EVENTS_MAX * QUORUM_BYTES_MAX;
/// The most memory that a response with block bodies uses, raw and decoded.
pub const ANSWER_BYTES: usize = 2 * BODIES_BYTES_MAX;
/// The most events of accepting and dialling that may queue for the driver.
const SETUP_EVENTS_MAX: usize = 16;
/// Connections that we are closing, each for up to a second so that the peer hears why. When there
/// are more, the oldest is closed at once.
const CLOSING_CONNECTIONS_MAX: usize = 64;
/// The memory budget of closing connections: one outgoing record each, as ciphertext and plaintext.
/// Their send queues are counted elsewhere.
pub const CLOSING_BYTES: usize = CLOSING_CONNECTIONS_MAX * 2 * RECORD_PLAIN_MAX;

/// All connections of a node.
pub struct Tcp {
    executor: Rc<LocalExecutor<'static>>,
    context: Rc<HandshakeContext>,
    /// The task that accepts connections, and the task that schedules their handshakes.
    listener_tasks: Option<[Task<()>; 2]>,
    limits: Rc<ConnectionLimits>,
    /// Where we listen.
    listens_at: Option<SocketAddr>,
    relays: Relays,
    /// Connections being made.
    connection_attempts: Vec<Task<()>>,
    setup_events: Receiver<SetupEvent>,
    events: Receiver<(PeerId, Input)>,
    events_sender: Sender<(PeerId, Input)>,
    /// The established connections. Each outbound one holds a dial slot.
    connections: BTreeMap<PeerId, (Connection, Option<DialSlot>)>,
    shared_stranger_limit: Rc<Strangers>,
    /// The total bytes in all send queues, with each frame counted once. When it exceeds
    /// `total_queued_bytes_max`, the peer with the longest queue is disconnected.
    total_queued_bytes: Rc<Cell<usize>>,
    total_queued_bytes_max: usize,
    /// The id of the newest connection. Ids are never reused.
    last_peer_id: u64,
    /// Failed dials and disconnections that we caused ourselves and have yet to report.
    pending_events: VecDeque<Input>,
    closing_connections: Vec<Task<()>>,
}

impl Tcp {
    /// Creates the transport, with no listener and no connections.
    pub fn new(executor: &Rc<LocalExecutor<'static>>, network_id: Hash, bounds: &Bounds) -> Tcp {
        let (setup_sender, setup_events) = smol::channel::bounded(SETUP_EVENTS_MAX);
        let (events_sender, events) = smol::channel::bounded(CONNECTION_EVENTS_MAX);
        let context = HandshakeContext {
            ours: Preamble::of(network_id),
            key: StaticKey::generate(),
            setup_events: setup_sender,
            refused: FailedConnections::default(),
            patience: HandshakeTimeouts::default(),
        };
        Tcp {
            executor: Rc::clone(executor),
            context: Rc::new(context),
            listener_tasks: None,
            limits: Rc::new(ConnectionLimits::new(bounds.dialled)),
            listens_at: None,
            relays: Relays::default(),
            connection_attempts: Vec::new(),
            setup_events,
            events,
            events_sender,
            connections: BTreeMap::new(),
            shared_stranger_limit: Rc::default(),
            total_queued_bytes: Rc::default(),
            total_queued_bytes_max: bounds.sending_bytes,
            last_peer_id: 0,
            pending_events: VecDeque::new(),
            closing_connections: Vec::new(),
        }
    }

    /// Accepts connections from now on.
    pub fn listen(&mut self, listener: std::net::TcpListener) -> io::Result<()> {
        self.listen_with(&JobSupervisor::default(), listener)
    }

    /// Like [`Tcp::listen`], with the tasks under the given supervisor.
    pub(crate) fn listen_with(
        &mut self,
        tasks: &JobSupervisor,
        listener: std::net::TcpListener,
    ) -> io::Result<()> {
        rustix::net::listen(&listener, socket::BACKLOG)?;
        socket::share_port(&listener)?;
        self.listens_at = Some(listener.local_addr()?);
        let listener = TcpListener::from(Async::new(listener)?);

        let setup_events = self.context.setup_events.clone();
        let accepting = tasks.spawn(&self.executor, Job::Listener, async move || {
            setup::accept(&listener, &setup_events).await
        });
        let limits = Rc::clone(&self.limits);
        let giving_turns = tasks.spawn(&self.executor, Job::Handshakes, async move || {
            Rc::clone(&limits).give_turns().await;
            "it gives no more turns".to_owned()
        });
        self.listener_tasks = Some([accepting, giving_turns]);
        Ok(())
    }

    /// Sets the registered addresses of masternodes, whose handshakes get priority.
    pub fn set_members(&self, members: MemberIps) {
        self.limits.set_members(members);
    }

    /// Sets the read rate of a peer that has identified itself. Masternodes and peers that we
    /// dialled get the high rate.
    pub fn set_masternode(&self, peer: PeerId, is_masternode: bool) {
        if let Some((connection, slot)) = self.connections.get(&peer) {
            let has_high_rate = is_masternode || slot.is_some();
            let class = if has_high_rate { PeerClass::Masternode } else { PeerClass::Stranger };
            connection.rate_limit().set_class(class);
        }
    }

    /// The record of failed connection attempts.
    pub fn refused(&self) -> FailedConnections {
        self.context.refused.clone()
    }

    /// Waits for the next input for the core. Cancel-safe.
    pub async fn next_input(&mut self) -> Input {
        loop {
            if let Some(event) = self.try_next_input() {
                return event;
            }
            let setup_events =
                async { self.setup_events.recv().await.map(SetupOrConnectionEvent::Setup) };
            let events = async { self.events.recv().await.map(SetupOrConnectionEvent::Connection) };
            let event = match setup_events.or(events).await.expect("we hold a sender of both") {
                SetupOrConnectionEvent::Setup(event) => self.on_setup_event(event),
                SetupOrConnectionEvent::Connection((peer, event)) => {
                    self.on_connection_event(peer, event)
                }
            };
            if let Some(event) = event {
                return event;
            }
        }
    }

    /// Returns the next input for the core if one is ready.
    pub(crate) fn try_next_input(&mut self) -> Option<Input> {
        loop {
            if let Some(event) = self.pending_events.pop_front() {
                return Some(event);
            }
            let event = match self.setup_events.try_recv() {
                Ok(event) => self.on_setup_event(event),
                Err(_) => {
                    let (peer, event) = self.events.try_recv().ok()?;
                    self.on_connection_event(peer, event)
                }
            };
            if event.is_some() {
                return event;
            }
        }
    }

    /// Opens a connection; `Connected` or `DialFailed` follows.
    pub fn dial(&mut self, endpoint: Endpoint) {
        self.dial_from(
            DialSource { listen_address: None, ..self.choose_dial_source(endpoint) },
            endpoint,
        );
    }

    /// Like [`Tcp::dial`], but also tries to get through a closed port, by dialling from the port
    /// on which we listen.
    pub(crate) fn dial_member(&mut self, endpoint: Endpoint) {
        self.dial_from(self.choose_dial_source(endpoint), endpoint);
    }

    /// Like [`Tcp::dial_member`], but from the port number of the endpoint.
    pub(crate) fn hole_punch(&mut self, endpoint: Endpoint) {
        let source = self.choose_dial_source(endpoint);
        let listen_address =
            source.listen_address.map(|at| SocketAddr::new(at.ip(), endpoint.port));
        self.dial_from(DialSource { listen_address, ..source }, endpoint);
    }

    /// Connects with the other holder of a ticket through a relay. `Relayed` follows if that works.
    pub(crate) fn dial_relay(&mut self, relay: Endpoint, ticket: Ticket, is_dialler: bool) {
        let Some(slot) = self.limits.dial() else { return };
        let role = if is_dialler { Role::Dialler } else { Role::Acceptor };
        let from = self.choose_dial_source(relay);
        self.spawn_attempt(setup::dial_relay(
            Rc::clone(&self.context),
            from,
            relay,
            ticket,
            role,
            slot,
        ));
    }

    /// Relays between the two members that show this ticket.
    pub(crate) fn open_relay(&mut self, pair: [PublicKey; 2], ticket: Ticket) {
        self.relays.open(&self.executor, pair, ticket);
    }

    fn dial_from(&mut self, from: DialSource, endpoint: Endpoint) {
        match self.limits.dial() {
            Some(slot) => {
                self.spawn_attempt(setup::dial(Rc::clone(&self.context), from, endpoint, slot))
            }
            None => {
                self.pending_events.push_back(Input::DialFailed { endpoint, why: DialError::Busy })
            }
        }
    }

    /// Chooses the source address of a dial. On loopback it is our listening address, since the
    /// system would use 127.0.0.1 for all nodes of a devnet, and there is no NAT to traverse.
    /// Elsewhere the system chooses.
    fn choose_dial_source(&self, to: Endpoint) -> DialSource {
        if !to.ip.is_loopback() {
            return DialSource { ip: None, listen_address: self.listens_at };
        }
        let own_ip = self.listens_at.map(|at| at.ip());
        let ip = own_ip.filter(|ip| ip.is_loopback() && ip.is_ipv4() == to.ip.is_ipv4());
        DialSource { ip, listen_address: None }
    }

    /// Queues a message for these peers. One that does not keep up is dropped, and `Disconnected`
    /// follows.
    pub fn send(&mut self, peers: &[PeerId], message: &PeerMessage) {
        let frame = CountedFrame::new(Rc::new(message.to_frame()), &self.total_queued_bytes);
        for peer in peers {
            let Some((connection, _)) = self.connections.get(peer) else { continue };
            if connection.send_counted(message, &frame).is_err() {
                self.drop_stuck(*peer);
            }
        }

        while self.total_queued_bytes.get() > self.total_queued_bytes_max {
            let fullest =
                self.connections.iter().max_by_key(|(_, (connection, _))| connection.waiting());
            let Some((peer, _)) = fullest else { break };
            self.drop_stuck(*peer);
        }
    }

    fn drop_stuck(&mut self, peer: PeerId) {
        if let Some((connection, _)) = self.connections.remove(&peer) {
            connection.abandon();
            self.pending_events.push_back(Input::Disconnected { peer, fault: Blame::Stuck });
        }
    }

    /// Sends what is queued for up to a second, and closes. No further event of this peer is
    /// reported.
    pub fn close(&mut self, peer: PeerId) {
        // Of the pending events, only a disconnect names a peer.
        self.pending_events
            .retain(|event| !matches!(event, Input::Disconnected { peer: of, .. } if *of == peer));
        if let Some((connection, slot)) = self.connections.remove(&peer) {
            self.closing_connections.retain(|task| !task.is_finished());
            if self.closing_connections.len() >= CLOSING_CONNECTIONS_MAX {
                drop(self.closing_connections.remove(0));
            }
            self.closing_connections.push(self.executor.spawn(close(connection, slot)));
        }
    }

    /// Like [`Tcp::close`], for a peer that does not answer any more. The connection ends with a
    /// reset, or the system and the routers would keep it for minutes, and no new one could be made
    /// between the same two ports.
    pub(crate) fn reset(&mut self, peer: PeerId) {
        if let Some((connection, _)) = self.connections.get(&peer) {
            connection.reset_on_close();
        }
        self.close(peer);
    }

    /// Drops all connections, connection attempts and relays, with their unreported events.
    pub fn clear(&mut self) {
        self.connection_attempts.clear();
        self.relays = Relays::default();
        while self.setup_events.try_recv().is_ok() {}
        self.connections.clear();
        self.pending_events.clear();
    }

    /// The peers with an established connection.
    pub fn peers(&self) -> Vec<PeerId> {
        self.connections.keys().copied().collect()
    }

    /// Closes all connections, and waits until what is queued has left, at most a second.
    pub async fn finish(mut self) {
        for (connection, slot) in std::mem::take(&mut self.connections).into_values() {
            self.closing_connections.push(self.executor.spawn(close(connection, slot)));
        }
        for task in self.closing_connections {
            task.await;
        }
    }

    fn spawn_attempt(&mut self, task: impl Future<Output = ()> + 'static) {
        self.connection_attempts.retain(|task| !task.is_finished());
        self.connection_attempts.push(self.executor.spawn(task.boxed_local()));
    }

    fn on_setup_event(&mut self, event: SetupEvent) -> Option<Input> {
        match event {
            SetupEvent::Accepted { from, stream } => {
                let pending = self.limits.begin_handshake(from.ip);
                self.spawn_attempt(setup::run_inbound_handshake(
                    Rc::clone(&self.context),
                    stream,
                    from,
                    pending,
                ));
                None
            }

            SetupEvent::Ticket { from, ticket, stream } => {
                if !self.relays.attach(ticket, stream) {
                    let why = "it shows a ticket that is unknown, used or too old";
                    self.context.refused.count("ticket", &why, from, false);
                }
                None
            }

            SetupEvent::Connected { endpoint, link, slot } => {
                let dialled = slot.is_some();
                let channel = link.channel.hash;
                let peer = self.start_connection(link, slot);
                Some(Input::Connected { peer, endpoint, dialled, channel })
            }

            SetupEvent::Relayed { ticket, link, slot } => {
                let channel = link.channel.hash;
                let peer = self.start_connection(link, Some(slot));
                Some(Input::Relayed { peer, ticket, channel })
            }

            SetupEvent::Failed { endpoint, why } => Some(Input::DialFailed { endpoint, why }),
        }
    }

    /// Starts the tasks of a new connection, and gives it its number.
    fn start_connection(
        &mut self,
        EncryptedSocket { stream, channel }: EncryptedSocket,
        slot: Option<DialSlot>,
    ) -> PeerId {
        self.last_peer_id += 1;
        let peer = PeerId(self.last_peer_id);
        let inbox = Inbox { peer, events: self.events_sender.clone(), convert: Some };
        let queued_bytes = QueuedBytes::new(&self.total_queued_bytes);
        let rate_limit = ReadRateLimit::new(&self.shared_stranger_limit, slot.is_some());
        let connection = Connection::start_with(
            &self.executor,
            stream,
            *channel,
            inbox,
            queued_bytes,
            rate_limit,
        );
        self.connections.insert(peer, (connection, slot));
        peer
    }

    /// Events of a connection that was dropped meanwhile are ignored.
    fn on_connection_event(&mut self, peer: PeerId, input: Input) -> Option<Input> {
        if !self.connections.contains_key(&peer) {
            return None;
        }
        if matches!(input, Input::Disconnected { .. }) {
            self.connections.remove(&peer);
        }
        Some(input)
    }
}

enum SetupOrConnectionEvent {
    Setup(SetupEvent),
    Connection((PeerId, Input)),
}

async fn close(connection: Connection, slot: Option<DialSlot>) {
    connection.close().await;
    drop(slot);
}
