//! Decides by its rows how a batch reaches the disk, once the node has a journal
//! (`docs/protocol/13-storage.md`).
//!
//! Only the rows that clients' writes and new blocks bring go through the journal. A batch with any
//! other row is written as it is without a journal, so a new kind of row is safe by default.

use crate::contract::tables::{Batch, RowKind, Table};
use crate::records::own_records;

/// The ways of a batch to the disk, from the cheapest to the most cautious.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WritePath {
    /// Into the journal, to be flushed later. A node that loses such a batch merely has an older
    /// database, and fetches the rest from its peers.
    Deferred,
    /// Into the journal, and flushed before anything leaves. No peer could give these rows back.
    Flushed,
    /// Into the database itself, together with all that the journal holds.
    Direct,
}

impl WritePath {
    /// The path that the most demanding row of the batch needs.
    pub(super) fn for_batch(batch: &Batch) -> WritePath {
        let paths = batch.0.iter().map(|((table, key), value)| for_row(*table, key, value));
        paths.max().unwrap_or(WritePath::Deferred)
    }
}

fn for_row(table: Table, key: &[u8], value: &Option<Vec<u8>>) -> WritePath {
    match table {
        Table::Headers
        | Table::Bodies
        | Table::Main
        | Table::History
        | Table::Seals
        | Table::States
        | Table::Figures
        | Table::Prepared => WritePath::Deferred,
        // If we forgot a record that has left under its number, we would give that number to
        // another text, and the client's retry would be written a second time.
        Table::Outbox if value.as_deref().is_some_and(own_records::has_text) => WritePath::Flushed,
        Table::Pool if value.is_some() => WritePath::Flushed,
        Table::Outbox | Table::Pool => WritePath::Deferred,
        Table::Duties => WritePath::Flushed,
        Table::OwnRecords if is_index_of_blocks(key) => WritePath::Deferred,
        Table::OwnRecords
        | Table::Evidence
        | Table::Halt
        | Table::Ballot
        | Table::Endpoints
        | Table::JoinRequests
        | Table::Watched => WritePath::Direct,
    }
}

/// Whether a row of `Table::OwnRecords` only says in which blocks records are.
fn is_index_of_blocks(key: &[u8]) -> bool {
    // A record's number is big-endian, so its first byte is 0.
    let is_number = key.first() == Some(&0);
    let lists = [RowKind::Indexed, RowKind::RecordBlock, RowKind::SearchTerm];
    is_number || lists.iter().any(|kind| kind.strip_prefix(key).is_some())
}
