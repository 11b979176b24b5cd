//! What voters agree on to seal a round: the checkpoint, and the lists of which it has the digests (`docs/protocol.md` §10). A
//! checkpoint for which voters with more than two thirds of the weight have signed is a seal (`seal.rs`).

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use super::address::Address;
use super::clock::{Height, Round};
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

/// The registry's entry of a masternode (§5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    pub address: Address,
    /// What people call it; on a ledger network nobody has a name.
    pub name: Option<Name>,
    pub ip: Ipv4Addr,
    pub port: u16,
    /// 1 to 3.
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

/// What voters agree on: that this block ends its round, and that the state after it has these digests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Number of the seal; genesis is 0.
    pub index: u64,
    /// Round of its block.
    pub round: Round,
    pub height: Height,
    pub block: BlockHash,
    /// Root of the tree over the hashes of all blocks up to this one. With it anybody can be shown that a block is below the seal.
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

/// The root of the tree over all entries, so that one of them can be shown without the others. Pass them sorted by address.
pub fn registry_digest(registry: &[Registered]) -> Hash {
    merkle::root(registry.iter().map(Registered::leaf))
}

impl Registered {
    /// A member that no PoW address has registered, and whose endpoint the registry does not tell.
    pub fn member(address: Address, name: Option<Name>, weight: u8) -> Registered {
        let (ip, port, since) = (Ipv4Addr::UNSPECIFIED, 0, 0);
        let (owner, reward) = (PowAddress([0; 28]), PowAddress([0; 28]));
        Registered { address, name, ip, port, weight, owner, reward, since }
    }

    /// H("registered", entry): its leaf in the tree over the registry.
    pub fn leaf(&self) -> Hash {
        hash("registered", &[&codec::encode(self)])
    }

    /// Where the masternode listens.
    pub fn endpoint(&self) -> Endpoint {
        Endpoint { ip: self.ip.into(), port: self.port }
    }
}

impl Checkpoint {
    /// H("checkpoint", …), the identity of a seal.
    pub fn id(&self) -> Hash {
        hash("checkpoint", &[&codec::encode(self)])
    }

    /// The index and identity by which blocks name the seal.
    pub fn seal(&self) -> SealRef {
        SealRef { index: self.index, checkpoint: self.id() }
    }

    /// Whether a round is over because of this seal: it is the round of the sealed block, or an earlier one. No block of it may
    /// follow, and no later seal may be about it. Genesis ends no round, because its own round has blocks still to come.
    pub fn closes(&self, round: Round) -> bool {
        self.index > 0 && round <= self.round
    }

    /// Whether this is a listed checkpoint, or a later one that its voters have decided on.
    pub(crate) fn vouches_for(&self, listed: &Checkpoint) -> bool {
        self == listed || self.index > listed.index && self.signers == listed.voters
    }

    /// The sealed block.
    pub fn point(&self) -> Point {
        Point { height: self.height, hash: self.block }
    }
}
