//! The network, and the keys and addresses of its members.
//!
//! Its founders are three readers and the measured node. As a founder the node has a vote from
//! the start, so that the benchmark need not wait a round for it. All others register in round 0.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::rc::Rc;

use hypernode::shell::disk::sign_state_file::SignStateFile;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Round;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::hash;
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::PowAddress;

/// The number of the measured node. The readers have the next ones.
pub const NODE: usize = 0;
pub const READERS: usize = 3;
pub const PORT: u16 = 6969;
/// The node starts near the end of this round. By then all members vote, and the node has been
/// silent for so long that it is drawn as a juror neither in this round nor in the next.
pub const FIRST_LIVE_ROUND: Round = Round(5);
pub const LAST_ROUND: Round = Round(6);
/// The fewest blocks that hold a round's messages of 4,096 members.
const SLOTS: u64 = 5;

pub struct Coin {
    pub network: Rc<Network>,
    pub keys: Vec<SecretKey>,
    pub registry: Vec<Registered>,
    /// It remembers what it has signed, so that forging checks no signature.
    pub verifier: Verifier,
    pub node: Endpoint,
    file: String,
    numbers: BTreeMap<Address, usize>,
}

impl Coin {
    /// The voting on the first live round begins in `lead_seconds`.
    pub fn new(node: Endpoint, members: usize, slot_seconds: u64, lead_seconds: u64) -> Coin {
        let key = |number: usize| SecretKey::from_seed(hash("key", &[&number.to_be_bytes()]).0);
        let keys: Vec<SecretKey> = (0..members).map(key).collect();
        let past_slots = FIRST_LIVE_ROUND.0 * (SLOTS + 1) + SLOTS;
        let origin = crate::now().0 / 1000 + lead_seconds - past_slots * slot_seconds;
        let reader = |it: usize| format!("{}@{}", keys[it].public(), endpoint(it));
        let readers: Vec<String> = (1..=READERS).map(reader).collect();
        let mut file = format!(
            "origin = {origin}\nslot_seconds = {slot_seconds}\nslots = {SLOTS}\n\
             readers = {readers:?}\n{}",
            include_str!("network.toml")
        );
        let endpoint_of = |number| if number == NODE { node } else { endpoint(number) };
        for (number, key) in keys[..=READERS].iter().enumerate() {
            let (key, at) = (key.public(), endpoint_of(number));
            file += &format!("\n[[founders]]\npublic_key = \"{key}\"\nendpoint = \"{at}\"\n");
        }
        let network = Rc::new(Network::parse(&file).expect("the network file is valid"));
        let numbers: BTreeMap<Address, usize> =
            keys.iter().map(|key| network.address_of(&key.public())).zip(0..).collect();
        let registry = numbers.iter().map(|(it, number)| entry(*it, endpoint_of(*number)));
        let (registry, verifier) = (registry.collect(), Verifier::remembering(8 * members));
        Coin { network, keys, registry, verifier, node, file, numbers }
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

    /// The numbers of all members but the measured node.
    pub fn scripted(&self) -> std::ops::Range<usize> {
        NODE + 1..self.keys.len()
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

fn entry(address: Address, at: Endpoint) -> Registered {
    let owner = PowAddress(*hash("owner", &[&address.0]).0.first_chunk().expect("it is longer"));
    let ip = if let IpAddr::V4(ip) = at.ip { ip } else { Ipv4Addr::UNSPECIFIED };
    Registered { address, name: None, ip, port: at.port, weight: 1, owner, reward: owner, since: 1 }
}
