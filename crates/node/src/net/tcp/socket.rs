//! Opens TCP sockets, for IPv4 and IPv6: the one that listens, and connections to other nodes.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::time::Duration;

use async_net::TcpStream;
use hypernode_core::contract::discovery::DialError;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_http::timeout;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use smol::Async;
use smol::future::FutureExt;

/// The lowest port on which Linux lets every user listen, by default.
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;
/// The timeout for opening a TCP connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a dial waits for an answer until it also goes out from the listening port.
const PUNCH_DELAY: Duration = Duration::from_secs(1);
/// The length of the kernel's accept queue, large enough that a burst does not fill it.
pub(crate) const BACKLOG: i32 = 1024;

/// Listens at an endpoint. `[::]` accepts IPv4 as well, whatever the system's default is. On a
/// system without IPv6 it accepts only IPv4.
pub fn bind(at: Endpoint) -> io::Result<TcpListener> {
    let is_dual_stack = at.ip == Family::V6.unspecified();
    let socket = match socket(at.family()) {
        Err(_) if is_dual_stack => return bind(Endpoint { ip: Family::V4.unspecified(), ..at }),
        made => made?,
    };
    if is_dual_stack {
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    sockopt::set_socket_reuseaddr(&socket, true)?;
    net::bind(&socket, &SocketAddr::from(at))
        .map_err(|errno| explain_bind_error(errno, at.port))?;
    net::listen(&socket, BACKLOG)?;
    Ok(socket.into())
}

/// Adds the cause and the remedy to the kernel's refusal of a low port.
fn explain_bind_error(errno: Errno, port: u16) -> io::Error {
    if errno != Errno::ACCESS || port >= FIRST_UNPRIVILEGED_PORT {
        return errno.into();
    }
    let message = format!(
        "permission denied, because only root may use ports below {FIRST_UNPRIVILEGED_PORT}: choose a \
         higher one, as in http = \"home:8080\", or allow this one with `sudo sysctl \
         net.ipv4.ip_unprivileged_port_start={port}`"
    );
    io::Error::new(io::ErrorKind::PermissionDenied, message)
}

/// Lets our own dials use the port of a listener. This is set only after the port is bound, so a
/// second node still cannot listen there.
pub(crate) fn share_port(listener: &TcpListener) -> io::Result<()> {
    Ok(sockopt::set_socket_reuseport(listener, true)?)
}

/// Connects to a node, from this address if one is given.
pub(crate) async fn connect(from: Option<IpAddr>, to: Endpoint) -> Result<TcpStream, DialError> {
    connect_from(from.map(|ip| SocketAddr::new(ip, 0)), to, CONNECT_TIMEOUT).await
}

/// Like [`connect`], but if that does not work at once, also dials from the port on which we
/// listen.
///
/// Most routers keep the port of an outgoing connection, and let the answers of its destination in.
/// If the other node dials our listening port from its own while we wait, its packets look like
/// such answers. An ordinary dial comes first, since only one connection can exist between two
/// ports, and an old one may still be in the way.
pub(crate) async fn connect_or_punch(
    from: Option<IpAddr>,
    listening: SocketAddr,
    to: Endpoint,
) -> Result<TcpStream, DialError> {
    let is_bound = !listening.ip().is_unspecified() && listening.is_ipv4() == to.ip.is_ipv4();
    let ip = if is_bound { listening.ip() } else { to.family().unspecified() };
    let source = Some(SocketAddr::new(ip, listening.port()));
    let punch = connect_from(source, to, CONNECT_TIMEOUT - PUNCH_DELAY);

    let mut ordinary = pin!(connect(from, to));
    match timeout(PUNCH_DELAY, ordinary.as_mut()).await {
        // Some routers refuse a connection instead of ignoring it.
        Some(Err(why @ (DialError::Refused | DialError::Silent))) => punch.await.or(Err(why)),
        Some(result) => result,
        None => {
            let punched = async {
                match punch.await {
                    Ok(stream) => Ok(stream),
                    Err(_) => smol::future::pending().await,
                }
            };
            ordinary.or(punched).await
        }
    }
}

async fn connect_from(
    from: Option<SocketAddr>,
    to: Endpoint,
    time: Duration,
) -> Result<TcpStream, DialError> {
    // The errors of this step come from our own kernel, before any packet has left.
    let socket = begin_connecting(from, to).map_err(|error| match error {
        Errno::CONNREFUSED => DialError::Refused,
        Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM => DialError::Busy,
        _ => DialError::NoRoute,
    })?;
    let stream =
        Async::new_nonblocking(std::net::TcpStream::from(socket)).map_err(|_| DialError::Busy)?;

    let ready = timeout(time, stream.writable()).await.ok_or(DialError::Silent)?;
    match ready.and_then(|()| stream.get_ref().take_error()) {
        Ok(None) => Ok(stream.into()),
        Ok(Some(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Err(DialError::Refused)
        }
        Ok(Some(_)) | Err(_) => Err(DialError::Silent),
    }
}

pub(crate) fn begin_connecting(from: Option<SocketAddr>, to: Endpoint) -> Result<OwnedFd, Errno> {
    let socket = socket(to.family())?;
    if let Some(from) = from {
        if from.port() != 0 {
            sockopt::set_socket_reuseport(&socket, true)?;
            // Without this, a node that restarts could not listen while the system still remembers
            // this connection.
            sockopt::set_socket_reuseaddr(&socket, true)?;
        }
        net::bind(&socket, &from)?;
    }
    match net::connect(&socket, &SocketAddr::from(to)) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(socket),
        Err(error) => Err(error),
    }
}

fn socket(family: Family) -> Result<OwnedFd, Errno> {
    let domain = match family {
        Family::V4 => AddressFamily::INET,
        Family::V6 => AddressFamily::INET6,
    };
    net::socket_with(domain, SocketType::STREAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)
}
