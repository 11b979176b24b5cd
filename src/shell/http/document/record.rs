//! What members have written, as JSON.

use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::node::Node;
use hypernode_core::records::own_records;
use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::{Height, Timestamp};
use hypernode_core::types::hash::TxId;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::point::Point;
use hypernode_core::types::record::Record;
use hypernode_core::types::tx::{Body, Tx};
use serde::{Deserialize, Serialize};

use super::names::in_block;
use super::round::tip;
use super::search::{self, Allowance, Searched};

/// `hypernode.record/1`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordDocument {
    pub sender: PublicKey,
    pub sender_address: String,
    pub sender_name: Option<Name>,
    /// Each sender numbers its records from 1 on.
    pub number: u64,
    pub topic: String,
    pub content: String,
    /// Of the message that holds it; null while it waits for a block.
    pub id: Option<TxId>,
    /// Of the block that holds it; null while it waits for one.
    pub height: Option<Height>,
    /// When that block was forged, in Unix milliseconds.
    pub timestamp: Option<Timestamp>,
    /// Whether a seal covers it: then it stays for good.
    pub sealed: bool,
}

/// `hypernode.records/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct RecordsDocument {
    /// In the order in which the chain has them.
    pub records: Vec<RecordDocument>,
    #[serde(flatten)]
    pub searched: Searched,
    /// From where to ask again for somebody who takes only sealed records: the first height that was not read, or is not sealed yet.
    pub follow_from: Height,
    /// What to give as `before` to read older blocks; null if none of them has a record.
    #[serde(default)]
    pub older: Option<Height>,
}

/// `hypernode.proof/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ProofDocument {
    /// The text of a proof, as `hypernode verify` reads it.
    pub proof: String,
}

/// The body of `POST /v1/records`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewRecord {
    #[serde(default)]
    pub topic: String,
    pub content: String,
    /// The number that the record is to have. When that one is taken, nothing is written, and the answer is the record that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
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
        let from = from.unwrap_or_else(|| {
            let newest = RecordsDocument::before(db, node, topic, Height(u64::MAX)).records;
            let oldest = newest.iter().rev().take(Self::NEWEST).filter_map(|it| it.height).min();
            let recent = search::recent(tip(db));
            oldest.map_or(recent, |oldest| oldest.min(recent))
        });
        let mut records = Vec::new();
        let skip = |height| node.record_index().at_or_above(db, height);
        let searched = search::read(db, Some(from), skip, |point, messages| {
            records.extend(of_topic(db, node, (point, messages), topic));
            true
        });
        RecordsDocument::new(db, node, records, searched)
    }

    /// The newest records below a height, from as many blocks as one question may read.
    pub(crate) fn before(
        db: &dyn Reader,
        node: &Node,
        topic: Option<&str>,
        limit: Height,
    ) -> RecordsDocument {
        let limit = limit.clamp(Height(1), tip(db).next());
        let (mut blocks, mut from, mut allowance) = (Vec::new(), limit, Allowance::default());
        while from > Height(1) && allowance.is_left() {
            from = node.record_index().below(db, from).unwrap_or(Height(1));
            blocks.extend(allowance.read(db, from).map(|block| of_topic(db, node, block, topic)));
        }
        let searched = Searched { from, to: Height(limit.0 - 1), next: None };
        RecordsDocument::new(db, node, blocks.into_iter().rev().flatten().collect(), searched)
    }

    fn new(
        db: &dyn Reader,
        node: &Node,
        records: Vec<RecordDocument>,
        searched: Searched,
    ) -> RecordsDocument {
        let follow_from = searched.to.min(node.sealed_height()).next().max(searched.from);
        let older = node.record_index().below(db, searched.from).map(|_| searched.from);
        RecordsDocument { records, searched, follow_from, older }
    }
}

/// The records of a block, of all topics or of one.
fn of_topic(
    db: &dyn Reader,
    node: &Node,
    (point, messages): (Point, Vec<Tx>),
    topic: Option<&str>,
) -> Vec<RecordDocument> {
    let is_wanted =
        |_: &PublicKey, record: &Record| topic.is_none_or(|topic| record.topic == topic);
    let mut records =
        of_block(db, node.names(), (&point, node.sealed_height()), messages, is_wanted);
    // In a block messages stand in the order of their ids. Those of one sender are read in that of their numbers.
    records.sort_by_key(|record| (record.sender, record.number));
    records
}

impl RecordDocument {
    /// The record of this node with a number, in the chain or on its way there.
    pub fn own(db: &dyn Reader, node: &Node, number: u64) -> Option<RecordDocument> {
        let (key, names) = (node.public_key(), node.names());
        let in_chain = own_records::height_of(db, number).and_then(|height| {
            let point = Point { height, hash: tables::main_hash(db, height)? };
            let is_it = |sender: &PublicKey, it: &Record| *sender == key && it.number == number;
            let messages = tables::body(db, &point)?;
            of_block(db, names, (&point, node.sealed_height()), messages, is_it).pop()
        });
        in_chain.or_else(|| {
            let (topic, content) = node.ordered_record(number)?.clone();
            Some(RecordDocument::new(names, key, Record { number, topic, content }))
        })
    }

    fn new(names: Names<'_>, sender: PublicKey, record: Record) -> RecordDocument {
        let (sender_address, sender_name) = names.of(&sender);
        let Record { number, topic, content } = record;
        let (id, height, timestamp, sealed) = (None, None, None, false);
        RecordDocument {
            sender,
            sender_address,
            sender_name,
            number,
            topic,
            content,
            id,
            height,
            timestamp,
            sealed,
        }
    }
}

/// Those records of a block that are wanted.
fn of_block(
    db: &dyn Reader,
    names: Names<'_>,
    (point, sealed): (&Point, Height),
    messages: Vec<Tx>,
    is_wanted: impl Fn(&PublicKey, &Record) -> bool,
) -> Vec<RecordDocument> {
    let is_wanted = |tx: &Tx| matches!(&tx.body, Body::Record(it) if is_wanted(&tx.sender, it));
    let mut found = messages.into_iter().filter(is_wanted).peekable();
    if found.peek().is_none() {
        return Vec::new();
    }
    let block = tables::header(db, point);
    let timestamp = block.as_ref().map(|stored| stored.header.header.timestamp);
    let document = |tx: Tx| {
        let id = Some(tx.id());
        let Body::Record(record) = tx.body else { return None };
        Some(RecordDocument {
            id,
            height: Some(point.height),
            timestamp,
            sealed: point.height <= sealed,
            sender_name: block.as_ref().and_then(|it| in_block(db, names, it, &tx.sender).1),
            ..RecordDocument::new(names, tx.sender, record)
        })
    };
    found.filter_map(document).collect()
}
