//! What voters agree on to seal a round: the checkpoint, and the registry and the list of voters
//! whose digests it holds (`docs/protocol.md` §10). A checkpoint that voters with more than two
//! thirds of the weight have signed is a seal (`seal.rs`).

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use super::address::Address;
use super::clock::{Height, Round, SealIndex, Timestamp};
use super::codec;
use super::endpoint::Endpoint;
use super::hash::{BlockHash, Hash, hash};
use super::key::PublicKey;
use super::merkle;
use super::name::Name;
use super::point::{Point, SealRef};
use super::pow::PowAddress;

/// The most masternodes in a registry, and so the most founders and the most voters (§2).
pub const REGISTRY_MAX: usize = 4096;
/// With more members than this, a round's blocks and its state are so large that a node which
/// catches up takes them in smaller steps.
pub(crate) const MANY_MEMBERS: usize = 1_024;
/// A quick seal is marked by this many leading zero bytes in `state`, which no real digest has.
const QUICK_SEAL_ZERO_BYTES: usize = 24;

/// The registry's entry of a masternode (§5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    pub address: Address,
    /// The member's name. On a network with a PoW ledger nobody has one.
    pub name: Option<Name>,
    pub ip: Ipv4Addr,
    pub port: u16,
    /// The member's weight in votes and in the draw of jurors, from 1 to 3.
    pub weight: u8,
    /// The PoW address that registered it and holds the collateral. 28 zero bytes for founders.
    pub owner: PowAddress,
    /// The PoW address that gets its rewards. 28 zero bytes for founders.
    pub reward: PowAddress,
    /// Ledger height of the registration; 0 for founders.
    pub since: u64,
}

/// A masternode that votes on a seal, with its weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voter {
    pub public_key: PublicKey,
    pub weight: u8,
}

/// What voters agree on: that this block ends its round, and that the state after it has these
/// digests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Number of the seal; genesis is 0.
    pub index: SealIndex,
    /// The round of the sealed block.
    pub round: Round,
    pub height: Height,
    pub block: BlockHash,
    /// Root of the tree over the hashes of all blocks up to this one. With it anybody can be shown
    /// that a block is below the seal.
    pub history: Hash,
    /// Digest of the whole state after the block.
    pub state: Hash,
    /// Root of the tree over the registry in that state.
    pub registry: Hash,
    /// Digest of the voters who decide on this seal.
    pub signers: Hash,
    /// Digest of the voters who decide on the next seal.
    pub voters: Hash,
}

/// H("voters", list). The order counts: pass the voters as the sealed state has them.
pub fn voters_digest(voters: &[Voter]) -> Hash {
    hash("voters", &[&codec::encode(&voters)])
}

/// The root of the tree over all entries, so that one of them can be shown without the others. Pass
/// them sorted by address.
pub fn registry_digest(registry: &[Registered]) -> Hash {
    merkle::root(registry.iter().map(Registered::leaf))
}

impl Registered {
    /// The entry of a founder or an admitted member, which has no PoW owner and no endpoint.
    pub fn member(address: Address, name: Option<Name>, weight: u8) -> Registered {
        Registered {
            address,
            name,
            ip: Ipv4Addr::UNSPECIFIED,
            port: 0,
            weight,
            owner: PowAddress([0; 28]),
            reward: PowAddress([0; 28]),
            since: 0,
        }
    }

    /// The hash of this entry as a leaf of the registry's Merkle tree.
    pub fn leaf(&self) -> Hash {
        hash("registered", &[&codec::encode(self)])
    }

    /// Where the masternode listens.
    pub fn endpoint(&self) -> Endpoint {
        Endpoint { ip: self.ip.into(), port: self.port }
    }
}

impl Checkpoint {
    /// The hash that identifies this checkpoint in votes and blocks.
    pub fn id(&self) -> Hash {
        hash("checkpoint", &[&codec::encode(self)])
    }

    /// The index and identity by which blocks name the seal.
    pub fn seal(&self) -> SealRef {
        SealRef { index: self.index, checkpoint: self.id() }
    }

    /// Whether a round is over because of this seal: it is the round of the sealed block, or an
    /// earlier one. No block of it may follow, and no later seal may be about it. Genesis ends no
    /// round, because its own round has blocks still to come. Nor does a quick seal end its own.
    pub fn closes(&self, round: Round) -> bool {
        let is_over = round < self.round || (round == self.round && !self.is_quick());
        self.index > SealIndex::GENESIS && is_over
    }

    /// Whether this is a quick seal, which makes a block final but changes no state (§19).
    pub fn is_quick(&self) -> bool {
        self.state.0[..QUICK_SEAL_ZERO_BYTES] == [0; QUICK_SEAL_ZERO_BYTES]
    }

    /// The time of a quick seal, if its voters vouch for one.
    pub fn vouched_time(&self) -> Option<Timestamp> {
        let ms = u64::from_be_bytes(*self.state.0.last_chunk()?);
        (self.is_quick() && ms > 0).then_some(Timestamp(ms))
    }

    /// The quick seal of a block, as the next seal after this one.
    pub(crate) fn next_quick_seal(
        &self,
        round: Round,
        block: Point,
        history: Hash,
        time: Option<Timestamp>,
    ) -> Checkpoint {
        let time_ms = time.map_or(0, |time| time.0);
        let mut state = Hash([0; 32]);
        state.0[QUICK_SEAL_ZERO_BYTES..].copy_from_slice(&time_ms.to_be_bytes());
        Checkpoint {
            index: self.index + 1,
            round,
            height: block.height,
            block: block.hash,
            history,
            state,
            signers: self.voters,
            ..*self
        }
    }

    /// Whether `next` may directly follow this checkpoint, given its round, block and kind.
    pub(crate) fn may_precede(&self, next: &Checkpoint) -> bool {
        let is_higher = next.height > self.height;
        let fits = if next.is_quick() {
            let has_same_members = next.registry == self.registry && next.voters == self.voters;
            is_higher && has_same_members && (next.round == self.round || !self.is_quick())
        } else {
            is_higher || (self.is_quick() && next.point() == self.point())
        };
        fits && !self.closes(next.round)
    }

    /// Whether this checkpoint is `listed` itself, or is a later checkpoint that was decided by the
    /// voters that `listed` names.
    pub(crate) fn vouches_for(&self, listed: &Checkpoint) -> bool {
        self == listed || (self.index > listed.index && self.signers == listed.voters)
    }

    /// The sealed block.
    pub fn point(&self) -> Point {
        Point { height: self.height, hash: self.block }
    }
}
