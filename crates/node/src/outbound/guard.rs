//! Resolves a host, and decides which of its addresses a probe or an alert may contact.
//!
//! Another member must not reach into this home through our board. Refusing private addresses is
//! not enough for that: devices at home have public IPv6 addresses, and a router shows its settings
//! to whoever calls its public address from inside.

use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Instant;
use std::{fs, io};

use hypernode_core::types::endpoint::{Endpoint, Family, is_public};
use hypernode_core::types::host_port::is_home_name;

use super::until;
use crate::host::worker;
use crate::net::discovery::route::local_ip;

/// The most addresses of each family that are tried, so that one name cannot cause a port scan.
const ADDRESSES_PER_FAMILY_MAX: usize = 3;
/// The length of the IPv6 prefix that providers usually give to a home.
const HOME_PREFIX_BITS: u32 = 56;

/// A range of addresses: one of them, and the number of leading bits that all share.
type IpPrefix = (IpAddr, u32);

/// Which addresses a call may contact.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Allowed<'a> {
    All,
    Public,
    /// Public ones outside this home, which has these addresses. It is for hosts that another
    /// member has named.
    OutsideHome(&'a [IpAddr]),
}

/// Why a host is not called.
pub enum HostError {
    UnknownName,
    Private,
    InOwnHome,
    /// The routing table cannot be read, so any address might be in this home.
    UnknownHome,
}

/// The addresses of `host` that may be contacted; at least one. The caller must use exactly these,
/// since a second lookup may give others.
pub async fn resolve(
    host: &str,
    port: u16,
    allowed: Allowed<'_>,
    deadline: Instant,
) -> Result<Vec<SocketAddr>, HostError> {
    let mut found = match host.parse::<IpAddr>() {
        Ok(ip) => vec![SocketAddr::new(ip, port)],
        // The result of a lookup would tell another member which devices this home has.
        Err(_) if matches!(allowed, Allowed::OutsideHome(_)) && is_home_name(host) => {
            return Err(HostError::Private);
        }
        Err(_) => until(deadline, worker::look_up(host, port))
            .await
            .and_then(Result::ok)
            .filter(|found| !found.is_empty())
            .ok_or(HostError::UnknownName)?,
    };

    for address in &mut found {
        address.set_ip(address.ip().to_canonical());
    }
    found.retain(|address| allowed == Allowed::All || is_on_internet(address.ip()));

    let mut ipv4_count = 0;
    let mut ipv6_count = 0;
    found.retain(|address| {
        let count = if address.is_ipv6() { &mut ipv6_count } else { &mut ipv4_count };
        *count += 1;
        *count <= ADDRESSES_PER_FAMILY_MAX
    });

    refuse_own_home(found.iter().map(SocketAddr::ip), allowed)?;

    // Move an address of the other family to second place. If the first family does not work here,
    // the other is then tried before the time is up.
    if let Some(other) = found.iter().position(|address| address.is_ipv6() != found[0].is_ipv6()) {
        found.swap(1, other);
    }
    if found.is_empty() { Err(HostError::Private) } else { Ok(found) }
}

/// Whether an address is public, and in no range for benchmarks or for a provider's own machinery.
pub fn is_on_internet(ip: IpAddr) -> bool {
    let reserved: [IpPrefix; 3] = [
        ([198, 18, 0, 0].into(), 15),
        ([192, 0, 0, 0].into(), 24),
        (Ipv6Addr::new(0x2001, 0, 0, 0, 0, 0, 0, 0).into(), 23),
    ];
    is_public(ip) && !reserved.iter().any(|prefix| contains(*prefix, ip))
}

/// Fails if the call is for another member, and any of the addresses is in this home. The other
/// addresses of such a name probably lead here too.
pub fn refuse_own_home(
    mut ips: impl Iterator<Item = IpAddr>,
    allowed: Allowed<'_>,
) -> Result<(), HostError> {
    let Allowed::OutsideHome(own_ips) = allowed else { return Ok(()) };

    // A kernel without IPv6 has only the first of these files.
    let routes = read_net_table("route").map_err(|_| HostError::UnknownHome)?;
    let routes_v6 = read_net_table("ipv6_route").unwrap_or_default();
    let interfaces = read_net_table("if_inet6").unwrap_or_default();

    let machine = interfaces.lines().filter_map(|line| parse_hex_ipv6(line.get(..32)?));
    let home: Vec<IpPrefix> = machine
        .chain(own_ips.iter().map(IpAddr::to_canonical))
        .map(|ip| (ip, if ip.is_ipv6() { HOME_PREFIX_BITS } else { 32 }))
        .chain(routes.lines().chain(routes_v6.lines()).filter_map(on_link_prefix))
        .collect();

    let is_at_home = ips.any(|ip| {
        home.iter().any(|prefix| contains(*prefix, ip)) || source_ip((ip, 9).into()) == Some(ip)
    });
    if is_at_home { Err(HostError::InOwnHome) } else { Ok(()) }
}

fn read_net_table(name: &str) -> io::Result<String> {
    // The systemd unit hides `/proc/net`.
    fs::read_to_string(format!("/proc/self/net/{name}"))
}

/// The address to bind for sending to `target`.
pub fn wildcard_for(target: SocketAddr) -> SocketAddr {
    (family(target).unspecified(), 0).into()
}

fn family(address: SocketAddr) -> Family {
    if address.is_ipv6() { Family::V6 } else { Family::V4 }
}

/// Whether this machine has a route to the address, or at least to the rest of its family.
pub fn has_route(target: SocketAddr) -> bool {
    // Some routers announce themselves for IPv6 although they have no addresses to give out.
    source_ip(target)
        .or_else(|| local_ip(Endpoint::from(wildcard_for(target)), family(target)))
        .is_some_and(|source| !is_link_local(source) || is_link_local(target.ip()))
}

fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// The address from which this machine would send to `target`. Nothing is sent to find it.
fn source_ip(target: SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(wildcard_for(target)).ok()?;
    socket.connect(target).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// The destination in a line of one of the kernel's routing tables, if it needs no gateway. Very
/// wide routes do not count, since they are a tunnel's way to the internet.
fn on_link_prefix(line: &str) -> Option<IpPrefix> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        // The kernel names the interface `*` for routes that discard their packets.
        [interface, to, "00000000", _, _, _, _, mask, _, _, _] if interface != "*" => {
            let bits = parse_hex(mask)?.count_ones();
            (bits >= 16).then_some((parse_hex(to)?.to_ne_bytes().into(), bits))
        }
        [to, bits, _, _, gateway, _, _, _, _, _] if parse_hex(gateway) == Some(0) => {
            let bits = parse_hex(bits)?;
            (bits >= 32).then_some((parse_hex_ipv6(to)?, bits))
        }
        _ => None,
    }
}

fn parse_hex(text: &str) -> Option<u32> {
    u32::from_str_radix(text, 16).ok()
}

fn parse_hex_ipv6(text: &str) -> Option<IpAddr> {
    u128::from_str_radix(text, 16).ok().map(|bits| Ipv6Addr::from_bits(bits).into())
}

fn contains((base, bits): IpPrefix, ip: IpAddr) -> bool {
    match (base, ip.to_canonical()) {
        (IpAddr::V4(base), IpAddr::V4(ip)) => {
            (base.to_bits() ^ ip.to_bits()).leading_zeros() >= bits
        }
        (IpAddr::V6(base), IpAddr::V6(ip)) => {
            (base.to_bits() ^ ip.to_bits()).leading_zeros() >= bits
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disguised_and_reserved_addresses_are_not_on_the_internet() {
        for ip in ["::ffff:10.0.0.1", "64:ff9b::a00:1", "::ffff:198.19.0.1", "192.0.0.2", "::"] {
            assert!(!is_on_internet(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["198.20.0.1", "192.0.2.1", "2001:db8::1"] {
            assert!(is_on_internet(ip.parse().unwrap()), "{ip}");
        }
    }

    #[test]
    fn route_of_a_tunnel_is_not_the_home_network() {
        let home = on_link_prefix("eth0 007100CB 00000000 0001 0 0 0 00FFFFFF 0 0 0");
        assert_eq!(home, Some(([203, 0, 113, 0].into(), 24)));
        assert_eq!(on_link_prefix("wg0 00000080 00000000 0001 0 0 0 00000080 0 0 0"), None);
    }
}
