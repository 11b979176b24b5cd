//! Checks that no record is missing, when pruned calls of programs leave holes in the numbers.
//!
//! A sealed state says how many records there are, and an agreed snapshot says how many of them it
//! replaces. All other records must be stored here. Each block is proven by its path, so no record
//! counts twice. A first walk over the blocks finds the snapshots, and a second counts the records.

use std::collections::BTreeMap;

use super::calls::{self, SnapshotHeights};
use crate::blocks::history;
use crate::contract::pruned;
use crate::contract::snapshot;
use crate::contract::tables::{self, Overlay};
use crate::records::holders;
use crate::records::index::RecordIndex;
use crate::rules::sealed::SealedState;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Height;
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// The read budget of one step. Each row and each KiB counts as one.
const READ_BUDGET_PER_STEP: u64 = 2_000;

/// An incremental check that each sealed record is stored here or covered by a snapshot.
pub(super) struct MissingRecordsAudit {
    seal: Checkpoint,
    next_height: Height,
    /// How many records are neither found yet nor covered by a snapshot.
    unaccounted_records: u64,
    /// The height of each topic's newest snapshot. `None` during the first walk, which finds them.
    snapshot_heights: Option<SnapshotHeights>,
    /// For each topic with a snapshot, how many of the covered records have not been found.
    pruned_count_by_topic: BTreeMap<String, u64>,
}

impl MissingRecordsAudit {
    pub(crate) fn new(seal: &Checkpoint, state: &SealedState) -> MissingRecordsAudit {
        let unaccounted_records = state.writers.iter().map(|writer| writer.last).sum();
        MissingRecordsAudit {
            seal: *seal,
            next_height: Height(1),
            unaccounted_records,
            snapshot_heights: None,
            pruned_count_by_topic: BTreeMap::new(),
        }
    }

    /// Reads the next blocks. Returns `None` until done, and then whether no record is missing.
    pub(crate) fn step(
        &mut self,
        db: &mut Overlay,
        network: &Network,
        index: &mut RecordIndex,
    ) -> Option<bool> {
        let mut read = 0;
        while read < READ_BUDGET_PER_STEP {
            let next_block = pruned::block_from(db, self.next_height)
                .filter(|point| point.height <= self.seal.height);
            let Some(point) = next_block else { return self.finish_pass(db) };
            let messages = tables::body(db, &point).unwrap_or_default();
            match self.snapshot_heights {
                None => holders::count_snapshot_holders(db, network, &point, &messages),
                Some(_) => self.count_block_records(db, index, &point, &messages),
            }
            let reads = db.take_reads();
            read += reads.rows + reads.bytes / 1024;
            self.next_height = point.height.next();
        }
        None
    }

    fn finish_pass(&mut self, db: &mut Overlay) -> Option<bool> {
        if let Some(covered) = &self.snapshot_heights {
            let is_complete = self.unaccounted_records == 0;
            for (topic, pruned_count) in &self.pruned_count_by_topic {
                if is_complete && *pruned_count > 0 {
                    calls::mark_topic_pruned(db, topic, covered[topic]);
                }
            }
            return Some(is_complete);
        }

        let covered = self.snapshot_heights.insert(SnapshotHeights::new());
        for newest in snapshot::newest_per_topic(db) {
            self.unaccounted_records = self.unaccounted_records.saturating_sub(newest.records);
            covered.insert(newest.topic.clone(), newest.height);
            self.pruned_count_by_topic.insert(newest.topic, newest.records);
        }
        self.next_height = Height(1);
        None
    }

    /// Counts the records of one block as found. This is the second walk.
    fn count_block_records(
        &mut self,
        db: &mut Overlay,
        index: &mut RecordIndex,
        point: &Point,
        messages: &[Tx],
    ) {
        let Some(covered) = &self.snapshot_heights else { return };
        if calls::records(messages).next().is_none() {
            return;
        }

        let path = history::inclusion(db, point.height, self.seal.height.0);
        if path.and_then(|path| path.root(point.hash.0)) != Some(self.seal.history) {
            // The block is from before a jump, and nothing proves it, so it does not count. If
            // snapshots cover it, the peers may have pruned it, and its path may never come.
            if calls::is_covered_by_snapshots(covered, point.height, messages) {
                calls::delete(db, index, point, messages);
            }
            return;
        }

        // A record that a snapshot covers was accounted for with that snapshot. Finding it only
        // shows that it is not pruned.
        for record in calls::records(messages) {
            let is_covered = covered.get(&record.topic).is_some_and(|below| point.height < *below);
            let left = match self.pruned_count_by_topic.get_mut(&record.topic) {
                Some(pruned_count) if is_covered => pruned_count,
                Some(_) | None => &mut self.unaccounted_records,
            };
            *left = left.saturating_sub(1);
        }
    }
}
