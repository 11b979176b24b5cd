//! Asks a STUN server at which IPv4 address it sees this home (RFC 8489). With IPv6 a machine
//! knows its address itself.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use hypernode_core::types::endpoint::is_public;
use hypernode_core::types::host_port::HostPort;
use smol::Async;

use super::guard::{self, Allowed};
use super::{instant, until};
use crate::host::random;

const TIMEOUT_PER_SERVER: Duration = Duration::from_millis(2_500);
const RESEND_INTERVAL: Duration = Duration::from_millis(800);

const MAGIC_COOKIE: u32 = 0x2112_a442;
/// The type of a binding request, and the length of its attributes, of which it has none.
const BINDING_REQUEST: [u8; 4] = [0, 1, 0, 0];
const BINDING_SUCCESS: [u8; 2] = [1, 1];
const XOR_MAPPED_ADDRESS: [u8; 2] = [0, 0x20];
const FAMILY_IPV4: u8 = 1;

/// Our public address, according to the first server that answers.
pub(crate) async fn find_own_ip(servers: &[HostPort]) -> Option<IpAddr> {
    for server in servers {
        let deadline = instant() + TIMEOUT_PER_SERVER;
        let found = until(deadline, ask(server, deadline)).await.flatten();
        if found.is_some_and(is_public) {
            return found;
        }
    }
    None
}

async fn ask(server: &HostPort, deadline: Instant) -> Option<IpAddr> {
    let host = match server {
        HostPort::Ip(endpoint) => endpoint.ip.to_string(),
        HostPort::Name(name, _) => name.as_str().to_owned(),
    };
    let addresses = guard::resolve(&host, server.port(), Allowed::All, deadline).await.ok()?;
    let address = addresses.into_iter().find(SocketAddr::is_ipv4)?;
    let socket = Async::<UdpSocket>::bind(guard::wildcard_for(address)).ok()?;
    socket.get_ref().connect(address).ok()?;

    let id: [u8; 12] = random::bytes().ok()?;
    let request = [&BINDING_REQUEST[..], &MAGIC_COOKIE.to_be_bytes(), &id].concat();
    let mut answer = [0; 576];
    loop {
        socket.send(&request).await.ok()?;
        if let Some(length) = until(instant() + RESEND_INTERVAL, socket.recv(&mut answer)).await {
            return parse_answer(&answer[..length.ok()?], &id);
        }
    }
}

fn parse_answer(answer: &[u8], id: &[u8]) -> Option<IpAddr> {
    let (header, mut attributes) = answer.split_at_checked(20)?;
    if !header.starts_with(&BINDING_SUCCESS) || !header.ends_with(id) {
        return None;
    }
    loop {
        let (&[kind @ .., high, low], rest) = attributes.split_first_chunk::<4>()?;
        let length = usize::from(u16::from_be_bytes([high, low]));
        let value = rest.get(..length)?;
        if kind == XOR_MAPPED_ADDRESS
            && let [_, FAMILY_IPV4, _, _, ip @ ..] = value
        {
            let bits = u32::from_be_bytes(ip.try_into().ok()?) ^ MAGIC_COOKIE;
            return Some(Ipv4Addr::from_bits(bits).into());
        }
        attributes = rest.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_read_only_from_a_whole_answer_to_our_request() {
        let software = b"\x80\x22\0\x01x\0\0\0";
        let address = b"\0\x20\0\x08\0\x01\xa1\x47\xe1\x12\xa6\x43";
        let answer = [&b"\x01\x01\0\x14\x21\x12\xa4\x42"[..], &[7; 12], software, address].concat();
        assert_eq!(parse_answer(&answer, &[7; 12]), Some([192, 0, 2, 1].into()));
        assert_eq!(parse_answer(&answer, &[8; 12]), None);
        assert!((0..answer.len()).all(|end| parse_answer(&answer[..end], &[7; 12]).is_none()));
    }
}
