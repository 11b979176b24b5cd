//! Connects to every node of a devnet from many loopback addresses, with keys that are not
//! registered, answers pings, and comes back 10 s after a connection has ended. Part of the attack
//! in `tests/system/idle-connections`.
//!
//! `strangers NETWORK-FILE COUNT` runs until it is ended.

#![allow(clippy::disallowed_methods, reason = "an attack keeps real time")]

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, TcpListener};
use std::rc::Rc;
use std::time::{Duration, Instant};

use hypernode_core::contract::event::{Input, PeerId};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::message::{Hello, PeerMessage};
use hypernode_core::types::network::Network;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::memory::MemoryClass;
use hypernode_node::net::tcp::Tcp;
use smol::future::FutureExt;
use smol::{LocalExecutor, Timer};

const RETURNS_AFTER: Duration = Duration::from_secs(10);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let usage = "strangers NETWORK-FILE COUNT";
    let file = std::env::args().nth(1).ok_or(usage)?;
    let count: u8 = std::env::args().nth(2).ok_or(usage)?.parse()?;
    let network = Rc::new(Network::parse(&std::fs::read_to_string(file)?)?);
    let nodes: Vec<Endpoint> = network.founders.iter().filter_map(|it| it.endpoint).collect();
    if !nodes.iter().all(|node| node.ip.is_loopback()) {
        return Err("these nodes are not on loopback".into());
    }
    let executor = Rc::new(LocalExecutor::new());
    let mut strangers = Vec::new();
    for number in 0..count {
        let mut tcp = Tcp::new(&executor, network.id(), &MemoryClass::Small32.bounds());
        // Outgoing connections use the listener's address.
        tcp.listen(TcpListener::bind((Ipv4Addr::new(127, 255, number, 1), 0))?)?;
        let (network, nodes) = (Rc::clone(&network), nodes.clone());
        strangers.push(executor.spawn(stay(
            tcp,
            network,
            nodes,
            SecretKey::from_seed([number + 1; 32]),
        )));
    }
    smol::block_on(executor.run(async {
        for stranger in strangers {
            stranger.await;
        }
    }));
    Ok(())
}

/// Keeps a connection to each node.
async fn stay(mut tcp: Tcp, network: Rc<Network>, nodes: Vec<Endpoint>, key: SecretKey) {
    let (clock, verifier) = (SystemClock::start(), Verifier::default());
    let mut peers: BTreeMap<PeerId, Endpoint> = BTreeMap::new();
    let mut due: VecDeque<(Instant, Endpoint)> =
        nodes.into_iter().map(|node| (Instant::now(), node)).collect();
    loop {
        while due.front().is_some_and(|(at, _)| *at <= Instant::now()) {
            due.pop_front().into_iter().for_each(|(_, node)| tcp.dial(node));
        }
        let tick = async {
            Timer::after(Duration::from_secs(1)).await;
            Input::Wake
        };
        let lost = match tcp.next_input().or(tick).await {
            Input::Connected { peer, endpoint, channel, .. } => {
                peers.insert(peer, endpoint);
                let hello = Hello::sign(&key, &network.id(), (&channel, true), &verifier);
                tcp.send(&[peer], &PeerMessage::Hello(hello));
                None
            }
            Input::Received { peer, message, .. } => {
                if let PeerMessage::Ping { nonce } = *message {
                    tcp.send(&[peer], &PeerMessage::Pong { nonce, clock: clock.now().wall });
                }
                None
            }
            Input::Disconnected { peer, .. } => peers.remove(&peer),
            Input::DialFailed { endpoint, .. } => Some(endpoint),
            _ => None,
        };
        due.extend(lost.map(|node| (Instant::now() + RETURNS_AFTER, node)));
    }
}
