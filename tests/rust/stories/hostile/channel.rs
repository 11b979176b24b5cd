//! Strangers with a channel and a throwaway identity: what they send in it, and what they have the
//! node send.

use std::time::Duration;

use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::TxId;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::{BODIES_MAX, ByeReason, Hello, PeerMessage};
use hypernode_core::types::point::Point;
use hypernode_node::api_types::PeersDocument;

use super::stranger::{Stranger, connect, connect_narrow};
use super::target::{Attack, Target};
use crate::harness::process::wait_for;
use crate::harness::sample::{any_hash, key};

/// How often each attack is repeated. That is far more than the log may mention.
const TIMES: u64 = 150;
/// Ten times what a peer may send at once.
const FRAMES: u64 = 50_000;
/// Observers that send a byte a second, or read nothing.
const SLOW: u64 = 4;
/// Observers that a node lets in.
const OBSERVERS_MAX: usize = 24;

/// A key that nobody has seen before.
fn stranger_key(attack: u32, number: u64) -> SecretKey {
    key(1_000_000 * attack + u32::try_from(number).unwrap())
}

fn handshake(attack: &Attack<'_>) -> Stranger {
    Stranger::handshake(connect(attack.from, attack.at()), attack.network()).unwrap()
}

fn observer(attack: &Attack<'_>, key: &SecretKey) -> Stranger {
    handshake(attack).greet(key).unwrap()
}

#[test]
fn strangers_that_send_malformed_frames_are_dropped_and_listed() {
    let mut target = Target::start(2, &[1, 1], 2, 0);
    target.attack("oversized frames", |attack| {
        for number in 0..TIMES {
            let mut stranger = observer(attack, &stranger_key(1, number));
            // A ping of 4 GiB.
            stranger.send_plain(&[2, 0xff, 0xff, 0xff, 0xff]);
            stranger.wait_for_end();
        }
        attack.wait_for_ends("malformed", TIMES);
        let PeersDocument { banned, .. } = attack.target.node().peers();
        let last = stranger_key(1, TIMES - 1).public();
        assert_eq!(banned.iter().map(|it| it.public_key).find(|key| *key == last), Some(last));
        assert!(banned.len() <= 64, "{}", banned.len());
        // A peer that returns with a banned key is told so.
        let mut again = handshake(attack);
        let hello = again.hello(&stranger_key(1, TIMES - 1));
        again.send(&PeerMessage::Hello(hello));
        assert_eq!(again.wait_for_bye(), Some(ByeReason::Banned));
    });
    target.attack("garbage in the channel", |attack| {
        for number in 0..TIMES {
            let mut stranger = observer(attack, &stranger_key(2, number));
            stranger.send_bytes(&[0x5a; 512]);
            stranger.send_bytes(&[0x5a; 32_768]);
            stranger.wait_for_end();
        }
        attack.wait_for_ends("damaged", TIMES);
        // Garbage may come from a man in the middle who wants the key banned, so it leads to no
        // ban.
        let PeersDocument { banned, .. } = attack.target.node().peers();
        let last = stranger_key(2, TIMES - 1).public();
        assert!(banned.iter().all(|it| it.public_key != last));
    });
    target.attack("truncated frames", |attack| {
        for number in 0..TIMES {
            let mut stranger = observer(attack, &stranger_key(3, number));
            let frame = PeerMessage::WantSeals { request: 1, after: SealIndex::GENESIS }.to_frame();
            stranger.send_plain(&frame[..frame.len() - 1]);
        }
        attack.wait_for_ends("gone", TIMES);
    });
    target.attack("reflected and borrowed identities", |attack| {
        let mut theirs = handshake(attack);
        let of_node = hello(&mut theirs);
        let of_other = theirs.hello(&stranger_key(4, 0));
        for _ in 0..TIMES {
            for (hello, why) in [(&of_node, ByeReason::Own), (&of_other, ByeReason::Identity)] {
                let mut stranger = handshake(attack);
                stranger.send(&PeerMessage::Hello(hello.clone()));
                assert_eq!(stranger.wait_for_bye(), Some(why));
            }
        }
        attack.wait_for_ends("own", TIMES);
        attack.wait_for_ends("identity", TIMES);
    });
}

/// Waits for the node's `Hello`.
fn hello(stranger: &mut Stranger) -> Hello {
    let hello =
        stranger.wait_for_message(|message| matches!(message, PeerMessage::Hello(_))).unwrap();
    let PeerMessage::Hello(hello) = hello else { unreachable!("it is one") };
    hello
}

#[test]
fn flooding_observers_are_dropped_and_bounded_in_memory() {
    let mut target = Target::start(3, &[1, 1], 2, 0);
    target.attack("ten times the budget", |attack| {
        // The node does not answer this message.
        let burst = PeerMessage::Gone { request: 0 }.to_frame().repeat(1_000);
        for number in 0..OBSERVERS_MAX {
            let mut stranger = observer(attack, &stranger_key(5, number as u64));
            let bursts = (0..FRAMES / 1_000).take_while(|_| stranger.send_plain(&burst)).count();
            assert!(bursts > 0);
            stranger.wait_for_end();
        }
        attack.wait_for_ends("budget", OBSERVERS_MAX as u64);
    });
    target.attack("answers that nobody reads", |attack| {
        let points = vec![full_block(attack); BODIES_MAX];
        let mut not_reading: Vec<_> =
            (0..SLOW).map(|number| observer_that_does_not_read(attack, number)).collect();
        // Each asks until it is dropped. All strangers together are sent so little that the node
        // never holds much for them.
        wait_for("that all are dropped", || {
            let ask = |stranger: &mut Stranger| {
                stranger.send(&PeerMessage::WantBodies { request: 0, points: points.clone() })
            };
            (not_reading.iter_mut().filter_map(|it| ask(it).then_some(())).count() == 0)
                .then_some(())
        });
        // They do not answer pings, either. But the kernel may give up on its unsent bytes first.
        let have_all_ended = || (attack.ends().values().sum::<u64>() >= SLOW).then_some(());
        wait_for("their ends", have_all_ended);
        let ends = attack.ends();
        assert!(ends.keys().all(|it| it == "timeout" || it == "gone"), "{ends:?}");
    });
    target.attack("a byte a second of a frame", |attack| {
        let frame = PeerMessage::Have(vec![TxId(any_hash("nowhere")); 64]).to_frame();
        let mut slow: Vec<Stranger> =
            (0..SLOW).map(|number| observer(attack, &stranger_key(8, number))).collect();
        // Send slowly until the node disconnects, long before the frame is complete.
        for byte in frame {
            if attack.ends().values().sum::<u64>() >= SLOW {
                break;
            }
            for stranger in &mut slow {
                stranger.send_plain(&[byte]);
            }
            std::thread::sleep(Duration::from_secs(1));
        }
        attack.wait_for_ends("timeout", SLOW);
    });
    target.attack("more observers than the node keeps", |attack| {
        let mut held = Vec::new();
        for number in 0..3 * OBSERVERS_MAX as u64 {
            held.extend(handshake(attack).greet(&stranger_key(7, number)));
        }
        assert_eq!(held.len(), 3 * OBSERVERS_MAX, "each gets in");
        attack.wait_for_ends("full", 2 * OBSERVERS_MAX as u64);
        // The oldest observers were evicted.
        assert!(held.pop().expect("the newest").send(&PeerMessage::Ping { nonce: 1 }));
        assert_eq!(held.remove(0).wait_for_bye(), Some(ByeReason::Full));
        held
    });
}

/// Connects an observer that stops reading after its greeting.
fn observer_that_does_not_read(attack: &Attack<'_>, number: u64) -> Stranger {
    let stream = connect_narrow(attack.from, attack.at());
    let stranger = Stranger::handshake(stream, attack.network()).unwrap();
    stranger.greet(&stranger_key(6, number)).unwrap()
}

/// A block of the chain with messages in it, once there is one.
fn full_block(attack: &Attack<'_>) -> Point {
    wait_for("a block with messages", || {
        let recent = attack.target.node().recent().into_iter();
        let found = recent.filter(|block| block.messages > 0).max_by_key(|block| block.messages)?;
        Some(found.point)
    })
}
