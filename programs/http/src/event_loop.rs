//! An event loop for one thread, with its sockets and timers. The node and the store use it on the
//! path of a write.
//!
//! smol has one reactor for all threads of a process. A helper thread takes it over whenever our
//! thread computes for 50 µs, so most messages reach us by way of another thread. Each wait costs
//! five system calls, each read arms its socket again, and each new timer interrupts the wait.
//!
//! Here a thread waits in an epoll of its own, with one system call. A socket is registered once,
//! and timers are only the time-out of that call.
//!
//! The two work together. Inside [`block_on`], smol's helper thread serves smol's sockets and
//! timers. Outside of it, a [`Socket`] or [`Timer`] uses smol's reactor. But a task of this loop
//! must not wait for a [`Socket`] or [`Timer`] in another library's `block_on`, since that stops
//! the loop that would wake it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{EventfdFlags, Timespec, eventfd};
use rustix::io::Errno;

mod socket;
#[cfg(test)]
mod tests;
mod timer;

use socket::Readiness;
pub use socket::Socket;
pub(crate) use timer::HyperTimer;
pub use timer::Timer;

/// While tasks keep waking each other, sockets and timers are still looked at this often.
const BUSY_POLL_INTERVAL: Duration = Duration::from_micros(250);
/// The longest wait in one call. Kernels before 5.11 take only 31 bits of milliseconds.
const WAIT_MAX: Duration = Duration::from_secs(3_600);
/// The most events that one call returns. The others come with the next call.
const EVENTS_MAX: usize = 64;
/// The id in the events of `EventLoop::interrupt`. Sockets and timers have higher ones.
const INTERRUPT_ID: u64 = 0;

/// The values of `EventLoop::phase`.
const RUNNING: u8 = 0;
const WOKEN: u8 = 1;
const SLEEPING: u8 = 2;

thread_local! {
    static CURRENT: RefCell<Option<Arc<EventLoop>>> = const { RefCell::new(None) };
}

struct EventLoop {
    epoll: OwnedFd,
    /// An eventfd by which other threads end a wait. Each write is an edge, so nobody reads it.
    interrupt: OwnedFd,
    /// Whether the future must be polled again, and whether a waker must interrupt the thread.
    phase: AtomicU8,
    waiters: Mutex<Waiters>,
}

/// The sockets and timers of a loop. Each removes its entry when it is dropped.
#[derive(Default)]
struct Waiters {
    last_id: u64,
    sockets: BTreeMap<u64, Readiness>,
    /// By deadline and id.
    timers: BTreeMap<(Instant, u64), Waker>,
}

/// Puts the thread's previous loop back when it is dropped.
struct Previous(Option<Arc<EventLoop>>);

/// Runs a future to its end on this thread.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let event_loop = EventLoop::new().ok().map(Arc::new);
    let _previous = Previous(CURRENT.replace(event_loop.clone()));
    match event_loop {
        Some(event_loop) => event_loop.run(future),
        // The process has no descriptors left.
        None => smol::block_on(future),
    }
}

impl EventLoop {
    fn new() -> io::Result<EventLoop> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let interrupt = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let flags = EventFlags::IN | EventFlags::ET;
        epoll::add(&epoll, &interrupt, EventData::new_u64(INTERRUPT_ID), flags)?;
        Ok(EventLoop { epoll, interrupt, phase: AtomicU8::new(RUNNING), waiters: Mutex::default() })
    }

    /// The loop that runs on this thread, if any.
    fn current() -> Option<Arc<EventLoop>> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Do not wake or drop a waker while holding this lock: its task may own a socket or a timer.
    fn waiters(&self) -> MutexGuard<'_, Waiters> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run<T>(self: Arc<Self>, future: impl Future<Output = T>) -> T {
        let (mut future, waker) = (pin!(future), Waker::from(Arc::clone(&self)));
        let (mut events, mut wakers) = (Vec::with_capacity(EVENTS_MAX), Vec::new());
        let mut polled_at = now();
        loop {
            self.phase.swap(RUNNING, Ordering::SeqCst);
            if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return output;
            }
            while !self.is_woken() || now() >= polled_at + BUSY_POLL_INTERVAL {
                self.wait(&mut events);
                polled_at = now();
                self.waiters().collect(&mut events, polled_at, &mut wakers);
                wakers.drain(..).for_each(Waker::wake);
                if self.is_woken() {
                    break;
                }
            }
        }
    }

    fn is_woken(&self) -> bool {
        self.phase.load(Ordering::SeqCst) == WOKEN
    }

    /// Fetches the events of sockets. Unless the future is woken, it sleeps until there is one, or
    /// until the next timer expires.
    fn wait(&self, events: &mut Vec<epoll::Event>) {
        let mut timeout = Duration::ZERO;
        if self.change_phase(RUNNING, SLEEPING) {
            let next = self.waiters().timers.first_key_value().map(|((deadline, _), _)| *deadline);
            timeout = next.map_or(WAIT_MAX, |it| it.saturating_duration_since(now()).min(WAIT_MAX));
        }
        let timeout = Timespec::try_from(timeout).expect("it is an hour at most");
        let result = epoll::wait(&self.epoll, spare_capacity(events), Some(&timeout));
        assert!(matches!(result, Ok(_) | Err(Errno::INTR)), "our own epoll fails: {result:?}");
        self.change_phase(SLEEPING, RUNNING);
    }

    fn change_phase(&self, from: u8, to: u8) -> bool {
        self.phase.compare_exchange(from, to, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }
}

impl Wake for EventLoop {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.phase.swap(WOKEN, Ordering::SeqCst) == SLEEPING {
            // This fails only when the counter is full, after 2^64 writes.
            let _ = rustix::io::write(&self.interrupt, &1_u64.to_ne_bytes());
        }
    }
}

impl Waiters {
    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Takes the wakers of the sockets that have events, and of the timers that have expired.
    fn collect(&mut self, events: &mut Vec<epoll::Event>, now: Instant, wakers: &mut Vec<Waker>) {
        for epoll::Event { flags, data, .. } in events.drain(..) {
            if let Some(readiness) = self.sockets.get_mut(&data.u64()) {
                readiness.on_event(flags, wakers);
            }
        }
        while let Some(timer) = self.timers.first_entry().filter(|it| it.key().0 <= now) {
            wakers.push(timer.remove());
        }
    }
}

impl Drop for Previous {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

#[allow(clippy::disallowed_methods, reason = "timers need a clock")]
fn now() -> Instant {
    Instant::now()
}
