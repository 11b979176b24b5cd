//! Deletes old blocks whose records are all covered by snapshots (`docs/protocol/20-programs.md`).
//!
//! A snapshot may come long after pruning has passed a block. So this is a walk of its own, along
//! the index of each topic.

use std::collections::BTreeMap;

use super::sweep::{
    MESSAGES_PER_STEP_MAX, PruneLimit, PruneStepOutcome, ROWS_PER_PRUNED_ITEM_MAX,
    ROWS_PER_STEP_MAX,
};
use crate::blocks::history;
use crate::contract::pruned::{self, PruneProgress};
use crate::contract::snapshot;
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::records::filter::Filter;
use crate::records::index::RecordIndex;
use crate::types::clock::{Height, SealIndex};
use crate::types::point::Point;
use crate::types::record::Record;
use crate::types::tx::{Body, Tx};

/// For each topic, the height below which a snapshot covers its records.
pub(super) type SnapshotHeights = BTreeMap<String, Height>;

/// One pass over all topics, which deletes the blocks whose records snapshots have replaced.
pub(super) struct SnapshottedBlockPruner {
    snapshot_heights: SnapshotHeights,
    /// The topics that are left, each with the next height to look at.
    remaining_topics: SnapshotHeights,
}

impl SnapshottedBlockPruner {
    /// Starts a pass that uses only the snapshots agreed before the round of `limit`.
    pub(crate) fn new(db: &dyn DbView, limit: PruneLimit) -> SnapshottedBlockPruner {
        let swept = pruned::get::<PruneProgress>(db, RowKind::PruneProgress, &[])
            .unwrap_or_default()
            .height;
        let snapshot_heights: SnapshotHeights = snapshot::newest_per_topic(db)
            .filter_map(|newest| {
                let old = snapshot::agreed_snapshots(db, &newest.topic)
                    .find(|agreed| agreed.since < limit.round)?;
                Some((old.snapshot.topic, old.snapshot.height.min(swept)))
            })
            .collect();
        SnapshottedBlockPruner {
            remaining_topics: snapshot_heights
                .keys()
                .map(|topic| (topic.clone(), Height(1)))
                .collect(),
            snapshot_heights,
        }
    }

    /// Deletes the next covered blocks, within the budget of one step.
    pub(crate) fn step(&mut self, db: &mut Overlay, index: &mut RecordIndex) -> PruneStepOutcome {
        let rows_max = db.written() + ROWS_PER_STEP_MAX - ROWS_PER_PRUNED_ITEM_MAX;
        let mut read = 0;
        while db.written() <= rows_max && read < MESSAGES_PER_STEP_MAX {
            let Some((topic, from)) = self.remaining_topics.pop_first() else {
                return PruneStepOutcome::Done;
            };
            let filter = Filter { topic: Some(topic.clone()), ..Filter::default() };
            let next_height = index.select(db, &filter).at_or_above(db, from);
            let next_block = pruned::block_from(db, next_height);
            let Some(point) =
                next_block.filter(|point| point.height < self.snapshot_heights[&topic])
            else {
                continue;
            };

            let messages = tables::body(db, &point).unwrap_or_default();
            // A long record counts as several.
            let sizes = records(&messages).map(|record| 1 + record.content.len() / 1024);
            read += 1 + sizes.sum::<usize>();
            if is_covered_by_snapshots(&self.snapshot_heights, point.height, &messages) {
                delete(db, index, &point, &messages);
            }
            self.remaining_topics.insert(topic, point.height.next());
        }
        PruneStepOutcome::More
    }
}

pub(super) fn records(messages: &[Tx]) -> impl Iterator<Item = &Record> {
    messages
        .iter()
        .filter_map(|tx| if let Body::Record(record) = &tx.body { Some(record) } else { None })
}

/// Whether snapshots cover all records of a block.
pub(super) fn is_covered_by_snapshots(
    covered: &SnapshotHeights,
    height: Height,
    messages: &[Tx],
) -> bool {
    records(messages).all(|record| covered.get(&record.topic).is_some_and(|below| height < *below))
}

/// Notes that records of a topic below a height may be gone.
pub(super) fn mark_topic_pruned(db: &mut Overlay, topic: &str, below: Height) {
    if below > snapshot::calls_gone_below(db, topic) {
        pruned::put(db, RowKind::CallsPrunedBelow, topic.as_bytes(), &below);
    }
}

/// Deletes a block below the floor, and all that was kept for it alone.
pub(super) fn delete(db: &mut Overlay, index: &mut RecordIndex, point: &Point, messages: &[Tx]) {
    let height = point.height;
    for record in records(messages) {
        mark_topic_pruned(db, &record.topic, height.next());
        let own = record.number.to_be_bytes().to_vec();
        if db.get(Table::OwnRecords, &own).and_then(|bytes| tables::parse(&bytes)) == Some(height) {
            db.delete(Table::OwnRecords, own);
        }
    }
    index.remove(db, height, messages);
    delete_block_and_proof(db, point);
}

/// Deletes a block below the floor, and what only the proofs of its records need.
pub(super) fn delete_block_and_proof(db: &mut Overlay, point: &Point) {
    let height = point.height;
    let neighbours = [
        pruned::height_below(db, height),
        pruned::block_from(db, height.next()).map(|above| above.height),
    ];
    if let Some(seal) = named_seal_index(db, height) {
        let is_shared =
            neighbours.iter().flatten().any(|at| named_seal_index(db, *at) == Some(seal));
        if !is_shared {
            db.delete(Table::OwnRecords, RowKind::NamedCheckpoint.key(&seal.to_be_bytes()));
        }
    }
    super::sweep::delete_block(db, point);
    history::prune_subtrees_around(db, height, pruned::Floor::of(db).height);
}

/// The index of the seal that the block at this height names.
fn named_seal_index(db: &dyn DbView, height: Height) -> Option<SealIndex> {
    Some(pruned::header_at(db, height)?.header.header.seal.index)
}
