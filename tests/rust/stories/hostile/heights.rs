//! Peers that promise a chain of a million blocks.

use std::collections::BTreeMap;

use hypernode_core::fetch::sync::WINDOW_MAX;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::types::block::{genesis, messages_root};
use hypernode_core::types::clock::{Height, Round, Slot};
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::{ByeReason, HEADERS_MAX, PeerMessage, Tip};
use hypernode_core::types::point::Point;

use super::stranger::{Stranger, connect};
use super::target::{Attack, Target};
use crate::harness::sample::{Sample, any_hash, key};

const MILLION: u64 = 1_000_000;
/// Rounds since the network began, without a block: enough for a long chain of one founder alone.
const ROUNDS: u64 = 400_000;
/// Three honest founders, who cannot seal alone, and a hostile one.
const WEIGHTS: [u8; 4] = [1, 1, 1, 3];
const FOUNDER: usize = 3;
/// How often a peer without any blocks repeats its claim.
const TIMES: u32 = 20;

/// A chain of one founder alone. It is made before it is asked for: a node does not wait long.
struct Chain {
    headers: Vec<SignedHeader>,
    heights: BTreeMap<BlockHash, usize>,
    next: (u64, u32),
}

impl Chain {
    fn new(sample: &Sample) -> Chain {
        let start = genesis(&sample.network);
        let heights = BTreeMap::from([(start.hash, 0)]);
        let mut chain = Chain { headers: Vec::new(), heights, next: (0, 0) };
        (0..WINDOW_MAX + HEADERS_MAX).for_each(|_| chain.add(sample));
        chain
    }

    /// The next headers of the chain above `point`.
    fn above(&self, point: &Point) -> Vec<SignedHeader> {
        let from = self.heights[&point.hash];
        self.headers[from..from + HEADERS_MAX].to_vec()
    }

    fn add(&mut self, sample: &Sample) {
        let own = &sample.keys()[FOUNDER];
        let address = sample.network.address_of(&own.public());
        loop {
            let (round, slot) = self.next;
            self.next = if slot + 1 < 4 { (round, slot + 1) } else { (round + 1, 0) };
            if sample.plan(round).juror(Slot(slot)) != Some(&address) {
                continue;
            }
            let before = self.headers.last().map_or(genesis(&sample.network), SignedHeader::point);
            let header = Header {
                height: before.height.next(),
                round: Round(round),
                slot: Slot(slot),
                timestamp: sample.time(round, slot),
                previous: before.hash,
                messages_root: messages_root(&[]),
                seal: sample.anchor.seal,
                reveal: None,
                forger: own.public(),
            };
            let header = header.sign(own, &sample.network, &sample.verifier);
            self.headers.push(header);
            self.heights.insert(self.headers[self.headers.len() - 1].hash(), self.headers.len());
            return;
        }
    }
}

/// A connection that shows a tip at height 1,000,000, and is asked for its headers.
fn claim_long_chain(attack: &Attack<'_>, key: &SecretKey) -> (Stranger, u32, Point) {
    let stranger =
        Stranger::handshake(connect(attack.from, attack.at()), attack.network()).unwrap();
    let mut stranger = stranger.greet(key).unwrap();
    let hash = BlockHash(any_hash("far"));
    let point = Point { height: Height(MILLION), hash };
    let (round, slot) = (Round(ROUNDS), Slot(0));
    let seal = Anchor::genesis(attack.network()).seal;
    let tip = Tip { point, round, slot, weight: MILLION, seal, forger: None };
    stranger.send(&PeerMessage::Tip(tip));
    let find =
        stranger.wait_for_message(|message| matches!(message, PeerMessage::Find { .. })).unwrap();
    let PeerMessage::Find { request, .. } = find else { unreachable!("it is one") };
    stranger.send(&PeerMessage::Intersect { request, point: genesis(attack.network()) });
    let (request, above) = wanted(&mut stranger).unwrap();
    (stranger, request, above)
}

fn wanted(stranger: &mut Stranger) -> Option<(u32, Point)> {
    let asked =
        stranger.wait_for_message(|message| matches!(message, PeerMessage::WantHeaders { .. }))?;
    let PeerMessage::WantHeaders { request, above } = asked else { return None };
    Some((request, above))
}

#[test]
fn peer_that_claims_a_million_blocks_is_bounded_and_listed() {
    let mut target = Target::start(4, &WEIGHTS, FOUNDER, ROUNDS);
    target.attack("a million heights, and no header", |attack| {
        for number in 0..TIMES {
            let (mut stranger, request, _) = claim_long_chain(attack, &key(1_000 + number));
            stranger.send(&PeerMessage::Headers { request, headers: Vec::new() });
            // An honest peer may have lost its chain to a seal, so the connection stays.
            stranger.send(&PeerMessage::Ping { nonce: 1 });
            assert!(
                stranger.wait_for_message(|it| matches!(it, PeerMessage::Pong { .. })).is_some()
            );
        }
    });
    target.attack("a million heights, and headers of another chain", |attack| {
        let previous = BlockHash(any_hash("elsewhere"));
        let header = Header { previous, ..attack.target.sample.header(1) };
        let signature = hypernode_core::types::key::Signature([7; 64]);
        let headers = vec![SignedHeader { header, signature }; HEADERS_MAX];
        for number in 0..TIMES {
            let (mut stranger, request, _) = claim_long_chain(attack, &key(2_000 + number));
            stranger.send(&PeerMessage::Headers { request, headers: headers.clone() });
            assert_eq!(stranger.wait_for_bye(), Some(ByeReason::Invalid));
        }
        attack.wait_for_ends("invalid", u64::from(TIMES));
    });
    target.attack("a million headers, without a body", |attack| {
        let sample = &attack.target.sample;
        let chain = Chain::new(sample);
        let founder = &sample.keys()[FOUNDER];
        let (mut stranger, mut request, mut above) = claim_long_chain(attack, founder);
        let mut taken = 0;
        loop {
            let headers = chain.above(&above);
            taken += headers.len();
            stranger.send(&PeerMessage::Headers { request, headers });
            // It asks for more, or for bodies when it has enough headers.
            let is_next = |it: &PeerMessage| {
                matches!(it, PeerMessage::WantHeaders { .. })
                    || taken >= WINDOW_MAX && matches!(it, PeerMessage::WantBodies { .. })
            };
            match stranger.wait_for_message(is_next).unwrap() {
                PeerMessage::WantHeaders { request: number, above: point } => {
                    (request, above) = (number, point);
                }
                _ => break,
            }
            assert!(taken <= WINDOW_MAX, "{taken} headers, and it asks for more");
        }
        println!("it took {taken} headers");
        attack.wait_for_growth();
        stranger
    });
}
