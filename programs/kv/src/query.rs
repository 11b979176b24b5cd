//! Answers reads. They are messages, so that a gateway can have a member answer them.

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::check::is_read_only;
use crate::messages::{Found, Query, WatchCreateRequest, WatchResponse};
use crate::refusal::{self, require};
use crate::{lease, rows, txn, watch};

/// A look ends with the watch that brings it to so many bytes.
const LOOK_BYTES_MAX: usize = 1024 * 1024;

/// What a query finds at a time. Nothing while it has watches, and none of them is behind.
pub fn query(state: &mut State<'_>, query: &Query, now_ms: u64) -> Result<Option<Found>, Fault> {
    let mut found =
        Found { revision: rows::revision(state)?, bytes: state.bytes(), ..Found::default() };
    if let Some(request) = &query.txn {
        require(is_read_only(request), refusal::NO_COMMAND)?;
        found.txn = Some(txn::run(state, request)?);
    }
    found.time_to_live =
        query.time_to_live.as_ref().map(|it| lease::time_to_live(state, it, now_ms)).transpose()?;
    found.leases = query.leases.then(|| lease::leases(state)).transpose()?;
    look(state, &query.watches, &mut found)?;
    Ok((query.watches.is_empty() || !found.news.is_empty()).then_some(found))
}

fn look(state: &State<'_>, watches: &[WatchCreateRequest], found: &mut Found) -> Result<(), Fault> {
    // Those that are farthest behind come first, since one look is bounded.
    let mut behind: Vec<_> =
        watches.iter().filter(|it| it.start_revision <= found.revision).collect();
    behind.sort_by_key(|watch| watch.start_revision);
    let mut bytes = 0;
    for watch in behind {
        let (compacted, mut news) = (
            rows::compacted(state)?,
            WatchResponse { watch_id: watch.watch_id, ..WatchResponse::default() },
        );
        let mut next = 0;
        if watch.start_revision < compacted {
            (news.canceled, news.compact_revision) = (true, compacted);
        } else if bytes < LOOK_BYTES_MAX {
            (news.events, next) = watch::changes(state, watch, watch.start_revision)?;
            bytes += news.encoded_len();
        } else {
            break;
        }
        found.news.push(news);
        found.next.push(next);
    }
    Ok(())
}
