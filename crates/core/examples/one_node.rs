//! A node alone in its network, driven by hand: its disk is a map, its clock a number. It forges
//! and seals two rounds in a moment, since no time has to pass.
//!
//! This is the least that a driver does: give the node an input, do what it asks for in that order,
//! wake it when it says. The program's driver is `crates/node/src/engine.rs`, with LMDB and real time,
//! the simulator's `crates/sim/src/world/driver.rs`. They leave it to `crates/core/src/node/supervisor.rs` what
//! happens when a disk fails.

#![allow(clippy::print_stdout, reason = "an example shows what happens")]

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::tables::{DbView, Table};
use hypernode_core::node::{Node, Setup};
use hypernode_core::types::clock::{Monotonic, Now, SealIndex};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::network::Network;
use hypernode_core::types::sign::SignState;

const NETWORK: &str = r#"
name = "alone"
origin = 2000000000
slot_seconds = 60
slots = 4
seal_slots = 1
source = "members"

[rules]

[[founders]]
public_key = "KEY"
endpoint = "127.0.0.1:6969"
"#;

#[derive(Default)]
struct Disk(BTreeMap<(Table, Vec<u8>), Vec<u8>>);

impl DbView for Disk {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(&(table, key.to_vec())).cloned()
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let ((found, key), value) = self.0.range((table, from.to_vec())..).next()?;
        (*found == table).then(|| (key.clone(), value.clone()))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let ((_, key), value) = self.0.iter().rfind(|((found, _), _)| *found == table)?;
        Some((key.clone(), value.clone()))
    }
}

fn main() {
    let key = SecretKey::from_seed([7; 32]);
    let text = NETWORK.replace("KEY", &key.public().to_string());
    let text = text + include_str!("../../../tests/rust/parameters.toml");
    let network = Rc::new(Network::parse(&text).expect("it is written above"));
    let mut now = Now { wall: network.clock.origin, mono: Monotonic(0), synchronised: true };
    // What the key has signed is kept apart from the database, which may be lost and fetched again.
    let (mut disk, mut signed) = (Disk::default(), SignState::default());
    let setup = Setup {
        network,
        key,
        seed: Hash::default(),
        built: now.wall,
        signed,
        seen: signed,
        verifier: Verifier::default(),
        limits: Limits::default(),
        listen: Endpoint { ip: Ipv4Addr::LOCALHOST.into(), port: 6969 },
        public: None,
        entry_points: Vec::new(),
        contact: None,
        is_metered: false,
    };
    let mut node = Node::open(setup, now, &disk).expect("an empty disk is a new node");

    while node.status(now).tip.seal < SealIndex(2) {
        let sleep_ms = node.next_wake().since(now.mono).max(1);
        now = Now { wall: now.wall.plus(sleep_ms), mono: now.mono.plus(sleep_ms), ..now };
        for output in node.step(now, Input::Wake, Vec::new(), &disk) {
            match output {
                // A real driver writes this to the disk before it goes on: no restart may sign
                // something else for this slot.
                Output::Guard(record) => {
                    signed = signed.admit(record).expect("nothing is signed twice")
                }
                Output::Persist(batch) => {
                    for (key, value) in batch.0 {
                        match value {
                            Some(value) => disk.0.insert(key, value),
                            None => disk.0.remove(&key),
                        };
                    }
                }
                Output::Note(note) => println!("{note:?}"),
                Output::Stop(reason) => return println!("{reason:?}"),
                // Nobody else is there to dial, to hear us or to ask.
                _ => {}
            }
        }
    }
}

#[test]
fn node_alone_forges_and_seals() {
    main();
}
