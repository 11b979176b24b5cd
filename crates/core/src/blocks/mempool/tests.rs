//! Which messages the mempool takes, drops and offers for blocks. A simple model that recounts
//! everything each time checks its counts.

use std::collections::{BTreeMap, BTreeSet};

use super::Mempool;
use crate::contract::limits::Limits;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::rules::refusal::Refusal;
use crate::rules::state::ChainState;
use crate::types::block::BlockBody;
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::codec;
use crate::types::hash::{Hash, TxId, hash};
use crate::types::key::{PublicKey, SecretKey, Signature};
use crate::types::network::Founder;
use crate::types::record::{Record, TOPIC_MAX};
use crate::types::rng::Rng;
use crate::types::tx::{Body, Tx};

const FOUNDERS: u8 = 4;

struct Fixture {
    builder: ChainBuilder,
    mempool: Mempool,
    state: ChainState,
}

impl Fixture {
    fn new() -> Fixture {
        let builder = ChainBuilder::new(fixture::coin_network(FOUNDERS, &[]));
        Fixture { state: builder.state(), builder, mempool: Mempool::default() }
    }

    fn start_of(&self, round: u64) -> Timestamp {
        self.builder.network.clock.start_of(Round(round), Slot(0))
    }

    fn heartbeat(&self, number: u8, round: u64, seal_tag: u16) -> Tx {
        self.builder.heartbeat(&fixture::key(number), Round(round), seal_tag)
    }

    fn accept(&mut self, tx: &Tx, wall: Timestamp) -> Result<(), Refusal> {
        self.mempool.accept(tx.id(), tx.clone(), wall, &self.state, &self.builder.rules())
    }
}

#[test]
fn refused_message_gets_the_right_reason() {
    let mut test = Fixture::new();
    let now = test.start_of(5);
    let held = test.heartbeat(1, 5, 1);
    let mut forged = test.heartbeat(3, 5, 1);
    forged.signature = held.signature;
    let in_chain = test.heartbeat(2, 5, 1);
    test.state.apply(&test.builder.header(Round(5)), std::slice::from_ref(&in_chain));
    for (name, tx, verdict) in [
        ("new", held.clone(), Ok(())),
        ("again", held, Ok(())),
        ("another with its key", test.heartbeat(1, 5, 2), Err(Refusal::KeyHeld)),
        ("in a block", in_chain, Err(Refusal::InChain)),
        ("not signed by its sender", forged, Err(Refusal::Signature)),
        ("of the round before", test.heartbeat(3, 4, 1), Ok(())),
        ("of a round that is over", test.heartbeat(3, 3, 1), Err(Refusal::Expired)),
        ("of the next round", test.heartbeat(3, 6, 1), Err(Refusal::TooEarly)),
        ("not registered", test.heartbeat(9, 5, 1), Err(Refusal::Unregistered)),
    ] {
        assert_eq!(test.accept(&tx, now), verdict, "{name}");
    }
    assert_eq!(test.mempool.status().messages, 2);
    let next = test.heartbeat(3, 6, 1);
    assert_eq!(test.accept(&next, Timestamp(test.start_of(6).0 - 2_001)), Err(Refusal::TooEarly));
    assert_eq!(test.accept(&next, Timestamp(test.start_of(6).0 - 2_000)), Ok(()));
}

#[test]
fn heartbeat_from_a_clock_that_was_ahead_makes_room_for_the_right_one() {
    for real_round in [5, 8] {
        let mut test = Fixture::new();
        let [early, right] = [1, 2].map(|tag| test.heartbeat(1, 9, tag));
        test.accept(&early, test.start_of(9)).expect("the clock shows its round");
        test.mempool.expire(Round(real_round));
        assert!(test.accept(&right, test.start_of(9)).is_ok(), "set back to round {real_round}");
    }
}

#[test]
fn messages_of_past_rounds_leave_even_after_a_clock_was_far_ahead() {
    let mut test = Fixture::new();
    for round in [5, 6, 7] {
        let tx = test.heartbeat(1, round, 1);
        test.accept(&tx, test.start_of(round)).expect("in its round");
        test.mempool.expire(Round(round));
        let held = test.mempool.status().messages;
        assert_eq!(held, if round == 5 { 1 } else { 2 }, "round {round} and the one before");
    }
    test.mempool.expire(Round(9_000));
    assert_eq!(test.mempool.status().messages, 0);
    test.mempool.expire(Round(7));
    let back = test.heartbeat(1, 7, 1);
    test.mempool.left(&vec![back.clone()].into());
    assert_eq!(test.mempool.status().messages, 1, "the block it stood in was undone");
    test.mempool.expire(Round(9));
    assert_eq!(test.mempool.status().messages, 0);
}

/// A message with a wrong signature. That does no harm here, because messages that come from blocks
/// are not checked again.
fn unchecked(number: u32, round: u64) -> Tx {
    let mut sender = [0; 32];
    sender[..4].copy_from_slice(&number.to_be_bytes());
    let body = Body::TestReports(Vec::new());
    Tx { round: Round(round), sender: PublicKey(sender), body, signature: Signature([0; 64]) }
}

#[test]
fn full_mempool_refuses_new_messages_and_makes_room_for_those_of_blocks() {
    let bytes = codec::encode(&unchecked(1, 5)).len();
    let limits = Limits { messages: 1_000, message_bytes: 1_000 * 4096, ..Limits::default() };
    assert!(limits.messages * bytes < limits.message_bytes, "the number is met first");
    let mut test = Fixture::new();
    test.mempool = Mempool::new(limits);
    let most = u32::try_from(limits.messages).expect("small");
    for number in 0..most {
        test.mempool.left(&vec![unchecked(number, 5)].into());
    }
    let late = unchecked(most + 10, 5);
    assert_eq!(test.accept(&late, test.start_of(6)), Err(Refusal::PoolFull));
    for number in most..most + 10 {
        test.mempool.joined(&vec![unchecked(number, 5)].into());
        assert_eq!(test.mempool.txs.len(), limits.messages);
    }
    assert_eq!(test.mempool.status().messages, most, "those in the chain leave first");
    test.mempool.remove(&unchecked(0, 5).id());
    test.mempool.waiting_others.bytes = limits.message_bytes;
    assert_eq!(test.accept(&late, test.start_of(6)), Err(Refusal::PoolFull), "bytes count too");
}

/// Room for 100 messages: by their number, and by their bytes.
fn limits_of_100_messages() -> [Limits; 2] {
    let message_bytes = 100 * codec::encode(&unchecked(1, 5)).len();
    [Limits { messages: 100, ..Limits::default() }, Limits { message_bytes, ..Limits::default() }]
}

/// Otherwise members that make thousands of pieces of evidence could crowd out all heartbeats.
#[test]
fn heartbeats_take_the_place_of_other_messages_and_come_first_in_a_block() {
    for limits in limits_of_100_messages() {
        let mut test = Fixture::new();
        test.mempool = Mempool::new(limits);
        for number in 0..100 {
            test.mempool.left(&vec![unchecked(number, 4)].into());
        }
        let ids = (1..=FOUNDERS).map(|founder| {
            let tx = test.heartbeat(founder, 5, 1);
            assert_eq!(test.accept(&tx, test.start_of(5)), Ok(()));
            tx.id()
        });
        let ids: BTreeSet<TxId> = ids.collect();
        let first = test.mempool.waiting().take(ids.len());
        assert_eq!(first.collect::<BTreeSet<TxId>>(), ids);
        assert!(test.mempool.txs.len() <= limits.messages);
        assert!(test.mempool.bytes <= limits.message_bytes);
    }
}

fn record(test: &Fixture, sender: u8, number: u64) -> Tx {
    record_of(test, sender, number, 5)
}

fn record_of(test: &Fixture, sender: u8, number: u64, round: u64) -> Tx {
    let record = Record { number, topic: String::new(), content: "x".repeat(100) };
    let (key, builder) = (fixture::key(sender), &test.builder);
    Tx::sign(Round(round), Body::Record(record), &key, &builder.network, &builder.verifier)
}

#[test]
fn record_signed_by_a_clock_ahead_does_not_keep_the_same_one_waiting() {
    let mut test = Fixture::new();
    assert_eq!(test.accept(&record_of(&test, 1, 1, 50), test.start_of(50)), Ok(()));
    test.mempool.expire(Round(5));
    assert_eq!(test.accept(&record(&test, 1, 1), test.start_of(5)), Ok(()));
}

#[test]
fn whoever_fills_the_mempool_with_records_gives_way_to_others() {
    let mut test = Fixture::new();
    test.mempool = Mempool::new(Limits { messages: 10, ..Limits::default() });
    let now = test.start_of(5);
    for number in 1..=10 {
        assert_eq!(test.accept(&record(&test, 1, number), now), Ok(()));
    }
    assert_eq!(test.accept(&record(&test, 1, 11), now), Err(Refusal::PoolFull));
    let other = record(&test, 2, 1);
    assert_eq!(test.accept(&other, now), Ok(()));
    assert!(!test.mempool.contains(&record(&test, 1, 10).id()), "its last one has gone");
    let first: Vec<TxId> = test.mempool.waiting().take(2).collect();
    assert!(first.contains(&other.id()), "a block takes one of each in turn");
    let heartbeat = test.heartbeat(3, 5, 1);
    assert_eq!(test.accept(&heartbeat, now), Ok(()));
    assert_eq!(test.mempool.waiting().next(), Some(heartbeat.id()));
}

#[test]
fn nobody_has_more_records_in_the_mempool_than_it_may_write_in_a_round() {
    let mut test = Fixture::new();
    let (now, share) = (
        test.start_of(5),
        test.builder
            .anchor
            .state
            .record_share(&test.builder.network.address_of(&fixture::key(1).public())),
    );
    let accepted = (1..).take_while(|number| test.accept(&record(&test, 1, *number), now).is_ok());
    let count = accepted.count() as u64;
    let bytes = codec::encode(&record(&test, 1, 1)).len() as u64;
    assert!(count * bytes <= share && (count + 2) * bytes > share, "{count} of {bytes} bytes");
    assert_eq!(test.accept(&record(&test, 1, count + 1), now), Err(Refusal::RecordShare));
}

/// A simple model of the mempool, without any counts: each message, and whether it waits for a
/// block.
#[derive(Default)]
struct Model(BTreeMap<TxId, (Tx, bool)>);

impl Model {
    fn of_key(&self, tx: &Tx) -> Option<TxId> {
        self.0.iter().find(|(_, (held, _))| held.key() == tx.key()).map(|(id, _)| *id)
    }

    fn joined(&mut self, tx: &Tx, since: u64) {
        let other = self.of_key(tx).filter(|id| *id != tx.id());
        other.map(|id| self.0.remove(&id));
        if tx.round.0 >= since || self.0.contains_key(&tx.id()) {
            self.0.insert(tx.id(), (tx.clone(), false));
        }
    }

    fn left(&mut self, tx: &Tx, since: u64) {
        if let Some(held) = self.0.get_mut(&tx.id()) {
            held.1 = true;
        } else if self.of_key(tx).is_none() && tx.round.0 >= since {
            self.0.insert(tx.id(), (tx.clone(), true));
        }
    }
}

#[test]
fn counts_match_a_recount_after_random_changes() {
    for seed in hypernode_seeds::seeds(0..40) {
        let mut rng = Rng::from_text(&format!("mempool {seed}"));
        let mut test = Fixture::new();
        let mut model = Model::default();
        let mut round = 5;
        for _ in 0..200 {
            let of = round - 1 + rng.below(2);
            let number = 1 + u8::try_from(rng.below(u64::from(FOUNDERS))).expect("small");
            let tx = test.heartbeat(number, of, u16::try_from(rng.below(2)).expect("small"));
            match rng.below(9) {
                0..=2 => {
                    let free = model.of_key(&tx).is_none_or(|id| id == tx.id());
                    let accepted = test.accept(&tx, test.start_of(round));
                    assert_eq!(accepted, if free { Ok(()) } else { Err(Refusal::KeyHeld) });
                    if free {
                        model.0.entry(tx.id()).or_insert((tx, true));
                    }
                }
                3 | 4 => {
                    test.mempool.joined(&vec![tx.clone()].into());
                    model.joined(&tx, round - 1);
                }
                5 | 6 => {
                    test.mempool.left(&vec![tx.clone()].into());
                    model.left(&tx, round - 1);
                }
                7 => {
                    test.mempool.remove(&tx.id());
                    model.0.remove(&tx.id());
                }
                _ => {
                    round += rng.below(2);
                    test.mempool.expire(Round(round));
                    model.0.retain(|_, (tx, _)| tx.round.0 + 1 >= round);
                }
            }
            let waiting: Vec<&Tx> =
                model.0.values().filter(|(_, waits)| *waits).map(|(tx, _)| tx).collect();
            let bytes: usize = waiting.iter().map(|tx| codec::encode(*tx).len()).sum();
            let status = test.mempool.status();
            assert_eq!(status.messages as usize, waiting.len(), "seed {seed}");
            assert_eq!(status.bytes, bytes as u64, "seed {seed}");
            assert_eq!(test.mempool.candidates().count(), waiting.len(), "seed {seed}");
            assert!(model.0.keys().all(|id| test.mempool.contains(id)), "seed {seed}");
            assert_eq!(test.mempool.txs.len(), model.0.len(), "seed {seed}");
        }
        assert!(!test.mempool.contains(&TxId(Hash::default())));
    }
}

#[test]
fn messages_that_the_chain_holds_make_room_for_new_ones() {
    for limits in limits_of_100_messages() {
        let mut test = Fixture::new();
        test.mempool = Mempool::new(limits);
        for number in 0..100 {
            test.mempool.joined(&vec![unchecked(number, 5)].into());
        }
        for founder in 1..=FOUNDERS {
            let tx = test.heartbeat(founder, 5, 1);
            assert_eq!(test.accept(&tx, test.start_of(5)), Ok(()));
            assert!(test.mempool.contains(&tx.id()));
        }
        assert!(test.mempool.txs.len() <= limits.messages);
        assert!(test.mempool.bytes <= limits.message_bytes);
    }
}

/// All members of a full registry answer a poll at the moment at which they send their heartbeats.
#[test]
fn round_holds_a_short_record_of_every_member_and_loses_no_heartbeat() {
    let key_of = |number: usize| SecretKey::from_seed(hash("member", &[&number.to_be_bytes()]).0);
    let keys = Vec::from_iter((0..REGISTRY_MAX).map(key_of));
    let mut network = (*fixture::coin_network(1, &[])).clone();
    let founder = |key: &SecretKey| Founder { public_key: key.public(), ..network.founders[0] };
    network.founders = keys.iter().map(founder).collect();
    let builder = ChainBuilder::with_keys(network.into(), keys.iter().cloned());

    // The limits of the boards with the least memory.
    let limits = Limits { messages: 8_192, message_bytes: 2 << 20, ..Limits::default() };
    let mut test = Fixture { state: builder.state(), builder, mempool: Mempool::new(limits) };
    let (round, now) = (Round(0), test.start_of(0));
    let record = Record { number: 1, topic: "t".repeat(TOPIC_MAX), content: "5".to_owned() };
    for key in &keys {
        let ChainBuilder { network, verifier, .. } = &test.builder;
        let answer = Tx::sign(round, Body::Record(record.clone()), key, network, verifier);
        let heartbeat = test.builder.heartbeat(key, round, 1);
        assert_eq!([answer, heartbeat].map(|it| test.accept(&it, now)), [Ok(()), Ok(())]);
    }

    let mut tip = *test.builder.chain(&Disk::default()).tip();
    let mut taken = Vec::new();
    for slot in 0..9 {
        let candidates = test.mempool.candidates().map(|it| it.tx).collect();
        let block = test.builder.block(&tip, &test.state, (round, Slot(slot)), candidates, 0);
        test.state.apply(&block.header.header, &block.messages);
        test.mempool.joined(&BlockBody::from(block.messages.clone()));
        taken.extend(block.messages.iter().map(|it| matches!(it.body, Body::Heartbeat { .. })));
        tip = fixture::end_of(&block);
    }

    assert_eq!(taken.len(), 2 * REGISTRY_MAX, "9 of a round's 19 blocks hold them all");
    assert_eq!(taken[..5_000].iter().filter(|it| **it).count(), REGISTRY_MAX);
}

#[test]
fn among_thousands_a_heartbeat_replaces_only_its_senders_last_one_in_the_chain() {
    let heartbeat = |number, round| {
        let body = Body::Heartbeat { version: 0, commitment: Hash::default(), seal_tag: 0 };
        Tx { body, ..unchecked(number, round) }
    };
    let mut mempool = Mempool::default();
    mempool.expire(Round(6));
    let waiting = heartbeat(4_000, 5);
    mempool.left(&vec![waiting.clone()].into());
    let old = Vec::from_iter((0..4_000).map(|number| heartbeat(number, 5)));
    mempool.joined(&old.clone().into());

    // The first hundred members have sent no new one.
    let new = Vec::from_iter((100..=4_000).map(|number| heartbeat(number, 6)));
    mempool.joined(&new.clone().into());

    assert_eq!(mempool.txs.len(), super::REPLACING_MESSAGES_MIN + 1);
    let mut kept = new.iter().chain(&old[..100]).chain([&waiting]);
    assert!(kept.all(|tx| mempool.contains(&tx.id())));
}
