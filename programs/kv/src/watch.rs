//! Reads the events for a watch from the history.

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::answer::{AnswerLimit, ITEM_FRAMING_BYTES, ITEM_OVERHEAD_BYTES};
use crate::messages::{Event, EventType, FilterType, WatchCreateRequest};
use crate::rows::{self, KeyRange};

/// After this many bytes of history, a read stops at the end of the current revision.
const HISTORY_BYTES_PER_READ_MAX: usize = 1024 * 1024;
/// The change of a key that is not watched counts as this much history at most, since its values
/// are not read.
const SKIPPED_CHANGE_BYTES_MAX: usize = 4_096;

/// The next changes for a watch, in whole revisions.
#[derive(Default)]
pub(crate) struct WatchBatch {
    pub events: Vec<Event>,
    /// The revision at which the watch resumes.
    pub next: i64,
    /// Whether the events of revision `next` alone exceed the memory budget.
    pub is_too_large: bool,
    /// The memory that the events use.
    pub bytes: usize,
    /// How much history was read to find the events.
    pub history_bytes_read: usize,
    /// The size of the events in protobuf.
    pub encoded_bytes: usize,
}

/// Reads whole revisions from the watch's start revision on, while their events fit `limit`.
pub(crate) fn read_changes(
    state: &State<'_>,
    watch: &WatchCreateRequest,
    limit: AnswerLimit,
) -> Result<WatchBatch, Fault> {
    let span = KeyRange { key: &watch.key, end: &watch.range_end };
    let compacted = rows::compacted_revision(state)?;
    let mut found = WatchBatch { next: watch.start_revision, ..WatchBatch::default() };
    // How many events belong to revisions before `found.next`, which are read completely.
    let mut complete_events = 0;
    for change in rows::history(state, watch.start_revision)? {
        let (revision, row) = change?;
        if revision > found.next {
            found.next = revision;
            complete_events = found.events.len();
            if found.history_bytes_read >= HISTORY_BYTES_PER_READ_MAX {
                return Ok(found);
            }
        }
        let (key, _) = rows::changed_key(row)?;
        if !span.contains(&key) {
            found.history_bytes_read += row.len().min(SKIPPED_CHANGE_BYTES_MAX);
            continue;
        }
        found.history_bytes_read += row.len();
        let mut event: Event = rows::decode(row)?;
        if !watch.prev_kv || revision <= compacted {
            event.prev_kv = None;
        }
        let filter = match event.kind.try_into().unwrap_or_default() {
            EventType::Put => FilterType::NoPut,
            EventType::Delete => FilterType::NoDelete,
        };
        if !watch.filters.contains(&filter.into()) {
            found.bytes += event.encoded_len() + ITEM_OVERHEAD_BYTES;
            found.encoded_bytes += event.encoded_len() + ITEM_FRAMING_BYTES;
            found.events.push(event);
        }
        if found.bytes > limit.memory_bytes || found.encoded_bytes > limit.encoded_bytes {
            found.events.truncate(complete_events);
            found.events.shrink_to_fit();
            return Ok(WatchBatch { is_too_large: complete_events == 0, ..found });
        }
    }
    Ok(WatchBatch { next: watch.start_revision.max(rows::revision(state)? + 1), ..found })
}
