//! Tests of [`Substitutes`], with a dial list of the members 2 to 9 and the candidates 10 to 40.

use super::*;
use crate::contract::discovery::DialError;
use crate::contract::event::{Blame, Output, PeerId};
use crate::contract::tables::Batch;
use crate::fixture::{self, ChainBuilder, Disk, key};
use crate::p2p::peers::Target;
use crate::types::endpoint::Endpoint;
use crate::types::hash::Hash;
use crate::types::message::ByeReason;

struct Fixture {
    builder: ChainBuilder,
    /// The keys of the members from 1 on.
    keys: Vec<PublicKey>,
    peers: Peers,
    substitutes: Substitutes,
    open: Vec<u8>,
    now: u64,
    dialled: Vec<u8>,
}

/// The members 20 and 21 share a subnet.
fn endpoint(member: u8) -> Endpoint {
    Endpoint { ip: [10, 0, if member == 21 { 20 } else { member }, member].into(), port: 1 }
}

fn member(keys: &[PublicKey], public: &PublicKey) -> u8 {
    (1..).zip(keys).find(|(_, it)| *it == public).unwrap().0
}

fn target(keys: &[PublicKey], public: &PublicKey) -> Target {
    Target::at(*public, Some(endpoint(member(keys, public))))
}

impl Fixture {
    fn new(open: &[u8]) -> Fixture {
        let builder = ChainBuilder::new(fixture::network(40, &[]));
        let (peers, open) = (builder.peers(), open.to_vec());
        let (substitutes, now, dialled) = Default::default();
        let keys = (1..=40).map(|it| key(it).public()).collect();
        let mut test = Fixture { builder, keys, peers, substitutes, open, now, dialled };
        test.begin_round(2..10);
        test
    }

    fn begin_round(&mut self, list: std::ops::Range<u8>) {
        self.substitutes.begin_round(&self.peers);
        let list = list.map(|it| target(&self.keys, &key(it).public())).collect();
        self.peers.set_targets(list, Vec::new(), Monotonic(u64::MAX));
    }

    /// Lets time pass without ticking the peers' pings. Dials end at once.
    fn pass(&mut self, ms: u64) {
        let disk = Disk::default();
        for _ in 0..ms / 250 {
            self.now += 250;
            let mut ctx = fixture::event_context(&self.builder.network, self.now, &disk);
            let Fixture { builder, keys, peers, substitutes, .. } = self;
            substitutes.tick(ctx.now.mono, peers, 1, || keys[9..].to_vec());
            let trials = substitutes.trials.iter().map(|it| target(keys, &it.0)).collect();
            peers.set_substitutes(
                substitutes.kept.iter().map(|it| target(keys, it)).collect(),
                trials,
            );
            peers.dial(&mut ctx);
            for output in ctx.out.take(Batch::default()) {
                let (Output::Dial { endpoint: to } | Output::DialMember { endpoint: to }) = output
                else {
                    continue;
                };
                let number = (2..=40).find(|it| endpoint(*it) == to).unwrap();
                self.dialled.push(number);
                if self.open.contains(&number) {
                    let (id, channel) = (PeerId(number.into()), Hash([number; 32]));
                    peers.connected(&mut ctx, id, to, true, channel);
                    let hello = builder.hello(&key(number), channel, true);
                    assert!(peers.hello(&mut ctx, id, &hello, &builder.anchor.state));
                } else {
                    peers.on_dial_failed(&mut ctx, to, DialError::Silent);
                }
            }
        }
    }

    fn lose(&mut self, number: u8, reason: Option<ByeReason>) {
        let (disk, id) = (Disk::default(), PeerId(number.into()));
        let mut ctx = fixture::event_context(&self.builder.network, self.now, &disk);
        self.open.retain(|it| *it != number);
        reason.into_iter().for_each(|it| self.peers.bye(id, it));
        self.peers.on_disconnected(&mut ctx, id, Blame::None);
    }

    fn kept(&self) -> Vec<u8> {
        self.substitutes.kept.iter().map(|it| member(&self.keys, it)).collect()
    }

    fn dialled_candidates(&mut self) -> Vec<u8> {
        self.dialled.drain(..).filter(|it| *it >= 10).collect()
    }
}

#[test]
fn node_whose_dial_list_answers_tries_nobody_else() {
    let mut test = Fixture::new(&[2, 3, 4, 5, 10]);
    test.pass(5_000);
    assert_eq!((test.kept(), test.dialled_candidates()), (vec![], vec![]));
}

#[test]
fn candidates_are_dialled_once_in_their_order_until_four_subnets_answer() {
    let mut test = Fixture::new(&[2, 12, 20, 21, 25, 30]);
    test.pass(10_000);
    assert_eq!(test.kept(), [12, 21, 25]);
    assert_eq!(test.dialled_candidates(), Vec::from_iter(10..=25));
    assert!(!test.substitutes.is_exhausted);

    test.lose(12, None);
    test.pass(10_000);
    assert_eq!(test.kept(), [25, 21, 30]);
}

#[test]
fn members_of_the_last_dial_list_replace_the_oldest_substitutes() {
    let mut test = Fixture::new(&[2, 10, 11, 12, 33, 34]);
    test.pass(5_000);
    test.dialled.clear();
    test.begin_round(31..39);
    test.pass(250);
    assert_eq!(test.kept(), [10, 11, 12, 2], "they count until the new list has answered");
    test.pass(5_000);
    assert_eq!(test.kept(), [12, 2]);
    assert!(test.dialled_candidates().iter().all(|it| (31..39).contains(it)));
}

#[test]
fn search_slows_down_when_too_few_ports_are_open() {
    let mut test = Fixture::new(&[2]);
    test.pass(11_000);
    assert!(test.substitutes.is_exhausted && test.dialled_candidates().len() >= 31);
    test.pass(10_000);
    assert_eq!(test.dialled_candidates().len(), 10);
}

#[test]
fn node_that_was_turned_out_evicts_nobody_else_while_it_has_two_peers() {
    let mut test = Fixture::new(&[10, 11, 12, 13, 14]);
    test.pass(5_000);
    test.lose(10, Some(ByeReason::Full));
    test.lose(11, Some(ByeReason::Full));
    test.pass(5_000);
    assert_eq!(test.kept(), [12, 13]);
    test.lose(12, Some(ByeReason::Full));
    test.pass(5_000);
    assert_eq!(test.kept(), [13, 14]);
}

#[test]
fn readers_are_replaced_first_and_a_vain_search_for_that_is_no_shortage() {
    let mut test = Fixture::new(&[2, 10, 11, 12, 20]);
    test.substitutes.readers = vec![key(11).public(), key(12).public()];
    test.pass(20_000);
    assert_eq!(test.kept(), [12, 10, 20]);
    assert_eq!(test.dialled_candidates(), Vec::from_iter(10..=40));

    test.pass(20_000);
    assert!(test.dialled_candidates().is_empty(), "the next search is in the next round");
    assert!(!test.substitutes.is_exhausted);
}
