//! What a node stores in a round when nothing goes wrong.
//!
//! May import: no other scenario.

use hypernode_core::contract::tables::{Batch, Table};

use crate::honest_network::honest_network;
use crate::participants::{NetworkKind, NetworkSpec};

/// Runs a network with the main network's parameters, and returns all rows of one host's database
/// after each round. It has rules 1, like the one whose figures are in `docs/performance.md`.
pub fn stored(nodes: usize, rounds: u64) -> Vec<Batch> {
    let mut world =
        honest_network("stored", &NetworkSpec::new(nodes).with_kind(NetworkKind::Rules1));
    let after = |round: u64| {
        world.run_until(world.round_start_time(round) - 1_000);
        let disk = &world.hosts[0].disk;
        let rows = |table| {
            disk.rows(table).map(move |(key, value)| ((table, key.clone()), Some(value.clone())))
        };
        Batch(Table::ALL.into_iter().flat_map(rows).collect())
    };
    (1..=rounds).map(after).collect()
}
