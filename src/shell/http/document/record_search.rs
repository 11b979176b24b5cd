//! Looks for records in the chain, with the help of their index.

use std::cell::RefCell;
use std::collections::BTreeSet;

use hypernode_core::contract::tables::Reader;
use hypernode_core::node::Node;
use hypernode_core::records::filter::{Filter, indexed_topics, is_of_programs};
use hypernode_core::records::index::Selection;
use hypernode_core::types::clock::Height;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::record::Record;
use serde::{Deserialize, Serialize};

use super::record::{RecordDocument, RecordsDocument, of_block};
use super::round::tip;
use super::search::{self, Allowance, Searched};

/// So many topics that were left out are named at most.
const HIDDEN_MAX: usize = 16;

/// One question for records.
pub(crate) struct RecordSearch<'a> {
    db: &'a dyn Reader,
    node: &'a Node,
    filter: &'a Filter,
    selection: Selection,
    /// If the records of programs are left out: their topics, as far as we have met them.
    hidden: Option<RefCell<BTreeSet<String>>>,
}

/// How much of what is found is wanted.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Part {
    /// So many records at most.
    pub count: Option<usize>,
    /// So many records of the first block were in the last answer.
    pub skip: usize,
}

/// `hypernode.records/1`, which may end within a block.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecordsPage {
    #[serde(flatten)]
    pub document: RecordsDocument,
    /// What to give as `skip`, beside `next` or `older`.
    #[serde(default)]
    pub skip: usize,
    /// Only there with `programs=0`: topics of programs whose records this node has, and leaves out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden_topics: Option<Vec<String>>,
}

impl RecordsDocument {
    /// How many of the newest records are shown by default, however old they are.
    pub(crate) const NEWEST: usize = 100;

    /// The first of the blocks whose records are all shown by default.
    pub(crate) fn recent(tip: Height) -> Height {
        search::recent(tip)
    }

    /// The records in the blocks from a height on, of all topics or of one. By default those of the last 1,000 blocks, and the newest.
    pub fn search(
        db: &dyn Reader,
        node: &Node,
        topic: Option<&str>,
        from: Option<Height>,
    ) -> RecordsDocument {
        let filter = Filter { topic: topic.map(str::to_owned), ..Filter::default() };
        RecordSearch::new(db, node, &filter).upwards(from, Part::default()).document
    }
}

impl<'a> RecordSearch<'a> {
    pub(crate) fn new(db: &'a dyn Reader, node: &'a Node, filter: &'a Filter) -> RecordSearch<'a> {
        let selection = node.record_index().select(db, filter);
        RecordSearch { db, node, filter, selection, hidden: None }
    }

    /// Leaves out the records of programs. The index skips their blocks, unless there are too many topics.
    pub(crate) fn without_programs(mut self) -> RecordSearch<'a> {
        let mut hidden = BTreeSet::new();
        if let Some(mut topics) = indexed_topics(self.db) {
            hidden.extend(topics.iter().filter(|it| is_of_programs(it)).take(HIDDEN_MAX).cloned());
            topics.retain(|topic| !is_of_programs(topic));
            self.selection = self.node.record_index().select_among(self.db, self.filter, &topics);
        }
        RecordSearch { hidden: Some(RefCell::new(hidden)), ..self }
    }

    /// The oldest records from a height on.
    pub(crate) fn upwards(&self, from: Option<Height>, part: Part) -> RecordsPage {
        let (tip, from) = (tip(self.db), from.unwrap_or_else(|| self.usual_start()).max(Height(1)));
        let (mut records, mut to) = (Vec::new(), Height(from.0 - 1));
        let (mut allowance, mut skip) = (Allowance::new(part.count.is_some()), 0);
        let count = part.count.unwrap_or(usize::MAX);
        while to < tip && allowance.is_left() && records.len() < count {
            to = self.next_block(to.next()).min(tip);
            let found = self.block(&mut allowance, to);
            let given = if to == from { part.skip.min(found.len()) } else { 0 };
            let room = count - records.len();
            if found.len() - given > room {
                (to, skip) = (Height(to.0 - 1), given + room);
            }
            records.extend(found.into_iter().skip(given).take(room));
        }
        self.page(
            records,
            Searched { from, to, next: Some(to.next()).filter(|_| to < tip), pruned_below: None },
            skip,
        )
    }

    /// The newest records from `lowest` on and below `limit`, in the order of the chain.
    pub(crate) fn downwards(&self, (lowest, limit): (Height, Height), part: Part) -> RecordsPage {
        let limit = limit.clamp(Height(1), tip(self.db).next());
        let (mut records, mut from, lowest) = (Vec::new(), limit, lowest.max(Height(1)));
        let (mut allowance, mut skip) = (Allowance::new(part.count.is_some()), 0);
        let count = part.count.unwrap_or(usize::MAX);
        while from > lowest && allowance.is_left() && records.len() < count {
            from = self.selection.below(self.db, from).unwrap_or(lowest).max(lowest);
            let found = self.block(&mut allowance, from);
            let given = if from.next() == limit { part.skip.min(found.len()) } else { 0 };
            let room = count - records.len();
            if found.len() - given > room {
                (from, skip) = (from.next(), given + room);
            }
            records.extend(found.into_iter().rev().skip(given).take(room));
        }
        records.reverse();
        let mut page = self.page(
            records,
            Searched { from, to: Height(limit.0 - 1), next: None, pruned_below: None },
            skip,
        );
        // Unsealed records may be older than the ones that were wanted.
        page.document.follow_from = page.document.follow_from.min(self.node.sealed_height().next());
        page.document.older = page.document.older.filter(|older| *older > lowest);
        page
    }

    /// The lowest height from this one on that is worth reading.
    pub(crate) fn next_block(&self, from: Height) -> Height {
        self.selection.at_or_above(self.db, from)
    }

    /// All wanted records of a block.
    pub(crate) fn all_of(&self, height: Height) -> Vec<RecordDocument> {
        self.block(&mut Allowance::default(), height)
    }

    fn block(&self, allowance: &mut Allowance, height: Height) -> Vec<RecordDocument> {
        let Some((point, messages)) = allowance.read(self.db, height) else { return Vec::new() };
        let is_wanted = |sender: &PublicKey, record: &Record| {
            self.filter.matches(sender, &record.topic) && !self.hide(&record.topic)
        };
        let place = (&point, self.node.sealed_height());
        let mut records = of_block(self.db, self.node.names(), place, messages, is_wanted);
        // In a block messages stand in the order of their ids. Those of one sender are read in that of their numbers.
        records.sort_by_key(|record| (record.sender, record.number));
        records
    }

    /// Whether the records of a topic are left out. If so, the topic is noted.
    fn hide(&self, topic: &str) -> bool {
        let Some(hidden) = self.hidden.as_ref().filter(|_| is_of_programs(topic)) else {
            return false;
        };
        if hidden.borrow().len() < HIDDEN_MAX {
            hidden.borrow_mut().insert(topic.to_owned());
        }
        true
    }

    /// Far enough back for the last blocks and for the newest records.
    fn usual_start(&self) -> Height {
        let part = Part { count: Some(RecordsDocument::NEWEST), skip: 0 };
        let newest = self.downwards((Height(1), Height(u64::MAX)), part).document.records;
        let recent = search::recent(tip(self.db));
        newest.first().and_then(|it| it.height).map_or(recent, |oldest| oldest.min(recent))
    }

    fn page(&self, records: Vec<RecordDocument>, searched: Searched, skip: usize) -> RecordsPage {
        let follow_from = searched.to.min(self.node.sealed_height()).next().max(searched.from);
        let older = self.selection.below(self.db, searched.from).map(|_| searched.from);
        let hidden_topics = self.hidden.as_ref().map(|it| it.borrow().iter().cloned().collect());
        RecordsPage {
            document: RecordsDocument { records, searched, follow_from, older },
            skip,
            hidden_topics,
        }
    }
}
