//! Attacks by strangers that never get as far as proving an identity.

use std::io::Write;
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;
use hypernode_node::net::noise::{Handshake, Preamble, Role, StaticKey};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::stranger::{Stranger, connect, preamble, send_and_wait, wait_for_end};
use super::target::{Attack, Target};
use crate::harness::folder::Folder;
use crate::harness::sample::{any_hash, key, network_text};
use crate::harness::test_node::TestNode;

/// How often each attack is repeated. That is far more than the log may mention.
const TIMES: u64 = 200;
/// Connections at once, of which the node takes a few.
const CONNECTIONS: usize = 2_000;
/// The descriptors that this process needs besides the attack's connections.
const OWN_DESCRIPTORS: u64 = 200;
/// Connections that shake hands, and then take their time to say who they are.
const SLOW_GREETINGS: u32 = 8;
/// The address of a client that is not part of the attack.
const ELSEWHERE: Ipv4Addr = Ipv4Addr::new(127, 76, 1, 1);
/// Handshakes that the node lets strangers have under way.
const PENDING_MAX: usize = 256;

#[test]
fn failed_handshakes_leave_nothing_behind() {
    let mut target = Target::start(0, &[1, 1], 2, 0);
    target.attack("garbage", |attack| {
        let mut rng = Rng::new(&any_hash("garbage"));
        for _ in 0..TIMES {
            let bytes: Vec<u8> = (0..8).flat_map(|_| rng.next_u64().to_be_bytes()).collect();
            send_and_wait(connect(attack.from, attack.at()), &bytes);
        }
        attack.wait_for_ends("wrong_magic", TIMES);
    });
    target.attack("wrong network", |attack| {
        let name = ("name = \"sample\"", "name = \"elsewhere\"");
        let network = hypernode_core::types::network::Network::parse(&network_text(&[1], &[name]));
        let bytes = preamble(&network.unwrap());
        repeat(attack, &bytes, "wrong_network");
    });
    target.attack("wrong version", |attack| {
        let ours = Preamble::of(attack.network().id());
        let theirs = Preamble { version_lowest: 7, version_highest: 9, ..ours };
        let bytes = Handshake::new(Role::Dialler, theirs, StaticKey::generate()).output();
        repeat(attack, &bytes, "wrong_version");
    });
    target.attack("replayed handshake", |attack| {
        let honest =
            Stranger::handshake(connect(attack.from, attack.at()), attack.network()).unwrap();
        repeat(attack, &honest.sent, "handshake");
        honest
    });
    target.attack("reflected handshake", |attack| {
        let honest =
            Stranger::handshake(connect(attack.from, attack.at()), attack.network()).unwrap();
        repeat(attack, &honest.heard, "handshake");
        honest
    });
    let told = target.node().command("peers");
    let told = String::from_utf8(told.stdout).unwrap();
    for why in ["no hypernode", "another network", "speaks versions 7 to 9"] {
        assert!(told.contains(why), "{why}: {told}");
    }
}

#[test]
fn slow_handshakes_are_closed() {
    let mut target = Target::start(1, &[2, 2, 1], 2, 0);
    target.attack("a byte a second", |attack| {
        let mut greetings = Vec::new();
        for number in 0..SLOW_GREETINGS {
            let stream = connect(attack.from, attack.at());
            let mut stranger = Stranger::handshake(stream, attack.network()).unwrap();
            let hello = stranger.hello(&key(9_000 + number));
            let bytes = stranger.seal(&PeerMessage::Hello(hello).to_frame());
            greetings.push((stranger, bytes));
        }
        let bytes = preamble(attack.network());
        let mut handshakes: Vec<TcpStream> =
            (0..2 * PENDING_MAX).map(|_| connect(attack.from, attack.at())).collect();
        // The slow ones have all handshakes that may be pending; another address gets in, and one
        // of them goes.
        let elsewhere = connect(ELSEWHERE, attack.at());
        assert!(Stranger::handshake(elsewhere, attack.network()).is_some(), "{:?}", attack.ends());
        let all = u64::from(SLOW_GREETINGS) + u64::try_from(handshakes.len()).unwrap();
        // Send slowly until the node disconnects.
        for second in 0..bytes.len() {
            if attack.ends().values().sum::<u64>() >= all {
                break;
            }
            for stream in &mut handshakes {
                // The node may have closed this connection already.
                let _ = stream.write_all(&bytes[second..=second]);
            }
            for (stranger, bytes) in &mut greetings {
                stranger.send_bytes(&bytes[second..=second]);
            }
            std::thread::sleep(Duration::from_secs(1));
        }
        let ends = attack.ends();
        println!("{ends:?}");
        assert_eq!(ends.values().sum::<u64>(), all, "{ends:?}");
        assert!(ends["timeout"] > u64::from(SLOW_GREETINGS) && ends["full"] > 0, "{ends:?}");
        handshakes.into_iter().for_each(wait_for_end);
    });
    target.attack("2,000 connections", |attack| {
        let count = raise_descriptors().min(CONNECTIONS);
        println!("{count} connections");
        let mut raw = Vec::new();
        let mut shaken = Vec::new();
        for number in 0..count {
            let stream = connect(attack.from, attack.at());
            if number % 2 == 0 {
                shaken.extend(Stranger::handshake(stream, attack.network()));
            } else {
                raw.push(stream);
            }
        }
        let ends = attack.ends();
        println!("{} shook hands, {ends:?}", shaken.len());
        assert!(ends["full"] > 0, "{ends:?}");
        // None of them says who it is, and few connections may stay like that.
        let peers = attacker_peers(attack);
        assert!(peers <= 64, "{peers} of them are peers");
        // A founder that was away gets in all the same.
        let folder = Folder::new();
        let (network, keys) = (attack.network(), attack.target.sample.keys());
        let mut newcomer = TestNode::new(folder.path().to_owned(), network, &keys[2]);
        newcomer.start();
        let height = attack.target.node().status().expect("it answers").tip.point.height;
        newcomer.wait("the chain", |status| status.tip.point.height >= height);
        (raw, shaken, newcomer, folder)
    });
}

/// Sends the same bytes on many connections, one after the other.
fn repeat(attack: &Attack<'_>, bytes: &[u8], code: &str) {
    for _ in 0..TIMES {
        send_and_wait(connect(attack.from, attack.at()), bytes);
    }
    attack.wait_for_ends(code, TIMES);
}

fn attacker_peers(attack: &Attack<'_>) -> usize {
    let from = format!("{}:", attack.from);
    let peers = attack.target.node().peers().peers.into_iter();
    peers.filter(|peer| peer.endpoint.starts_with(&from)).count()
}

/// Raises the descriptor limit to its maximum. Returns how many connections that allows.
fn raise_descriptors() -> usize {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap();
    let left = maximum.map_or(u64::MAX, |most| most.saturating_sub(OWN_DESCRIPTORS));
    usize::try_from(left).unwrap_or(usize::MAX)
}
