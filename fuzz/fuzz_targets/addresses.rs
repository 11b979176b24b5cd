//! Addresses from outside, as a router's answer, as text, and as a member's message. Reading never
//! panics, and whatever is taken can be dialled and printed.

#![no_main]

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::types::endpoint::Family;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::peer_record::AddressMessage;
use hypernode_node::net::discovery::port_mapping::{PortMapper, pmp_address};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let mapper = PortMapper::new(&PublicKey([1; 32]), 6969);
    let outer_ip = pmp_address(bytes).flatten().unwrap_or([9; 4].into());
    let by_pcp = Family::BOTH.map(|family| mapper.pcp_answer(bytes, family));
    for mapping in by_pcp.into_iter().chain([mapper.pmp_answer(bytes, outer_ip)]) {
        if let Some(Mapping::Granted(outer)) = mapping {
            check(&HostPort::Ip(outer));
        }
    }
    if let Ok(host) = String::from_utf8_lossy(bytes).parse() {
        check(&host);
    }
    if let Ok(Some(PeerMessage::Addresses(AddressMessage::Records(records)))) =
        PeerMessage::from_body(26, bytes)
    {
        for record in records {
            assert!((1..=3).contains(&record.hosts.len()));
            record.hosts.iter().for_each(check);
        }
    }
});

fn check(host: &HostPort) {
    let text = host.to_string();
    assert!(text.bytes().all(|byte| byte.is_ascii_graphic()));
    assert_eq!(text.parse().as_ref(), Ok(host));
}
