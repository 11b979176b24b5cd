//! Attacks by a registered founder that has slots. What it announces never arrives, lies in the
//! future, or belongs to another member.

use std::collections::BTreeSet;

use hypernode_core::contract::status::Status;
use hypernode_core::types::block::messages_root;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::hash::{TxId, hash};
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::message::{IDS_MAX, PeerMessage};

use super::stranger::{Stranger, connect};
use super::target::{Attack, Target};
use crate::harness::process::wait_for;

/// Three honest founders and a hostile one. The honest ones cannot seal alone, so all jurors are
/// drawn from genesis.
const WEIGHTS: [u8; 4] = [1, 1, 1, 3];
const FOUNDER: usize = 3;
/// Announcements of messages, [`IDS_MAX`] in each: three times what a node waits for of one peer.
const ANNOUNCEMENTS: u64 = 200;
/// The most unanswered `Want` requests to one peer.
const UNANSWERED_MAX: usize = 10;
/// Blocks announced at once: as many as the budget lets pass.
const BLOCKS: u64 = 1_000;

#[test]
fn founder_that_withholds_announced_data_stops_nobody() {
    let mut target = Target::start(5, &WEIGHTS, FOUNDER, 0);
    target.attack("messages that never come", |attack| {
        let ids: Vec<TxId> = (0..ANNOUNCEMENTS * IDS_MAX as u64).map(any_id).collect();
        let mut founder = founder_that_sends(
            attack,
            ids.chunks(IDS_MAX).map(|it| PeerMessage::Have(it.to_vec())),
        );
        let wants = drain_messages(&mut founder)
            .into_iter()
            .filter(|it| matches!(it, PeerMessage::Want(_)));
        assert_eq!(wants.count(), UNANSWERED_MAX);
        let peers = attack.target.node().peers().peers;
        let owed = peers.iter().map(|peer| peer.unanswered).max();
        assert_eq!(owed, Some(10), "it can be seen who does not deliver");
        founder
    });
    target.attack("blocks that never come", |attack| {
        let mut founder = founder(attack);
        let (mut slots, mut wants) = (BTreeSet::new(), 0);
        wait_for("slots of the founder", || {
            let (status, round, slot) = now(attack)?;
            if is_hostile_slot(attack, round, slot) && slots.insert((round, slot)) {
                for number in 0..2 {
                    let ids = vec![any_id(number)];
                    let header = header(attack, &status, round, slot, number, &ids);
                    founder.send(&PeerMessage::NewBlock { header, ids });
                }
            }
            // A block that comes after the next one is asked for by nobody.
            wants += drain_messages(&mut founder)
                .iter()
                .filter(|it| matches!(it, PeerMessage::Want(_)))
                .count();
            (slots.len() >= 3 && wants > 0).then_some(())
        });
        assert!(wants <= UNANSWERED_MAX, "{wants}");
        founder
    });
    target.attack("blocks from the future", |attack| {
        let (status, round, _) = wait_for("a round", || now(attack));
        // So far ahead that the first is still early when the last is signed.
        let later = (0..BLOCKS).map(|number| Round(round.0 + 1_000 + number));
        let headers = later.map(|round| header(attack, &status, round, Slot(0), 0, &[]));
        let mut founder = founder_that_sends(attack, headers.map(empty_block));
        drain_messages(&mut founder);
        let peers = attack.target.node().peers().peers;
        let early = peers.iter().map(|peer| u64::from(peer.early_blocks)).max();
        assert_eq!(early, Some(BLOCKS), "it can be seen who shows them");
        let status = attack.target.node().status().unwrap();
        assert!(status.tip.round <= status.round, "{:?}", status.tip);
        founder
    });
    target.attack("blocks in slots of others", |attack| {
        // A node does not count blocks from before the last round, so each batch is signed anew.
        const BATCH: u64 = 100;
        let (mut founder, mut sent) = (founder(attack), 0);
        wait_for("that they are refused", || {
            drain_messages(&mut founder);
            let (status, round, slot) = now(attack)?;
            if status.refused_blocks.values().sum::<u64>() >= BLOCKS {
                return Some(());
            }
            if !is_hostile_slot(attack, round, slot) {
                for number in sent..sent + BATCH {
                    founder.send(&empty_block(header(attack, &status, round, slot, number, &[])));
                }
                sent += BATCH;
            }
            None
        });
        founder
    });
}

fn founder(attack: &Attack<'_>) -> Stranger {
    let stranger =
        Stranger::handshake(connect(attack.from, attack.at()), attack.network()).unwrap();
    stranger.greet(&attack.target.sample.keys()[FOUNDER]).unwrap()
}

/// Connects as the hostile founder and sends `messages`. They are built first, because it could not
/// answer pings meanwhile.
fn founder_that_sends(
    attack: &Attack<'_>,
    messages: impl Iterator<Item = PeerMessage>,
) -> Stranger {
    let messages: Vec<PeerMessage> = messages.collect();
    let mut founder = founder(attack);
    for message in &messages {
        founder.send(message);
    }
    founder
}

fn empty_block(header: SignedHeader) -> PeerMessage {
    PeerMessage::NewBlock { header, ids: Vec::new() }
}

fn any_id(number: u64) -> TxId {
    TxId(hash("never", &[&number.to_be_bytes()]))
}

/// Collects the node's messages until it has handled everything that was sent to it.
fn drain_messages(stranger: &mut Stranger) -> Vec<PeerMessage> {
    const LAST: u64 = 77;
    stranger.send(&PeerMessage::Ping { nonce: LAST });
    let mut messages = Vec::new();
    loop {
        match stranger.next().unwrap() {
            PeerMessage::Pong { nonce: LAST, .. } => return messages,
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

fn is_hostile_slot(attack: &Attack<'_>, round: Round, slot: Slot) -> bool {
    let sample = &attack.target.sample;
    sample.juror(round.0, slot.0).public() == sample.keys()[FOUNDER].public()
}

/// Signs a header of the hostile founder on the node's tip.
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
