//! Which of the old blocks a database has, and which snapshots stand for calls that it lacks.

use std::collections::{BTreeMap, BTreeSet};

use super::item::{ExportPiece, Item};
use super::{calls, old_blocks};
use crate::contract::pruned::{self, BackfillProgress, Floor, PruneProgress};
use crate::contract::snapshot::{self, Snapshot};
use crate::contract::tables::{DbView, RowKind};
use crate::types::clock::Height;
use crate::types::key::PublicKey;

/// The most topics that a [`GapFinder`] remembers. Any member can make up topics.
const TRACKED_TOPICS_MAX: usize = 256;

/// How far pruning and fetching have come. Two views of a database with the same extent have the
/// same sealed history, up to the last seal of the older view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredHistoryExtent {
    floor: Floor,
    prune_progress: Option<PruneProgress>,
    backfill_progress: Option<BackfillProgress>,
    lacks_records: bool,
    pruned_below_by_topic: Vec<(Vec<u8>, Height)>,
}

impl StoredHistoryExtent {
    /// Reads the extent from a view of a database.
    pub fn of(db: &dyn DbView) -> StoredHistoryExtent {
        StoredHistoryExtent {
            floor: Floor::of(db),
            prune_progress: pruned::get(db, RowKind::PruneProgress, &[]),
            backfill_progress: pruned::get(db, RowKind::BackfillProgress, &[]),
            lacks_records: !pruned::has_all_records(db),
            pruned_below_by_topic: pruned::rows(db, RowKind::CallsPrunedBelow, &[]).collect(),
        }
    }
}

/// The newest agreed snapshot of each topic.
pub fn newest_snapshots(db: &dyn DbView) -> Vec<Snapshot> {
    snapshot::newest_per_topic(db).collect()
}

/// Finds out from the items of a history whether calls are missing in it. It verifies nothing.
#[derive(Debug, Default)]
pub struct GapFinder {
    /// The highest record number seen from each writer.
    last_record_numbers: BTreeMap<PublicKey, u64>,
    has_gaps: bool,
    /// The topics of which a member has said that it holds a snapshot. Only their calls can be
    /// pruned.
    snapshotted_topics: BTreeSet<String>,
}

impl GapFinder {
    /// Notes the record numbers and snapshots in the next item of the history.
    pub fn add(&mut self, item: &Item) {
        let ExportPiece::Block(block) = &item.0 else { return };
        for (writer, (low, high)) in old_blocks::record_number_ranges(&block.messages) {
            let last = self.last_record_numbers.insert(writer, high).unwrap_or(0);
            self.has_gaps |= last.checked_add(1) != Some(low);
        }
        let said = calls::records(&block.messages).filter(|record| record.topic == snapshot::TOPIC);
        for snapshot in said.filter_map(|record| Snapshot::parse(&record.content)) {
            if self.snapshotted_topics.len() < TRACKED_TOPICS_MAX {
                self.snapshotted_topics.insert(snapshot.topic);
            }
        }
    }

    /// The topics that may lack calls. It is empty if no writer's numbers have a gap.
    pub fn finish(self) -> BTreeSet<String> {
        if self.has_gaps { self.snapshotted_topics } else { BTreeSet::new() }
    }
}
