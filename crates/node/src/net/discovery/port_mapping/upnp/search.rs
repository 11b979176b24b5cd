//! Finds the URL at which the router describes itself, with a search of SSDP (UPnP Device
//! Architecture 1.1, section 1.3).

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use hypernode_core::types::endpoint::is_public;
use smol::Async;

use super::http::{GatewayUrl, with_timeout};
use super::http_message::{HEADERS_MAX, header};

/// Where devices listen for searches.
pub(crate) const SSDP_PORT: u16 = 1900;
const SSDP_MULTICAST_GROUP: Ipv4Addr = Ipv4Addr::new(239, 255, 255, 250);
const GATEWAY_DEVICE_TYPE: &str = "urn:schemas-upnp-org:device:InternetGatewayDevice:";
/// A device may wait for a second before it answers.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The most datagrams that are read in one search, so that a flood cannot keep us here.
const DATAGRAMS_PER_SEARCH_MAX: usize = 64;
const DATAGRAM_BYTES_MAX: usize = 2_048;

/// Searches from our address `local` for the URL of the router's description.
///
/// A router with two addresses may answer from the other one. So if the gateway is silent, an
/// answer from elsewhere in the house counts, but its URL is taken to be at the gateway too.
pub(crate) async fn find_description_url(local: IpAddr, gateway: SocketAddr) -> Option<GatewayUrl> {
    let socket = Async::<UdpSocket>::bind((local, 0)).ok()?;
    let mut from_other_address = None;
    let search = async {
        // Older routers hear only the group. Some wifi networks do not pass on what is sent to a
        // group.
        for to in [gateway, (SSDP_MULTICAST_GROUP, gateway.port()).into()] {
            for version in [1, 2] {
                let request = format!(
                    "M-SEARCH * HTTP/1.1\r\nHOST: {SSDP_MULTICAST_GROUP}:{SSDP_PORT}\r\nMAN: \"ssdp:discover\"\r\n\
                     MX: 1\r\nST: {GATEWAY_DEVICE_TYPE}{version}\r\n\r\n"
                );
                // Ignore errors: either the unicast or the multicast is enough.
                let _ = socket.send_to(request.as_bytes(), to).await;
            }
        }

        let mut bytes = [0; DATAGRAM_BYTES_MAX];
        for _ in 0..DATAGRAMS_PER_SEARCH_MAX {
            // The socket is not connected, since routers answer from any of their ports.
            let (length, from) = socket.recv_from(&mut bytes).await.ok()?;
            match parse_location_header(&bytes[..length], gateway.ip()) {
                Some(url) if from.ip() == gateway.ip() => return Some(url),
                Some(url) if !is_public(from.ip()) => from_other_address = Some(url),
                Some(_) | None => {}
            }
        }
        None
    };

    with_timeout(ANSWER_TIMEOUT, search).await.or(from_other_address)
}

fn parse_location_header(datagram: &[u8], gateway: IpAddr) -> Option<GatewayUrl> {
    // Some routers leave out the empty line at the end.
    let datagram = [datagram, b"\r\n\r\n"].concat();
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut answer = httparse::Response::new(&mut headers);
    answer.parse(&datagram).ok()?;
    // A router can be several devices, such as a media server, and some of these answer every
    // search.
    let is_router =
        answer.code == Some(200) && header(&answer, "st")?.starts_with(GATEWAY_DEVICE_TYPE);
    if !is_router {
        return None;
    }
    GatewayUrl::parse(header(&answer, "location")?, gateway)
}
