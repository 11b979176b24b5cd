//! Answers reads. They are messages, so that a gateway can have a member answer them.

use std::sync::{Mutex, PoisonError};

use hypernode_runner::{Fault, State};

use crate::answer::{ANSWER_BYTES_MAX, Room};
use crate::check::is_read_only;
use crate::counts::Counts;
use crate::lease::Lease;
use crate::messages::{Found, Query, WatchCreateRequest, WatchResponse};
use crate::refusal::{self, require};
use crate::timers::Timers;
use crate::{lease, rows, txn, watch};

/// A look ends with the watch that brings its events to the first figure, or the history that it has read to the second.
const LOOK_BYTES_MAX: usize = 1024 * 1024;
const LOOK_READ_BYTES_MAX: usize = 8 * 1024 * 1024;

/// What a server remembers between reads. Its threads share it.
#[derive(Default)]
pub struct Reader {
    counts: Mutex<Counts>,
    timers: Mutex<Timers>,
}

/// What a query finds. Nothing while it has watches, and none of them is behind.
///
/// The time that a lease has left is an estimate by the wall clock, `now_ms`. A [`Reader`] knows better.
pub fn query(state: &mut State<'_>, query: &Query, now_ms: u64) -> Result<Option<Found>, Fault> {
    answer(state, query, ANSWER_BYTES_MAX, None, |_, lease| lease.ends_ms.saturating_sub(now_ms))
}

impl Reader {
    /// One whose server has these timers.
    pub fn new(timers: Timers) -> Reader {
        Reader { counts: Mutex::default(), timers: Mutex::new(timers) }
    }

    /// Like [`query`], at a time of the timers' clock. It is refused if the answer needs more than `room` bytes of memory.
    pub fn query(
        &self,
        state: &mut State<'_>,
        query: &Query,
        now: u64,
        room: usize,
    ) -> Result<Option<Found>, Fault> {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let left_ms = |id, lease| self.with_timers(|timers| timers.left_ms(id, lease, now));
        answer(state, query, room, Some(&mut counts), left_ms)
    }

    /// Looks at the timers of the leases, or changes them.
    pub fn with_timers<T>(&self, work: impl FnOnce(&mut Timers) -> T) -> T {
        work(&mut self.timers.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn answer(
    state: &mut State<'_>,
    query: &Query,
    room_bytes: usize,
    counts: Option<&mut Counts>,
    left_ms: impl Fn(i64, Lease) -> u64,
) -> Result<Option<Found>, Fault> {
    let mut found =
        Found { revision: rows::revision(state)?, bytes: state.bytes(), ..Found::default() };
    let mut room = Room::new(room_bytes);
    if let Some(request) = &query.txn {
        require(is_read_only(request), refusal::NO_COMMAND)?;
        found.txn = Some(txn::run(state, request, &mut room, counts)?);
    }
    if let Some(request) = &query.time_to_live {
        found.time_to_live = Some(lease::time_to_live(state, request, &mut room, left_ms)?);
    }
    found.leases = query.leases.then(|| lease::leases(state, &mut room)).transpose()?;
    look(state, &query.watches, room_bytes.min(ANSWER_BYTES_MAX), &mut found)?;
    Ok((query.watches.is_empty() || !found.news.is_empty()).then_some(found))
}

fn look(
    state: &State<'_>,
    watches: &[WatchCreateRequest],
    room: usize,
    found: &mut Found,
) -> Result<(), Fault> {
    // Those that are farthest behind come first, since one look is bounded.
    let mut behind: Vec<_> =
        watches.iter().filter(|it| it.start_revision <= found.revision).collect();
    behind.sort_by_key(|watch| watch.start_revision);
    let (mut bytes, mut read_bytes) = (0, 0);
    for watch in behind {
        let compacted = rows::compacted(state)?;
        let mut news = WatchResponse { watch_id: watch.watch_id, ..WatchResponse::default() };
        let mut next = 0;
        if watch.start_revision < compacted {
            (news.canceled, news.compact_revision) = (true, compacted);
        } else if bytes < room.min(LOOK_BYTES_MAX) && read_bytes < LOOK_READ_BYTES_MAX {
            let changes = watch::changes(state, watch, room)?;
            if changes.is_too_large {
                require(room == ANSWER_BYTES_MAX, refusal::ANSWER_TOO_LARGE)?;
                // A revision is told whole or not at all. Clients know what to do after a compaction: they read the keys again.
                (news.canceled, news.compact_revision) = (true, changes.next + 1);
                news.cancel_reason =
                    format!("revision {} has too many changes for a watch", changes.next);
            }
            (bytes, read_bytes) = (bytes + changes.bytes, read_bytes + changes.read_bytes);
            (news.events, next) = (changes.events, changes.next);
        } else {
            break;
        }
        found.news.push(news);
        found.next.push(next);
    }
    Ok(())
}
