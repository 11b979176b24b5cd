//! Which sealed blocks hold records, so that a reader need not open the many that hold none.
//!
//! The index is a list on disk that can be walked in both directions. It follows the seals in small
//! steps, and remembers how far it has come. So it also fills in what an older version has stored,
//! and a reader takes every block above that height as one that may hold records. Further lists
//! find the blocks of one topic or sender (`filter.rs`).

use std::collections::BTreeSet;

use super::filter::{Filter, IndexTerm, is_program_topic};
use super::holders;
use crate::contract::pruned;
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::rules::sealed::Anchor;
use crate::types::clock::{Height, Monotonic};
use crate::types::network::Network;
use crate::types::tx::{Body, Tx};

/// One step of indexing ends after this many blocks, or after `MESSAGES_PER_STEP_MAX` messages.
const BLOCKS_PER_STEP_MAX: u64 = 256;
const MESSAGES_PER_STEP_MAX: usize = 1_000;
/// The pause between two steps. It leaves most of the time to other work.
const PAUSE_BETWEEN_STEPS_MS: u64 = 50;
/// Progress over blocks without records is stored only every this many blocks, to spare the disk of
/// an idle node. After a start, the index and every search have to read those blocks again.
const SAVE_PROGRESS_EVERY_BLOCKS: u64 = BLOCKS_PER_STEP_MAX;
/// How often a search goes from the list of a topic to that of a sender and back, before it offers
/// a block that is in only one.
const INTERSECTION_STEPS_MAX: usize = 16;

/// An index of the sealed blocks that contain records.
#[derive(Debug, Clone, Copy)]
pub struct RecordIndex {
    /// The index is complete up to this height.
    indexed_height: Height,
    /// The value of `indexed_height` that was last written to the database.
    persisted_height: Height,
    /// The highest block in the index; 0 if there is none.
    last_block_with_records: Height,
    /// How many records the blocks up to `indexed_height` hold, if a seal has told us.
    record_count: Option<u64>,
    next_step: Monotonic,
    is_paused: bool,
}

/// Finds the blocks that may hold the records of a filter.
#[derive(Debug)]
pub struct Selection {
    index: RecordIndex,
    terms: Vec<Vec<IndexTerm>>,
}

impl RecordIndex {
    /// Prepares a search for the blocks whose records may match a filter.
    pub fn select(&self, db: &dyn DbView, filter: &Filter) -> Selection {
        Selection { index: *self, terms: filter.terms(db) }
    }

    /// Prepares a search for the records that match a filter and also have one of these topics.
    pub fn select_in_topics(
        &self,
        db: &dyn DbView,
        filter: &Filter,
        topics: &[String],
    ) -> Selection {
        let mut selection = self.select(db, filter);
        selection.terms.push(topics.iter().map(|topic| IndexTerm::topic(topic)).collect());
        selection
    }

    /// If records that match a filter may have been evicted at or above `from`, returns the height
    /// from which on no record is evicted.
    pub fn evicted_below(&self, db: &dyn DbView, filter: &Filter, from: Height) -> Option<Height> {
        let below = pruned::records_evicted_below(db)?;
        if filter.topic.as_deref().is_some_and(is_program_topic) {
            return None;
        }
        let first_match = self.select(db, filter).at_or_above(db, from);
        (first_match < below).then_some(below)
    }

    /// Whether a block that a round seal covers has a record of this topic.
    pub fn has_topic(db: &dyn DbView, topic: &str) -> bool {
        IndexTerm::topic(topic).first_block_from(db, Height(1)).is_some()
    }

    /// Reads from the database how far the index has come.
    pub(crate) fn open(db: &dyn DbView) -> RecordIndex {
        let persisted_height = pruned::get(db, RowKind::Indexed, &[]).unwrap_or_default();
        let last_block_with_records = db
            .last(Table::OwnRecords)
            .and_then(|(key, _)| height_from_key(&key))
            .unwrap_or_default();
        RecordIndex {
            indexed_height: persisted_height,
            persisted_height,
            last_block_with_records,
            record_count: None,
            next_step: Monotonic(0),
            is_paused: false,
        }
    }

    /// The index is complete up to this height.
    pub(crate) fn indexed_height(&self) -> Height {
        self.indexed_height
    }

    /// When to index the next blocks. `None` if the index is complete or paused.
    pub(crate) fn due(&self, sealed: &Anchor) -> Option<Monotonic> {
        let has_work = !self.is_paused && self.indexed_height != sealed.checkpoint.height;
        has_work.then_some(self.next_step)
    }

    /// Pauses or resumes indexing. The index grows only at its end, so it must wait while older
    /// records are being fetched.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Indexes a few more sealed blocks, if that is due.
    pub(crate) fn tick(
        &mut self,
        db: &mut Overlay,
        network: &Network,
        sealed: &Anchor,
        now: Monotonic,
    ) {
        if self.due(sealed).is_none_or(|at| now < at) {
            return;
        }

        let end = sealed.checkpoint.height;
        let last_with_records_before = self.last_block_with_records;
        let records = sealed.state.writers.iter().map(|writer| writer.last).sum();
        if self.indexed_height > end {
            self.truncate(db, end);
        } else if records == 0 || self.record_count == Some(records) {
            self.indexed_height = end;
        } else {
            self.index_next_blocks(db, network, end);
            self.next_step = now.plus(PAUSE_BETWEEN_STEPS_MS);
        }
        self.record_count = (self.indexed_height == end).then_some(records);

        let is_far_from_saved = self.indexed_height < self.persisted_height
            || self.indexed_height.0 >= self.persisted_height.0 + SAVE_PROGRESS_EVERY_BLOCKS;
        if self.last_block_with_records != last_with_records_before || is_far_from_saved {
            self.persisted_height = self.indexed_height;
            db.put(Table::OwnRecords, RowKind::Indexed.key(&[]), &self.persisted_height);
        }
    }

    fn index_next_blocks(&mut self, db: &mut Overlay, network: &Network, end: Height) {
        let mut messages_read = 0;
        for _ in 0..BLOCKS_PER_STEP_MAX {
            let next = pruned::block_from(db, self.indexed_height.next());
            let Some(point) = next.filter(|block| block.height <= end) else {
                self.indexed_height = end;
                return;
            };

            let height = point.height;
            let messages = tables::body(db, &point).unwrap_or_default();
            let terms = terms_of(&messages);
            holders::count_snapshot_holders(db, network, &point, &messages);
            if !terms.is_empty() {
                for term in &terms {
                    term.add_block(db, height);
                }
                db.put(Table::OwnRecords, key_of(height), &self.last_block_with_records);
                self.last_block_with_records = height;
            }

            self.indexed_height = height;
            messages_read += messages.len();
            if messages_read >= MESSAGES_PER_STEP_MAX {
                return;
            }
        }
    }

    /// Removes a block from the index before it is deleted.
    pub(crate) fn remove(&mut self, db: &mut Overlay, height: Height, messages: &[Tx]) {
        if db.get(Table::OwnRecords, &key_of(height)).is_none() {
            return;
        }
        for term in terms_of(messages) {
            term.remove_block(db, height);
        }
        let before = previous_indexed(db, height);
        db.delete(Table::OwnRecords, key_of(height));
        match db.next(Table::OwnRecords, &key_of(height)) {
            Some((next, _)) => db.put(Table::OwnRecords, next, &before),
            None => self.last_block_with_records = before,
        }
    }

    /// Removes the blocks above `end`, after a checkpoint in the network file has undone seals.
    fn truncate(&mut self, db: &mut Overlay, end: Height) {
        while self.last_block_with_records > end {
            let before = previous_indexed(db, self.last_block_with_records);
            db.delete(Table::OwnRecords, key_of(self.last_block_with_records));
            self.last_block_with_records = before;
        }
        self.indexed_height = end;
    }

    /// The lowest height from `from` on whose block may hold records.
    pub fn at_or_above(&self, db: &dyn DbView, from: Height) -> Height {
        if from <= self.indexed_height
            && let Some((key, _)) = db.next(Table::OwnRecords, &key_of(from))
            && let Some(height) = height_from_key(&key)
        {
            return height;
        }
        self.unindexed_from(db, from)
    }

    /// The first block from a height on that is above the index. Pruned heights are skipped.
    fn unindexed_from(&self, db: &dyn DbView, from: Height) -> Height {
        let from = from.max(self.indexed_height.next());
        pruned::block_from(db, from).map_or(from, |block| block.height)
    }

    /// The highest height below `limit` whose block may hold records.
    pub fn below(&self, db: &dyn DbView, limit: Height) -> Option<Height> {
        if let Some(found) = self.unindexed_below(db, limit) {
            return Some(found);
        }
        let found = match self.at_or_above(db, limit) {
            next if next > self.indexed_height => self.last_block_with_records,
            next => previous_indexed(db, next),
        };
        (found > Height(0)).then_some(found)
    }

    /// The highest block below `limit`, if it is above the index.
    fn unindexed_below(&self, db: &dyn DbView, limit: Height) -> Option<Height> {
        if limit <= self.indexed_height.next() {
            return None;
        }
        pruned::height_below(db, limit).filter(|height| *height > self.indexed_height)
    }
}

impl Selection {
    /// The lowest height from `from` on whose block may hold matching records.
    pub fn at_or_above(&self, db: &dyn DbView, from: Height) -> Height {
        let beyond = self.index.indexed_height.next();
        if self.terms.is_empty() || from >= beyond {
            return self.index.at_or_above(db, from);
        }
        let found = self.nearest_in_all_groups(from, |at, group| {
            group.iter().filter_map(|term| term.first_block_from(db, at)).min()
        });
        match found {
            Some(height) if height < beyond => height,
            _ => self.index.unindexed_from(db, beyond),
        }
    }

    /// The highest height below `limit` whose block may hold matching records.
    pub fn below(&self, db: &dyn DbView, limit: Height) -> Option<Height> {
        if self.terms.is_empty() || self.index.unindexed_below(db, limit).is_some() {
            return self.index.below(db, limit);
        }
        let limit = limit.min(self.index.indexed_height.next());
        let highest = Height(limit.0.checked_sub(1)?);
        self.nearest_in_all_groups(highest, |at, group| {
            group.iter().filter_map(|term| term.last_block_below(db, at.next())).max()
        })
    }

    /// Finds the nearest height that is listed in every group of terms, giving up after
    /// [`INTERSECTION_STEPS_MAX`] tries. `step` finds the nearest in one group.
    fn nearest_in_all_groups(
        &self,
        mut at: Height,
        step: impl Fn(Height, &[IndexTerm]) -> Option<Height>,
    ) -> Option<Height> {
        for _ in 0..INTERSECTION_STEPS_MAX {
            let before = at;
            for group in &self.terms {
                at = step(at, group)?;
            }
            if at == before || self.terms.len() == 1 {
                break;
            }
        }
        Some(at)
    }
}

fn terms_of(messages: &[Tx]) -> BTreeSet<IndexTerm> {
    let mut terms = BTreeSet::new();
    for tx in messages {
        if let Body::Record(record) = &tx.body {
            terms.extend(IndexTerm::all_for_record(&tx.sender, &record.topic));
        }
    }
    terms
}

fn key_of(height: Height) -> Vec<u8> {
    RowKind::RecordBlock.key(&height.0.to_be_bytes())
}

fn height_from_key(key: &[u8]) -> Option<Height> {
    Some(Height(u64::from_be_bytes(RowKind::RecordBlock.strip_prefix(key)?.try_into().ok()?)))
}

/// The height of the indexed block before this one, or 0 if there is none.
fn previous_indexed(db: &dyn DbView, height: Height) -> Height {
    if let Some(value) = db.get(Table::OwnRecords, &key_of(height))
        && let Some(previous) = tables::parse::<Height>(&value)
        && previous < height
    {
        return previous;
    }
    Height(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::single_node::SingleNode;
    use crate::fixture::{self, key};
    use crate::types::clock::{Round, Slot};
    use crate::types::record::Record;

    /// A sealed chain with one block in each round, and a record in the blocks of these heights.
    fn chain(blocks: u64, with_records: &[u64]) -> SingleNode {
        let mut node = SingleNode::new(fixture::network(1, &[]));
        let first = node.builder.network.first_round.0;
        for height in 1..=blocks {
            let round = Round(first + height);
            let record = with_records.iter().position(|it| *it == height).map(|at| {
                let (topic, content) = (format!("a/{}", height % 3), "x".to_owned());
                let body = Body::Record(Record { number: at as u64 + 1, topic, content });
                Tx::sign(round, body, &key(1), &node.builder.network, &node.builder.verifier)
            });
            let block = node.forge((round, Slot(0)), record.into_iter().collect(), 1);
            node.take(&block);
            if height % 50 == 0 {
                node.seal();
            }
        }
        node.seal();
        node
    }

    fn step(node: &mut SingleNode) -> RecordIndex {
        let mut index = RecordIndex::open(&node.disk);
        node.event(0, |node, db| {
            index.tick(db, node.chain.network(), node.chain.sealed(), Monotonic(0))
        });
        index
    }

    fn downwards(index: &RecordIndex, db: &dyn DbView, limit: u64) -> Vec<u64> {
        let first = index.below(db, Height(limit));
        std::iter::successors(first, |at| index.below(db, *at)).map(|at| at.0).collect()
    }

    #[test]
    fn old_chain_is_indexed_in_steps_and_across_restarts() {
        let mut node = chain(BLOCKS_PER_STEP_MAX + 3, &[2, 100, BLOCKS_PER_STEP_MAX + 2]);
        let index = step(&mut node);
        // What is not indexed yet may hold records.
        assert_eq!(downwards(&index, &node.disk, 260), [259, 258, 257, 100, 2]);
        let index = step(&mut node);
        assert_eq!(index.due(node.chain.sealed()), None);
        assert_eq!(downwards(&index, &node.disk, 260), [258, 100, 2]);
        assert_eq!(downwards(&index, &node.disk, 100), [2]);
        let above = [1, 2, 3, 259, 300].map(|from| index.at_or_above(&node.disk, Height(from)).0);
        assert_eq!(above, [2, 2, 100, 260, 300]);
    }

    #[test]
    fn long_run_of_blocks_without_records_is_not_read_again_after_a_restart() {
        let mut node = chain(BLOCKS_PER_STEP_MAX + 3, &[]);
        step(&mut node);
        assert_eq!(RecordIndex::open(&node.disk).due(node.chain.sealed()), None);
    }

    #[test]
    fn filter_finds_its_blocks_and_no_others() {
        let mut node = chain(20, &[3, 4, 6, 8, 9]);
        let index = step(&mut node);
        let sender = |number| Some(node.builder.network.address_of(&key(number).public()));
        let text = |text: &str| Some(text.to_owned());
        for (topic, prefix, sender, expected) in [
            (text("a/0"), None, None, vec![3, 6, 9]),
            (text("a/2"), None, sender(1), vec![8]),
            (text("a"), None, None, vec![]),
            (None, text("a/"), None, vec![3, 4, 6, 8, 9]),
            (None, text("a"), sender(1), vec![3, 4, 6, 8, 9]),
            (None, text("a/1"), None, vec![4]),
            (None, text("b"), None, vec![]),
            (None, text("a"), sender(2), vec![]),
        ] {
            let (filter, db) = (Filter { topic, prefix, sender }, &node.disk);
            let selection = index.select(db, &filter);
            let down = std::iter::successors(selection.below(db, Height(21)), |at| {
                selection.below(db, *at)
            });
            let mut down: Vec<u64> = down.map(|at| at.0).collect();
            down.reverse();
            let above =
                |at: &Height| Some(selection.at_or_above(db, at.next())).filter(|it| it.0 <= 20);
            let up: Vec<u64> =
                std::iter::successors(above(&Height(0)), above).map(|at| at.0).collect();
            assert_eq!((&down, &up), (&expected, &expected), "{filter:?}");
        }
    }

    #[test]
    fn list_forgets_blocks_that_another_chain_has_replaced() {
        let mut node = chain(1, &[]);
        let term = IndexTerm::all_for_record(&key(1).public(), "x").pop_first().unwrap();
        node.event(0, |_, db| {
            [2, 7, 9, 5].into_iter().for_each(|at| term.add_block(db, Height(at)))
        });
        let below = |limit| term.last_block_below(&node.disk, Height(limit)).map(|at| at.0);
        assert_eq!([20, 5, 2].map(below), [Some(5), Some(2), None]);
        assert_eq!(term.first_block_from(&node.disk, Height(6)), None);
    }

    #[test]
    fn blocks_of_seals_that_were_taken_back_leave_the_index() {
        let mut node = chain(9, &[2, 7]);
        let mut index = step(&mut node);
        let shorter = chain(5, &[2]).chain.sealed().clone();
        node.event(0, |node, db| {
            index.tick(db, node.chain.network(), &shorter, Monotonic(PAUSE_BETWEEN_STEPS_MS))
        });
        assert_eq!(downwards(&RecordIndex::open(&node.disk), &node.disk, 8), [7, 6, 2]);
    }
}
