//! Decides when a server ends a lease. It goes by the server's monotonic clock alone, since any
//! wall clock can be wrong.
//!
//! A timer starts when the server sees a grant or a renewal. The call that expires the lease names
//! that renewal, so a later renewal cancels it. But a client cannot renew while the network cannot
//! seal. Two rules protect it:
//!
//! 1. All timers begin anew after a start, and after a time without a quorum. They stand still
//!    while this process is held up.
//! 2. Shortly before a lease ends, the server writes a barrier. Once the barrier has run, so have
//!    the renewals that were waiting for a seal. More renewals may have been queued behind them, so
//!    the lease lasts a little longer from then on, and much longer if the barrier was slow.
//!
//! This file has no clock and no IO. The server's `expiry.rs` carries out its actions.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::lease::{self, Lease};
use crate::messages::{Command, Expiry};

/// The most timers. Beyond that, the leases that expire last get a timer only when others end.
const TIMERS_MAX: usize = 100_000;
/// How many leases one scan reads.
const LEASES_PER_SCAN: usize = 2_048;
const EXPIRIES_PER_BATCH_MAX: usize = 256;
/// A longer gap between two scans of the leases means that this process was stalled.
const STALL_THRESHOLD_MS: u64 = 3_000;
/// The barrier is written a quarter of the lease's TTL before expiry, but at most this early.
const BARRIER_LEAD_MS_MAX: u64 = 2_000;
/// Each server delays expiry by a random time up to this, so that usually only one writes it.
const JITTER_MS_MAX: u64 = 500;
/// If a barrier takes longer than this, leases get the excess as a grace period.
const SLOW_BARRIER_MS: u64 = 2_000;
const GRACE_MS_MAX: u64 = 30_000;
/// The shortest pause between two checks that the voters have a quorum.
const QUORUM_CHECK_PAUSE_MS_MIN: u64 = 1_000;

/// The lease timers of one server. Times are milliseconds of its monotonic clock.
#[derive(Default)]
pub struct LeaseTimers {
    /// The timers by big-endian lease id, which is the order of the lease rows.
    timers: BTreeMap<[u8; 8], Timer>,
    /// The timers that still need a barrier, by due time. Afterwards they move to `to_expire`.
    /// Invariant: each timer is in exactly one of the two sets, under its `next_action_at`.
    awaiting_barrier: BTreeSet<(u64, [u8; 8])>,
    to_expire: BTreeSet<(u64, [u8; 8])>,
    phase: ExpiryPhase,
    jitter_ms: u64,
    /// The lease id at which the next scan continues.
    scan_cursor: Option<[u8; 8]>,
    scanned_at: Option<u64>,
    quorum_checked_at: u64,
}

#[derive(Clone, Copy)]
struct Timer {
    lease: Lease,
    lease_ends_at: u64,
    next_action_at: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ExpiryPhase {
    #[default]
    Running,
    NoQuorum,
    /// We are waiting for the barrier that was requested at this time.
    AwaitingBarrier {
        since: u64,
    },
}

/// What the lease timers ask their server to write.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaseAction {
    /// Write a barrier, and then call [`LeaseTimers::on_barrier_done`] with this number.
    Barrier(u64),
    /// Write these encoded calls, each of which expires one lease.
    Expire(Vec<Vec<u8>>),
}

impl LeaseTimers {
    /// Creates an empty set of timers. `random` selects this server's jitter.
    pub fn new(random: u64) -> LeaseTimers {
        LeaseTimers { jitter_ms: random % JITTER_MS_MAX, ..LeaseTimers::default() }
    }

    /// Updates the timers from the next page of leases. Call it a few times a second, each time
    /// followed by [`LeaseTimers::next_action`].
    pub fn scan(&mut self, state: &State<'_>, now: u64) -> Result<(), Fault> {
        let pause_ms = self.scanned_at.map_or(0, |at| now - at);
        self.scanned_at = Some(now);
        if pause_ms > STALL_THRESHOLD_MS {
            // If the timers restarted fully, an hourly stall would keep a one-day lease for ever.
            self.extend_all(now, |timer| (timer.lease_ends_at + pause_ms).max(now + GRACE_MS_MAX));
        }

        let from = self.scan_cursor.take().unwrap_or_default();
        let mut page = lease::read_page(state, from, LEASES_PER_SCAN + 1)?;
        self.scan_cursor = page.keys().nth(LEASES_PER_SCAN).copied();
        page.retain(|id, _| Some(*id) != self.scan_cursor);
        let known = self.timers.range(from..).map(|(id, _)| *id);
        let known = known.take_while(|id| self.scan_cursor.is_none_or(|next| *id < next));
        for ended in known.filter(|id| !page.contains_key(id)).collect::<Vec<_>>() {
            self.stop(ended);
        }

        // However many leases there are, each scan sees those that expire soon.
        if self.scan_cursor.is_some() || from != [0; 8] {
            for Expiry { id, .. } in lease::next_expiries(state, LEASES_PER_SCAN)? {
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

    /// Returns the expiry calls or the barrier that the server must write now, if any.
    pub fn next_action(&mut self, now: u64) -> Option<LeaseAction> {
        debug_assert_eq!(self.timers.len(), self.awaiting_barrier.len() + self.to_expire.len());
        if self.phase == ExpiryPhase::NoQuorum {
            return None;
        }
        let due =
            self.to_expire.iter().take_while(|(at, _)| *at <= now).take(EXPIRIES_PER_BATCH_MAX);
        let due: Vec<_> = due.map(|(_, id)| (*id, self.timers[id].lease)).collect();
        if !due.is_empty() {
            // An expiry call can get lost, so the timer restarts and will write it again.
            let mut calls = Vec::with_capacity(due.len());
            for (id, lease) in due {
                self.start(id, lease, now + lease.ttl_ms());
                let expire = Some(Expiry { id: i64::from_be_bytes(id), at_ms: lease.expires_ms });
                calls.push(Command { expire, ..Command::default() }.encode_to_vec());
            }
            return Some(LeaseAction::Expire(calls));
        }

        let &(barrier_at, _) = self.awaiting_barrier.first()?;
        if self.phase != ExpiryPhase::Running || barrier_at > now {
            return None;
        }
        self.phase = ExpiryPhase::AwaitingBarrier { since: now };
        Some(LeaseAction::Barrier(now))
    }

    /// Whether the timers still wait for the barrier that was requested at `since`.
    pub fn awaits_barrier(&self, since: u64) -> bool {
        self.phase == ExpiryPhase::AwaitingBarrier { since }
    }

    /// Schedules the expiry of the leases that waited for the barrier requested at `since`.
    pub fn on_barrier_done(&mut self, since: u64, now: u64) {
        if !self.awaits_barrier(since) {
            return;
        }
        self.phase = ExpiryPhase::Running;
        let grace =
            (now - since).saturating_sub(SLOW_BARRIER_MS).min(GRACE_MS_MAX) + self.jitter_ms;
        let later = self.awaiting_barrier.split_off(&(since + 1, [0; 8]));
        for (_, id) in std::mem::replace(&mut self.awaiting_barrier, later) {
            let timer = self.timers.get_mut(&id).expect("the sets name only timers that run");
            timer.next_action_at = now + barrier_lead_ms(timer.lease) + grace;
            self.to_expire.insert((timer.next_action_at, id));
        }
    }

    /// Records whether a quorum answered in time. When it returns after an outage, all timers
    /// restart.
    pub fn on_quorum_check(&mut self, has_answered: bool, now: u64) {
        if !has_answered {
            self.phase = ExpiryPhase::NoQuorum;
        } else if self.phase == ExpiryPhase::NoQuorum {
            self.phase = ExpiryPhase::Running;
            self.extend_all(now, |_| u64::MAX);
        }
    }

    /// Whether the server must check for a quorum now, which then counts as done. That happens four
    /// times during the life of the next lease to expire.
    pub fn poll_quorum_check(&mut self, now: u64) -> bool {
        let pause = if self.phase != ExpiryPhase::Running || !self.to_expire.is_empty() {
            0
        } else if let Some((_, id)) = self.awaiting_barrier.first() {
            self.timers[id].lease.ttl_ms() / 4
        } else {
            return false;
        };
        let is_due = now >= self.quorum_checked_at + pause.max(QUORUM_CHECK_PAUSE_MS_MIN);
        if is_due {
            self.quorum_checked_at = now;
        }
        is_due
    }

    pub fn is_empty(&self) -> bool {
        self.timers.is_empty()
    }

    /// How long a lease has left.
    pub(crate) fn left_ms(&self, id: i64, lease: Lease, now: u64) -> u64 {
        let left_ms = match self.timers.get(&id.to_be_bytes()) {
            Some(timer) if timer.lease == lease && self.phase != ExpiryPhase::NoQuorum => {
                timer.lease_ends_at.saturating_sub(now)
            }
            Some(_) | None => u64::MAX,
        };
        // A lease of ten seconds that was just granted has nine whole ones left, as in etcd.
        left_ms.min(lease.ttl_ms().saturating_sub(1))
    }

    /// Moves the end of each timer to `ends_at`, but at most one full TTL from now.
    fn extend_all(&mut self, now: u64, ends_at: impl Fn(&Timer) -> u64) {
        for (id, timer) in self.timers.clone() {
            self.start(id, timer.lease, ends_at(&timer).min(now + timer.lease.ttl_ms()));
        }
        if self.phase != ExpiryPhase::NoQuorum {
            self.phase = ExpiryPhase::Running;
        }
    }

    fn start(&mut self, id: [u8; 8], lease: Lease, lease_ends_at: u64) {
        self.stop(id);
        let next_action_at = lease_ends_at - barrier_lead_ms(lease);
        self.timers.insert(id, Timer { lease, lease_ends_at, next_action_at });
        self.awaiting_barrier.insert((next_action_at, id));
        if self.timers.len() > TIMERS_MAX
            && let Some(&(_, last)) = self.awaiting_barrier.last()
        {
            self.stop(last);
        }
    }

    fn stop(&mut self, id: [u8; 8]) {
        if let Some(timer) = self.timers.remove(&id) {
            self.awaiting_barrier.remove(&(timer.next_action_at, id));
            self.to_expire.remove(&(timer.next_action_at, id));
        }
    }
}

fn barrier_lead_ms(lease: Lease) -> u64 {
    (lease.ttl_ms() / 4).min(BARRIER_LEAD_MS_MAX)
}
