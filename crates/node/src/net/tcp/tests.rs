//! Tests of the TCP transport on loopback, with well-behaved and misbehaving peers.

use std::net::{Ipv4Addr, SocketAddr};

use async_net::TcpStream;
use hypernode_core::contract::event::Blame;
use hypernode_core::types::message::relay::RelayMessage;
use hypernode_core::types::network::Network;
use smol::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::net::noise::{Channel, Handshake};
use crate::settings::memory::MemoryClass;

/// One node's transport, listening on loopback.
struct End {
    tcp: Tcp,
    at: Endpoint,
}

fn network(name: &str) -> Network {
    let text =
        include_str!("../../../../../config/test.toml").replace("\"test\"", &format!("\"{name}\""));
    Network::parse(&text).expect("only the name differs")
}

fn end(executor: &Rc<LocalExecutor<'static>>, name: &str) -> End {
    let mut tcp = Tcp::new(executor, network(name).id(), &MemoryClass::Medium.bounds());
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
    let port = listener.local_addr().expect("it is bound").port();
    tcp.listen(listener).expect("it is a socket");
    End { tcp, at: Endpoint { ip: Ipv4Addr::LOCALHOST.into(), port } }
}

/// Runs a test on an executor of its own.
fn run<F: Future<Output = ()>>(test: impl FnOnce(Rc<LocalExecutor<'static>>) -> F) {
    let executor = Rc::new(LocalExecutor::new());
    let task = test(Rc::clone(&executor));
    smol::block_on(executor.run(task));
}

/// Drives both transports until each has reported an event.
async fn both(one: &mut Tcp, other: &mut Tcp) -> (Input, Input) {
    smol::future::zip(one.next_input(), other.next_input()).await
}

fn connected(event: Input) -> (PeerId, bool, hypernode_core::types::hash::Hash) {
    let Input::Connected { peer, dialled, channel, .. } = event else {
        panic!("not connected: {event:?}");
    };
    (peer, dialled, channel)
}

fn ended(event: &Input) -> Option<Blame> {
    let Input::Disconnected { fault, .. } = event else { return None };
    Some(*fault)
}

/// Opens a raw connection to `to` and completes the handshake, so that a test can send any bytes.
async fn stranger(to: &mut End, name: &str) -> (TcpStream, Channel, PeerId) {
    let address = SocketAddr::from(to.at);
    let theirs = async {
        let stream = TcpStream::connect(address).await.expect("they listen");
        let preamble = Preamble::of(network(name).id());
        let handshake = Handshake::new(Role::Dialler, preamble, StaticKey::generate());
        let shaken = setup::run_outbound_handshake(handshake, stream, patience::HANDSHAKE_TIMEOUT);
        let (link, _) = shaken.await.expect("they are honest");
        (link.stream, *link.channel)
    };
    let ((stream, channel), event) = smol::future::zip(theirs, to.tcp.next_input()).await;
    (stream, channel, connected(event).0)
}

#[test]
fn two_nodes_connect_exchange_messages_and_disconnect() {
    run(|executor| async move {
        let (mut one, mut other) = (end(&executor, "a"), end(&executor, "a"));
        one.tcp.dial(other.at);
        let (left, right) = both(&mut one.tcp, &mut other.tcp).await;
        let ((near, true, hash), (far, false, same)) = (connected(left), connected(right)) else {
            panic!("one side dialled, the other did not");
        };
        assert_eq!(hash, same);
        one.tcp.send(&[near], &PeerMessage::Ping { nonce: 1 });
        other.tcp.send(&[far], &PeerMessage::Ping { nonce: 2 });
        for (tcp, nonce) in [(&mut one.tcp, 2), (&mut other.tcp, 1)] {
            let event = tcp.next_input().await;
            let Input::Received { message, bytes: 6, .. } = event else {
                panic!("no ping: {event:?}");
            };
            assert_eq!(*message, PeerMessage::Ping { nonce });
        }
        // What is queued before the end arrives before the end.
        one.tcp.send(&[near], &PeerMessage::Ping { nonce: 3 });
        one.tcp.close(near);
        assert!(matches!(other.tcp.next_input().await, Input::Received { .. }));
        assert_eq!(ended(&other.tcp.next_input().await), Some(Blame::None));
        assert!(one.tcp.peers().is_empty() && other.tcp.peers().is_empty());
    });
}

#[test]
fn node_of_another_network_is_refused_and_counted_on_both_sides() {
    run(|executor| async move {
        let (mut one, mut other) = (end(&executor, "a"), end(&executor, "b"));
        one.tcp.dial(other.at);
        let failed = one.tcp.next_input().or(other.tcp.next_input()).await;
        assert!(matches!(failed, Input::DialFailed { endpoint, .. } if endpoint == other.at));
        for tcp in [&one.tcp, &other.tcp] {
            while tcp.refused().counts().is_empty() {
                smol::future::yield_now().await;
            }
            assert_eq!(
                tcp.refused().counts().into_iter().collect::<Vec<_>>(),
                [("wrong_network", 1)]
            );
        }
    });
}

#[test]
fn malformed_frame_ends_the_connection() {
    let oversize = [2, 0, 1, 0, 1];
    let unasked = [10, 0, 0, 0, 1];
    for (frame, seal) in [(oversize, true), (unasked, true), ([0; 5], false)] {
        run(|executor| async move {
            let mut node = end(&executor, "a");
            let (mut stream, mut channel, _) = stranger(&mut node, "a").await;
            let mut bytes = frame.to_vec();
            if seal {
                bytes.clear();
                channel.sealer.seal(&frame, &mut bytes).expect("it is short");
            }
            stream.write_all(&bytes).await.expect("they read");
            let fault = if seal { Blame::Malformed } else { Blame::Damaged };
            assert_eq!(ended(&node.tcp.next_input().await), Some(fault), "{frame:?}");
        });
    }
}

#[test]
fn messages_of_closed_peer_are_dropped() {
    run(|executor| async move {
        let mut node = end(&executor, "a");
        let gone = end(&executor, "a").at;
        let (mut stream, mut channel, peer) = stranger(&mut node, "a").await;
        let mut bytes = Vec::new();
        channel.sealer.seal(&PeerMessage::Ping { nonce: 1 }.to_frame(), &mut bytes).expect("short");
        stream.write_all(&bytes).await.expect("they read");
        while node.tcp.events.is_empty() {
            smol::future::yield_now().await;
        }
        node.tcp.close(peer);
        node.tcp.dial(gone);
        assert!(matches!(node.tcp.next_input().await, Input::DialFailed { .. }));
        while !node.tcp.events.is_empty() {
            let next = node.tcp.next_input();
            assert!(smol::future::poll_once(next).await.is_none());
        }
    });
}

#[test]
fn peer_that_does_not_read_is_dropped() {
    run(|executor| async move {
        let mut node = end(&executor, "a");
        let (_stream, _channel, peer) = stranger(&mut node, "a").await;
        let tx = hypernode_core::types::hash::TxId(hypernode_core::types::hash::Hash::default());
        let message = PeerMessage::Have(vec![tx; 64]);
        let each = message.to_frame().len();
        for _ in 0..(4 * 1024 * 1024 / each + 1) {
            node.tcp.send(&[peer], &message);
        }
        assert_eq!(ended(&node.tcp.next_input().await), Some(Blame::Stuck));
        assert!(node.tcp.peers().is_empty());
    });
}

/// The stranger sends frames of an unknown kind, one byte per record. They are skipped, so the
/// core's own rate limit never sees them.
#[test]
fn long_frame_for_many_peers_counts_once_and_arrives_whole() {
    run(|executor| async move {
        let (mut one, mut other) = (end(&executor, "a"), end(&executor, "a"));
        for _ in 0..3 {
            one.tcp.dial(other.at);
            both(&mut one.tcp, &mut other.tcp).await;
        }
        // Together they fill more than two records, and frames end within a record.
        let long = ["a", "b", "c"].map(|it| PeerMessage::Recoveries(it.repeat(60_000)));
        one.tcp.total_queued_bytes_max = 200_000;
        let peers = one.tcp.peers();
        long.iter().for_each(|message| one.tcp.send(&peers, message));
        assert_eq!(one.tcp.peers(), peers, "nobody is dropped");
        let mut received: BTreeMap<PeerId, Vec<PeerMessage>> = BTreeMap::new();
        for _ in 0..peers.len() * long.len() {
            let Input::Received { peer, message, .. } = other.tcp.next_input().await else {
                panic!("a connection has ended");
            };
            received.entry(peer).or_default().push(PeerMessage::clone(&message));
        }
        assert!(received.values().all(|it| *it == long));
        assert_eq!(one.tcp.total_queued_bytes.get(), 0);
    });
}

#[test]
fn stranger_that_sends_no_messages_is_read_slowly() {
    run(|executor| async move {
        let mut node = end(&executor, "a");
        let (mut stream, mut channel, _) = stranger(&mut node, "a").await;
        let mut bytes = Vec::new();
        let frame = [&[200, 0, 0, 128, 0][..], &[0; 32_768]].concat();
        for byte in frame.iter().cycle().take(1_000_000) {
            channel.sealer.seal(&[*byte], &mut bytes).expect("short");
        }
        let mut rest = bytes.as_slice();
        let mut waited = 0;
        while waited < 1_000 {
            assert!(!rest.is_empty(), "19 MB were read at once");
            match smol::future::poll_once(stream.write(rest)).await {
                Some(count) => (rest, waited) = (&rest[count.expect("they read")..], 0),
                None => waited += 1,
            }
            smol::future::yield_now().await;
        }
    });
}

#[test]
fn newcomer_connects_although_idle_connections_fill_all_handshake_slots() {
    run(|executor| async move {
        let (End { tcp: mut node, at }, mut other) = (end(&executor, "a"), end(&executor, "a"));
        let address = SocketAddr::from(at);
        let refused = node.refused();
        let serve = async {
            loop {
                if let Input::Connected { endpoint, .. } = node.next_input().await {
                    return endpoint;
                }
            }
        };
        let attack = async {
            let mut idle = Vec::new();
            for _ in 0..300 {
                let mut stream = TcpStream::connect(address).await.expect("they listen");
                // The node's preamble: it has taken the connection.
                stream.read_exact(&mut [0; 40]).await.expect("it is let in");
                idle.push(stream);
            }
            other.tcp.dial(at);
            let event = other.tcp.next_input().await;
            assert!(matches!(event, Input::Connected { dialled: true, .. }), "{event:?}");
        };
        smol::future::zip(serve, attack).await;
        // On a slow machine the first ones run out of time before there are too many.
        let counts = refused.counts();
        assert!(counts.contains_key("full") || counts.contains_key("timeout"), "{counts:?}");
    });
}

#[test]
fn failed_dial_is_listed_with_its_reason() {
    run(|executor| async move {
        let mut one = end(&executor, "a");
        let at = end(&executor, "a").at;
        one.tcp.dial(at);
        let failed = one.tcp.next_input().await;
        assert!(matches!(failed, Input::DialFailed { endpoint, .. } if endpoint == at));
        let ended = one.tcp.refused().ended(&network("a"));
        let ended: Vec<_> = ended.iter().map(|it| (it.dialled, it.code.as_str())).collect();
        assert_eq!(ended, [(true, "refused")]);
    });
}

/// Has two ends show a ticket at a relay that expects the ticket `[1; 32]`. Returns what they are
/// told next.
async fn meet(ends: [&mut End; 3], ticket: Ticket) -> (Input, Input) {
    let [relay, one, other] = ends;
    one.tcp.dial_relay(relay.at, ticket, true);
    other.tcp.dial_relay(relay.at, ticket, false);
    let relaying = async { panic!("the relay's core is told {:?}", relay.tcp.next_input().await) };
    smol::future::zip(one.tcp.next_input(), other.tcp.next_input()).or(relaying).await
}

const PAIR: [PublicKey; 2] = [PublicKey([1; 32]), PublicKey([2; 32])];

#[test]
fn relayed_nodes_share_a_channel_that_ends_with_the_relay() {
    run(|executor| async move {
        let [mut relay, mut one, mut other] = [(); 3].map(|()| end(&executor, "a"));
        let ticket = Ticket::from_bytes([1; 32]);
        relay.tcp.open_relay(PAIR, ticket);
        let met = meet([&mut relay, &mut one, &mut other], ticket).await;
        let (Input::Relayed { peer, channel, .. }, Input::Relayed { channel: same, .. }) = met
        else {
            panic!("not relayed: {met:?}");
        };
        assert_eq!(channel, same, "the handshake is between the two ends");
        let port = PeerMessage::Relay(RelayMessage::Port { is_open: false });
        one.tcp.send(&[peer], &port);
        let input = other.tcp.next_input().await;
        assert!(
            matches!(&input, Input::Received { message, .. } if **message == port),
            "{input:?}"
        );
        drop(relay);
        let (left, right) = both(&mut one.tcp, &mut other.tcp).await;
        assert_eq!([ended(&left), ended(&right)], [Some(Blame::None); 2]);
    });
}

#[test]
fn ticket_that_is_unknown_or_used_is_refused() {
    run(|executor| async move {
        let [mut relay, mut one, mut other] = [(); 3].map(|()| end(&executor, "a"));
        let ticket = Ticket::from_bytes([1; 32]);
        relay.tcp.open_relay(PAIR, ticket);
        meet([&mut relay, &mut one, &mut other], ticket).await;
        for ticket in [ticket, Ticket::from_bytes([2; 32])] {
            one.tcp.dial_relay(relay.at, ticket, true);
        }
        while relay.tcp.refused().counts().get("ticket") != Some(&2) {
            assert!(relay.tcp.try_next_input().is_none() && one.tcp.try_next_input().is_none());
            smol::future::yield_now().await;
        }
    });
}

#[test]
fn second_node_cannot_listen_on_the_port_that_dials_share() {
    run(|executor| async move {
        let first = end(&executor, "a");
        assert_eq!(bind(first.at).map_err(|it| it.kind()).err(), Some(io::ErrorKind::AddrInUse));
    });
}
