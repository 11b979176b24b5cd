//! A stream socket or a listener that is registered with the event loop once.
//!
//! The kernel reports only changes (edge-triggered), so we remember whether a socket may be ready.
//! A read that does not fill its buffer has emptied the socket, which saves the read that would
//! fail.

use std::future::poll_fn;
use std::io;
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;
use rustix::net::{
    self, AddressFamily, RecvFlags, SendFlags, Shutdown, SocketAddrUnix, SocketFlags, SocketType,
};
use smol::Async;
use smol::io::{AsyncRead, AsyncWrite};

use super::EventLoop;

const NEW_SOCKET_FLAGS: SocketFlags = SocketFlags::CLOEXEC.union(SocketFlags::NONBLOCK);
/// The events that are always asked for. Room to write is asked for only once a write has blocked,
/// since a Unix socket reports it whenever its peer has read.
const READ_EVENTS: EventFlags = EventFlags::IN.union(EventFlags::RDHUP).union(EventFlags::ET);

/// A socket that belongs to the event loop in which it was made, or else to smol's reactor. One
/// task may read it while another one writes.
pub struct Socket<T>(Inner<T>);

enum Inner<T> {
    /// smol's reactor does not know this socket.
    Plain(T, Registration),
    /// The registration is missing outside of an event loop.
    Smol(Arc<Async<T>>, Option<Registration>),
}

/// A socket's entry in a loop. The kernel forgets the socket by itself when it is closed.
struct Registration {
    event_loop: Arc<EventLoop>,
    id: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Read,
    Write,
}

/// What the loop knows about a socket. The arrays are indexed by `Direction`.
#[derive(Default)]
pub(super) struct Readiness {
    /// Invariant: if this is set, the kernel will report an event when the socket becomes ready.
    would_block: [bool; 2],
    wakers: [Option<Waker>; 2],
    /// The peer has closed its end. No event follows, so a short read must not stop the reading.
    has_ended: bool,
    asks_for_write_events: bool,
}

impl<T: AsFd> Socket<T> {
    /// Takes over a socket from smol.
    fn adopt(socket: Arc<Async<T>>) -> Socket<T> {
        let registration = Registration::new(socket.as_fd());
        Socket(Inner::Smol(socket, registration))
    }

    /// Repeats `operation` until it does not block. `is_exhausted` says by its result whether
    /// another one would.
    fn poll_io<R>(
        &self,
        context: &mut Context<'_>,
        direction: Direction,
        mut operation: impl FnMut(BorrowedFd<'_>) -> Result<R, Errno>,
        is_exhausted: impl Fn(&R) -> bool,
    ) -> Poll<io::Result<R>> {
        let registration = match &self.0 {
            Inner::Plain(_, registration) | Inner::Smol(_, Some(registration)) => registration,
            Inner::Smol(socket, None) => loop {
                match (operation(self.as_fd()), direction) {
                    (Err(Errno::AGAIN), Direction::Read) => ready!(socket.poll_readable(context))?,
                    (Err(Errno::AGAIN), Direction::Write) => ready!(socket.poll_writable(context))?,
                    (result, _) => return Poll::Ready(Ok(result?)),
                }
            },
        };
        loop {
            ready!(registration.take_readiness(context, direction));
            match operation(self.as_fd()) {
                Err(Errno::AGAIN) if direction == Direction::Read => {}
                Err(Errno::AGAIN) => registration.ask_for_write_events(self.as_fd())?,
                result => {
                    let is_exhausted = result.as_ref().is_ok_and(&is_exhausted);
                    registration.with(|it| {
                        it.would_block[direction as usize] &= is_exhausted && !it.has_ended;
                    });
                    return Poll::Ready(Ok(result?));
                }
            }
        }
    }
}

impl Socket<UnixStream> {
    /// Connects to a Unix socket. That never waits: it fails if the listener's queue is full.
    pub fn connect(path: impl AsRef<Path>) -> io::Result<Socket<UnixStream>> {
        let fd = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, NEW_SOCKET_FLAGS, None)?;
        net::connect(&fd, &SocketAddrUnix::new(path.as_ref())?)?;
        Socket::from_nonblocking(fd)
    }

    fn from_nonblocking(fd: OwnedFd) -> io::Result<Socket<UnixStream>> {
        Ok(Socket(match Registration::new(fd.as_fd()) {
            Some(registration) => Inner::Plain(fd.into(), registration),
            None => Inner::Smol(Arc::new(Async::new_nonblocking(fd.into())?), None),
        }))
    }
}

impl Socket<UnixListener> {
    /// Waits for the next client.
    pub async fn accept(&self) -> io::Result<Socket<UnixStream>> {
        let accept = |fd: BorrowedFd<'_>| net::accept_with(fd, NEW_SOCKET_FLAGS);
        let fd = poll_fn(|context| self.poll_io(context, Direction::Read, accept, |_| false));
        Socket::from_nonblocking(fd.await?)
    }
}

impl From<smol::net::TcpStream> for Socket<TcpStream> {
    fn from(stream: smol::net::TcpStream) -> Socket<TcpStream> {
        Socket::adopt(stream.into())
    }
}

impl From<smol::net::unix::UnixListener> for Socket<UnixListener> {
    fn from(listener: smol::net::unix::UnixListener) -> Socket<UnixListener> {
        Socket::adopt(listener.into())
    }
}

impl<T: AsFd> AsFd for Socket<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match &self.0 {
            Inner::Plain(socket, _) => socket.as_fd(),
            Inner::Smol(socket, _) => socket.as_fd(),
        }
    }
}

impl<T: AsFd> AsyncRead for &Socket<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let room = buffer.len();
        let read = |fd: BorrowedFd<'_>| Ok(net::recv(fd, &mut *buffer, RecvFlags::empty())?.0);
        self.poll_io(context, Direction::Read, read, |count| (1..room).contains(count))
    }
}

impl<T: AsFd> AsyncWrite for &Socket<T> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let write = |fd: BorrowedFd<'_>| net::send(fd, bytes, SendFlags::NOSIGNAL);
        self.poll_io(context, Direction::Write, write, |_| false)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(net::shutdown(self.as_fd(), Shutdown::Write)?))
    }
}

impl<T: AsFd> AsyncRead for Socket<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut &*self).poll_read(context, buffer)
    }
}

impl<T: AsFd> AsyncWrite for Socket<T> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut &*self).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut &*self).poll_flush(context)
    }

    fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut &*self).poll_close(context)
    }
}

impl Registration {
    /// Registers a socket with this thread's loop. `None` if there is none, or the kernel refuses.
    fn new(fd: BorrowedFd<'_>) -> Option<Registration> {
        let event_loop = EventLoop::current()?;
        let id = event_loop.waiters().new_id();
        epoll::add(&event_loop.epoll, fd, EventData::new_u64(id), READ_EVENTS).ok()?;
        event_loop.waiters().sockets.insert(id, Readiness::default());
        Some(Registration { event_loop, id })
    }

    fn with<R>(&self, work: impl FnOnce(&mut Readiness) -> R) -> R {
        work(self.event_loop.waiters().sockets.get_mut(&self.id).expect("only a drop removes it"))
    }

    /// Waits until the socket may be ready. It counts as blocked from here on, so that an event
    /// during the following system call is not lost.
    fn take_readiness(&self, context: &mut Context<'_>, direction: Direction) -> Poll<()> {
        let at = direction as usize;
        let (poll, _old_waker) =
            self.with(|it| match std::mem::replace(&mut it.would_block[at], true) {
                true => (Poll::Pending, it.wakers[at].replace(context.waker().clone())),
                false => (Poll::Ready(()), None),
            });
        poll
    }

    fn ask_for_write_events(&self, fd: BorrowedFd<'_>) -> io::Result<()> {
        if !self.with(|it| std::mem::replace(&mut it.asks_for_write_events, true)) {
            let (id, events) = (EventData::new_u64(self.id), READ_EVENTS | EventFlags::OUT);
            epoll::modify(&self.event_loop.epoll, fd, id, events)?;
        }
        Ok(())
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let readiness = self.event_loop.waiters().sockets.remove(&self.id);
        drop(readiness);
    }
}

impl Readiness {
    /// Notes an event of the kernel, and takes the wakers of those who wait for it.
    pub(super) fn on_event(&mut self, flags: EventFlags, wakers: &mut Vec<Waker>) {
        let broken = EventFlags::HUP | EventFlags::ERR;
        self.has_ended |= flags.intersects(broken | EventFlags::RDHUP);
        let readable = EventFlags::IN | EventFlags::RDHUP;
        for (direction, ready) in [(Direction::Read, readable), (Direction::Write, EventFlags::OUT)]
        {
            if flags.intersects(ready | broken) {
                self.would_block[direction as usize] = false;
                wakers.extend(self.wakers[direction as usize].take());
            }
        }
    }
}
