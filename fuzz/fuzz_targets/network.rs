//! The file of a network: reading never panics, and what is taken reads the same when it is
//! printed.

#![no_main]

use hypernode_core::types::network::Network;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let Ok(network) = Network::parse(text) else { return };
    let again = Network::parse(&network.to_toml()).expect("what we print can be read");
    assert_eq!(again, network);
    let defined = Network::from_definition(&network.definition()).expect("so can its definition");
    assert_eq!(defined.id(), network.id());
});
