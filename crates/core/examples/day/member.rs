//! One node with its clock and a database in memory. Times are milliseconds since the origin.

use std::collections::BTreeMap;
use std::ops::Bound;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::tables::{Batch, DbView, Table};
use hypernode_core::node::{Node, Setup};
use hypernode_core::types::clock::{Monotonic, Now, Timestamp};
use hypernode_core::types::key::Verifier;
use hypernode_core::types::sign::SignState;
use serde::Serialize;

use crate::coin::{Coin, endpoint, numbered_hash};

/// The index of the member that is measured.
pub const MEASURED: usize = 0;
const CLOCK_SPREAD_MS: u64 = 300;

/// A row's table, its key, and its value unless it is deleted.
type Row = (usize, Vec<u8>, Option<Vec<u8>>);

pub struct Member {
    pub node: Node,
    pub counters: Counters,
    /// The batches that the measured member has written.
    pub writes: Vec<Vec<Row>>,
    is_measured: bool,
    disk: Disk,
    wall_at_origin: Timestamp,
}

#[derive(Default, Serialize)]
pub struct Counters {
    pub wake_ups: u64,
    pub frames_in: u64,
    pub frames_out: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    /// The frames that were received and their bytes, by kind.
    pub kinds: BTreeMap<u8, (u64, u64)>,
    /// The writes to the sign state.
    pub signed: u64,
}

#[derive(Default)]
struct Disk([BTreeMap<Vec<u8>, Vec<u8>>; Table::ALL.len()]);

impl Member {
    pub fn start(coin: &Coin, index: usize, time: u64) -> Member {
        let (seed, is_measured) = (numbered_hash("seed", index as u64), index == MEASURED);
        let setup = Setup {
            network: coin.network.clone(),
            key: coin.keys[index].clone(),
            seed,
            built: Timestamp(0),
            signed: SignState::default(),
            seen: SignState::default(),
            verifier: if is_measured { Verifier::default() } else { coin.verifier.clone() },
            limits: Limits::default(),
            listen: endpoint(index),
            public: None,
            entry_points: Vec::new(),
            contact: None,
            is_metered: false,
        };
        let wall_at_origin = coin.network.clock.origin.plus(seed.leading_u64() % CLOCK_SPREAD_MS);
        let (disk, counters, writes) = Default::default();
        let node = Node::open(setup, now(wall_at_origin, time), &disk).expect("the disk is empty");
        Member { node, counters, writes, is_measured, disk, wall_at_origin }
    }

    pub fn next_wake(&self) -> u64 {
        self.node.next_wake().0
    }

    /// Handles an input, carries out the writes, and returns the other outputs.
    pub fn step(&mut self, time: u64, input: Input) -> Vec<Output> {
        let now = now(self.wall_at_origin, time);
        let mut outputs = self.node.step(now, input, Vec::new(), &self.disk);
        for output in &mut outputs {
            if let Output::Persist(batch) = output {
                self.write(std::mem::take(batch));
            }
            self.counters.signed += u64::from(matches!(output, Output::Guard(_)));
        }
        outputs
    }

    fn write(&mut self, batch: Batch) {
        let rows: Vec<Row> =
            batch.0.into_iter().map(|((table, key), value)| (table as usize, key, value)).collect();
        if self.is_measured {
            self.writes.push(rows.clone());
        }
        for (table, key, value) in rows {
            match value {
                Some(value) => self.disk.0[table].insert(key, value),
                None => self.disk.0[table].remove(&key),
            };
        }
    }
}

fn now(wall_at_origin: Timestamp, time: u64) -> Now {
    Now { wall: wall_at_origin.plus(time), mono: Monotonic(time), synchronised: true }
}

impl DbView for Disk {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.0[table as usize].get(key).cloned()
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let range = (Bound::Included(from), Bound::Unbounded);
        let (key, value) = self.0[table as usize].range::<[u8], _>(range).next()?;
        Some((key.clone(), value.clone()))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let (key, value) = self.0[table as usize].last_key_value()?;
        Some((key.clone(), value.clone()))
    }
}
