//! Decides when a server ends a lease. It goes by the server's monotonic clock alone, since any wall clock can be wrong.
//!
//! A timer begins when the server sees the grant or a renewal. The end that it writes names that renewal, so a later one makes it void.
//! But a client cannot renew while the network cannot seal. So:
//!
//! 1. All timers begin anew after a start, after a time without a quorum, and after this process was held up.
//! 2. Before an end, the server writes a barrier. When that has run, so have the renewals that were waiting for a seal. If it was slow,
//!    the renewals that were queued behind those get as much time again.
//!
//! This file has no clock and no IO. `expiry.rs` in the server does what it orders.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_runner::{Fault, State};

use crate::lease::{self, Lease};
use crate::messages::Expiry;

/// With more leases than this, those that end last get their timers when there is room.
const TIMERS_MAX: usize = 100_000;
/// So many leases are read, and ended, at a time.
const PAGE_LEASES: usize = 4_096;
const ENDS_MAX: usize = 256;
/// The pause between two looks at the leases. It grows by a millisecond for so many of them.
const LOOK_MS: u64 = 250;
const LEASES_PER_MS: u64 = 100;
/// A process that has not looked for so much longer was held up.
const HELD_UP_MS: u64 = 3_000;
/// The barrier is written up to so long before the first end. Servers draw different times, so that mostly one of them writes.
const LEAD_MS: u64 = 500;
/// A barrier that takes longer than the first figure is slow. The wait after it is bounded by the second.
const SLOW_MS: u64 = 2_000;
const GRACE_MS_MAX: u64 = 30_000;
/// The shortest pause between two questions for a quorum.
const PROBE_MS_MIN: u64 = 1_000;

/// The timers of one server. Times are milliseconds of its monotonic clock.
#[derive(Default)]
pub struct Timers {
    /// By the lease's id, in the order of the rows.
    timers: BTreeMap<[u8; 8], Timer>,
    /// Invariant: it has exactly the end and the id of each timer.
    by_end: BTreeSet<(u64, [u8; 8])>,
    phase: Phase,
    lead_ms: u64,
    /// The look under way: where it goes on, and how many leases it has seen.
    next_page: Option<[u8; 8]>,
    seen: u64,
    /// When the next page is expected.
    expected_at: Option<u64>,
}

#[derive(Clone, Copy)]
struct Timer {
    lease: Lease,
    ends_at: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Counting,
    NoQuorum,
    /// A barrier was ordered at this time.
    Confirming {
        since: u64,
    },
    /// That barrier has run. At `until` the leases that it was for end.
    Confirmed {
        since: u64,
        until: u64,
    },
}

/// What a server is to write.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// A barrier, of which it then tells [`Timers::barrier_has_run`] with this number.
    Barrier(u64),
    End(Vec<Expiry>),
}

impl Timers {
    /// `lot` is any random number.
    pub fn new(lot: u64) -> Timers {
        Timers { lead_ms: lot % LEAD_MS, ..Timers::default() }
    }

    /// Reads the next page of leases. After the last one it returns how long to pause, and [`Timers::order`] is due.
    pub fn look(&mut self, state: &State<'_>, now: u64) -> Result<Option<u64>, Fault> {
        if self.expected_at.is_some_and(|at| now > at + HELD_UP_MS) {
            self.begin_anew(now);
        }
        let from = self.next_page.take().unwrap_or_default();
        let mut page = lease::page(state, from, PAGE_LEASES + 1)?;
        self.next_page = page.keys().nth(PAGE_LEASES).copied();
        page.retain(|id, _| Some(*id) != self.next_page);
        let known = self.timers.range(from..).map(|(id, _)| *id);
        let known = known.take_while(|id| self.next_page.is_none_or(|next| *id < next));
        for ended in known.filter(|id| !page.contains_key(id)).collect::<Vec<_>>() {
            self.stop(ended);
        }
        self.seen += page.len() as u64;
        for (id, lease) in page {
            if self.timers.get(&id).is_none_or(|timer| timer.lease != lease) {
                self.start(id, lease, now);
            }
        }
        let is_last = self.next_page.is_none();
        let pause = is_last.then(|| LOOK_MS + std::mem::take(&mut self.seen) / LEASES_PER_MS);
        self.expected_at = Some(now + pause.unwrap_or(0));
        Ok(pause)
    }

    /// What to write now.
    pub fn order(&mut self, now: u64) -> Option<Order> {
        match self.phase {
            Phase::Counting if self.by_end.first()?.0 <= now + self.lead_ms => {
                self.phase = Phase::Confirming { since: now };
                Some(Order::Barrier(now))
            }
            Phase::Confirmed { since, until } if now >= until => {
                let due = self.by_end.iter().take_while(|it| it.0 <= since + self.lead_ms);
                let due: Vec<_> =
                    due.take(ENDS_MAX).map(|(_, id)| (*id, self.timers[id].lease)).collect();
                if due.len() < ENDS_MAX {
                    self.phase = Phase::Counting;
                }
                // An end can get lost. Then it is written again when the timer has run out once more.
                due.iter().for_each(|(id, lease)| self.start(*id, *lease, now));
                let end = |(id, lease): &([u8; 8], Lease)| Expiry {
                    id: i64::from_be_bytes(*id),
                    at_ms: lease.ends_ms,
                };
                (!due.is_empty()).then(|| Order::End(due.iter().map(end).collect()))
            }
            Phase::Counting
            | Phase::NoQuorum
            | Phase::Confirming { .. }
            | Phase::Confirmed { .. } => None,
        }
    }

    /// Whether the barrier of an order still matters.
    pub fn awaits_barrier(&self, since: u64) -> bool {
        self.phase == Phase::Confirming { since }
    }

    /// The barrier of an order has run.
    pub fn barrier_has_run(&mut self, since: u64, now: u64) {
        if self.awaits_barrier(since) {
            let grace = (now - since).saturating_sub(SLOW_MS).min(GRACE_MS_MAX);
            self.phase = Phase::Confirmed { since, until: (now + grace).max(since + self.lead_ms) };
        }
    }

    /// A quorum has answered a question in good time, or not. A barrier that could not be written counts as no quorum.
    pub fn note_quorum(&mut self, has_answered: bool, now: u64) {
        if !has_answered {
            self.phase = Phase::NoQuorum;
        } else if self.phase == Phase::NoQuorum {
            self.phase = Phase::Counting;
            self.begin_anew(now);
        }
    }

    /// Whether to ask for a quorum, if that was last done at this time. It is asked four times in the life of the next lease to end.
    pub fn wants_quorum(&self, asked_at: u64, now: u64) -> bool {
        let pause = match (self.phase, self.by_end.first()) {
            (Phase::Counting, None) => return false,
            (Phase::Counting, Some((_, id))) => self.timers[id].lease.ttl_ms() / 4,
            (Phase::NoQuorum | Phase::Confirming { .. } | Phase::Confirmed { .. }, _) => 0,
        };
        now >= asked_at + pause.max(PROBE_MS_MIN)
    }

    /// Whether no timer runs.
    pub fn is_empty(&self) -> bool {
        self.timers.is_empty()
    }

    /// How long a lease has left.
    pub(crate) fn left_ms(&self, id: i64, lease: Lease, now: u64) -> u64 {
        let timer = self.timers.get(&id.to_be_bytes());
        let timer = timer.filter(|it| it.lease == lease && self.phase != Phase::NoQuorum);
        // A lease of ten seconds that was just granted has nine whole ones left, as in etcd.
        timer
            .map_or(u64::MAX, |it| it.ends_at.saturating_sub(now))
            .min(lease.ttl_ms().saturating_sub(1))
    }

    fn begin_anew(&mut self, now: u64) {
        for (id, timer) in self.timers.clone() {
            self.start(id, timer.lease, now);
        }
        if self.phase != Phase::NoQuorum {
            self.phase = Phase::Counting;
        }
    }

    fn start(&mut self, id: [u8; 8], lease: Lease, now: u64) {
        self.stop(id);
        let ends_at = now.saturating_add(lease.ttl_ms());
        self.timers.insert(id, Timer { lease, ends_at });
        self.by_end.insert((ends_at, id));
        if let Some(&(_, last)) = self.by_end.last().filter(|_| self.timers.len() > TIMERS_MAX) {
            self.stop(last);
        }
    }

    fn stop(&mut self, id: [u8; 8]) {
        if let Some(timer) = self.timers.remove(&id) {
            self.by_end.remove(&(timer.ends_at, id));
        }
    }
}
