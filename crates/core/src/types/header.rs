//! The header of a block: what its forger signs (`docs/protocol.md` §8).

use serde::{Deserialize, Serialize};

use super::clock::{Height, Round, Slot, Timestamp};
use super::codec;
use super::hash::{BlockHash, Hash, hash};
use super::key::{PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::network::Network;
use super::point::{Point, SealRef};

/// The header of a block, which its forger signs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub height: Height,
    pub round: Round,
    pub slot: Slot,
    pub timestamp: Timestamp,
    pub previous: BlockHash,
    /// The Merkle root over the sorted ids of the block's messages.
    pub messages_root: Hash,
    /// The newest seal that the forger knows on its chain.
    pub seal: SealRef,
    /// Secret that an earlier heartbeat of the forger committed to.
    pub reveal: Option<Hash>,
    pub forger: PublicKey,
}

/// A header with its forger's signature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedHeader {
    pub header: Header,
    pub signature: Signature,
}

impl Header {
    /// The value of `reveal` that marks a further block or a proposer's block (§24).
    pub(crate) const MARK: Option<Hash> = Some(Hash([0; 32]));

    /// Whether the header is marked as a *further block*, which stands on a sealed block of its own
    /// slot (`docs/protocol/appendix.md`). Where proposers forge, the mark says that a proposer has
    /// forged the block (§24). Under rules 1 it means nothing.
    pub fn is_further(&self) -> bool {
        self.reveal == Header::MARK
    }

    /// The round, the slot and, for a block that is not the first of its slot, the height. Under
    /// rules 2 a juror may sign one header for each such position.
    pub(crate) fn signing_position(&self) -> (Round, Slot, Option<Height>) {
        (self.round, self.slot, self.is_further().then_some(self.height))
    }

    /// Signs the header. The key should be that of the forger it names.
    pub fn sign(self, key: &SecretKey, network: &Network, verifier: &Verifier) -> SignedHeader {
        let bytes = codec::encode(&self);
        let signature = verifier.sign(key, Purpose::Block, &network.id(), &[&bytes]);
        SignedHeader { header: self, signature }
    }
}

impl SignedHeader {
    /// H("block", header ‖ signature). Without the signature in it, a copy with a bad signature
    /// would have the same hash. Whoever sent it first could then make us refuse the real block.
    pub fn hash(&self) -> BlockHash {
        BlockHash(hash("block", &[&codec::encode(&self.header), &self.signature.0]))
    }

    /// The height and hash of this block.
    pub fn point(&self) -> Point {
        Point { height: self.header.height, hash: self.hash() }
    }

    /// Whether the signature is that of the forger, for this network.
    pub fn is_signed(&self, network: &Network, verifier: &Verifier) -> bool {
        let bytes = codec::encode(&self.header);
        let header = &self.header;
        verifier.verify(&header.forger, Purpose::Block, &network.id(), &[&bytes], &self.signature)
    }
}
