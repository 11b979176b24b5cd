//! Opens TCP sockets, for IPv4 and IPv6: the one that listens, and connections to other nodes.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::time::Duration;

use async_net::TcpStream;
use hypernode_core::contract::discovery::DialFailure;
use hypernode_core::types::endpoint::{Endpoint, Family};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use smol::future::FutureExt;
use smol::{Async, Timer};

/// A dialled node accepts within this time.
const CONNECT_TIME: Duration = Duration::from_secs(5);
/// Connections that the system accepts before we look at them: a flood that comes at once must not fill this list.
pub const BACKLOG: i32 = 1024;

/// Listens at an endpoint. `[::]` takes IPv4 as well, whatever the system's default is, and only that on a system without IPv6.
pub fn bind(at: Endpoint) -> io::Result<TcpListener> {
    let has_both = at.ip == Family::V6.unspecified();
    let socket = match socket(at.family()) {
        Err(_) if has_both => return bind(Endpoint { ip: Family::V4.unspecified(), ..at }),
        made => made?,
    };
    if has_both {
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    sockopt::set_socket_reuseaddr(&socket, true)?;
    net::bind(&socket, &SocketAddr::from(at))?;
    net::listen(&socket, BACKLOG)?;
    Ok(socket.into())
}

/// Connects to a node, from this address if one is given.
pub async fn connect(from: Option<IpAddr>, to: Endpoint) -> Result<TcpStream, DialFailure> {
    // The errors of this step come from our own kernel, before any packet has left.
    let socket = begin_connecting(from, to).map_err(|error| match error {
        Errno::CONNREFUSED => DialFailure::Refused,
        Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM => DialFailure::Busy,
        _ => DialFailure::NoRoute,
    })?;
    let stream =
        Async::new_nonblocking(std::net::TcpStream::from(socket)).map_err(|_| DialFailure::Busy)?;
    let late = async {
        Timer::after(CONNECT_TIME).await;
        Err(io::ErrorKind::TimedOut.into())
    };
    match stream.writable().or(late).await.and_then(|()| stream.get_ref().take_error()) {
        Ok(None) => Ok(stream.into()),
        Ok(Some(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Err(DialFailure::Refused)
        }
        Ok(Some(_)) | Err(_) => Err(DialFailure::Silent),
    }
}

fn begin_connecting(from: Option<IpAddr>, to: Endpoint) -> Result<OwnedFd, Errno> {
    let socket = socket(to.family())?;
    if let Some(ip) = from {
        net::bind(&socket, &SocketAddr::new(ip, 0))?;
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
