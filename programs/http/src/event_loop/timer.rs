//! A timer that costs no system call on a thread with an event loop.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use hyper::rt::Sleep;
use smol::future::FutureExt;

use super::now;
use super::reactor::{Id, Reactor};

/// A future that is ready from a point in time on. It is exact to a millisecond.
pub struct Timer {
    /// `None` if it never expires.
    at: Option<Instant>,
    /// Chosen at the first wait. From then on, the timer must stay on its thread.
    backend: Option<Backend>,
    /// The task that waits while the timer has no time, which no reactor knows of.
    parked: Option<Waker>,
}

enum Backend {
    EventLoop(Arc<Reactor>, Id),
    Smol(smol::Timer),
}

/// Makes the timers of hyper.
pub struct HyperTimer;

impl Timer {
    /// A timer that expires after this time.
    pub fn after(time: Duration) -> Timer {
        Timer { at: now().checked_add(time), backend: None, parked: None }
    }

    /// A timer that expires at this time.
    pub fn at(at: Instant) -> Timer {
        Timer { at: Some(at), backend: None, parked: None }
    }

    /// A timer that does not expire.
    pub fn never() -> Timer {
        Timer { at: None, backend: None, parked: None }
    }

    /// Sets the timer anew, also while another task waits for it.
    pub fn set_after(&mut self, time: Duration) {
        let before = std::mem::replace(&mut self.at, now().checked_add(time));
        self.parked.take().into_iter().for_each(Waker::wake);
        match &mut self.backend {
            Some(Backend::EventLoop(reactor, id)) => {
                let waker = before.and_then(|at| reactor.remove_timer(at, *id));
                if let Some((at, waker)) = self.at.zip(waker) {
                    reactor.set_timer(at, *id, &waker);
                }
            }
            Some(Backend::Smol(timer)) => timer.set_after(time),
            None => {}
        }
    }
}

impl Future for Timer {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Some(at) = self.at else {
            self.parked = Some(context.waker().clone());
            return Poll::Pending;
        };
        if at <= now() {
            return Poll::Ready(());
        }
        let choose = || match Reactor::current() {
            Some(reactor) => Backend::EventLoop(Arc::clone(&reactor), reactor.new_id()),
            None => Backend::Smol(smol::Timer::at(at)),
        };
        match self.backend.get_or_insert_with(choose) {
            Backend::EventLoop(reactor, id) => {
                reactor.set_timer(at, *id, context.waker());
                Poll::Pending
            }
            Backend::Smol(timer) => timer.poll(context).map(drop),
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        if let (Some(at), Some(Backend::EventLoop(reactor, id))) = (self.at, &self.backend) {
            reactor.remove_timer(at, *id);
        }
    }
}

impl Sleep for Timer {}

impl hyper::rt::Timer for HyperTimer {
    fn sleep(&self, time: Duration) -> Pin<Box<dyn Sleep>> {
        Box::pin(Timer::after(time))
    }

    fn sleep_until(&self, at: Instant) -> Pin<Box<dyn Sleep>> {
        Box::pin(Timer::at(at))
    }
}
