//! A short-lived client of the peer protocol. It is anonymous: each connection uses a new key.

use std::net::ToSocketAddrs;
use std::rc::Rc;
use std::time::Duration;

use hypernode_core::contract::event::{Input, PeerId};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::Verifier;
use hypernode_core::types::message::{Hello, PeerMessage};
use hypernode_node::net::tcp::Tcp;
use hypernode_node::settings::memory::MemoryClass;
use smol::future::FutureExt;
use smol::{LocalExecutor, Timer};

use super::secret;
use crate::error::CommandError;
use crate::exit::Exit;

/// The time limit for connecting to one address and the whole exchange with it.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The most addresses of one name that are tried.
const ENDPOINTS_PER_HOST_MAX: usize = 4;
/// The advice if a node times out or closes the connection.
pub(crate) const RETRY_ADVICE: &str =
    "try again later; whoever runs it finds the reason in its log";
/// The advice if this machine has no route to a node.
pub const NO_ROUTE_ADVICE: &str = "check this machine's internet connection; if it has only IPv4 or only IPv6, turn to a member that has the same";

/// A connection to a node whose `hello` has arrived.
pub struct PeerClient<'a> {
    tcp: &'a mut Tcp,
    peer: PeerId,
    /// The host as the user wrote it, for error messages.
    host_name: &'a str,
    pub endpoint: Endpoint,
    pub hello: Hello,
}

/// Connects with a node of a network, and talks with it. The addresses of a name are tried one
/// after the other.
pub fn with_peer<T>(
    network_id: Hash,
    host: &HostPort,
    talk: impl AsyncFn(&mut PeerClient) -> Result<T, CommandError>,
) -> Result<T, CommandError> {
    let name = host.to_string();
    let action = "check the spelling, and whether this machine has a name server";
    let mut failure = None;
    for address in name.to_socket_addrs().into_iter().flatten().take(ENDPOINTS_PER_HOST_MAX) {
        match with_peer_at(network_id, &name, address.into(), &talk) {
            // The system puts the most promising address first, so its failure says most.
            Err(silence) if silence.exit() == Exit::Unreachable => {
                failure = failure.or(Some(silence))
            }
            answered => return answered,
        }
    }
    Err(failure.unwrap_or_else(|| {
        unreachable_failure(&name, "no address was found for this name", action)
    }))
}

/// Connects to one endpoint and runs `talk`. `name` is the host in error messages.
fn with_peer_at<T>(
    network_id: Hash,
    name: &str,
    endpoint: Endpoint,
    talk: impl AsyncFnOnce(&mut PeerClient) -> Result<T, CommandError>,
) -> Result<T, CommandError> {
    let executor = Rc::new(LocalExecutor::new());
    let with_peer = async {
        let mut tcp = Tcp::new(&executor, network_id, &MemoryClass::Small32.bounds());
        let time_limit = async {
            Timer::after(TIMEOUT).await;
            Err(unreachable_failure(name, "it did not answer in time", RETRY_ADVICE))
        };
        let conversation = async {
            let mut client = exchange_hello(&mut tcp, network_id, name, endpoint).await?;
            talk(&mut client).await
        };
        let result = conversation.or(time_limit).await;
        tcp.finish().await;
        result
    };
    smol::block_on(executor.run(with_peer))
}

/// Dials a node, and waits until both have greeted.
async fn exchange_hello<'a>(
    tcp: &'a mut Tcp,
    network_id: Hash,
    name: &'a str,
    endpoint: Endpoint,
) -> Result<PeerClient<'a>, CommandError> {
    let key = secret::generate()?;
    tcp.dial(endpoint);
    loop {
        match tcp.next_input().await {
            Input::Connected { peer, channel, .. } => {
                let hello = Hello::sign(&key, &network_id, (&channel, true), &Verifier::default());
                tcp.send(&[peer], &PeerMessage::Hello(hello));
            }
            Input::DialFailed { .. } => {
                let counts = tcp.refused().counts();
                let (why, action) = explain_dial_failure(counts.keys().next().copied());
                return Err(unreachable_failure(name, why, action));
            }
            Input::Received { peer, message, .. } => {
                if let PeerMessage::Hello(hello) = &*message {
                    let hello = hello.clone();
                    return Ok(PeerClient { tcp, peer, host_name: name, endpoint, hello });
                }
                fail_if_bye(name, &message)?;
            }
            Input::Disconnected { .. } => return Err(closed_failure(name)),
            _ => {}
        }
    }
}

impl PeerClient<'_> {
    pub fn send(&mut self, message: &PeerMessage) {
        self.tcp.send(&[self.peer], message);
    }

    /// Waits for the node's next message. A `Bye` or a closed connection is an error.
    pub async fn receive(&mut self) -> Result<Rc<PeerMessage>, CommandError> {
        loop {
            match self.tcp.next_input().await {
                Input::Received { message, .. } => {
                    fail_if_bye(self.host_name, &message)?;
                    return Ok(message);
                }
                Input::Disconnected { .. } => return Err(closed_failure(self.host_name)),
                _ => {}
            }
        }
    }
}

fn fail_if_bye(name: &str, message: &PeerMessage) -> Result<(), CommandError> {
    if let PeerMessage::Bye(reason) = message {
        return Err(unreachable_failure(name, &format!("it said: {reason}"), RETRY_ADVICE));
    }
    Ok(())
}

fn closed_failure(name: &str) -> CommandError {
    unreachable_failure(name, "it closed the connection", RETRY_ADVICE)
}

fn unreachable_failure(name: &str, why: &str, action: &str) -> CommandError {
    CommandError::new(Exit::Unreachable, "unreachable", format!("no answer from {name}: {why}"))
        .action(action)
}

/// Maps the code of a failed dial to a reason and an advice.
fn explain_dial_failure(code: Option<&str>) -> (&'static str, &'static str) {
    match code {
        None | Some("refused" | "unreachable") => {
            let action =
                "look at whether the node runs, and at the port in its firewall and router";
            ("it is off, or its port is closed", action)
        }
        Some("no_route") => ("this machine has no route there", NO_ROUTE_ADVICE),
        Some("wrong_magic") => ("what answers there is no hypernode", "look at the port"),
        Some("wrong_network") => (
            "it is a node of another network",
            "look at its address, and at the network that you mean",
        ),
        Some("wrong_version") => {
            ("it speaks another version of the protocol", "update the older of the two")
        }
        Some("timeout") => ("it did not finish the handshake in time", RETRY_ADVICE),
        Some(_) => ("it broke the handshake off", RETRY_ADVICE),
    }
}
