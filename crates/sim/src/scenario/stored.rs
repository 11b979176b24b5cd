//! What a node stores in a round when nothing goes wrong.
//!
//! May import: no other scenario.

use hypernode_core::contract::tables::{Batch, Table};

use crate::honest_network::honest_network;
use crate::participants::{NetworkKind, NetworkSpec};

/// Runs a network with the main network's parameters, and returns all rows of one host's database
/// after each round. It has rules 1.
pub fn stored(nodes: usize, rounds: u64) -> Vec<Batch> {
    let mut world =
        honest_network("stored", &NetworkSpec::new(nodes).with_kind(NetworkKind::Rules1));
    let mut databases = Vec::new();
    for round in 1..=rounds {
        world.run_until(world.round_start_time(round) - 1_000);
        let mut database = Batch::default();
        for table in Table::ALL {
            for (key, value) in world.hosts[0].disk.rows(table) {
                database.0.insert((table, key.clone()), Some(value.clone()));
            }
        }
        databases.push(database);
    }
    databases
}
