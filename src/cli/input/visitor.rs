//! Speaks the peer protocol with a node, as somebody whom nobody knows: with a new key each time.

use std::net::ToSocketAddrs;
use std::rc::Rc;
use std::time::Duration;

use hypernode_core::contract::event::{Event, PeerId};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::Verifier;
use hypernode_core::types::message::{Hello, Message};
use smol::future::FutureExt;
use smol::{LocalExecutor, Timer};

use super::secret;
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::shell::memory::MemoryClass;
use crate::shell::net::tcp::Tcp;

/// A whole visit is over within this time, connecting included.
const PATIENCE: Duration = Duration::from_secs(15);
/// The most addresses of one name that are tried.
const ENDPOINTS_MAX: usize = 4;
/// What there is to do about a node that does not answer like one.
pub const BUSY: &str = "try again later; whoever runs it finds the reason in its log";
/// The advice if this machine has no route to a node.
pub const NO_ROUTE: &str = "check this machine's internet connection; if it has only IPv4 or only IPv6, turn to a member that has the same";

/// A connection with a node that has said who it is.
pub struct Visitor<'a> {
    tcp: &'a mut Tcp,
    peer: PeerId,
    /// What the user calls the node.
    name: &'a str,
    pub endpoint: Endpoint,
    pub hello: Hello,
}

/// Connects with a node of a network, and talks with it. The addresses of a name are tried one after the other.
pub fn visit<T>(
    network_id: Hash,
    host: &HostPort,
    talk: impl AsyncFn(&mut Visitor) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let name = host.to_string();
    let action = "check the spelling, and whether this machine has a name server";
    let mut failure = None;
    for address in name.to_socket_addrs().into_iter().flatten().take(ENDPOINTS_MAX) {
        match visit_at(network_id, &name, address.into(), &talk) {
            // The system puts the most promising address first, so its failure says most.
            Err(silence) if silence.exit() == Exit::Unreachable => {
                failure = failure.or(Some(silence))
            }
            answered => return answered,
        }
    }
    Err(failure.unwrap_or_else(|| unreachable(&name, "no address was found for this name", action)))
}

/// The same at one endpoint. `name` is what the user calls the node.
fn visit_at<T>(
    network_id: Hash,
    name: &str,
    endpoint: Endpoint,
    talk: impl AsyncFnOnce(&mut Visitor) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let executor = Rc::new(LocalExecutor::new());
    let visit = async {
        let mut tcp = Tcp::new(&executor, network_id, &MemoryClass::Small32.bounds());
        let late = async {
            Timer::after(PATIENCE).await;
            Err(unreachable(name, "it did not answer in time", BUSY))
        };
        let conversation = async {
            let mut visitor = greet(&mut tcp, network_id, name, endpoint).await?;
            talk(&mut visitor).await
        };
        let said = conversation.or(late).await;
        tcp.finish().await;
        said
    };
    smol::block_on(executor.run(visit))
}

/// Dials a node, and waits until both have greeted.
async fn greet<'a>(
    tcp: &'a mut Tcp,
    network_id: Hash,
    name: &'a str,
    endpoint: Endpoint,
) -> Result<Visitor<'a>, Failure> {
    let key = secret::generate()?;
    tcp.dial(endpoint);
    loop {
        match tcp.next().await {
            Event::Connected { peer, channel, .. } => {
                let hello = Hello::sign(&key, &network_id, (&channel, true), &Verifier::default());
                tcp.send(&[peer], &Message::Hello(hello));
            }
            Event::DialFailed { .. } => {
                let counts = tcp.refused().counts();
                let (why, action) = why(counts.keys().next().copied());
                return Err(unreachable(name, why, action));
            }
            Event::Received { peer, message, .. } => {
                if let Message::Hello(hello) = &*message {
                    let hello = hello.clone();
                    return Ok(Visitor { tcp, peer, name, endpoint, hello });
                }
                check_bye(name, &message)?;
            }
            Event::Disconnected { .. } => return Err(closed(name)),
            Event::Wake
            | Event::Ledger(_)
            | Event::LedgerSummary(_)
            | Event::Discovery(_)
            | Event::Request { .. } => {}
        }
    }
}

impl Visitor<'_> {
    /// Sends the node a message.
    pub fn send(&mut self, message: &Message) {
        self.tcp.send(&[self.peer], message);
    }

    /// The next thing that the node says. It is a failure if it says goodbye.
    pub async fn hear(&mut self) -> Result<Rc<Message>, Failure> {
        loop {
            match self.tcp.next().await {
                Event::Received { message, .. } => {
                    check_bye(self.name, &message)?;
                    return Ok(message);
                }
                Event::Disconnected { .. } => return Err(closed(self.name)),
                Event::Connected { .. }
                | Event::DialFailed { .. }
                | Event::Wake
                | Event::Ledger(_)
                | Event::LedgerSummary(_)
                | Event::Discovery(_)
                | Event::Request { .. } => {}
            }
        }
    }
}

fn check_bye(name: &str, message: &Message) -> Result<(), Failure> {
    if let Message::Bye(reason) = message {
        return Err(unreachable(name, &format!("it said: {reason}"), BUSY));
    }
    Ok(())
}

fn closed(name: &str) -> Failure {
    unreachable(name, "it closed the connection", BUSY)
}

fn unreachable(name: &str, why: &str, action: &str) -> Failure {
    Failure::new(Exit::Unreachable, "unreachable", format!("no answer from {name}: {why}"))
        .action(action)
}

/// Why a connection came to nothing, by its code in `peers`, and what to do.
fn why(code: Option<&str>) -> (&'static str, &'static str) {
    match code {
        None | Some("refused" | "unreachable") => {
            let action =
                "look at whether the node runs, and at the port in its firewall and router";
            ("it is off, or its port is closed", action)
        }
        Some("no_route") => ("this machine has no route there", NO_ROUTE),
        Some("wrong_magic") => ("what answers there is no hypernode", "look at the port"),
        Some("wrong_network") => (
            "it is a node of another network",
            "look at its address, and at the network that you mean",
        ),
        Some("wrong_version") => {
            ("it speaks another version of the protocol", "update the older of the two")
        }
        Some("timeout") => ("it did not finish the handshake in time", BUSY),
        Some(_) => ("it broke the handshake off", BUSY),
    }
}
