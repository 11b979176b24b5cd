//! The changes that a watch is told.

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::answer::ITEM_BYTES;
use crate::messages::{Event, WatchCreateRequest};
use crate::rows::{self, Span};

/// A read ends with the revision that brings it to so many bytes of history.
const READ_BYTES_MAX: usize = 1024 * 1024;

/// The next changes for a watch, in whole revisions.
#[derive(Default)]
pub(crate) struct Changes {
    pub events: Vec<Event>,
    /// The revision from which to go on.
    pub next: i64,
    /// Whether the changes of that revision alone are too many for the room.
    pub is_too_large: bool,
    /// The memory of the events, and the bytes of history that were read for them.
    pub bytes: usize,
    pub read_bytes: usize,
}

/// Reads on from the watch's revision, as far as its events fit into so many bytes.
pub(crate) fn changes(
    state: &State<'_>,
    watch: &WatchCreateRequest,
    room: usize,
) -> Result<Changes, Fault> {
    let (span, compacted) =
        (Span { key: &watch.key, end: &watch.range_end }, rows::compacted(state)?);
    // So many of the events are of revisions before `next`.
    let (mut found, mut whole) = (Changes { next: watch.start_revision, ..Changes::default() }, 0);
    for change in rows::history(state, watch.start_revision)? {
        let (revision, row) = change?;
        if revision > found.next {
            (found.next, whole) = (revision, found.events.len());
            if found.read_bytes >= READ_BYTES_MAX {
                return Ok(found);
            }
        }
        found.read_bytes += row.len();
        let mut event: Event = rows::decode(row)?;
        event.prev_kv.take_if(|_| !watch.prev_kv || revision <= compacted);
        // A filter has the number of the kind that it leaves out.
        if event.kv.as_ref().is_some_and(|kv| span.contains(&kv.key))
            && !watch.filters.contains(&event.kind)
        {
            found.bytes += event.encoded_len() + ITEM_BYTES;
            found.events.push(event);
        }
        if found.bytes > room {
            found.events.truncate(whole);
            found.events.shrink_to_fit();
            return Ok(Changes { is_too_large: whole == 0, ..found });
        }
    }
    Ok(Changes { next: watch.start_revision.max(rows::revision(state)? + 1), ..found })
}
