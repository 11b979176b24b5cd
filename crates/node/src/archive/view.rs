//! Reads the database of a running node for a receiver that may be slow.
//!
//! LMDB reuses no pages while a read transaction is open, and its file never shrinks. A transaction
//! that waited for an upload would make each write of the node cost some hundred KB for good. So
//! none is open while anything is sent.
//!
//! A small backup is read into memory in one transaction. A large one takes many transactions,
//! which must all show the same history. They do, since sealed blocks never change, and a node does
//! not prune while another process has its database open. Each transaction is checked for that.

use std::cell::RefCell;
use std::time::Duration;

use hypernode_core::contract::tables::{DbView, Table};
use hypernode_core::retention::export::ExportError;
use hypernode_core::retention::extent::StoredHistoryExtent;

use super::error::ArchiveError;
use crate::disk::lmdb::{ReadOnlyStore as Database, StoreView};

/// A backup of up to this size is read in one transaction.
const SMALL_COPY_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Within this time a node notices that its database is read, and pauses pruning.
const PRUNING_PAUSE_WAIT: Duration = Duration::from_millis(5_500);
/// A node whose old blocks change during this time is still fetching them.
const BACKFILL_DETECTION_TIME: Duration = Duration::from_millis(1_500);

/// A callback that gets the next chunk of a backup.
pub(super) type ChunkSink<'a, C> = dyn FnMut(C) -> Result<(), ArchiveError> + 'a;

/// Passes the chunks that `read` emits to `send`, and returns what `read` returns.
///
/// `read` may be stopped and run again from the start. Whatever it needs besides the sealed
/// history, it must read before its first chunk, since later reads may see a newer state.
pub(super) fn stream_backup_chunks<C: AsRef<[u8]>, T>(
    database: Database,
    mut read: impl FnMut(&dyn DbView, &mut ChunkSink<'_, C>) -> Result<T, ArchiveError>,
    mut send: impl FnMut(C) -> Result<(), ArchiveError>,
) -> Result<T, ArchiveError> {
    // Try to hold the whole backup in memory. The error stops `read` once it is too large for that.
    let reader = database.reader();
    let mut chunks = Vec::new();
    let mut bytes = 0;
    let result = read(&reader, &mut |chunk| {
        bytes += chunk.as_ref().len();
        chunks.push(chunk);
        if bytes > SMALL_COPY_BYTES_MAX {
            return Err(ArchiveError::Export(ExportError::Stopped));
        }
        Ok(())
    });
    reader.finish()?;

    if bytes <= SMALL_COPY_BYTES_MAX {
        drop(database);
        let value = result?;
        for chunk in chunks {
            send(chunk)?;
        }
        return Ok(value);
    }

    // The backup is large, so it is read again and sent chunk by chunk, once pruning has paused.
    drop(chunks);
    let before = sleep_then_read_extent(PRUNING_PAUSE_WAIT, &database);
    let extent = sleep_then_read_extent(BACKFILL_DETECTION_TIME, &database);
    // While a node fetches old blocks, only one transaction shows a history that fits together.
    let may_close = extent == before;

    let reader = database.reader();
    let view = ReopeningView {
        database: &database,
        initial_block_extent: StoredHistoryExtent::of(&reader),
        reader: RefCell::new(Some(reader)),
    };
    let result = read(&view, &mut |chunk| {
        if may_close {
            view.close()?;
        }
        send(chunk)
    });
    view.close()?;
    result
}

#[allow(clippy::disallowed_methods, reason = "a command has nothing else to do meanwhile")]
fn sleep_then_read_extent(time: Duration, database: &Database) -> StoredHistoryExtent {
    std::thread::sleep(time);
    StoredHistoryExtent::of(&database.reader())
}

/// A reader that begins a new transaction at the first read after it was closed.
struct ReopeningView<'a> {
    database: &'a Database,
    /// Which old blocks the first transaction saw. Every later one must see the same.
    initial_block_extent: StoredHistoryExtent,
    reader: RefCell<Option<StoreView<'a>>>,
}

impl ReopeningView<'_> {
    /// Ends the transaction. After an error, nothing that was read in it may be used.
    fn close(&self) -> Result<(), ArchiveError> {
        let Some(reader) = self.reader.take() else { return Ok(()) };
        let is_same = StoredHistoryExtent::of(&reader) == self.initial_block_extent;
        reader.finish()?;
        if !is_same {
            return Err(ArchiveError::HistoryChanged);
        }
        Ok(())
    }

    fn read<T>(&self, ask: impl FnOnce(&dyn DbView) -> T) -> T {
        ask(self.reader.borrow_mut().get_or_insert_with(|| self.database.reader()))
    }
}

impl DbView for ReopeningView<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.read(|db| db.get(table, key))
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        self.read(|db| db.next(table, from))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        self.read(|db| db.last(table))
    }
}
