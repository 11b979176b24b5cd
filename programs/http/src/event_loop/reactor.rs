//! One thread's epoll, and the tasks that wait for its sockets and timers.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Wake, Waker};
use std::time::{Duration, Instant};

use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::event::{EventfdFlags, Timespec, eventfd};

use super::now;

/// The most events that one wait takes. The kernel keeps the others for the next.
const EVENTS_MAX: usize = 64;
/// Old kernels take a timeout only as 31 bits of milliseconds.
const WAIT_MAX: Duration = Duration::from_secs(24 * 3600);

thread_local! {
    static CURRENT: RefCell<Option<Arc<Reactor>>> = const { RefCell::new(None) };
}

/// It is also the waker of the future that its thread blocks on.
pub(super) struct Reactor {
    epoll: OwnedFd,
    /// Another thread ends the wait by writing to this. Each write is an edge, so it is never read.
    interrupt: OwnedFd,
    /// No waker is called while this is locked, since that may lock it again.
    state: Mutex<State>,
}

/// Keeps a reactor the current one of its thread.
pub(super) struct Entered {
    pub reactor: Arc<Reactor>,
    is_nested: bool,
}

/// Names a socket or a timer. None is used twice, so a late event of a closed socket is harmless.
pub(super) type Id = u64;

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Read,
    Write,
}

#[derive(Default)]
struct State {
    sockets: BTreeMap<Id, SocketState>,
    timers: BTreeMap<(Instant, Id), Waker>,
    last_id: Id,
    is_woken: bool,
    is_asleep: bool,
}

/// The arrays have an element for each [`Direction`].
#[derive(Default)]
struct SocketState {
    /// Whether a system call would block.
    is_exhausted: [bool; 2],
    wakers: [Option<Waker>; 2],
    /// Whether the other side has closed. No further event may come, so reads must not wait.
    has_ended: bool,
}

impl Reactor {
    pub(super) fn current() -> Option<Arc<Reactor>> {
        CURRENT.with_borrow(Option::clone)
    }

    pub(super) fn enter() -> io::Result<Entered> {
        if let Some(reactor) = Reactor::current() {
            return Ok(Entered { reactor, is_nested: true });
        }
        let epoll = epoll::create(CreateFlags::CLOEXEC)?;
        let interrupt = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        epoll::add(&epoll, &interrupt, EventData::new_u64(0), EventFlags::IN | EventFlags::ET)?;
        let reactor = Arc::new(Reactor { epoll, interrupt, state: Mutex::default() });
        CURRENT.set(Some(Arc::clone(&reactor)));
        Ok(Entered { reactor, is_nested: false })
    }

    /// Waits for a socket, a timer or a wake-up, and wakes the tasks that can go on.
    pub(super) fn wait(&self) {
        let timeout = Timespec::try_from(self.state().fall_asleep()).ok();
        let mut buffer = [MaybeUninit::uninit(); EVENTS_MAX];
        // The only possible error is that a signal has interrupted the wait.
        let (events, _) =
            epoll::wait(&self.epoll, &mut buffer, timeout.as_ref()).unwrap_or_default();
        let wakers = self.state().wake_up(events);
        wakers.into_iter().for_each(Waker::wake);
        self.state().is_woken = false;
    }

    pub(super) fn add_socket(&self, socket: BorrowedFd<'_>) -> io::Result<Id> {
        let id = self.new_id();
        let flags = EventFlags::IN | EventFlags::RDHUP | EventFlags::ET;
        epoll::add(&self.epoll, socket, EventData::new_u64(id), flags)?;
        self.state().sockets.insert(id, SocketState::default());
        Ok(id)
    }

    /// Also reports when a socket has room again. This is off until a write would block, since a
    /// Unix socket would otherwise wake us each time that the other side reads.
    pub(super) fn watch_writes(&self, socket: BorrowedFd<'_>, id: Id) -> io::Result<()> {
        let flags = EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::ET;
        Ok(epoll::modify(&self.epoll, socket, EventData::new_u64(id), flags)?)
    }

    /// The kernel forgets a socket by itself when it is closed.
    pub(super) fn remove_socket(&self, id: Id) {
        let _wakers = self.state().sockets.remove(&id);
    }

    /// Ready if a system call is worth trying. Only one task may wait for each direction.
    pub(super) fn poll_socket(&self, id: Id, direction: Direction, waker: &Waker) -> Poll<()> {
        let _replaced = match self.state().sockets.get_mut(&id) {
            Some(socket) if socket.is_exhausted[direction as usize] => {
                socket.wakers[direction as usize].replace(waker.clone())
            }
            Some(_) | None => return Poll::Ready(()),
        };
        Poll::Pending
    }

    /// Notes that a system call would block until the socket's next event.
    pub(super) fn set_exhausted(&self, id: Id, direction: Direction) {
        if let Some(socket) = self.state().sockets.get_mut(&id) {
            socket.is_exhausted[direction as usize] = true;
        }
    }

    /// A read that has not filled its buffer has taken all bytes, so the next one can wait.
    pub(super) fn on_short_read(&self, id: Id) {
        if let Some(socket) = self.state().sockets.get_mut(&id) {
            socket.is_exhausted[Direction::Read as usize] = !socket.has_ended;
        }
    }

    pub(super) fn set_timer(&self, at: Instant, id: Id, waker: &Waker) {
        let _replaced = self.state().timers.insert((at, id), waker.clone());
    }

    pub(super) fn remove_timer(&self, at: Instant, id: Id) -> Option<Waker> {
        self.state().timers.remove(&(at, id))
    }

    pub(super) fn new_id(&self) -> Id {
        let mut state = self.state();
        state.last_id += 1;
        state.last_id
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for Reactor {
    fn wake(self: Arc<Self>) {
        let mut state = self.state();
        state.is_woken = true;
        if std::mem::take(&mut state.is_asleep) {
            drop(state);
            // This fails only when a counter of 64 bits is full.
            let _ = rustix::io::write(&self.interrupt, &1_u64.to_ne_bytes());
        }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        match self.is_nested {
            // The inner call may have used up a wake-up that was meant for the outer one.
            true => self.reactor.wake_by_ref(),
            false => CURRENT.set(None),
        }
    }
}

impl State {
    /// Returns for how long the thread may sleep.
    fn fall_asleep(&mut self) -> Duration {
        self.is_asleep = !self.is_woken;
        match self.timers.first_key_value() {
            _ if self.is_woken => Duration::ZERO,
            Some(((at, _), _)) => at.saturating_duration_since(now()).min(WAIT_MAX),
            None => WAIT_MAX,
        }
    }

    /// Returns the wakers for these events, and those of the timers that have expired.
    fn wake_up(&mut self, events: &[Event]) -> Vec<Waker> {
        self.is_asleep = false;
        let mut wakers = Vec::new();
        for &Event { flags, data, .. } in events {
            let Some(socket) = self.sockets.get_mut(&data.u64()) else { continue };
            let has_ended = flags.intersects(EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR);
            socket.has_ended |= has_ended;
            for (direction, flag) in [EventFlags::IN, EventFlags::OUT].into_iter().enumerate() {
                if has_ended || flags.contains(flag) {
                    socket.is_exhausted[direction] = false;
                    wakers.extend(socket.wakers[direction].take());
                }
            }
        }
        let now = now();
        while let Some(timer) = self.timers.first_entry().filter(|it| it.key().0 <= now) {
            wakers.push(timer.remove());
        }
        wakers
    }
}
