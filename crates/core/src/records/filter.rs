//! Which records a reader wants, and the rows of the index that find them.
//!
//! A *term* is something by which records are looked for: a topic, the part of a topic up to a
//! slash, or a sender. Each term has a list of the blocks that hold such a record. A row names the
//! block before it, and a last row names the newest block. So one lookup finds the next block in
//! either direction, however long the chain is.

use std::collections::BTreeSet;

use crate::contract::snapshot;
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::types::address::Address;
use crate::types::clock::Height;
use crate::types::cold_key;
use crate::types::key::PublicKey;
use crate::types::record::MONITORS_TOPIC;

/// The height in the key of the sentinel row that ends a term's list and points to its newest
/// block.
const SENTINEL_HEIGHT: Height = Height(u64::MAX);
/// A prefix that does not end in a slash is looked up topic by topic, if at most this many topics
/// match.
const TOPICS_PER_PREFIX_MAX: usize = 64;

/// Conditions that a record must all meet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    pub topic: Option<String>,
    /// A prefix that the record's topic must have.
    pub prefix: Option<String>,
    pub sender: Option<Address>,
}

/// A topic, folder or sender by which records are indexed, encoded as the key prefix of its list of
/// blocks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IndexTerm(Vec<u8>);

/// Whether programs write the records of a topic, in a form that is not for people: calls,
/// snapshots, cold keys and monitors.
pub fn is_program_topic(topic: &str) -> bool {
    snapshot::is_topic_of_calls(topic)
        || [snapshot::TOPIC, cold_key::TOPIC, MONITORS_TOPIC].contains(&topic)
}

/// The topics of the indexed records. `None` if there are too many.
pub fn indexed_topics(db: &dyn DbView) -> Option<Vec<String>> {
    // The keys of all topics begin with the empty topic's term, less its terminating zero.
    let start = IndexTerm::topic("").0.len() - 1;
    let topics = topics_with_prefix(db, "")?
        .into_iter()
        .map(|IndexTerm(key)| String::from_utf8_lossy(&key[start..key.len() - 1]).into_owned());
    Some(topics.collect())
}

impl Filter {
    /// Whether a record of this sender and topic is wanted.
    pub fn matches(&self, sender: &PublicKey, topic: &str) -> bool {
        self.topic.as_ref().is_none_or(|wanted| wanted == topic)
            && self.prefix.as_ref().is_none_or(|prefix| topic.starts_with(prefix))
            && self.sender.is_none_or(|wanted| wanted == Address::of(sender, wanted.0[0]))
    }

    /// The index terms of this filter, in groups. A block with a matching record has at least one
    /// term of each group.
    pub(super) fn terms(&self, db: &dyn DbView) -> Vec<Vec<IndexTerm>> {
        let mut groups = Vec::new();
        if let Some(topic) = &self.topic {
            groups.push(vec![IndexTerm::topic(topic)]);
        } else if let Some(prefix) = &self.prefix {
            groups.extend(terms_for_prefix(db, prefix));
        }
        if let Some(sender) = &self.sender {
            groups.push(vec![IndexTerm::sender(sender)]);
        }
        groups
    }
}

impl IndexTerm {
    pub(super) fn all_for_record(sender: &PublicKey, topic: &str) -> BTreeSet<IndexTerm> {
        let folders = topic.match_indices('/').map(|(at, _)| IndexTerm::folder(&topic[..=at]));
        folders
            .chain([IndexTerm::topic(topic), IndexTerm::sender(&Address::of(sender, 0))])
            .collect()
    }

    pub(super) fn topic(topic: &str) -> IndexTerm {
        IndexTerm::new(b't', topic.as_bytes())
    }

    fn folder(folder: &str) -> IndexTerm {
        IndexTerm::new(b'f', folder.as_bytes())
    }

    /// The term for a sender. It uses only the hash in the address, which is the same on every
    /// network.
    fn sender(address: &Address) -> IndexTerm {
        IndexTerm::new(b's', &address.0[1..21])
    }

    fn new(kind: u8, text: &[u8]) -> IndexTerm {
        IndexTerm(RowKind::SearchTerm.key(&[&[kind], text, &[0]].concat()))
    }

    /// Appends a block to this term's list. Entries at or above its height are left from seals that
    /// were undone, and are deleted.
    pub(super) fn add_block(&self, db: &mut Overlay, height: Height) {
        let before = self.last_block_below(db, height);
        while let Some((stale, _)) = self.first_row_from(db, height)
            && stale != SENTINEL_HEIGHT
        {
            db.delete(Table::OwnRecords, self.key(stale));
        }
        db.put(Table::OwnRecords, self.key(height), &before.unwrap_or_default());
        db.put(Table::OwnRecords, self.key(SENTINEL_HEIGHT), &height);
    }

    pub(super) fn remove_block(&self, db: &mut Overlay, height: Height) {
        let Some((found, before)) = self.first_row_from(db, height) else { return };
        if found != height {
            return;
        }
        db.delete(Table::OwnRecords, self.key(height));
        if let Some((next, _)) = self.first_row_from(db, height) {
            db.put(Table::OwnRecords, self.key(next), &before);
        }
    }

    /// The lowest block of the list from a height on.
    pub(super) fn first_block_from(&self, db: &dyn DbView, from: Height) -> Option<Height> {
        let (height, _) = self.first_row_from(db, from)?;
        (height != SENTINEL_HEIGHT).then_some(height)
    }

    /// The highest block of the list below a height.
    pub(super) fn last_block_below(&self, db: &dyn DbView, limit: Height) -> Option<Height> {
        let (_, before) = self.first_row_from(db, limit)?;
        (Height(1)..limit).contains(&before).then_some(before)
    }

    /// The first row from a height on: its height, and that of the row before.
    fn first_row_from(&self, db: &dyn DbView, from: Height) -> Option<(Height, Height)> {
        let (key, value) = db.next(Table::OwnRecords, &self.key(from))?;
        let height = u64::from_be_bytes(key.strip_prefix(&self.0[..])?.try_into().ok()?);
        Some((Height(height), tables::parse(&value)?))
    }

    fn key(&self, height: Height) -> Vec<u8> {
        [&self.0[..], &height.0.to_be_bytes()].concat()
    }
}

/// The terms to look up for a prefix: each record whose topic has the prefix has one of them.
/// `None` if the index cannot narrow the search.
fn terms_for_prefix(db: &dyn DbView, prefix: &str) -> Option<Vec<IndexTerm>> {
    if prefix.ends_with('/') {
        return Some(vec![IndexTerm::folder(prefix)]);
    }
    if let Some(topics) = topics_with_prefix(db, prefix) {
        return Some(topics);
    }
    // Too many topics match, so take the folder that holds them all.
    let last_slash = prefix.rfind('/')?;
    Some(vec![IndexTerm::folder(&prefix[..=last_slash])])
}

/// The terms of all topics with a prefix. `None` if there are too many.
fn topics_with_prefix(db: &dyn DbView, prefix: &str) -> Option<Vec<IndexTerm>> {
    let IndexTerm(mut start) = IndexTerm::topic(prefix);
    start.pop();

    let mut terms = Vec::new();
    let mut from = start.clone();
    while let Some((mut key, _)) = db.next(Table::OwnRecords, &from)
        && key.starts_with(&start)
    {
        if terms.len() == TOPICS_PER_PREFIX_MAX {
            return None;
        }
        key.truncate(key.len().saturating_sub(size_of::<u64>()));
        from = [&key[..], &[u8::MAX; size_of::<u64>() + 1]].concat();
        terms.push(IndexTerm(key));
    }
    Some(terms)
}
