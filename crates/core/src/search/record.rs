//! What members have written, as JSON.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::past_names::address_and_name_at;
use super::scan::Searched;
use crate::contract::tables::{self, DbView};
use crate::node::Node;
use crate::records::own_records;
use crate::rules::names::Names;
use crate::rules::proof::Proven;
use crate::types::clock::{Height, Timestamp};
use crate::types::hash::TxId;
use crate::types::key::PublicKey;
use crate::types::name::Name;
use crate::types::point::Point;
use crate::types::record::Record;
use crate::types::tx::{Body, Tx, TxKey};

/// A record, with its sender and its position in the chain (`hypernode.record/1`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordDocument {
    pub sender: PublicKey,
    pub sender_address: String,
    pub sender_name: Option<Name>,
    /// Each sender numbers its records from 1 on.
    pub number: u64,
    pub topic: String,
    pub content: String,
    /// The id of the message that holds the record; null while it waits for a block.
    pub id: Option<TxId>,
    /// The height of the block that holds the record; null while it waits for one.
    pub height: Option<Height>,
    /// When the record's block was forged, in Unix milliseconds.
    pub timestamp: Option<Timestamp>,
    /// Whether a seal covers the record, which makes it final.
    pub sealed: bool,
}

/// The result of a search for records, which may end within a block (`hypernode.records/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct RecordsDocument {
    /// The matching records, in chain order.
    pub records: Vec<RecordDocument>,
    #[serde(flatten)]
    pub searched: Searched,
    /// Where a client that follows sealed records continues: the first unread or unsealed height.
    pub follow_from: Height,
    /// What to give as `before` to read older blocks; null if none of them has a record.
    pub older: Option<Height>,
    /// What to pass as `skip`, together with `next` or `older`, to get the following page.
    pub skip: usize,
    /// Only there with `programs=0`: topics of programs whose records this node has, and leaves
    /// out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hidden_topics: Option<Vec<String>>,
    /// Only there with `waiting=1`: the newest 50 records of this node that no block holds yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Vec<RecordDocument>>,
}

/// `hypernode.written/1`: the answer to a list of new records.
#[derive(Debug, Serialize)]
pub struct WrittenDocument {
    /// The numbers that the records were given, in the order of the request.
    pub numbers: Vec<u64>,
    /// Whether a seal covers all the new records.
    pub sealed: bool,
}

/// The proof that a record is sealed (`hypernode.proof/1`).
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
    /// At most 60 KiB; under rules 1, at most 1,024 bytes.
    pub content: String,
    /// The number that the record is to have. When that one is taken, nothing is written, and the
    /// answer is the record that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
}

impl NewRecord {
    /// Whether a proof is of this record.
    pub fn is_proven_by(&self, proven: &Proven) -> bool {
        proven.record.topic == self.topic && proven.record.content == self.content
    }
}

impl RecordDocument {
    /// The record of this node with a number, in the chain or on its way there.
    pub fn own(db: &dyn DbView, node: &Node, number: u64) -> Option<RecordDocument> {
        if let Some(in_block) = RecordDocument::own_in_block(db, node, number..=number).pop() {
            return Some(in_block);
        }
        let (topic, content) = node.ordered_record(number)?.clone();
        let record = Record { number, topic, content };
        Some(RecordDocument::new(node.names(), node.public_key(), record))
    }

    /// The records of this node with these numbers, as far as they are in the block of the first.
    pub fn own_in_block(
        db: &dyn DbView,
        node: &Node,
        numbers: RangeInclusive<u64>,
    ) -> Vec<RecordDocument> {
        let key = node.public_key();
        let Some(height) = own_records::height_of(db, *numbers.start()) else { return Vec::new() };
        let Some((point, messages)) = read_main_block(db, height) else { return Vec::new() };
        records_in_block(
            db,
            node.names(),
            &point,
            node.sealed_height(),
            messages,
            |sender, record| *sender == key && numbers.contains(&record.number),
        )
    }

    /// The first number in `list` that this node has already used for a different record.
    pub fn first_conflicting_number(
        db: &dyn DbView,
        node: &Node,
        list: &[NewRecord],
    ) -> Option<u64> {
        let sender = node.public_key();
        // Numbers ascend, so each block is read once.
        let mut read_height = None;
        let mut messages = Vec::new();
        for new in list {
            let Some(number) = new.number else { continue };
            let height = own_records::height_of(db, number);
            if height != read_height {
                read_height = height;
                let block = height.and_then(|height| read_main_block(db, height));
                messages = block.map(|(_, messages)| messages).unwrap_or_default();
            }

            let in_block = messages.iter().find(|tx| tx.key() == TxKey::Record { sender, number });
            let held = match in_block {
                Some(Tx { body: Body::Record(record), .. }) => {
                    Some((&record.topic, &record.content))
                }
                _ => node.ordered_record(number).map(|(topic, content)| (topic, content)),
            };
            if let Some((topic, content)) = held
                && (*topic != new.topic || *content != new.content)
            {
                return Some(number);
            }
        }
        None
    }

    fn new(names: Names<'_>, sender: PublicKey, record: Record) -> RecordDocument {
        let (sender_address, sender_name) = names.of(&sender);
        let Record { number, topic, content } = record;
        RecordDocument {
            sender,
            sender_address,
            sender_name,
            number,
            topic,
            content,
            id: None,
            height: None,
            timestamp: None,
            sealed: false,
        }
    }
}

/// The block of the best chain at a height, with its messages.
fn read_main_block(db: &dyn DbView, height: Height) -> Option<(Point, Vec<Tx>)> {
    let point = Point { height, hash: tables::main_hash(db, height)? };
    Some((point, tables::body(db, &point)?))
}

/// Describes the records among a block's `messages` that pass `is_wanted`.
pub(super) fn records_in_block(
    db: &dyn DbView,
    names: Names<'_>,
    point: &Point,
    sealed: Height,
    messages: Vec<Tx>,
    is_wanted: impl Fn(&PublicKey, &Record) -> bool,
) -> Vec<RecordDocument> {
    let mut found = messages
        .into_iter()
        .filter(|tx| matches!(&tx.body, Body::Record(record) if is_wanted(&tx.sender, record)))
        .peekable();
    if found.peek().is_none() {
        return Vec::new();
    }

    let block = tables::header(db, point);
    let timestamp = block.as_ref().map(|stored| stored.header.header.timestamp);
    let mut documents = Vec::new();
    for tx in found {
        let id = tx.id();
        let Body::Record(record) = tx.body else { continue };
        let sender_name =
            block.as_ref().and_then(|block| address_and_name_at(db, names, block, &tx.sender).1);
        documents.push(RecordDocument {
            id: Some(id),
            height: Some(point.height),
            timestamp,
            sealed: point.height <= sealed,
            sender_name,
            ..RecordDocument::new(names, tx.sender, record)
        });
    }
    documents
}
