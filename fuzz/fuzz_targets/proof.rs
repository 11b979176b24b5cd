//! A proof from a stranger: reading and checking never panics, and nobody can make one of a record
//! that the network (`proof.toml`) has not sealed. The corpus has an honest one.

#![no_main]

use std::sync::LazyLock;

use hypernode_core::rules::proof::Proof;
use hypernode_core::types::key::Verifier;
use hypernode_core::types::network::Network;
use libfuzzer_sys::fuzz_target;

/// What was really written.
const RECORD: &str = "blake2b-256 918988cc07e8a7bc0365b227da6791a54b00f81e5a8a8f4947b402f83dc9c73b";
static NETWORK: LazyLock<Network> =
    LazyLock::new(|| Network::parse(include_str!("proof.toml")).expect("it is one"));

fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let Ok(proof) = Proof::parse(text) else { return };
    if let Ok(proven) = proof.check(&NETWORK, &Verifier::default()) {
        assert_eq!(proven.record.content, RECORD);
    }
});
