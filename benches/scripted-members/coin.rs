//! The network, and the keys and addresses of its members.
//!
//! It has four founders: the measured node and three others. Three of them are the readers. As a
//! founder the node has a vote from the start, so that the benchmark need not wait a round for it.
//! The last member registers in time for the seal of the measured round, and all others in round 0.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::rc::Rc;

use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{Registered, registry_digest};
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::PowAddress;
use hypernode_node::disk::sign_state_file::SignStateFile;
use serde::Deserialize;

use crate::options::Options;

/// The number of the measured node. The other founders have the next ones.
pub const NODE: usize = 0;
const FOUNDERS: usize = 4;
pub const PORT: u16 = 6969;
/// The heights of the PoW blocks in which the owners get their coins, in which they register, and
/// with which round 0 begins.
pub const FUNDING_HEIGHT: u64 = 2;
const LAUNCH_HEIGHT: u64 = 3;
const ORIGIN_HEIGHT: u64 = 8;

/// What the measured node is to the others.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    Board,
    /// A board from which boards with closed ports get their data.
    OpenPort,
    /// An open port that all boards visit.
    Reader,
}

pub struct Coin {
    pub network: Rc<Network>,
    pub role: Role,
    pub keys: Vec<SecretKey>,
    /// The registry without the last member, and with it.
    pub registry: Vec<Registered>,
    pub changed_registry: Vec<Registered>,
    pub changed_digest: Hash,
    /// It remembers what it has signed, so that forging checks no signature.
    pub verifier: Verifier,
    pub node: Endpoint,
    pub first_live_round: Round,
    file: String,
    numbers: BTreeMap<Address, usize>,
}

impl Role {
    /// The numbers of the three readers.
    pub fn readers(self) -> Range<usize> {
        if self == Role::Reader { NODE..FOUNDERS - 1 } else { NODE + 1..FOUNDERS }
    }
}

impl Coin {
    pub fn new(options: &Options) -> Coin {
        let keys: Vec<SecretKey> =
            (0..options.members).map(|number| secret_key(options.seed, number)).collect();
        let node = Endpoint { ip: options.node_ip.into(), port: PORT };
        let endpoint_of = |number| if number == NODE { node } else { endpoint(number) };

        let Options { role, slots, slot_seconds, lead_seconds, .. } = *options;
        let slots_before_live_round = options.first_live_round.0 * (slots + 1);
        let past_seconds = (slots_before_live_round + slots) * slot_seconds;
        let origin = crate::now().0 / 1000 + lead_seconds - past_seconds;

        let reader = |it: usize| format!("{}@{}", keys[it].public(), endpoint_of(it));
        let readers: Vec<String> = role.readers().map(reader).collect();
        let mut file = format!(
            "origin = {origin}\nslot_seconds = {slot_seconds}\nslots = {slots}\n\
             readers = {readers:?}\n{}",
            include_str!("network.toml")
        );
        for (number, key) in keys[..FOUNDERS].iter().enumerate() {
            let (key, at) = (key.public(), endpoint_of(number));
            file += &format!("\n[[founders]]\npublic_key = \"{key}\"\nendpoint = \"{at}\"\n");
        }
        let network = Rc::new(Network::parse(&file).expect("the network file is valid"));

        let numbers: BTreeMap<Address, usize> =
            keys.iter().map(|key| network.address_of(&key.public())).zip(0..).collect();
        let mut changed_registry = Vec::new();
        for (address, number) in &numbers {
            let is_newcomer = *number == options.members - 1;
            let since =
                if is_newcomer { ORIGIN_HEIGHT + slots_before_live_round } else { LAUNCH_HEIGHT };
            changed_registry.push(entry(*address, endpoint_of(*number), since));
        }
        let launched = changed_registry.iter().filter(|it| it.since == LAUNCH_HEIGHT);

        Coin {
            registry: launched.copied().collect(),
            changed_digest: registry_digest(&changed_registry),
            changed_registry,
            verifier: Verifier::remembering(8 * options.members),
            network,
            role,
            keys,
            node,
            first_live_round: options.first_live_round,
            file,
            numbers,
        }
    }

    /// The round that is measured.
    pub fn last_round(&self) -> Round {
        self.first_live_round.next()
    }

    pub fn registry_of(&self, round: Round) -> &Vec<Registered> {
        if round > self.last_round() { &self.changed_registry } else { &self.registry }
    }

    /// When a PoW block is mined: a second after the start of a slot.
    pub fn mined_at(&self, height: u64) -> Timestamp {
        let clock = &self.network.clock;
        Timestamp(clock.origin.0 + height * clock.slot_ms - ORIGIN_HEIGHT * clock.slot_ms + 1_000)
    }

    /// The network is new, so the key has signed nothing on it and need not listen first.
    pub fn write_node_files(&self, directory: &Path) -> Result<(), Box<dyn Error>> {
        let key = &self.keys[NODE];
        fs::write(directory.join("network.toml"), &self.file)?;
        let mut options = fs::OpenOptions::new();
        let mut file =
            options.write(true).create_new(true).mode(0o600).open(directory.join("key.pem"))?;
        file.write_all(key.to_pem().as_bytes())?;
        SignStateFile::begin(&directory.join("sign"), self.network.id(), key.public())?;
        Ok(())
    }

    pub fn number_of(&self, member: &Address) -> usize {
        self.numbers[member]
    }

    pub fn address_of(&self, number: usize) -> Address {
        self.network.address_of(&self.keys[number].public())
    }

    /// The numbers of all members but the measured node and the one that registers last.
    pub fn scripted(&self) -> Range<usize> {
        NODE + 1..self.keys.len() - 1
    }

    /// The scripted member that has this address.
    pub fn member_at(&self, ip: IpAddr) -> Option<usize> {
        self.scripted().find(|number| endpoint(*number).ip == ip)
    }
}

/// Where a scripted member listens. Each has an address block of its own, within 32.0.0.0/4.
pub fn endpoint(number: usize) -> Endpoint {
    let [high, low] = u16::try_from(number).expect("few members").to_be_bytes();
    Endpoint { ip: Ipv4Addr::new(32 + high, low, 0, 1).into(), port: PORT }
}

fn secret_key(seed: u64, number: usize) -> SecretKey {
    SecretKey::from_seed(hash("key", &[&seed.to_be_bytes(), &number.to_be_bytes()]).0)
}

fn entry(address: Address, at: Endpoint, since: u64) -> Registered {
    let owner = PowAddress(*hash("owner", &[&address.0]).0.first_chunk().expect("it is longer"));
    let ip = if let IpAddr::V4(ip) = at.ip { ip } else { Ipv4Addr::UNSPECIFIED };
    Registered { address, name: None, ip, port: at.port, weight: 1, owner, reward: owner, since }
}
