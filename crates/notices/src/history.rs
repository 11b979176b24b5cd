//! The readers' records about notices, as far as a board looks back.
//!
//! Each reader's records are kept apart, so none can crowd out those of another.

use std::collections::BTreeMap;

use hypernode_core::contract::pruned;
use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::search::record_search::RecordSearch;
use hypernode_core::search::scan::tip_height;
use hypernode_core::types::clock::{Clock, Height, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;

use crate::notice::{DECLINE_TOPIC, LIST_TOPIC, ListNote, Notice, ReaderStatement, TOPIC};

/// Only this many of a reader's newest statements can support a notice, as in release 0.8.0.
pub const STATEMENTS_IN_FORCE: usize = 64;
/// How many of a reader's records of each topic are kept. Older statements only tell since when it
/// has stood behind a notice.
const RECORDS_MAX: usize = 256;

/// The readers of one trust list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Readers {
    /// The number of the list, or 0 for the first network file.
    pub list: u32,
    pub keys: Vec<PublicKey>,
}

/// A record, before it has a number and a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draft {
    pub topic: String,
    pub content: String,
}

/// What readers have written. The order in which records are added makes no difference.
#[derive(Debug, Clone)]
pub struct History {
    pub(crate) clock: Clock,
    logs: BTreeMap<PublicKey, Log>,
}

/// One reader's records, by their numbers. A malformed one takes a place, and is `None`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Log {
    pub statements: BTreeMap<u64, Option<Statement>>,
    pub list_notes: BTreeMap<u64, Option<(ListNote, Timestamp)>>,
    /// The ids of the notices that it has declined.
    pub declines: BTreeMap<u64, String>,
}

/// A valid [`ReaderStatement`].
#[derive(Debug, Clone)]
pub(crate) enum Statement {
    Post { id: String, notice: Notice, at: Timestamp },
    Withdraw { id: String },
}

impl Readers {
    /// The readers that are in force.
    pub fn of(network: &Network) -> Readers {
        let keys = network.readers().iter().map(|reader| reader.key).collect();
        Readers { list: network.list_number(), keys }
    }

    /// How many of them a notice needs. It is never one, since no server may speak alone.
    pub fn needed(&self) -> usize {
        (self.keys.len() / 2 + 1).max(2)
    }
}

impl Draft {
    pub(crate) fn new(topic: &str, content: &impl serde::Serialize) -> Draft {
        let content = serde_json::to_string(content).expect("it is plain data");
        Draft { topic: topic.to_owned(), content }
    }
}

impl History {
    /// No records yet.
    pub fn new(clock: Clock) -> History {
        History { clock, logs: BTreeMap::new() }
    }

    /// What the sealed chain has of these readers.
    pub fn read_sealed(db: &dyn DbView, node: &Node, readers: &Readers) -> History {
        History::read_up_to(db, node, readers, node.sealed_height())
    }

    /// Like [`Self::read_sealed`], but with the records that are not sealed yet, so that a second
    /// reader need not wait a round to confirm a notice.
    pub fn read_newest(db: &dyn DbView, node: &Node, readers: &Readers, now: Timestamp) -> History {
        let mut history = History::read_up_to(db, node, readers, tip_height(db));
        for (number, topic, content) in node.unsealed_records() {
            history.add(node.public_key(), number, topic, content, now);
        }
        history
    }

    /// Adds a record with the time of its block. A record of another topic, or one that is here
    /// already, changes nothing.
    pub fn add(
        &mut self,
        reader: PublicKey,
        number: u64,
        topic: &str,
        content: &str,
        at: Timestamp,
    ) {
        let log = self.logs.entry(reader).or_default();
        match topic {
            TOPIC => keep(&mut log.statements, number, Statement::parse(content, at, &self.clock)),
            LIST_TOPIC => {
                let note = serde_json::from_str(content).ok();
                keep(&mut log.list_notes, number, note.map(|note| (note, at)));
            }
            DECLINE_TOPIC => keep(&mut log.declines, number, content.to_owned()),
            _ => {}
        }
    }

    /// Adds a record that a reader is about to write.
    pub(crate) fn append(&mut self, reader: PublicKey, draft: &Draft, at: Timestamp) {
        let last = self.log_of(&reader).and_then(Log::last_number).unwrap_or(0);
        self.add(reader, last.saturating_add(1), &draft.topic, &draft.content, at);
    }

    pub(crate) fn log_of(&self, reader: &PublicKey) -> Option<&Log> {
        self.logs.get(reader)
    }

    fn read_up_to(db: &dyn DbView, node: &Node, readers: &Readers, highest: Height) -> History {
        let network = node.network();
        let mut history = History::new(network.clock);
        // Old records are fetched oldest first, so a post could be here without its withdrawal.
        let lowest = pruned::missing_records(db).map_or(Height(1), |(until, _)| until.next());
        let statements = if readers.list == 0 { STATEMENTS_IN_FORCE } else { RECORDS_MAX };
        let topics = [(TOPIC, statements), (LIST_TOPIC, RECORDS_MAX), (DECLINE_TOPIC, RECORDS_MAX)];

        for reader in &readers.keys {
            for (topic, count) in topics {
                let sender = Some(network.address_of(reader));
                let filter = Filter { topic: Some(topic.to_owned()), prefix: None, sender };
                let search = RecordSearch::new(db, node, &filter);
                let (records, _) = search.read_newest(lowest, highest, count);
                for record in records {
                    let at = record.timestamp.unwrap_or_default();
                    history.add(*reader, record.number, topic, &record.content, at);
                }
            }
        }
        history
    }
}

/// Whether this board still has to fetch older records, and so may not know all notices.
pub fn lacks_records(db: &dyn DbView) -> bool {
    pruned::missing_records(db).is_some()
}

fn keep<T>(records: &mut BTreeMap<u64, T>, number: u64, record: T) {
    records.entry(number).or_insert(record);
    if records.len() > RECORDS_MAX {
        records.pop_first();
    }
}

impl Log {
    /// The number of the oldest statement in force, if the next statement would push it out.
    pub(crate) fn next_to_lapse(&self) -> Option<u64> {
        self.statements.keys().rev().nth(STATEMENTS_IN_FORCE - 1).copied()
    }

    /// The valid notes about lists with their numbers and times, the oldest first.
    pub(crate) fn notes(&self) -> impl Iterator<Item = (u64, ListNote, Timestamp)> {
        let notes = self.list_notes.iter();
        notes.filter_map(|(number, note)| note.map(|(note, at)| (*number, note, at)))
    }

    fn last_number(&self) -> Option<u64> {
        let statement = self.statements.keys().next_back();
        let note = self.list_notes.keys().next_back();
        let decline = self.declines.keys().next_back();
        statement.max(note).max(decline).copied()
    }
}

impl Statement {
    fn parse(content: &str, at: Timestamp, clock: &Clock) -> Option<Statement> {
        match serde_json::from_str(content).ok()? {
            ReaderStatement::Post(notice) => {
                notice.check(at, clock).ok()?;
                Some(Statement::Post { id: notice.id(), notice, at })
            }
            ReaderStatement::Withdraw(id) => Some(Statement::Withdraw { id }),
        }
    }
}
