//! Looks for records in the chain, with the help of their index.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::record::{RecordDocument, RecordsDocument, records_in_block};
use super::scan::{self, ScanBudget, Searched, tip_height};
use crate::contract::snapshot::{is_topic_of_calls, snapshots};
use crate::contract::tables::DbView;
use crate::node::Node;
use crate::records::filter::{Filter, indexed_topics, is_program_topic};
use crate::records::index::Selection;
use crate::records::own_records;
use crate::types::clock::Height;

/// The most hidden topics that an answer lists.
const HIDDEN_TOPICS_MAX: usize = 16;
/// The most waiting records that an answer lists.
const WAITING_RECORDS_MAX: usize = 50;
/// The most bytes that [`RecordSearch::read_newest`] reads.
const NEWEST_BYTES_MAX: usize = 4 << 20;
/// [`RecordSearch::read_newest`] asks for this many records at a time, to keep within
/// [`NEWEST_BYTES_MAX`].
const RECORDS_PER_SEARCH: usize = 16;
/// How the topics of the store and of the EVM begin.
const BUILT_IN_PROGRAMS: [&str; 2] = ["kv1:", "evm1:"];

/// A search for the records that match one filter.
pub struct RecordSearch<'a> {
    db: &'a dyn DbView,
    node: &'a Node,
    filter: &'a Filter,
    index_selection: Selection,
    /// If the records of programs are left out: their topics, as far as we have met them.
    hidden_program_topics: Option<RefCell<BTreeSet<String>>>,
    /// Tells whether the content of a record was written by a program. It is called only while the
    /// records of programs are left out.
    is_batch: fn(&str) -> bool,
}

/// The limit and offset of one page of results.
#[derive(Debug, Clone, Copy, Default)]
pub struct PageRequest {
    /// The most records to return.
    pub count: Option<usize>,
    /// How many records of the first block to skip, because the previous page had them.
    pub skip: usize,
}

/// Whether only hypernode itself writes under a topic. Any other topic may be a person's, even if
/// it has a colon.
pub fn is_built_in_topic(topic: &str) -> bool {
    let is_of_built_in = BUILT_IN_PROGRAMS.iter().any(|prefix| topic.starts_with(prefix));
    is_program_topic(topic) && (is_of_built_in || !is_topic_of_calls(topic))
}

impl RecordsDocument {
    /// How many of the newest records are shown by default, however old they are.
    pub const DEFAULT_RECORD_COUNT: usize = 100;

    /// The first of the blocks whose records are all shown by default.
    pub fn first_recent_height(tip: Height) -> Height {
        scan::default_start_height(tip)
    }
}

impl<'a> RecordSearch<'a> {
    /// A search among all records that match, also those of programs.
    pub fn new(db: &'a dyn DbView, node: &'a Node, filter: &'a Filter) -> RecordSearch<'a> {
        let index_selection = node.record_index().select(db, filter);
        RecordSearch {
            db,
            node,
            filter,
            index_selection,
            hidden_program_topics: None,
            is_batch: |_| false,
        }
    }

    /// Leaves out the records of programs. The index skips the blocks of those that we know, unless
    /// there are too many topics.
    pub fn without_program_records(mut self, is_batch: fn(&str) -> bool) -> RecordSearch<'a> {
        let mut hidden = BTreeSet::new();
        if let Some(all) = indexed_topics(self.db) {
            let (of_programs, topics): (Vec<_>, Vec<_>) =
                all.into_iter().partition(|topic| self.is_of_known_program(topic));
            hidden.extend(of_programs.into_iter().take(HIDDEN_TOPICS_MAX));
            self.index_selection =
                self.node.record_index().select_in_topics(self.db, self.filter, &topics);
        }
        RecordSearch { hidden_program_topics: Some(RefCell::new(hidden)), is_batch, ..self }
    }

    /// The oldest records from a height on.
    pub fn search_forward(&self, from: Option<Height>, part: PageRequest) -> RecordsDocument {
        let tip = tip_height(self.db);
        let from = from.unwrap_or_else(|| self.default_start()).max(Height(1));
        let count = part.count.unwrap_or(usize::MAX);

        let mut budget = ScanBudget::new(part.count.is_some());
        let mut records = Vec::new();
        let mut to = Height(from.0 - 1);
        let mut skip = 0;
        while to < tip && budget.has_remaining() && records.len() < count {
            to = self.next_candidate_height(to.next()).min(tip);
            let found = self.read_block(&mut budget, to);
            let skipped = if to == from { part.skip.min(found.len()) } else { 0 };
            let remaining = count - records.len();
            if found.len() - skipped > remaining {
                // The page ends within this block, so the next one begins with it again.
                to = Height(to.0 - 1);
                skip = skipped + remaining;
            }
            records.extend(found.into_iter().skip(skipped).take(remaining));
        }

        let next = (to < tip).then(|| to.next());
        self.page(records, Searched { from, to, next, pruned_below: None }, skip)
    }

    /// The newest records from `lowest` on and below `limit`, in the order of the chain.
    pub fn search_backward(
        &self,
        lowest: Height,
        limit: Height,
        part: PageRequest,
    ) -> RecordsDocument {
        let limit = limit.clamp(Height(1), tip_height(self.db).next());
        let lowest = lowest.max(Height(1));
        let count = part.count.unwrap_or(usize::MAX);

        let mut budget = ScanBudget::new(part.count.is_some());
        let mut records = Vec::new();
        let mut from = limit;
        let mut skip = 0;
        while from > lowest && budget.has_remaining() && records.len() < count {
            from = self.index_selection.below(self.db, from).unwrap_or(lowest).max(lowest);
            let found = self.read_block(&mut budget, from);
            let skipped = if from.next() == limit { part.skip.min(found.len()) } else { 0 };
            let remaining = count - records.len();
            if found.len() - skipped > remaining {
                // The page ends within this block, so the next one begins with it again.
                from = from.next();
                skip = skipped + remaining;
            }
            records.extend(found.into_iter().rev().skip(skipped).take(remaining));
        }
        records.reverse();

        let searched = Searched { from, to: Height(limit.0 - 1), next: None, pruned_below: None };
        let mut page = self.page(records, searched, skip);
        // Unsealed records may be older than the ones that were wanted.
        page.follow_from = page.follow_from.min(self.node.sealed_height().next());
        page.older = page.older.filter(|older| *older > lowest);
        page
    }

    /// The newest `count` records in the blocks from `lowest` to `highest`, in no order, and whether
    /// older ones are left out. Unlike one search, this goes on until it has them, or 4 MiB of them.
    pub fn read_newest(
        &self,
        lowest: Height,
        highest: Height,
        count: usize,
    ) -> (Vec<RecordDocument>, bool) {
        let mut records = Vec::new();
        let mut bytes = 0;
        let mut position = (highest >= lowest).then(|| (highest.next(), 0));
        while let Some((before, skip)) = position {
            if records.len() >= count || bytes >= NEWEST_BYTES_MAX {
                return (records, true);
            }

            let count = Some(RECORDS_PER_SEARCH.min(count - records.len()));
            let page = self.search_backward(lowest, before, PageRequest { count, skip });
            let next_position = page.older.map(|older| (older, page.skip));
            position = if next_position == position { None } else { next_position };

            bytes += page.records.iter().map(|record| record.content.len()).sum::<usize>();
            records.extend(page.records);
        }
        (records, false)
    }

    /// The newest matching records of this node that no block holds yet, the oldest first.
    pub fn list_waiting(&self) -> Vec<RecordDocument> {
        let own = self.node.public_key();
        let waiting = self.node.unsealed_records().filter(|(number, topic, content)| {
            own_records::height_of(self.db, *number).is_none()
                && self.filter.matches(&own, topic)
                && !self.hide_if_of_program(topic, content)
        });

        let numbers: Vec<u64> = waiting.map(|(number, ..)| number).collect();
        let newest = &numbers[numbers.len().saturating_sub(WAITING_RECORDS_MAX)..];
        newest
            .iter()
            .filter_map(|number| RecordDocument::own(self.db, self.node, *number))
            .collect()
    }

    /// The lowest height from `from` on at which the index allows a matching record.
    pub fn next_candidate_height(&self, from: Height) -> Height {
        self.index_selection.at_or_above(self.db, from)
    }

    /// All matching records of the block at `height`.
    pub fn records_at(&self, height: Height) -> Vec<RecordDocument> {
        self.read_block(&mut ScanBudget::default(), height)
    }

    fn read_block(&self, budget: &mut ScanBudget, height: Height) -> Vec<RecordDocument> {
        let Some((point, messages)) = budget.read_and_count_block(self.db, height) else {
            return Vec::new();
        };
        let names = self.node.names();
        let sealed = self.node.sealed_height();
        let mut records =
            records_in_block(self.db, names, &point, sealed, messages, |sender, record| {
                self.filter.matches(sender, &record.topic)
                    && !self.hide_if_of_program(&record.topic, &record.content)
            });
        // A block orders messages by id, but readers expect each sender's records by number.
        records.sort_by_key(|record| (record.sender, record.number));
        records
    }

    fn is_of_known_program(&self, topic: &str) -> bool {
        is_built_in_topic(topic)
            || (is_topic_of_calls(topic) && snapshots(self.db, topic).next().is_some())
    }

    /// Whether a record is left out. If so, its topic is noted.
    fn hide_if_of_program(&self, topic: &str, content: &str) -> bool {
        let Some(hidden) = &self.hidden_program_topics else { return false };
        let is_of_program = self.is_of_known_program(topic)
            || (is_topic_of_calls(topic) && (self.is_batch)(content));
        if !is_of_program {
            return false;
        }

        if hidden.borrow().len() < HIDDEN_TOPICS_MAX {
            hidden.borrow_mut().insert(topic.to_owned());
        }
        true
    }

    /// The default start of a search, which covers both the recent blocks and the newest records.
    fn default_start(&self) -> Height {
        let part = PageRequest { count: Some(RecordsDocument::DEFAULT_RECORD_COUNT), skip: 0 };
        let newest = self.search_backward(Height(1), Height(u64::MAX), part).records;
        let recent = scan::default_start_height(tip_height(self.db));
        match newest.first().and_then(|record| record.height) {
            Some(oldest) => oldest.min(recent),
            None => recent,
        }
    }

    fn page(
        &self,
        records: Vec<RecordDocument>,
        searched: Searched,
        skip: usize,
    ) -> RecordsDocument {
        let follow_from = searched.to.min(self.node.sealed_height()).next().max(searched.from);
        let older = self.index_selection.below(self.db, searched.from).map(|_| searched.from);
        let hidden_topics = self
            .hidden_program_topics
            .as_ref()
            .map(|topics| topics.borrow().iter().cloned().collect());
        RecordsDocument {
            records,
            searched,
            follow_from,
            older,
            skip,
            hidden_topics,
            waiting: None,
        }
    }
}
