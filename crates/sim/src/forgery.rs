//! Blocks and messages that no honest host makes.

use hypernode_core::contract::tables;
use hypernode_core::types::block::{Block, messages_root};
use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::{Hash, TxId};
use hypernode_core::types::header::Header;
use hypernode_core::types::key::{SecretKey, Signature};
use hypernode_core::types::point::Point;
use hypernode_core::types::record::Record;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::tx::{Body, Tx};

use super::participants::Participants;
use super::script::HostView;

/// What is wrong with a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockDefect {
    /// The block is valid, but its forger has signed another one for the slot.
    SecondBlock,
    /// The header is announced, but the body is never served.
    MissingBody,
    Reveal,
    Seal,
    Timestamp,
    Height,
    Root,
    Order,
    /// Two heartbeats of one sender.
    DuplicateKey,
    /// Another heartbeat of the forger for this round, which may have one already.
    SecondHeartbeat,
    Expired,
    TooEarly,
    Unregistered,
    /// A record whose predecessors nobody has seen.
    RecordGap,
    /// A record with number 1, which is a duplicate if the forger has written before.
    FirstRecord,
    MessageSignature,
    HeaderSignature,
}

impl BlockDefect {
    /// The forgeries that a forger can send in place of its own block.
    pub(crate) const FOR_OWN_SLOT: [BlockDefect; 15] = [
        BlockDefect::Reveal,
        BlockDefect::Seal,
        BlockDefect::Timestamp,
        BlockDefect::Height,
        BlockDefect::Root,
        BlockDefect::Order,
        BlockDefect::DuplicateKey,
        BlockDefect::SecondHeartbeat,
        BlockDefect::Expired,
        BlockDefect::TooEarly,
        BlockDefect::Unregistered,
        BlockDefect::RecordGap,
        BlockDefect::FirstRecord,
        BlockDefect::MessageSignature,
        BlockDefect::HeaderSignature,
    ];
}

fn random_seal_tag(rng: &mut Rng) -> u16 {
    u16::try_from(rng.below(1 << 16)).expect("below 2^16")
}

/// A key that nobody has registered.
fn unregistered_key(number: u16) -> SecretKey {
    SecretKey::from_seed([number.to_be_bytes()[1] | 1; 32])
}

fn heartbeat(round: u64, seal_tag: u16, key: &SecretKey, participants: &Participants) -> Tx {
    let body = Body::Heartbeat { version: 0, commitment: Hash([0; 32]), seal_tag };
    Tx::sign(Round(round), body, key, &participants.network, &participants.verifier)
}

fn record_tx(round: u64, number: u64, key: &SecretKey, participants: &Participants) -> Tx {
    let record = Record { number, topic: String::new(), content: "forged".to_owned() };
    let network = &participants.network;
    let verifier = &participants.verifier;
    Tx::sign(Round(round), Body::Record(record), key, network, verifier)
}

/// Turns a good block of `key` into a bad one.
pub(crate) fn corrupt_block(
    block: Block,
    defect: BlockDefect,
    key: &SecretKey,
    participants: &Participants,
    rng: &mut Rng,
) -> Block {
    let Block { header, mut messages } = block;
    let mut header: Header = header.header;
    let round = header.round.0;
    let tag = random_seal_tag(rng);
    match defect {
        BlockDefect::SecondBlock => {
            if rng.one_in(2) {
                messages.pop();
            }
            header.timestamp = header.timestamp.plus(1);
        }
        BlockDefect::Reveal => header.reveal = Some(Hash([1; 32])),
        BlockDefect::Seal => header.seal.index += 1,
        BlockDefect::Timestamp => {
            header.timestamp = header.timestamp.plus(participants.network.clock.slot_ms)
        }
        BlockDefect::Height => header.height = header.height.next(),
        BlockDefect::Root | BlockDefect::HeaderSignature => {}
        BlockDefect::Order | BlockDefect::DuplicateKey => {
            messages.push(heartbeat(round, tag, key, participants));
            messages.push(heartbeat(round, tag.wrapping_add(1), key, participants));
        }
        BlockDefect::SecondHeartbeat | BlockDefect::MissingBody => {
            messages.push(heartbeat(round, tag, key, participants));
        }
        BlockDefect::Expired => {
            let expired = round.saturating_sub(2 + u64::from(tag % 2));
            messages.push(heartbeat(expired, tag, key, participants));
        }
        BlockDefect::TooEarly => messages.push(heartbeat(round + 1, tag, key, participants)),
        BlockDefect::Unregistered => {
            messages.push(heartbeat(round, tag, &unregistered_key(tag), participants));
        }
        BlockDefect::RecordGap => messages.push(record_tx(round, 1_000_000, key, participants)),
        BlockDefect::FirstRecord => messages.push(record_tx(round, 1, key, participants)),
        BlockDefect::MessageSignature => {
            let mut message = heartbeat(round.saturating_sub(1), tag, key, participants);
            message.signature = Signature([7; 64]);
            messages.push(message);
        }
    }
    messages.sort_by_key(Tx::id);
    if defect == BlockDefect::Order {
        messages.reverse();
    }
    let ids: Vec<TxId> = messages.iter().map(Tx::id).collect();
    header.messages_root = messages_root(&ids);
    if defect == BlockDefect::Root {
        header.messages_root = Hash([2; 32]);
    }
    let mut header = header.sign(key, &participants.network, &participants.verifier);
    if defect == BlockDefect::HeaderSignature {
        header.signature = Signature([3; 64]);
    }
    Block { header, messages }
}

/// Signs a block on `tip` for the current slot, which most likely belongs to another member.
pub(crate) fn forge_out_of_turn(tip: Point, key: &SecretKey, view: &HostView) -> Option<Block> {
    let Participants { network, anchor, verifier, .. } = view.participants;
    let (round, slot) = network.clock.at(view.now.wall)?;
    let below = tables::header(view.disk, &tip);
    let at = below.map(|stored| (stored.header.header.round, stored.header.header.slot));
    if at.is_some_and(|at| at >= (round, slot)) || !network.clock.is_forging(slot) {
        return None;
    }
    let header = Header {
        height: tip.height.next(),
        round,
        slot,
        timestamp: view.now.wall,
        previous: tip.hash,
        messages_root: messages_root(&[]),
        seal: anchor.seal,
        reveal: None,
        forger: key.public(),
    };
    Some(Block { header: header.sign(key, network, verifier), messages: Vec::new() })
}

/// A message that no mempool may take: too old, too early, or of someone not registered.
pub(crate) fn inadmissible_tx(key: &SecretKey, view: &HostView, rng: &mut Rng) -> Tx {
    let participants = view.participants;
    let round = participants.network.clock.at(view.now.wall).map_or(0, |(round, _)| round.0);
    let tag = random_seal_tag(rng);
    match rng.below(3) {
        0 => heartbeat(round.saturating_sub(2 + u64::from(tag % 3)), tag, key, participants),
        1 => heartbeat(round + 1 + u64::from(tag % 3), tag, key, participants),
        _ => heartbeat(round, tag, &unregistered_key(tag), participants),
    }
}
