//! Pings an address with ICMP echo requests.

use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use hypernode_monitors::probe::{Outcome, ProbeError};
use hypernode_node::host::random;
use hypernode_node::outbound::{instant, until};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with};
use smol::{Async, future};

use super::{StepResult, own_fault, resend_interval, socket_outcome};

/// The size of our echo requests: a header of 8 bytes, and random bytes that identify the replies.
const ECHO_BYTES: usize = 24;

/// Sends echo requests until one is answered, and returns its round-trip time. The caller stops
/// waiting at `deadline`.
pub(super) async fn ping(address: SocketAddr, deadline: Instant) -> StepResult<Duration> {
    let socket = open(address)?;
    let (request_type, reply_type) = if address.is_ipv6() { (128, 129) } else { (8, 0) };
    let mut request: [u8; ECHO_BYTES] = random::bytes().map_err(own_fault)?;
    let interval = resend_interval(deadline);
    let mut sent_at = Vec::new();

    loop {
        // The header has the type (byte 0), a code (1), the checksum (2..4), an id (4..6) and the
        // sequence number (6..8). That number is our index into `sent_at`.
        let sequence = u16::try_from(sent_at.len()).map_err(own_fault)?;
        request[..4].copy_from_slice(&[request_type, 0, 0, 0]);
        request[6..8].copy_from_slice(&sequence.to_be_bytes());
        // For IPv6 the kernel replaces the checksum, which there also covers the addresses.
        let sum = checksum(&request);
        request[2..4].copy_from_slice(&sum.to_be_bytes());
        sent_at.push(instant());
        socket.send(&request).await.map_err(socket_outcome)?;

        let reply = async {
            let mut packet = [0; 128];
            loop {
                let length = socket.recv(&mut packet).await.map_err(socket_outcome)?;
                // A raw IPv4 socket puts the IP header before the reply.
                let sent = packet[..length]
                    .last_chunk::<ECHO_BYTES>()
                    .filter(|reply| reply[0] == reply_type && reply[8..] == request[8..])
                    .and_then(|reply| {
                        sent_at.get(usize::from(u16::from_be_bytes([reply[6], reply[7]])))
                    });
                match sent {
                    Some(sent) => return Ok(sent.elapsed()),
                    None => future::yield_now().await,
                }
            }
        };

        if let Some(result) = until(instant() + interval, reply).await {
            return result;
        }
    }
}

/// Opens an ICMP socket. The datagram kind needs a group in `net.ipv4.ping_group_range`, and the
/// raw kind needs `CAP_NET_RAW`. Both are used with the same calls as a UDP socket.
fn open(address: SocketAddr) -> StepResult<Async<UdpSocket>> {
    let (family, protocol) = match address {
        SocketAddr::V4(_) => (AddressFamily::INET, ipproto::ICMP),
        SocketAddr::V6(_) => (AddressFamily::INET6, ipproto::ICMPV6),
    };
    let opened = socket_with(family, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(protocol))
        .or_else(|_| socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, Some(protocol)));
    let socket = match opened {
        Ok(socket) => UdpSocket::from(socket),
        Err(Errno::PERM | Errno::ACCESS) => return Err(Outcome::Unable(ProbeError::PingForbidden)),
        Err(error) => return Err(own_fault(error)),
    };
    socket.connect(address).map_err(socket_outcome)?;
    Async::new(socket).map_err(own_fault)
}

/// The internet checksum of RFC 1071.
fn checksum(packet: &[u8; ECHO_BYTES]) -> u16 {
    let (pairs, _) = packet.as_chunks::<2>();
    !pairs.iter().fold(0_u16, |sum, pair| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes(*pair));
        sum + u16::from(carry)
    })
}
