//! A stream socket that is registered once, and is read only when something has arrived.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rustix::buffer::spare_capacity;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, RecvFlags, SendAncillaryBuffer, SendFlags};
use rustix::net::{Shutdown, SocketAddrUnix, SocketFlags, SocketType};
use smol::Async;
use smol::io::{AsyncRead, AsyncWrite};

use super::reactor::{Direction, Id, Reactor};

const FLAGS: SocketFlags = SocketFlags::CLOEXEC.union(SocketFlags::NONBLOCK);

/// One task may read it while another writes. It must stay on the thread that has made it.
pub struct Socket<T>(Backend<T>);

enum Backend<T> {
    EventLoop(OwnedFd, Arc<Reactor>, Id),
    Smol(Arc<Async<T>>),
}

impl<T: AsFd + From<OwnedFd>> Socket<T> {
    /// Takes over a socket of smol. If that fails, smol goes on serving it.
    pub fn adopt(socket: impl Into<Arc<Async<T>>>) -> Socket<T> {
        let socket = socket.into();
        let copy = Reactor::current().and_then(|_| socket.as_fd().try_clone_to_owned().ok());
        copy.and_then(|it| Socket::new(it).ok()).unwrap_or(Socket(Backend::Smol(socket)))
    }

    fn new(nonblocking: OwnedFd) -> io::Result<Socket<T>> {
        Ok(Socket(match Reactor::current() {
            Some(reactor) => {
                let id = reactor.add_socket(nonblocking.as_fd())?;
                Backend::EventLoop(nonblocking, reactor, id)
            }
            None => Backend::Smol(Arc::new(Async::new_nonblocking(nonblocking.into())?)),
        }))
    }
}

impl Socket<UnixListener> {
    /// Waits for the next client.
    pub async fn accept(&self) -> io::Result<Socket<UnixStream>> {
        let accept = || net::accept_with(self, FLAGS);
        Socket::new(poll_fn(|context| self.poll_call(Direction::Read, context, accept)).await?)
    }
}

impl Socket<UnixStream> {
    /// Connects to a Unix socket, which works or fails at once.
    pub fn connect(path: &Path) -> io::Result<Socket<UnixStream>> {
        let socket = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, FLAGS, None)?;
        net::connect(&socket, &SocketAddrUnix::new(path)?)?;
        Socket::new(socket)
    }
}

impl<T: AsFd> Socket<T> {
    /// Reads up to `bytes_max` bytes, or none at the end. It holds no buffer while it waits.
    pub async fn receive(&self, bytes_max: usize) -> io::Result<Vec<u8>> {
        let read = || {
            let mut bytes = Vec::with_capacity(bytes_max);
            net::recv(self, spare_capacity(&mut bytes), RecvFlags::empty())?;
            self.on_read(bytes.len(), bytes_max);
            Ok(bytes)
        };
        poll_fn(|context| self.poll_call(Direction::Read, context, read)).await
    }

    /// Writes some of these bytes, and returns how many.
    pub async fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        poll_fn(|context| self.poll_send(context, bytes)).await
    }

    fn poll_send(&self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_call(Direction::Write, context, || net::send(self, bytes, SendFlags::NOSIGNAL))
    }

    fn on_read(&self, count: usize, room: usize) {
        if let (Backend::EventLoop(_, reactor, id), true) = (&self.0, (1..room).contains(&count)) {
            reactor.on_short_read(*id);
        }
    }

    /// Makes a system call as soon as it does not block.
    fn poll_call<R>(
        &self,
        direction: Direction,
        context: &mut Context<'_>,
        mut call: impl FnMut() -> Result<R, Errno>,
    ) -> Poll<io::Result<R>> {
        loop {
            if let Backend::EventLoop(_, reactor, id) = &self.0 {
                ready!(reactor.poll_socket(*id, direction, context.waker()));
            }
            match call() {
                Err(Errno::WOULDBLOCK) => {}
                result => return Poll::Ready(result.map_err(io::Error::from)),
            }
            match (&self.0, direction) {
                (Backend::EventLoop(socket, reactor, id), _) => {
                    if matches!(direction, Direction::Write) {
                        reactor.watch_writes(socket.as_fd(), *id)?;
                    }
                    reactor.set_exhausted(*id, direction);
                }
                (Backend::Smol(socket), Direction::Read) => ready!(socket.poll_readable(context))?,
                (Backend::Smol(socket), Direction::Write) => ready!(socket.poll_writable(context))?,
            }
        }
    }
}

impl<T: AsFd> AsFd for Socket<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match &self.0 {
            Backend::EventLoop(socket, ..) => socket.as_fd(),
            Backend::Smol(socket) => socket.as_fd(),
        }
    }
}

impl<T> Drop for Socket<T> {
    fn drop(&mut self) {
        if let Backend::EventLoop(_, reactor, id) = &self.0 {
            reactor.remove_socket(*id);
        }
    }
}

impl<T: AsFd> AsyncRead for Socket<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_call(Direction::Read, context, || {
            let (count, _) = net::recv(&*self, &mut *buffer, RecvFlags::empty())?;
            self.on_read(count, buffer.len());
            Ok(count)
        })
    }
}

impl<T: AsFd> AsyncWrite for Socket<T> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_send(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_call(Direction::Write, context, || {
            net::sendmsg(&*self, pieces, &mut SendAncillaryBuffer::default(), SendFlags::NOSIGNAL)
        })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(net::shutdown(&*self, Shutdown::Write)?))
    }
}
