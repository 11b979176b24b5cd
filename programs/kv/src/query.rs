//! Answers reads. They are messages, so that a gateway can have a member answer them.

use std::sync::{Mutex, PoisonError};

use hypernode_runner::{Fault, State};

use crate::answer::{ANSWER_BYTES_MAX, AnswerBudget, AnswerLimit};
use crate::check::is_read_only;
use crate::counts::KeyCountCache;
use crate::lease::Lease;
use crate::messages::{Found, Query, WatchCreateRequest, WatchResponse};
use crate::refusal::{self, require};
use crate::timers::LeaseTimers;
use crate::{lease, rows, txn, watch};

/// A query serves no further watch once it has collected this many bytes of events.
const EVENT_BYTES_PER_QUERY_MAX: usize = 1024 * 1024;
const HISTORY_BYTES_PER_QUERY_MAX: usize = 8 * 1024 * 1024;

/// Answers queries with the server's cached counts and lease timers. Threads can share it.
#[derive(Default)]
pub struct QueryEngine {
    counts: Mutex<KeyCountCache>,
    lease_timers: Mutex<LeaseTimers>,
}

/// Answers a query. Returns `None` if it has watches and all of them are up to date.
///
/// The time left of a lease is estimated from the wall clock, `now_ms`. A [`QueryEngine`] uses timers.
pub fn query(state: &mut State<'_>, query: &Query, now_ms: u64) -> Result<Option<Found>, Fault> {
    answer(state, query, AnswerLimit::new(ANSWER_BYTES_MAX), None, |_, lease| {
        lease.expires_ms.saturating_sub(now_ms)
    })
}

impl QueryEngine {
    pub fn new(timers: LeaseTimers) -> QueryEngine {
        QueryEngine { counts: Mutex::default(), lease_timers: Mutex::new(timers) }
    }

    /// Like [`query`], with `now` on the timers' clock. Refuses answers above `bytes_max` of
    /// memory.
    pub fn query(
        &self,
        state: &mut State<'_>,
        query: &Query,
        now: u64,
        bytes_max: usize,
    ) -> Result<Option<Found>, Fault> {
        self.query_within(state, query, now, AnswerLimit::new(bytes_max))
    }

    /// Like [`QueryEngine::query`], with any limit.
    pub fn query_within(
        &self,
        state: &mut State<'_>,
        query: &Query,
        now: u64,
        limit: AnswerLimit,
    ) -> Result<Option<Found>, Fault> {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        answer(state, query, limit, Some(&mut counts), |id, lease| {
            self.with_timers(|timers| timers.left_ms(id, lease, now))
        })
    }

    /// Runs `work` while holding the lock on the lease timers.
    pub fn with_timers<T>(&self, work: impl FnOnce(&mut LeaseTimers) -> T) -> T {
        work(&mut self.lease_timers.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn answer(
    state: &mut State<'_>,
    query: &Query,
    limit: AnswerLimit,
    counts: Option<&mut KeyCountCache>,
    left_ms: impl Fn(i64, Lease) -> u64,
) -> Result<Option<Found>, Fault> {
    let mut found =
        Found { revision: rows::revision(state)?, bytes: state.bytes(), ..Found::default() };
    let mut budget = AnswerBudget::new(limit);
    if let Some(request) = &query.txn {
        require(is_read_only(request), refusal::UNKNOWN_COMMAND)?;
        let is_one_step = request.compare.is_empty() && request.success.len() == 1;
        budget.may_shorten_page = limit.is_last_try && is_one_step;
        found.txn = Some(txn::run(state, request, &mut budget, counts)?);
    }
    if let Some(request) = &query.time_to_live {
        found.time_to_live = Some(lease::time_to_live(state, request, &mut budget, left_ms)?);
    }
    if query.leases {
        found.leases = Some(lease::list_leases(state, &mut budget)?);
    }
    poll_watches(state, &query.watches, limit, &mut found)?;
    let is_answered = query.watches.is_empty() || !found.news.is_empty();
    Ok(is_answered.then_some(found))
}

fn poll_watches(
    state: &State<'_>,
    watches: &[WatchCreateRequest],
    mut limit: AnswerLimit,
    found: &mut Found,
) -> Result<(), Fault> {
    // The watches that are farthest behind come first, since one answer is limited in size.
    let mut behind: Vec<_> =
        watches.iter().filter(|watch| watch.start_revision <= found.revision).collect();
    behind.sort_by_key(|watch| watch.start_revision);
    let mut event_bytes = 0;
    let mut history_bytes_read = 0;
    for watch in behind {
        let compacted = rows::compacted_revision(state)?;
        let mut news = WatchResponse { watch_id: watch.watch_id, ..WatchResponse::default() };
        let mut next_revision = 0;
        if watch.start_revision < compacted {
            news.canceled = true;
            news.compact_revision = compacted;
        } else if event_bytes < limit.memory_bytes.min(EVENT_BYTES_PER_QUERY_MAX)
            && history_bytes_read < HISTORY_BYTES_PER_QUERY_MAX
        {
            let changes = watch::read_changes(state, watch, limit)?;
            if changes.is_too_large && event_bytes > 0 {
                // It may fit the next answer, in which it comes first.
                break;
            }
            limit.encoded_bytes = limit.encoded_bytes.saturating_sub(changes.encoded_bytes);
            if changes.is_too_large {
                require(limit.is_last_try, refusal::ANSWER_TOO_LARGE)?;
                // A revision is sent whole or not at all. We report a compaction, because clients
                // react to that by reading the keys again.
                news.canceled = true;
                news.compact_revision = changes.next + 1;
                news.cancel_reason =
                    format!("revision {} has too many changes for a watch", changes.next);
            }
            event_bytes += changes.bytes;
            history_bytes_read += changes.history_bytes_read;
            news.events = changes.events;
            next_revision = changes.next;
        } else {
            break;
        }
        found.news.push(news);
        found.next.push(next_revision);
    }
    Ok(())
}
