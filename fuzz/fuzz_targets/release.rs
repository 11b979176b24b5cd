//! Fuzzes release descriptions. No signature is valid without the publishers' keys, and each file
//! that a description names lies in its directory. An input is a description, a zero byte, and the
//! signatures.

#![no_main]

use hypernode_services::update::release::{Release, signers};
use libfuzzer_sys::fuzz_target;
use minisign_verify::PublicKey;

/// A public key from minisign's tests. The corpus has its signature of another text.
const KEY: &str = "RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO3";

fuzz_target!(|bytes: &[u8]| {
    let Ok(input) = std::str::from_utf8(bytes) else { return };
    let (text, signatures) = input.split_once('\0').unwrap_or((input, ""));
    let key = PublicKey::from_base64(KEY).expect("it is one");
    assert!(signers(text, signatures, &[key]) == 0 || text == "test");
    let Ok(release) = Release::parse(text) else { return };
    for package in release.packages {
        assert!(!package.file.contains('/') && !package.file.starts_with('.'));
    }
});
