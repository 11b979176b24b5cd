//! Asks the kernel how this machine reaches the internet: from which address, and through which
//! router.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};

use hypernode_core::types::endpoint::{Endpoint, Family};

/// The address of a node that listens at `listen`. If it listens on all addresses, this is the one
/// from which this machine sends to the internet, or `None` while there is no route. Behind a
/// router it is an address in the home network.
pub fn local_ip(listen: Endpoint, family: Family) -> Option<IpAddr> {
    if !listen.ip.is_unspecified() {
        return Some(listen.ip);
    }
    // Addresses for documentation (RFC 5737 and 3849), so no home network has a route of its own to
    // them.
    let elsewhere: IpAddr = match family {
        Family::V4 => Ipv4Addr::new(192, 0, 2, 1).into(),
        Family::V6 => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into(),
    };
    // Connecting a UDP socket sends nothing. The kernel only looks up which way the packets would
    // go.
    let socket = UdpSocket::bind((family.unspecified(), 0)).ok()?;
    socket.connect((elsewhere, 9)).ok()?;
    let own = Endpoint::from(socket.local_addr().ok()?);
    own.is_dialable().then_some(own.ip)
}

/// The address of the default gateway, with `port`. It is read from `/proc/self/net`, since our
/// systemd unit hides `/proc/net` and forbids netlink.
pub fn router(family: Family, port: u16) -> Option<SocketAddr> {
    match family {
        Family::V4 => Some((router_v4(&read_table("route")?)?, port).into()),
        Family::V6 => {
            let (ip, interface) = router_v6(&read_table("ipv6_route")?, &read_table("if_inet6")?)?;
            Some(SocketAddrV6::new(ip, port, 0, interface).into())
        }
    }
}

fn read_table(name: &str) -> Option<String> {
    fs::read_to_string(format!("/proc/self/net/{name}")).ok()
}

fn rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().map(|line| line.split_whitespace().collect())
}

/// The gateway of the default route with the lowest metric.
fn router_v4(routes: &str) -> Option<Ipv4Addr> {
    let defaults = rows(routes).filter_map(|row| {
        let [_, "00000000", gateway, _, _, _, metric, "00000000", ..] = row[..] else {
            return None;
        };
        Some((metric.parse::<u32>().ok()?, u32::from_str_radix(gateway, 16).ok()?))
    });
    let (_, gateway) = defaults.min()?;
    (gateway != 0).then(|| gateway.to_ne_bytes().into())
}

/// The IPv6 default gateway with the lowest metric, and the index of its interface, which a
/// link-local address needs.
fn router_v6(routes: &str, interfaces: &str) -> Option<(Ipv6Addr, u32)> {
    let defaults = rows(routes).filter_map(|row| {
        let [_, "00", _, _, gateway, metric, _, _, _, interface] = row[..] else { return None };
        Some((
            u32::from_str_radix(metric, 16).ok()?,
            u128::from_str_radix(gateway, 16).ok()?,
            interface,
        ))
    });
    let (_, gateway, interface) = defaults.min()?;
    if gateway == 0 {
        return None;
    }
    let row = rows(interfaces).find(|row| row.last() == Some(&interface))?;
    Some((gateway.into(), u32::from_str_radix(row.get(1)?, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn router_of_the_cable_is_preferred_to_that_of_the_wifi() {
        let routes = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n\
                      wlan0 00000000 0102A8C0 0003 0 0 1024 00000000 0 0 0\n\
                      eth0 00000000 01B2A8C0 0003 0 0 200 00000000 0 0 0\n\
                      eth0 00B2A8C0 00000000 0001 0 0 0 00FFFFFF 0 0 0\n";
        assert_eq!(router_v4(routes), Some(Ipv4Addr::new(192, 168, 178, 1)));
        assert_eq!(router_v4(""), None);
    }

    #[test]
    fn ipv6_router_comes_with_its_interface() {
        let (any, router) = ("0".repeat(32), format!("fe80{:028x}", 1));
        let none = format!("{any} 00 {any} 00 {any} ffffffff 1 0 00200200 lo\n");
        let routes = format!("{none}{any} 00 {any} 00 {router} 00000400 1 0 00450003 eth0\n");
        let interfaces = format!("{any} 01 80 10 80 lo\n{any} 1a 40 20 80 eth0\n");
        assert_eq!(router_v6(&routes, &interfaces), Some(("fe80::1".parse().unwrap(), 26)));
        assert_eq!(router_v6(&none, &interfaces), None);
    }
}
