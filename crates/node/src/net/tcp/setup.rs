//! The way from a socket to an encrypted connection: accepting, dialling and the handshake. Each
//! attempt is a task, which reports its result to [`Tcp`](super::Tcp).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use async_net::{TcpListener, TcpStream};
use hypernode_core::contract::discovery::DialError;
use hypernode_core::contract::event::RELAY_TICKET_LIFETIME_MS;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::message::relay::Ticket;
use smol::channel::Sender;
use smol::future::FutureExt;
use smol::io::{AsyncReadExt, AsyncWriteExt};

use super::patience::{HANDSHAKE_TIMEOUT, HandshakeTimeouts};
use super::setup_error::SetupError;
use super::{relay, socket};
use crate::net::connection_limits::{DialSlot, FailedConnections, PendingHandshake};
use crate::net::noise::{Channel, Handshake, Preamble, Role, StaticKey};

/// The kernel ends a connection whose bytes stay unacknowledged for this long. TCP doubles its wait
/// after each loss, so after a longer cut a new connection is faster than the next retransmission.
const UNACKNOWLEDGED_TIMEOUT_MS: u32 = 8_000;

/// What the tasks that make connections share.
pub(crate) struct HandshakeContext {
    pub ours: Preamble,
    pub key: StaticKey,
    pub setup_events: Sender<SetupEvent>,
    pub refused: FailedConnections,
    pub patience: HandshakeTimeouts,
}

/// What the accepting and dialling tasks report about a connection that is being set up.
pub(crate) enum SetupEvent {
    Accepted {
        from: Endpoint,
        stream: TcpStream,
    },
    /// An inbound connection presents a relay ticket.
    Ticket {
        from: Endpoint,
        ticket: Ticket,
        stream: TcpStream,
    },
    /// The handshake has succeeded. `slot` is set if we are the dialler.
    Connected {
        endpoint: Endpoint,
        link: EncryptedSocket,
        slot: Option<DialSlot>,
    },
    Relayed {
        ticket: Ticket,
        link: EncryptedSocket,
        slot: DialSlot,
    },
    Failed {
        endpoint: Endpoint,
        why: DialError,
    },
}

/// A socket whose handshake is done.
pub(crate) struct EncryptedSocket {
    pub stream: TcpStream,
    pub channel: Box<Channel>,
}

/// Where a dial goes out from.
#[derive(Clone, Copy)]
pub(crate) struct DialSource {
    /// Our address, unless the system is to choose it.
    pub ip: Option<IpAddr>,
    /// Where we listen, if the dial may also go out from that port.
    pub listen_address: Option<SocketAddr>,
}

/// The result of a handshake that did not fail.
enum HandshakeOutcome {
    Link(EncryptedSocket, Role),
    /// The other side wants no handshake with us, but to be relayed.
    Ticket(Ticket),
}

/// Accepts connections. Returns only on failure, with the cause.
pub(crate) async fn accept(listener: &TcpListener, setup_events: &Sender<SetupEvent>) -> String {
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

/// Does the handshake of an accepted connection.
pub(crate) async fn run_inbound_handshake(
    context: Rc<HandshakeContext>,
    stream: TcpStream,
    endpoint: Endpoint,
    pending: PendingHandshake,
) {
    // The handshake counts as pending until its result is queued for the driver.
    let connected = async {
        let handshake = context.handshake(Role::Acceptor);
        let outcome = run_handshake(handshake, stream.clone(), Some(&pending), HANDSHAKE_TIMEOUT);
        let event = match outcome.await? {
            HandshakeOutcome::Link(link, _) => SetupEvent::Connected { endpoint, link, slot: None },
            HandshakeOutcome::Ticket(ticket) => {
                SetupEvent::Ticket { from: endpoint, ticket, stream }
            }
        };
        context.report(event).await;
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

/// Dials a node, and does the handshake.
pub(crate) async fn dial(
    context: Rc<HandshakeContext>,
    from: DialSource,
    endpoint: Endpoint,
    slot: DialSlot,
) {
    let connected = match from.listen_address {
        Some(listening) => socket::connect_or_punch(from.ip, listening, endpoint).await,
        None => socket::connect(from.ip, endpoint).await,
    };
    let stream = match connected {
        Ok(stream) => stream,
        Err(why) => {
            context.refused.count(why.code(), &why, endpoint, true);
            context.report(SetupEvent::Failed { endpoint, why }).await;
            return;
        }
    };

    let mut handshake = context.handshake(Role::Dialler);
    if from.listen_address.is_some() {
        handshake.allow_simultaneous_open();
    }
    let time = context.patience.timeout_for(endpoint);
    let outcome = run_outbound_handshake(handshake, stream, time).await;

    // An endpoint whose handshake has timed out gets longer for the next, until one succeeds.
    match outcome {
        Ok(_) => context.patience.forget(endpoint),
        Err(SetupError::Timeout) => context.patience.on_timeout(endpoint),
        Err(_) => {}
    }

    match outcome {
        Ok((link, Role::Dialler)) => {
            context.report(SetupEvent::Connected { endpoint, link, slot: Some(slot) }).await;
        }
        Ok((link, Role::Acceptor)) => {
            // The other side has dialled us at the same moment. For the core, it is the other's
            // dial that has worked.
            context.report(SetupEvent::Failed { endpoint, why: DialError::Silent }).await;
            context.report(SetupEvent::Connected { endpoint, link, slot: None }).await;
        }
        Err(error) => {
            context.refused.count(error.code(), &error, endpoint, true);
            context.report(SetupEvent::Failed { endpoint, why: error.dial_failure() }).await;
        }
    }
}

/// Dials a relay, and does the handshake with the other holder of the ticket.
pub(crate) async fn dial_relay(
    context: Rc<HandshakeContext>,
    from: DialSource,
    relay: Endpoint,
    ticket: Ticket,
    role: Role,
    slot: DialSlot,
) {
    let mut stream = match socket::connect(from.ip, relay).await {
        Ok(stream) => stream,
        Err(why) => {
            context.refused.count(why.code(), &why, relay, true);
            return;
        }
    };
    let handshaking = async {
        relay::present_ticket(&mut stream, ticket).await.map_err(SetupError::Io)?;
        run_outbound_handshake(context.handshake(role), stream, HANDSHAKE_TIMEOUT).await
    };
    match with_timeout(Duration::from_millis(RELAY_TICKET_LIFETIME_MS), handshaking).await {
        Ok((link, _)) => context.report(SetupEvent::Relayed { ticket, link, slot }).await,
        Err(error) => context.refused.count(error.code(), &error, relay, true),
    }
}

impl HandshakeContext {
    fn handshake(&self, role: Role) -> Handshake {
        Handshake::new(role, self.ours, self.key.clone())
    }

    async fn report(&self, event: SetupEvent) {
        // Sending fails only when the driver has stopped.
        let _ = self.setup_events.send(event).await;
    }
}

/// Does the handshake on a connection that we have opened. Returns the role that we have in the
/// end.
pub(crate) async fn run_outbound_handshake(
    handshake: Handshake,
    stream: TcpStream,
    time: Duration,
) -> Result<(EncryptedSocket, Role), SetupError> {
    match run_handshake(handshake, stream, None, time).await? {
        HandshakeOutcome::Link(link, role) => Ok((link, role)),
        HandshakeOutcome::Ticket(_) => {
            unreachable!("tickets are read only from accepted connections")
        }
    }
}

/// Runs a handshake within `time`. An inbound connection passes `pending`, and its wait in the
/// handshake queue counts towards that time.
async fn run_handshake(
    mut handshake: Handshake,
    mut stream: TcpStream,
    mut pending: Option<&PendingHandshake>,
    time: Duration,
) -> Result<HandshakeOutcome, SetupError> {
    stream.set_nodelay(true).map_err(SetupError::Io)?;
    // If the system lacks this option, our pings still find a dead connection.
    let _ = rustix::net::sockopt::set_tcp_user_timeout(&stream, UNACKNOWLEDGED_TIMEOUT_MS);

    let exchange = async move {
        let mut bytes = [0; 512];
        let mut length = 0;
        loop {
            // The first pass has no input, and sends our preamble.
            let done = handshake.input(&bytes[..length]);
            stream.write_all(&handshake.output()).await.map_err(SetupError::Io)?;
            if let Some(channel) = done.map_err(SetupError::Noise)? {
                let link = EncryptedSocket { stream, channel: Box::new(channel) };
                return Ok(HandshakeOutcome::Link(link, handshake.role()));
            }

            length = stream.read(&mut bytes).await.map_err(SetupError::Io)?;
            if length == 0 {
                return Err(SetupError::Io(io::ErrorKind::UnexpectedEof.into()));
            }

            // The first bytes of an inbound connection may be a ticket for our relay, in place of a
            // handshake. Otherwise the connection waits for its turn before we process them.
            if let Some(pending) = pending.take() {
                // A ticket is written at once and is short, so it arrives in one piece.
                if let Some(ticket) = relay::parse_ticket(&bytes[..length]) {
                    return Ok(HandshakeOutcome::Ticket(ticket));
                }
                pending.turn().await;
            }
        }
    };

    with_timeout(time, exchange).await
}

async fn with_timeout<T>(
    time: Duration,
    work: impl Future<Output = Result<T, SetupError>>,
) -> Result<T, SetupError> {
    hypernode_http::timeout(time, std::pin::pin!(work)).await.ok_or(SetupError::Timeout)?
}
