//! The changes that a watch is told.

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::messages::{Event, WatchCreateRequest};
use crate::rows::{self, Span};

/// A read ends with the revision that brings it to so many bytes of history.
const READ_BYTES_MAX: usize = 1024 * 1024;

/// The next changes for a watch from a revision on, in whole revisions; and the revision from which to go on.
pub(crate) fn changes(
    state: &State<'_>,
    watch: &WatchCreateRequest,
    from: i64,
) -> Result<(Vec<Event>, i64), Fault> {
    let (span, compacted) =
        (Span { key: &watch.key, end: &watch.range_end }, rows::compacted(state)?);
    let (mut events, mut bytes, mut last) = (Vec::new(), 0, from);
    for change in rows::history(state, from)? {
        let (revision, mut event) = change?;
        if bytes >= READ_BYTES_MAX && revision > last {
            return Ok((events, revision));
        }
        (bytes, last) = (bytes + event.encoded_len(), revision);
        event.prev_kv.take_if(|_| !watch.prev_kv || revision <= compacted);
        // A filter has the number of the kind that it leaves out.
        if event.kv.as_ref().is_some_and(|kv| span.contains(&kv.key))
            && !watch.filters.contains(&event.kind)
        {
            events.push(event);
        }
    }
    Ok((events, from.max(rows::revision(state)? + 1)))
}
