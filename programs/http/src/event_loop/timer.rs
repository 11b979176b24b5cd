//! A timer that costs no system call inside the event loop.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use super::{EventLoop, now};

/// Longer times are cut to this one, so that they can be added to the clock.
const DURATION_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

/// A future that is ready from a certain time on. It may be up to a millisecond late.
pub struct Timer {
    deadline: Instant,
    /// The loop that wakes us, and our id there.
    registration: Option<(Arc<EventLoop>, u64)>,
    /// Wakes us if we are polled outside of an event loop.
    fallback: Option<smol::Timer>,
}

/// Gives hyper its timers.
pub(crate) struct HyperTimer;

impl Timer {
    /// A timer that expires after `duration`.
    pub fn after(duration: Duration) -> Timer {
        Timer::at(now() + duration.min(DURATION_MAX))
    }

    fn at(deadline: Instant) -> Timer {
        Timer { deadline, registration: None, fallback: None }
    }

    fn deregister(&mut self) {
        if let Some((event_loop, id)) = self.registration.take() {
            let waker = event_loop.waiters().timers.remove(&(self.deadline, id));
            drop(waker);
        }
    }
}

impl Future for Timer {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let deadline = self.deadline;
        self.deregister();
        if now() >= deadline {
            return Poll::Ready(());
        }
        let Some(event_loop) = EventLoop::current() else {
            let fallback = self.fallback.get_or_insert_with(|| smol::Timer::at(deadline));
            return Pin::new(fallback).poll(context).map(drop);
        };
        let mut waiters = event_loop.waiters();
        let id = waiters.new_id();
        waiters.timers.insert((deadline, id), context.waker().clone());
        drop(waiters);
        self.registration = Some((event_loop, id));
        Poll::Pending
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.deregister();
    }
}

impl hyper::rt::Sleep for Timer {}

impl hyper::rt::Timer for HyperTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Timer::after(duration))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Timer::at(deadline))
    }
}
