//! Decides when a server ends a lease. It goes by the server's monotonic clock alone, since any wall clock can be wrong.
//!
//! A timer begins when the server sees the grant or a renewal. The end that it writes names that renewal, so a later one makes it void.
//! But a client cannot renew while the network cannot seal. So:
//!
//! 1. All timers begin anew after a start, and after a time without a quorum. They stand still while this process is held up.
//! 2. Shortly before an end, the server writes a barrier. When that has run, so have the renewals that were waiting for a seal. Others
//!    may have been queued behind those, so the lease lasts a little longer from then on, and much longer if the barrier was slow.
//!
//! This file has no clock and no IO. `expiry.rs` in the server does what it orders.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_runner::{Fault, State};

use crate::lease::{self, Lease};
use crate::messages::Expiry;

/// With more leases than this, those that end last get their timers when there is room.
const TIMERS_MAX: usize = 100_000;
/// So many leases are read, and ended, at a time.
const PAGE_LEASES: usize = 2_048;
const ENDS_MAX: usize = 256;
/// A process that has not looked at the leases for so long was held up.
const HELD_UP_MS: u64 = 3_000;
/// The barrier is written a quarter of a lease's time before its end, but at most so long before.
const LEAD_MS_MAX: u64 = 2_000;
/// Each server ends leases up to so much later, by lot. So mostly one of them writes the end.
const LOT_MS: u64 = 500;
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
    /// When each timer needs a barrier, and when its end is written. Invariant: each timer is in one of the two, under its `due_at`.
    to_confirm: BTreeSet<(u64, [u8; 8])>,
    to_end: BTreeSet<(u64, [u8; 8])>,
    phase: Phase,
    lot_ms: u64,
    /// The id at which the next look goes on, and the time of the last one.
    next_page: Option<[u8; 8]>,
    looked_at: Option<u64>,
}

#[derive(Clone, Copy)]
struct Timer {
    lease: Lease,
    ends_at: u64,
    due_at: u64,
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
        Timers { lot_ms: lot % LOT_MS, ..Timers::default() }
    }

    /// Reads the next page of leases. Call it a few times a second, and then [`Timers::order`].
    pub fn look(&mut self, state: &State<'_>, now: u64) -> Result<(), Fault> {
        let pause_ms = self.looked_at.replace(now).map_or(0, |at| now - at);
        if pause_ms > HELD_UP_MS {
            // A full restart would let an hourly compaction keep a lease of a day for ever.
            self.extend_all(now, |timer| (timer.ends_at + pause_ms).max(now + GRACE_MS_MAX));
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
        // However many leases there are, those that end soon are seen at each look.
        if self.next_page.is_some() || from != [0; 8] {
            for Expiry { id, .. } in lease::next_expiries(state, PAGE_LEASES)? {
                page.extend(lease::find(state, id)?.map(|lease| (id.to_be_bytes(), lease)));
            }
        }
        for (id, lease) in page {
            if self.timers.get(&id).is_none_or(|timer| timer.lease != lease) {
                self.start(id, lease, now + lease.ttl_ms());
            }
        }
        Ok(())
    }

    /// What to write now.
    pub fn order(&mut self, now: u64) -> Option<Order> {
        if self.phase == Phase::NoQuorum {
            return None;
        }
        let due = self.to_end.iter().take_while(|(at, _)| *at <= now).take(ENDS_MAX);
        let due: Vec<_> = due.map(|(_, id)| (*id, self.timers[id].lease)).collect();
        if !due.is_empty() {
            // An end can get lost. Then it is written again when the timer has run out once more.
            due.iter().for_each(|(id, lease)| self.start(*id, *lease, now + lease.ttl_ms()));
            let end = |(id, lease): ([u8; 8], Lease)| Expiry {
                id: i64::from_be_bytes(id),
                at_ms: lease.ends_ms,
            };
            return Some(Order::End(due.into_iter().map(end).collect()));
        }
        (self.phase == Phase::Counting && self.to_confirm.first()?.0 <= now).then(|| {
            self.phase = Phase::Confirming { since: now };
            Order::Barrier(now)
        })
    }

    /// Whether the barrier of an order still matters.
    pub fn awaits_barrier(&self, since: u64) -> bool {
        self.phase == Phase::Confirming { since }
    }

    /// The barrier of an order has run.
    pub fn barrier_has_run(&mut self, since: u64, now: u64) {
        if !self.awaits_barrier(since) {
            return;
        }
        self.phase = Phase::Counting;
        let grace = (now - since).saturating_sub(SLOW_MS).min(GRACE_MS_MAX) + self.lot_ms;
        let later = self.to_confirm.split_off(&(since + 1, [0; 8]));
        for (_, id) in std::mem::replace(&mut self.to_confirm, later) {
            let timer = self.timers.get_mut(&id).expect("the sets name only timers that run");
            timer.due_at = now + lead_ms(timer.lease) + grace;
            self.to_end.insert((timer.due_at, id));
        }
    }

    /// A quorum has answered a question in good time, or not. A barrier that could not be written counts as no quorum.
    pub fn note_quorum(&mut self, has_answered: bool, now: u64) {
        if !has_answered {
            self.phase = Phase::NoQuorum;
        } else if self.phase == Phase::NoQuorum {
            self.phase = Phase::Counting;
            self.extend_all(now, |_| u64::MAX);
        }
    }

    /// Whether to ask for a quorum, if that was last done at this time. It is asked four times in the life of the next lease to end.
    pub fn wants_quorum(&self, asked_at: u64, now: u64) -> bool {
        let pause = match self.to_confirm.first() {
            _ if self.phase != Phase::Counting || !self.to_end.is_empty() => 0,
            Some((_, id)) => self.timers[id].lease.ttl_ms() / 4,
            None => return false,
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

    /// Gives each timer a later end, but no more than the whole time of its lease.
    fn extend_all(&mut self, now: u64, ends_at: impl Fn(&Timer) -> u64) {
        for (id, timer) in self.timers.clone() {
            self.start(id, timer.lease, ends_at(&timer).min(now + timer.lease.ttl_ms()));
        }
        if self.phase != Phase::NoQuorum {
            self.phase = Phase::Counting;
        }
    }

    fn start(&mut self, id: [u8; 8], lease: Lease, ends_at: u64) {
        self.stop(id);
        let due_at = ends_at - lead_ms(lease);
        self.timers.insert(id, Timer { lease, ends_at, due_at });
        self.to_confirm.insert((due_at, id));
        if let Some(&(_, last)) = self.to_confirm.last().filter(|_| self.timers.len() > TIMERS_MAX)
        {
            self.stop(last);
        }
    }

    fn stop(&mut self, id: [u8; 8]) {
        if let Some(timer) = self.timers.remove(&id) {
            self.to_confirm.remove(&(timer.due_at, id));
            self.to_end.remove(&(timer.due_at, id));
        }
    }
}

fn lead_ms(lease: Lease) -> u64 {
    (lease.ttl_ms() / 4).min(LEAD_MS_MAX)
}
