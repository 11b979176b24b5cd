//! Asks the router to let connections to our port through: with PCP (RFC 6887), then with its
//! predecessor NAT-PMP (RFC 6886), then with UPnP (`port_mapping/upnp.rs`).
//!
//! For IPv4 the router forwards a port of its outer address. For IPv6, which only PCP knows, it
//! opens its firewall. A mapping ends by itself unless it is requested again, so a node that was
//! switched off leaves nothing open. The exception is a router whose UPnP takes only permanent
//! mappings: those are released when the node stops. Only other members can find out whether a
//! mapping works.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::hash::hash;
use hypernode_core::types::key::PublicKey;
use hypernode_http::timeout;
use smol::Async;

use crate::net::token_bucket::now;
use lease::Lease;
use upnp::Upnp;
pub(super) use upnp::UpnpMapping;

mod lease;
mod upnp;

/// The UDP port of the router, for PCP and NAT-PMP.
pub const ROUTER_PORT: u16 = 5351;
/// The lifetime that we request for a mapping, in seconds: the least that RFC 6887 recommends.
const REQUESTED_LIFETIME_SECONDS: u32 = 120;
const NO_ANSWER: (Mapping, u32) = (Mapping::NoAnswer, 0);
/// A request is sent up to three times. These are the waits for the answers, in milliseconds.
const RETRY_TIMEOUTS_MS: [u64; 3] = [250, 500, 1_000];
/// The first byte of a packet is its version, and the second its operation. In an answer, the
/// operation's highest bit is set.
const PCP_VERSION: u8 = 2;
const PCP_MAP_OPCODE: u8 = 1;
const PMP_VERSION: u8 = 0;
const PMP_ADDRESS_OPCODE: u8 = 0;
const PMP_MAP_TCP_OPCODE: u8 = 2;
/// Where an answer of PCP, and one of NAT-PMP, says for how many seconds it holds.
const PCP_LIFETIME_OFFSET: usize = 4;
const PMP_LIFETIME_OFFSET: usize = 12;
const RESPONSE_BIT: u8 = 0x80;
const SUCCESS: u8 = 0;
const UNSUPPORTED_VERSION: u8 = 1;
/// The number of TCP among the protocols of IP.
const IP_PROTOCOL_TCP: u8 = 6;

/// Requests and renews the router's mapping for one port in one address family.
pub struct PortMapper {
    /// PCP renews a mapping only for the nonce that has made it. So this must be the same after a
    /// restart.
    nonce: [u8; 12],
    port: u16,
    /// What the router has said, with our address and the router's at that time.
    lease: Option<((IpAddr, SocketAddr), Lease)>,
    upnp: Option<Upnp>,
}

impl PortMapper {
    /// Creates a PCP and NAT-PMP client for the node with this key and listening port.
    pub fn new(key: &PublicKey, port: u16) -> PortMapper {
        let nonce = *hash("port mapping", &[&key.0]).0.first_chunk().expect("a hash has 32 bytes");
        PortMapper { nonce, port, lease: None, upnp: None }
    }

    /// Enables UPnP in addition to PCP and NAT-PMP.
    pub(super) fn with_upnp(self) -> PortMapper {
        PortMapper { upnp: Some(Upnp::new(self.nonce, self.port)), ..self }
    }

    /// Makes or renews the mapping for our address `local`. Takes about five seconds at most, and
    /// ten more with UPnP.
    pub async fn request(&mut self, local: IpAddr, router: SocketAddr) -> Mapping {
        let before = self.lease_for(local, router);
        let outer_port =
            before.and_then(Lease::external_endpoint).map_or(self.port, |outer| outer.port);

        // The protocol that has worked is asked first. The next is asked if one grants nothing.
        let prefers_upnp =
            self.upnp.as_ref().is_some_and(|upnp| upnp.has_mapping_for(local, router.ip()));
        let mut answer = NO_ANSWER;
        for is_upnp in [prefers_upnp, !prefers_upnp] {
            let (mapping, seconds) = if !is_upnp {
                self.request_mapping(local, router, outer_port).await.unwrap_or(NO_ANSWER)
            } else if local.is_ipv4()
                && let Some(upnp) = &mut self.upnp
            {
                upnp.request_mapping(local, router.ip()).await
            } else {
                NO_ANSWER
            };
            if mapping != Mapping::NoAnswer {
                answer = (mapping, seconds);
            }
            if matches!(answer, (Mapping::Granted(_), _)) {
                break;
            }
        }

        let (mapping, seconds) = answer;
        let lease = Lease::from_answer(before, mapping, seconds, now(), self.nonce[0]);
        self.lease = Some(((local, router), lease));
        lease.mapping(now())
    }

    /// Returns the current mapping, after checking or renewing it if it is time for that. PCP and
    /// NAT-PMP can check a mapping only by requesting it.
    pub(super) async fn renew_if_due(&mut self, local: IpAddr, router: SocketAddr) -> Mapping {
        if let Some(mut lease) = self.lease_for(local, router) {
            if now() < lease.next_check() {
                return lease.mapping(now());
            }
            if let Some(upnp) = &self.upnp
                && lease.is_fresh(now())
                && upnp.is_mapping_intact(local, router.ip()).await
            {
                lease.checked_at = now();
                self.lease = Some(((local, router), lease));
                return lease.mapping(now());
            }
        }
        self.request(local, router).await
    }

    /// When the router is to be asked next.
    pub(super) fn next_renewal(&self) -> Option<Instant> {
        self.lease.map(|(_, lease)| lease.next_check())
    }

    /// The mapping that has to be released when the node stops, since it does not end by itself.
    pub(super) fn permanent_mapping(&self) -> Option<UpnpMapping> {
        self.upnp.as_ref()?.permanent_mapping()
    }

    fn lease_for(&self, local: IpAddr, router: SocketAddr) -> Option<Lease> {
        let (addresses, lease) = self.lease?;
        (addresses == (local, router)).then_some(lease)
    }

    /// The router's answer to PCP or NAT-PMP, and for how many seconds it holds.
    async fn request_mapping(
        &self,
        local: IpAddr,
        router: SocketAddr,
        outer_port: u16,
    ) -> io::Result<(Mapping, u32)> {
        // A connected socket gets datagrams from the router only.
        let socket = Async::<UdpSocket>::bind((local, 0))?;
        socket.get_ref().connect(router)?;

        let request = self.pcp_request(local, outer_port);
        let by_pcp = request_with_retries(&socket, &request, |answer| {
            let mapping = self.pcp_answer(answer, Family::of(local))?;
            Some((mapping, read_lifetime_seconds(answer, PCP_LIFETIME_OFFSET)))
        })
        .await;
        if local.is_ipv6() || matches!(by_pcp, Ok((Mapping::Granted(_) | Mapping::Refused, _))) {
            return by_pcp;
        }

        // The router does not speak PCP, so try the older NAT-PMP. That knows only IPv4, and needs a
        // request of its own for the outer address.
        let Some(outer_ip) =
            request_with_retries(&socket, &[PMP_VERSION, PMP_ADDRESS_OPCODE], pmp_address).await?
        else {
            return Ok((Mapping::Refused, 0));
        };

        let ports = [self.port.to_be_bytes(), outer_port.to_be_bytes()].concat();
        let request = [
            &[PMP_VERSION, PMP_MAP_TCP_OPCODE, 0, 0][..],
            &ports,
            &REQUESTED_LIFETIME_SECONDS.to_be_bytes(),
        ]
        .concat();
        request_with_retries(&socket, &request, |answer| {
            Some((
                self.pmp_answer(answer, outer_ip)?,
                read_lifetime_seconds(answer, PMP_LIFETIME_OFFSET),
            ))
        })
        .await
    }

    /// Encodes a PCP MAP request (RFC 6887, sections 7.1 and 11.1).
    fn pcp_request(&self, local: IpAddr, outer_port: u16) -> Vec<u8> {
        let fields: [&[u8]; 8] = [
            &[PCP_VERSION, PCP_MAP_OPCODE, 0, 0],
            &REQUESTED_LIFETIME_SECONDS.to_be_bytes(),
            &ipv6_octets(local),
            &self.nonce,
            &[IP_PROTOCOL_TCP, 0, 0, 0],
            &self.port.to_be_bytes(),
            &outer_port.to_be_bytes(),
            &ipv6_octets(Family::of(local).unspecified()),
        ];
        fields.concat()
    }

    /// Reads the answer to a PCP request (sections 7.2 and 11.1). Returns `None` if it does not
    /// answer our request, and `NoAnswer` if the router speaks another version.
    pub fn pcp_answer(&self, bytes: &[u8], family: Family) -> Option<Mapping> {
        let [version, operation, _, result] = bytes_at(bytes, 0)?;
        if result == UNSUPPORTED_VERSION {
            return Some(Mapping::NoAnswer);
        }
        if (version, operation) != (PCP_VERSION, RESPONSE_BIT | PCP_MAP_OPCODE) {
            return None;
        }
        if result != SUCCESS {
            return Some(Mapping::Refused);
        }
        let is_ours =
            bytes_at(bytes, 24)? == self.nonce && bytes_at(bytes, 40)? == self.port.to_be_bytes();
        let ip = Ipv6Addr::from(bytes_at::<16>(bytes, 44)?).to_canonical();
        let outer = Endpoint { ip, port: u16::from_be_bytes(bytes_at(bytes, 42)?) };
        let lifetime = bytes_at(bytes, PCP_LIFETIME_OFFSET)?;
        if !is_ours || outer.family() != family {
            return None;
        }
        Some(mapping_from_grant(outer, lifetime))
    }

    /// Reads the answer to a NAT-PMP request for a port (RFC 6886, section 3.3). Returns `None` if
    /// it does not answer our request.
    pub fn pmp_answer(&self, bytes: &[u8], outer_ip: IpAddr) -> Option<Mapping> {
        if !pmp_has_succeeded(bytes, PMP_MAP_TCP_OPCODE)? {
            return Some(Mapping::Refused);
        }
        let outer = Endpoint { ip: outer_ip, port: u16::from_be_bytes(bytes_at(bytes, 10)?) };
        if bytes_at(bytes, 8)? != self.port.to_be_bytes() {
            return None;
        }
        Some(mapping_from_grant(outer, bytes_at(bytes, PMP_LIFETIME_OFFSET)?))
    }
}

/// An address as PCP writes it, which maps IPv4 into IPv6.
fn ipv6_octets(ip: IpAddr) -> [u8; 16] {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
        IpAddr::V6(ip) => ip.octets(),
    }
}

/// Reads the answer to a NAT-PMP request for the outer address (section 3.2). The inner option is
/// empty if the router refuses.
pub fn pmp_address(bytes: &[u8]) -> Option<Option<IpAddr>> {
    if !pmp_has_succeeded(bytes, PMP_ADDRESS_OPCODE)? {
        return Some(None);
    }
    let octets = bytes_at::<4>(bytes, 8)?;
    Some(Some(octets.into()))
}

/// Whether a NAT-PMP response reports success. `None` if `bytes` is not a response to the operation
/// `asked`.
fn pmp_has_succeeded(bytes: &[u8], asked: u8) -> Option<bool> {
    let [version, operation, result @ ..] = bytes_at::<4>(bytes, 0)?;
    if (version, operation) != (PMP_VERSION, RESPONSE_BIT | asked) {
        return None;
    }
    Some(result == [0, SUCCESS])
}

/// Interprets a successful response. Two cases count as refusals: the address 0.0.0.0, from a
/// router that is offline, and a lifetime of 0, which means deleted.
fn mapping_from_grant(outer: Endpoint, lifetime: [u8; 4]) -> Mapping {
    if outer.is_dialable() && lifetime != [0; 4] {
        Mapping::Granted(outer)
    } else {
        Mapping::Refused
    }
}

fn read_lifetime_seconds(bytes: &[u8], at: usize) -> u32 {
    bytes_at(bytes, at).map_or(0, u32::from_be_bytes)
}

fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// Sends a request until an answer comes that `read` takes. One datagram is read for each try, so a
/// flood cannot keep us here.
async fn request_with_retries<T>(
    socket: &Async<UdpSocket>,
    request: &[u8],
    read: impl Fn(&[u8]) -> Option<T>,
) -> io::Result<T> {
    let mut bytes = [0; 64];
    for wait_ms in RETRY_TIMEOUTS_MS {
        socket.send(request).await?;
        let received = timeout(Duration::from_millis(wait_ms), socket.recv(&mut bytes)).await;
        let length = received.unwrap_or(Ok(0))?;
        if let Some(answer) = read(&bytes[..length]) {
            return Ok(answer);
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

#[cfg(test)]
mod tests {
    use smol::future::FutureExt;

    use super::*;

    /// The result of asking a router on loopback that answers like this. `tests/system/homes` asks
    /// a real one.
    fn mapping_by(answer: impl Fn(&[u8]) -> Vec<u8>) -> Mapping {
        let router = Async::<UdpSocket>::bind(([127, 0, 0, 1], 0)).unwrap();
        let at = router.get_ref().local_addr().unwrap();
        let serve = async {
            let mut bytes = [0; 100];
            loop {
                let (length, from) = router.recv_from(&mut bytes).await.unwrap();
                router.send_to(&answer(&bytes[..length]), from).await.unwrap();
            }
        };
        smol::block_on(PortMapper::new(&PublicKey([1; 32]), 0x1b39).request(at.ip(), at).or(serve))
    }

    /// Grants 9.9.9.9:7000, and then flips the bits of one byte.
    fn pcp(flipped: usize) -> impl Fn(&[u8]) -> Vec<u8> {
        move |request| {
            let mut answer = request.to_vec();
            if request[0] == PCP_VERSION {
                answer[1] |= RESPONSE_BIT;
                answer[42..44].copy_from_slice(&7000_u16.to_be_bytes());
                answer[56..].fill(9);
                answer[flipped] ^= 0xff;
            }
            answer
        }
    }

    #[test]
    fn pcp_answer_counts_only_if_it_is_a_success_for_our_request() {
        let (reserved, result, nonce, inner_port, family) = (2, 3, 24, 41, 54);
        assert_eq!(mapping_by(pcp(reserved)), Mapping::Granted("9.9.9.9:7000".parse().unwrap()));
        assert_eq!(mapping_by(pcp(result)), Mapping::Refused);
        for byte in [nonce, inner_port, family] {
            assert_eq!(mapping_by(pcp(byte)), Mapping::NoAnswer, "byte {byte}");
        }
    }

    #[test]
    fn router_without_pcp_is_asked_with_nat_pmp() {
        let mapping = mapping_by(|request| match request {
            [0, 0] => vec![0, 128, 0, 0, 0, 0, 0, 1, 9, 9, 9, 9],
            [0, 2, 0, 0, 0x1b, 0x39, 0x1b, 0x39, 0, 0, 0, 120] => {
                vec![0, 130, 0, 0, 0, 0, 0, 1, 0x1b, 0x39, 0, 80, 0, 0, 2, 88]
            }
            _ => vec![0, 129, 0, UNSUPPORTED_VERSION, 0, 0, 0, 1],
        });
        assert_eq!(mapping, Mapping::Granted("9.9.9.9:80".parse().unwrap()));
    }
}
