//! A network with the main network's parameters, the keys of its members, and its PoW ledger.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;

use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{Checkpoint, Voter};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{
    COIN, PowAddress, PowBlock, PowRow, RegistryRequest, RegistryRequestKind,
};
use hypernode_core::types::seal::{Quorum, Step, Vote};

pub const POW_BLOCK_MS: u64 = 60_000;
/// The ledger's height when the network begins. The registrations are in its first block.
const POW_HEIGHT_AT_ORIGIN: u64 = 200;

pub struct Coin {
    pub network: Rc<Network>,
    pub keys: Vec<SecretKey>,
    /// All members but the measured one share it, so that they check no signature.
    pub verifier: Verifier,
    indices: BTreeMap<Address, usize>,
}

impl Coin {
    pub fn new(members: usize) -> Coin {
        let key = |index: usize| SecretKey::from_seed(numbered_hash("key", index as u64).0);
        let keys: Vec<SecretKey> = (0..members).map(key).collect();
        let mut text = include_str!("../../networks/main.toml")
            .replace("first_height = 773801", "first_height = 1");
        for (index, key) in keys.iter().enumerate() {
            let (key, endpoint) = (key.public(), endpoint(index));
            text += &format!("\n[[founders]]\npublic_key = \"{key}\"\nendpoint = \"{endpoint}\"\n");
        }
        let network = Rc::new(Network::parse(&text).expect("the main network with founders"));
        let indices = keys.iter().map(|key| network.address_of(&key.public())).zip(0..).collect();
        Coin { network, keys, verifier: Verifier::default(), indices }
    }

    pub fn key_of(&self, member: &Address) -> &SecretKey {
        &self.keys[self.indices[member]]
    }

    pub fn member_at(&self, at: Endpoint) -> usize {
        (0..self.keys.len()).find(|index| endpoint(*index) == at).expect("only members are dialled")
    }

    /// A certificate of just enough voters.
    pub fn certify(&self, checkpoint: Checkpoint, voters: &[Voter]) -> Quorum {
        let sign = |voter: &Voter| {
            let key = self.key_of(&self.network.address_of(&voter.public_key));
            let position = (checkpoint.index, 0, Step::Commit);
            Vote::sign(position, Some(checkpoint.id()), key, &self.network, &self.verifier)
                .signature
        };
        let enough = &voters[..=2 * voters.len() / 3];
        Quorum::new(checkpoint, 0, &(0..).zip(enough.iter().map(sign)).collect::<Vec<_>>())
    }

    /// What is new in the ledger at a multiple of `POW_BLOCK_MS`. At 0 that is all of it.
    pub fn ledger_news(&self, time: u64) -> LedgerNews {
        let last = POW_HEIGHT_AT_ORIGIN + time / POW_BLOCK_MS;
        let first = if time == 0 { 1 } else { last };
        let after = (first > 1).then(|| numbered_hash("pow", first - 1));
        let blocks = (first..=last).map(|height| self.pow_block(height)).collect();
        LedgerNews::Blocks { after, blocks, end: true }
    }

    fn pow_block(&self, height: u64) -> PowBlock {
        let start = self.network.clock.origin.0 - POW_HEIGHT_AT_ORIGIN * POW_BLOCK_MS;
        let registered = if height == 1 { self.keys.len() } else { 0 };
        PowBlock {
            height,
            id: numbered_hash("pow", height),
            mined_at: Some(Timestamp(start + height * POW_BLOCK_MS)),
            last_row: i64::try_from(height).expect("few blocks"),
            damage: None,
            rows: (0..registered).flat_map(|index| self.registration(index)).collect(),
        }
    }

    /// The rows that give a member's owner the collateral, and register the member.
    fn registration(&self, index: usize) -> [PowRow; 2] {
        let digest = numbered_hash("owner", index as u64);
        let owner = PowAddress(*digest.0.first_chunk().expect("a hash is longer"));
        let address = self.network.address_of(&self.keys[index].public());
        let data = format!("{}:{address}", endpoint(index));
        let order = RegistryRequest {
            height: 1,
            sender: owner.to_string(),
            kind: RegistryRequestKind::Register,
            data,
        };
        let empty = PowRow { sender: None, recipient: None, sent: 0, received: 0, order: None };
        [
            PowRow { recipient: Some(owner), received: 10_000 * COIN, ..empty.clone() },
            PowRow { sender: Some(owner), order: Some(Box::new(order)), ..empty },
        ]
    }
}

/// Where a member listens. Each has an address block of its own.
pub fn endpoint(index: usize) -> Endpoint {
    let [high, low] = u16::try_from(index).expect("few members").to_be_bytes();
    Endpoint { ip: Ipv4Addr::new(20 + high, low, 0, 1).into(), port: 6969 }
}

pub fn numbered_hash(tag: &str, number: u64) -> Hash {
    hash(tag, &[&number.to_be_bytes()])
}
