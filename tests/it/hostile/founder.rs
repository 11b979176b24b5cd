//! A founder who is registered and draws slots, and breaks his word: what he announces never comes, or is from the
//! future, or is another's.

use std::collections::BTreeSet;

use hypernode_core::contract::status::Status;
use hypernode_core::types::block::messages_root;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::hash::{TxId, hash};
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::message::{IDS_MAX, Message};

use super::stranger::{Stranger, connect};
use super::target::{Attack, Target};
use crate::cluster::wait_for;

/// Three who are honest, and have too little weight to seal: so genesis says whose slot it is. And one who is not.
const WEIGHTS: [u8; 4] = [1, 1, 1, 3];
const FOUNDER: usize = 3;
/// Announcements of messages, [`IDS_MAX`] in each: three times what a node waits for of one peer.
const ANNOUNCEMENTS: u64 = 200;
/// Wants that one peer may owe.
const UNANSWERED_MAX: usize = 10;
/// Blocks announced at once: as many as the budget lets pass.
const BLOCKS: u64 = 1_000;

#[test]
fn founder_that_withholds_announced_data_stops_nobody() {
    let mut target = Target::start(5, &WEIGHTS, FOUNDER, 0);
    target.attack("messages that never come", |attack| {
        let mut founder = founder(attack);
        for number in 0..ANNOUNCEMENTS {
            let ids = (0..IDS_MAX as u64).map(|it| any_id(number * IDS_MAX as u64 + it)).collect();
            founder.send(&Message::Have(ids));
        }
        let wants = said(&mut founder).into_iter().filter(|it| matches!(it, Message::Want(_)));
        assert_eq!(wants.count(), UNANSWERED_MAX);
        let peers = attack.target.node().peers().peers;
        let owed = peers.iter().map(|peer| peer.unanswered).max();
        assert_eq!(owed, Some(10), "it can be seen who does not deliver");
        founder
    });
    target.attack("blocks that never come", |attack| {
        let mut founder = founder(attack);
        let mut slots = BTreeSet::new();
        wait_for("slots of the founder", || {
            let (status, round, slot) = now(attack)?;
            if is_his(attack, round, slot) && slots.insert((round, slot)) {
                for number in 0..2 {
                    let ids = vec![any_id(number)];
                    let header = header(attack, &status, round, slot, number, &ids);
                    founder.send(&Message::NewBlock { header, ids });
                }
            }
            (slots.len() >= 3).then_some(())
        });
        let wants = said(&mut founder).into_iter().filter(|it| matches!(it, Message::Want(_)));
        assert!((1..=UNANSWERED_MAX).contains(&wants.count()));
        founder
    });
    target.attack("blocks from the future", |attack| {
        let mut founder = founder(attack);
        let (status, round, _) = wait_for("a round", || now(attack));
        for number in 0..BLOCKS {
            let later = Round(round.0 + 2 + number);
            let header = header(attack, &status, later, Slot(0), 0, &[]);
            founder.send(&Message::NewBlock { header, ids: Vec::new() });
        }
        said(&mut founder);
        let peers = attack.target.node().peers().peers;
        let early = peers.iter().map(|peer| u64::from(peer.early_blocks)).max();
        assert_eq!(early, Some(BLOCKS), "it can be seen who shows them");
        let status = attack.target.node().status().unwrap();
        assert!(status.tip.round <= status.round, "{:?}", status.tip);
        founder
    });
    target.attack("blocks in slots of others", |attack| {
        let mut founder = founder(attack);
        let (status, round, slot) = wait_for("a slot of another", || {
            now(attack).filter(|(_, round, slot)| !is_his(attack, *round, *slot))
        });
        for number in 0..BLOCKS {
            let header = header(attack, &status, round, slot, number, &[]);
            founder.send(&Message::NewBlock { header, ids: Vec::new() });
        }
        said(&mut founder);
        let refused = attack.target.node().status().unwrap().refused_blocks;
        assert!(refused.values().sum::<u64>() >= BLOCKS, "{refused:?}");
        founder
    });
}

fn founder(attack: &Attack<'_>) -> Stranger {
    let stranger =
        Stranger::handshake(connect(attack.from, attack.at()), attack.network()).unwrap();
    stranger.greet(&attack.target.sample.keys()[FOUNDER]).unwrap()
}

fn any_id(number: u64) -> TxId {
    TxId(hash("never", &[&number.to_be_bytes()]))
}

/// What the node has said, after it has taken in all that was sent.
fn said(stranger: &mut Stranger) -> Vec<Message> {
    const LAST: u64 = 77;
    stranger.send(&Message::Ping { nonce: LAST });
    let mut messages = Vec::new();
    loop {
        match stranger.next().unwrap() {
            Message::Pong { nonce: LAST, .. } => return messages,
            message => messages.push(message),
        }
    }
}

/// The node's state, in a forging slot.
fn now(attack: &Attack<'_>) -> Option<(Status, Round, Slot)> {
    let status = attack.target.node().status()?;
    let (round, slot) = (status.round?, status.slot?);
    (!status.seal_slot).then_some((status, round, slot))
}

fn is_his(attack: &Attack<'_>, round: Round, slot: Slot) -> bool {
    let sample = &attack.target.sample;
    sample.juror(round.0, slot.0).public() == sample.keys()[FOUNDER].public()
}

/// A header of his on the node's tip.
fn header(
    attack: &Attack<'_>,
    status: &Status,
    round: Round,
    slot: Slot,
    number: u64,
    ids: &[TxId],
) -> SignedHeader {
    let sample = &attack.target.sample;
    let (tip, key) = (status.tip.point, &sample.keys()[FOUNDER]);
    let Timestamp(start) = sample.network.clock.start_of(round, slot);
    let header = Header {
        height: tip.height.next(),
        round,
        slot,
        timestamp: Timestamp(start + number % 1_000),
        previous: tip.hash,
        messages_root: messages_root(ids),
        seal: sample.anchor.seal,
        reveal: None,
        forger: key.public(),
    };
    header.sign(key, &sample.network, &sample.verifier)
}
