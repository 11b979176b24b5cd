//! The node's side of its exchange with the *worker*, the `hypernode watch` that makes probes and
//! sends their alerts. The worker asks for work in long polls, which also show that it is alive.
//!
//! Most boards of a coin have no monitors. There the worker *rests*: its poll is held for minutes,
//! and ends as soon as there is a monitor.

use hypernode_core::types::clock::Monotonic;
use hypernode_http::signal::Signal;
use hypernode_monitors::probe::Work;
use smol::channel::{Receiver, Sender};

/// How long a request for work is held if there is none.
pub(crate) const POLL_MS: u64 = 8_000;
/// How long the request of a resting worker is held.
pub(crate) const REST_MS: u64 = 120_000;
/// A worker counts as gone if it has not begun another poll this long after its last.
const GONE_AFTER_MS: u64 = POLL_MS + 2_000;
/// How long the owner's own worker may take to find a node that has just started.
const FIRST_POLL_MS: u64 = 2_500;

/// Whether a worker is there, and the work that it has not fetched yet.
pub(crate) struct WorkerLink {
    present_until: Monotonic,
    /// Until when we count on a worker that the owner runs, and so start none ourselves.
    owners_worker_until: Monotonic,
    /// The machine bounds this, since it asks for no more while its probes and alerts are open.
    waiting: Work,
    has_work: (Sender<()>, Receiver<()>),
    /// Wakes the polls that rest. It does so too when the link is dropped.
    rest_ended: Signal,
}

impl WorkerLink {
    pub(crate) fn new(now: Monotonic) -> WorkerLink {
        WorkerLink {
            present_until: now,
            owners_worker_until: now.plus(FIRST_POLL_MS),
            waiting: Work::default(),
            has_work: smol::channel::bounded(1),
            rest_ended: Signal::default(),
        }
    }

    /// Notes that a worker begins a poll. Returns false for the node's fallback worker while the
    /// owner runs a worker too, since that one may have a better way to send messages.
    pub(crate) fn admit(&mut self, now: Monotonic, is_fallback: bool) -> bool {
        if is_fallback && !self.needs_fallback(now) {
            return false;
        }
        self.present_until = now.plus(GONE_AFTER_MS);
        if !is_fallback {
            self.owners_worker_until = self.present_until;
        }
        true
    }

    /// Lets the worker that was just admitted rest, unless work is waiting. The future completes
    /// when the worker is needed.
    pub(crate) fn begin_rest(
        &mut self,
        now: Monotonic,
        is_fallback: bool,
    ) -> Option<impl Future<Output = ()> + use<>> {
        if !self.is_empty() {
            return None;
        }
        self.present_until = now.plus(REST_MS + GONE_AFTER_MS);
        if !is_fallback {
            self.owners_worker_until = self.present_until;
        }
        Some(self.rest_ended.next())
    }

    /// Makes a resting worker poll again. If it has died meanwhile, it soon counts as gone.
    pub(crate) fn end_rest(&mut self, now: Monotonic) {
        let gone_at = now.plus(GONE_AFTER_MS);
        self.present_until = self.present_until.min(gone_at);
        self.owners_worker_until = self.owners_worker_until.min(gone_at);
        self.rest_ended.notify_all();
    }

    pub(crate) fn is_present(&self, now: Monotonic) -> bool {
        now < self.present_until
    }

    /// Whether the owner runs no worker.
    pub(crate) fn needs_fallback(&self, now: Monotonic) -> bool {
        now >= self.owners_worker_until
    }

    /// When the owner's worker counts as gone, unless it polls again.
    pub(crate) fn fallback_needed_at(&self) -> Monotonic {
        self.owners_worker_until
    }

    /// Queues work. Without a worker all is dropped, since it would be stale when one comes.
    pub(crate) fn queue(&mut self, now: Monotonic, work: Work) {
        if !self.is_present(now) {
            self.waiting = Work::default();
            return;
        }
        self.waiting.probes.extend(work.probes);
        self.waiting.alerts.extend(work.alerts);
        if !self.is_empty() {
            self.end_rest(now);
            // If the channel is full, the signal is raised already.
            let _ = self.has_work.0.try_send(());
        }
    }

    /// Receives when there may be work to take.
    pub(crate) fn signal(&self) -> Receiver<()> {
        self.has_work.1.clone()
    }

    /// Takes all work, if there is any.
    pub(crate) fn take(&mut self) -> Option<Work> {
        if self.is_empty() {
            return None;
        }
        Some(std::mem::take(&mut self.waiting))
    }

    fn is_empty(&self) -> bool {
        self.waiting.probes.is_empty() && self.waiting.alerts.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fallback_works_only_while_the_owners_worker_is_gone() {
        let mut link = WorkerLink::new(Monotonic(0));
        assert!(!link.is_present(Monotonic(0)) && !link.needs_fallback(Monotonic(0)));
        assert!(link.admit(Monotonic(FIRST_POLL_MS), true));
        assert!(link.admit(Monotonic(5_000), false));
        assert!(!link.admit(Monotonic(6_000), true));
        let gone_at = Monotonic(5_000 + GONE_AFTER_MS);
        assert!(!link.is_present(gone_at) && link.admit(gone_at, true));
    }

    #[test]
    fn resting_worker_counts_as_present_until_it_is_needed_and_does_not_come() {
        let mut link = WorkerLink::new(Monotonic(0));
        assert!(link.admit(Monotonic(0), false));
        let mut rest = Box::pin(link.begin_rest(Monotonic(0), false).unwrap());
        let mut is_over = || smol::block_on(smol::future::poll_once(&mut rest)).is_some();
        assert!(link.is_present(Monotonic(REST_MS)) && !link.needs_fallback(Monotonic(REST_MS)));
        assert!(!is_over());

        link.end_rest(Monotonic(30_000));
        assert!(is_over());
        assert!(link.is_present(Monotonic(30_000)));
        let gone_at = Monotonic(30_000 + GONE_AFTER_MS);
        assert!(!link.is_present(gone_at) && link.needs_fallback(gone_at));
    }
}
