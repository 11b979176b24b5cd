//! The record that stamps a file, and what a checked proof of it says.

use hypernode_core::rules::proof::Proven;
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::clock::{SealIndex, Slot, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;
use serde::Serialize;

/// The topic of records that hold a file's hash.
const TOPIC: &str = "stamp";

/// What a proof shows (`hypernode.verified/1`).
#[derive(Serialize)]
pub struct Verified {
    /// When the hash of the file was written down, in Unix milliseconds.
    timestamp: Timestamp,
    writer: PublicKey,
    writer_address: String,
    writer_name: Option<Name>,
    /// The index of the seal that covers the record.
    seal: SealIndex,
    seal_id: Hash,
    /// When the round of the covering seal began.
    sealed_round_began: Timestamp,
    /// The time for which its voters vouch, within a slot; null unless it is a quick seal that has
    /// one.
    vouched: Option<Timestamp>,
    /// How many voters have signed the seal, and how many there were. Null if the network file
    /// lists the seal.
    signed: Option<usize>,
    voters: Option<usize>,
    /// Only there if the given proof is from before the members went on without some voters: a new
    /// proof of the same record. The other keys describe this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewed_proof: Option<String>,
}

impl Verified {
    pub fn new(network: &Network, proven: &Proven) -> Verified {
        Verified {
            timestamp: proven.at,
            writer: proven.writer,
            writer_address: network.address_of(&proven.writer).to_string(),
            writer_name: proven.name,
            seal: proven.seal.index,
            seal_id: proven.seal.id(),
            sealed_round_began: network.clock.start_of(proven.seal.round, Slot(0)),
            vouched: proven.seal.vouched_time(),
            signed: proven.signed.map(|(signed, _)| signed),
            voters: proven.signed.map(|(_, voters)| voters),
            renewed_proof: None,
        }
    }
}

/// The record that stamps the file with this BLAKE2b-256 digest. It has the digits that
/// `b2sum -l 256` prints.
pub fn stamp_record(digest: Hash) -> NewRecord {
    NewRecord { topic: TOPIC.to_owned(), content: format!("blake2b-256 {digest}"), number: None }
}
