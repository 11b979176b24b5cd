//! Decides when the tasks beside the core look at the node.
//!
//! Waking up costs an idle board more than the work that follows, so these tasks have no timers of
//! their own. They all wait for the next *tick*. One comes within a second after a seal, a change
//! of the connections, a client's request, or a task's deadline. Otherwise one comes every five or
//! ten seconds (`idle_pace.rs`), for changes that cause no event. No second has more than one tick.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::time::Duration;

use hypernode_core::types::clock::Monotonic;
use hypernode_http::signal::Signal;
use smol::Timer;
use smol::future::FutureExt;

use super::idle_pace::IdlePace;

const BUSY_PERIOD_MS: u64 = 1_000;

/// The source of ticks. The driver waits for [`Ticker::due`], and calls [`Ticker::turn`].
pub struct Ticker {
    /// There is a tick at each multiple of this time.
    idle_period_ms: u64,
    last_tick: Cell<Monotonic>,
    /// When `timer` expires. Invariant: a multiple of `BUSY_PERIOD_MS`.
    due_at: Cell<Monotonic>,
    timer: RefCell<Timer>,
    signal: Signal,
}

impl Ticker {
    /// The first tick is due at once.
    pub(crate) fn new(pace: IdlePace) -> Ticker {
        Ticker {
            idle_period_ms: pace.tick_ms,
            last_tick: Cell::default(),
            due_at: Cell::default(),
            timer: RefCell::new(Timer::after(Duration::ZERO)),
            signal: Signal::default(),
        }
    }

    /// A future that completes at the first tick after this call.
    pub fn next(&self) -> impl Future<Output = ()> + use<> {
        self.signal.next()
    }

    /// Waits for the next of the ticks that even an idle node has.
    pub(crate) async fn next_idle(&self) {
        let end = period_end(self.last_tick.get(), self.idle_period_ms);
        while self.last_tick.get() < end {
            self.next().await;
        }
    }

    /// Asks for a tick within a second.
    pub fn request(&self, now: Monotonic) {
        self.request_at(now, now);
    }

    /// Asks for a tick within a second after `deadline`. An earlier tick also fulfils the request.
    pub fn request_at(&self, now: Monotonic, deadline: Monotonic) {
        let at = period_end(deadline.max(now), BUSY_PERIOD_MS);
        if at < self.due_at.get() {
            self.schedule(now, at);
        }
    }

    /// The latest time at which the next tick comes.
    pub(crate) fn due_at(&self) -> Monotonic {
        self.due_at.get()
    }

    /// Whether a tick comes within a second anyway.
    pub(crate) fn is_due_soon(&self, now: Monotonic) -> bool {
        self.due_at.get().since(now) <= BUSY_PERIOD_MS
    }

    /// Waits until a tick is due. Only one task may wait here.
    pub(crate) async fn due(&self) {
        poll_fn(|context| self.timer.borrow_mut().poll(context)).await;
        // A timer fires only once, but the tick stays due until `turn` has made it.
        self.timer.borrow_mut().set_after(Duration::ZERO);
    }

    /// Makes a tick if it is time for one, and says whether it did.
    pub(crate) fn turn(&self, now: Monotonic) -> bool {
        let is_due = now >= self.due_at.get();
        if is_due {
            self.last_tick.set(now);
            self.schedule(now, period_end(now, self.idle_period_ms));
            self.signal.notify_all();
        }
        is_due
    }

    fn schedule(&self, now: Monotonic, at: Monotonic) {
        self.due_at.set(at);
        self.timer.borrow_mut().set_after(Duration::from_millis(at.since(now)));
    }
}

/// The first multiple of `period_ms` after `at`. Work that is planned with this falls on a tick,
/// where work that is planned a period ahead would just miss it half of the time.
pub(crate) fn period_end(at: Monotonic, period_ms: u64) -> Monotonic {
    at.plus(period_ms - at.0 % period_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ticks of twelve seconds, with changes at some times and a task that has a deadline.
    fn ticks(changes: &[u64], deadline: u64) -> Vec<u64> {
        let ticker = Ticker::new(IdlePace::BRISK);
        let turn = |ms: &u64| {
            let is_tick = ticker.turn(Monotonic(*ms));
            if changes.contains(ms) {
                ticker.request(Monotonic(*ms));
            }
            if is_tick && *ms < deadline {
                ticker.request_at(Monotonic(*ms), Monotonic(deadline));
            }
            is_tick
        };
        (0..12_000).filter(turn).collect()
    }

    #[test]
    fn idle_node_ticks_every_five_seconds_and_after_a_deadline() {
        assert_eq!(ticks(&[], 0), [0, 5_000, 10_000]);
        assert_eq!(ticks(&[], 6_500), [0, 5_000, 7_000, 10_000]);
    }

    #[test]
    fn changes_of_one_second_share_a_tick() {
        assert_eq!(ticks(&[1_200, 1_900, 2_000], 0), [0, 2_000, 3_000, 5_000, 10_000]);
    }

    #[test]
    fn tick_stays_due_until_it_is_made() {
        let ticker = Ticker::new(IdlePace::BRISK);
        let is_due = || smol::block_on(smol::future::poll_once(ticker.due())).is_some();
        assert!(is_due() && is_due());

        ticker.turn(Monotonic(0));
        assert!(!is_due());
    }

    #[test]
    fn request_wakes_a_driver_that_sleeps_already() {
        let (ticker, executor) = (Ticker::new(IdlePace::BRISK), smol::LocalExecutor::new());
        ticker.turn(Monotonic(0));
        let driver = executor.spawn(ticker.due());
        while executor.try_tick() {}
        ticker.request(Monotonic(990));
        let woken = hypernode_http::timeout(Duration::from_secs(4), executor.run(driver));
        assert_eq!(smol::block_on(woken), Some(()));
    }
}
