//! Lets nodes in one local network find each other, by a small broadcast.
//!
//! Two members behind one router know each other only by the router's outer address, and most
//! routers do not lead from there back inside. So each node announces its port to the local
//! network. An announcement proves nothing: the core only dials there, and sees who answers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use hypernode_core::contract::discovery::Discovery;
use hypernode_core::types::endpoint::{Endpoint, Family, subnet};
use hypernode_core::types::hash::{Hash, hash};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use smol::channel::Sender;
use smol::{Async, Timer};

use super::next_poll;
use super::route::local_ip;
use crate::net::token_bucket::now;

/// The UDP port of announcements, whatever the TCP port of a node is.
const PORT: u16 = 6969;
/// The IPv6 multicast address of all machines on the link.
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(15);
/// The least time between two datagrams that we handle. Of a flood, the kernel drops the rest.
const READ_PAUSE: Duration = Duration::from_millis(50);

/// Announces our port in one family, for ever.
pub(crate) async fn announce(listen: Endpoint, family: Family, network_id: Hash) -> String {
    let announcement =
        [&announcement_prefix(&network_id).0[..], &listen.port.to_be_bytes()].concat();
    loop {
        if let Some(ip) = local_ip(listen, family)
            && let Err(error) = broadcast(ip, &announcement)
        {
            log::debug!("not announced in the local network over {family}: {error}");
        }
        next_poll(ANNOUNCE_INTERVAL).await;
    }
}

/// Reports the nodes of our network that announce themselves in one address family. Returns only on
/// failure, with the cause.
pub(crate) async fn listen(
    listen: Endpoint,
    family: Family,
    network_id: Hash,
    results: &Sender<Discovery>,
) -> String {
    let socket = match bind(family) {
        Ok(socket) => socket,
        // This machine has no IPv6 at all.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) => {
            return smol::future::pending().await;
        }
        Err(error) => return format!("cannot listen on UDP port {PORT}: {error}"),
    };

    // An announcement is the prefix of our network, followed by the sender's port.
    let prefix = announcement_prefix(&network_id);
    let mut bytes = [0; 64];
    let mut paused_until = now();
    loop {
        // The pause follows the read, so that a lone datagram costs no further wake-up.
        let received = socket.recv_from(&mut bytes).await;
        Timer::at(paused_until).await;
        paused_until = now() + READ_PAUSE;

        let Ok((length, from)) = received else { continue };
        let Some(&[high, low]) = bytes[..length].strip_prefix(&prefix.0) else { continue };
        let neighbour = Endpoint { ip: from.ip(), port: u16::from_be_bytes([high, low]) };
        let Some(local) = local_ip(listen, family) else { continue };

        // The sender may be forged, and the IPv6 socket also gets datagrams from the internet.
        // Neither may make us dial outside the house.
        let is_local = match (local, neighbour.ip) {
            // Some home networks are larger than a /24.
            (IpAddr::V4(ours), IpAddr::V4(theirs)) if ours.is_private() => {
                ours.octets()[..2] == theirs.octets()[..2]
            }
            _ => subnet(local) == subnet(neighbour.ip),
        };
        let is_own = neighbour == Endpoint { ip: local, ..listen };

        if !is_local || is_own {
            continue;
        }

        if results.send(Discovery::Neighbour(neighbour)).await.is_err() {
            return "nobody takes its results".to_owned();
        }
    }
}

/// The start of each announcement. Nodes of other networks have another one.
fn announcement_prefix(network_id: &Hash) -> Hash {
    hash("neighbour", &[&network_id.0])
}

fn broadcast(from: IpAddr, bytes: &[u8]) -> io::Result<usize> {
    let socket = UdpSocket::bind((from, 0))?;
    socket.set_nonblocking(true)?;
    socket.set_broadcast(true)?;
    match from {
        IpAddr::V4(_) => socket.send_to(bytes, (Ipv4Addr::BROADCAST, PORT)),
        IpAddr::V6(_) => socket.send_to(bytes, (ALL_NODES, PORT)),
    }
}

/// A socket that shares the port with other nodes on this machine. For IPv4 it gets only
/// broadcasts, which no router passes on.
fn bind(family: Family) -> io::Result<Async<UdpSocket>> {
    let (domain, ip) = match family {
        Family::V4 => (AddressFamily::INET, Ipv4Addr::BROADCAST.into()),
        Family::V6 => (AddressFamily::INET6, family.unspecified()),
    };
    let socket = net::socket_with(domain, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    if family == Family::V6 {
        sockopt::set_ipv6_v6only(&socket, true)?;
    }
    net::bind(&socket, &SocketAddr::new(ip, PORT))?;
    Async::new(UdpSocket::from(socket))
}
