//! What peers say about the PoW ledger (`docs/protocol/25-readers.md`).

use std::net::IpAddr;

use hypernode_core::types::checkpoint::{Registered, registry_digest};
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::codec;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::{CompactMessage, RegistryChanges};
use hypernode_core::types::message::inquiry::{InquiryMessage, Question};
use hypernode_core::types::message::reading::ReadingMessage;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::chain::Chain;
use crate::coin::{Coin, NODE};

const REGISTRY_PART_ENTRIES: usize = 512;
const POW_BLOCK_MS: u64 = 60_000;

pub fn readings(coin: &Coin, chain: &Chain) -> ReadingMessage {
    let read = |round: u64| {
        let is_changed = Round(round) > coin.last_round();
        let digest = if is_changed { coin.changed_digest } else { registry_digest(&coin.registry) };
        construct(&(Round(round), round, None::<Hash>, digest))
    };
    let next = chain.plan.round.next().0;
    ReadingMessage::Readings((next.saturating_sub(3)..=next).map(read).collect())
}

pub fn registry_parts(coin: &Coin, digest: Hash) -> impl Iterator<Item = ReadingMessage> {
    let registry = registry_with(coin, digest);
    registry.chunks(REGISTRY_PART_ENTRIES).map(move |part| ReadingMessage::RegistryPart {
        digest,
        entries: part.to_vec(),
        is_last: part.last() == registry.last(),
    })
}

/// The answer to a node that asks how a registry differs from the one that it holds.
pub fn changes(coin: &Coin, chain: &Chain, digest: Hash, since: Hash) -> Vec<PeerMessage> {
    if since != chain.sealed.checkpoint.registry {
        return registry_parts(coin, digest).map(PeerMessage::Reading).collect();
    }
    let changes =
        RegistryChanges::between(&chain.sealed.state.registry, registry_with(coin, digest));
    vec![PeerMessage::Compact(CompactMessage::Changes { registry: digest, changes })]
}

fn registry_with(coin: &Coin, digest: Hash) -> &[Registered] {
    if digest == coin.changed_digest { &coin.changed_registry } else { &coin.registry }
}

/// A member's answer about the node's registration. Only readers have a ledger.
pub fn reply(coin: &Coin, member: usize, question: Question, now: Timestamp) -> InquiryMessage {
    let (address, none) = (coin.address_of(NODE), None::<()>);
    let entry = coin.registry.iter().find(|it| it.address == address);
    let facts = (entry, none, none, none, false, false, none);
    let tip = (now.since(coin.network.clock.origin) / POW_BLOCK_MS, now, POW_BLOCK_MS);
    let report =
        coin.role.readers().contains(&member).then_some((question, tip, facts, 0_i128, none));
    let seen_at = if let IpAddr::V4(ip) = coin.node.ip { Some(ip) } else { None };
    InquiryMessage::Reply(construct(&(seen_at, report)))
}

/// Makes a value from its fields. Only the core can construct these types, but anybody can decode
/// them.
fn construct<T: Serialize + DeserializeOwned>(fields: &impl Serialize) -> T {
    codec::decode(&codec::encode(fields), usize::MAX).expect("these are its fields")
}
