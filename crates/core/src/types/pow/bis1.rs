//! Bismuth's newer addresses, which begin with `Bis1` (`docs/protocol/05-registry.md`).
//!
//! Such an address holds up to 32 bytes, and a registry's entry has room for 28. So the entry has a
//! digest of its text. The text itself is in the ledger, and
//! [`crate::rules::registry::Registry::text_of`] gives it back.

use serde::{Deserialize, Serialize};

use super::PowAddress;
use crate::types::hash::hash;
use crate::types::hex;

/// The prefix that marks the digest of a `Bis1` address. No real hex address begins with it.
const DIGEST_PREFIX: [u8; 8] = *b"Bis1\0\0\0\0";
/// The prefix with which a digest is displayed. No wallet accepts it, so nobody pays to it.
const DISPLAY_PREFIX: &str = "Bis1?";

/// Which addresses can own a masternode or get its rewards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AddressForms {
    /// 56 lower-case hex digits, the address of an RSA key.
    #[default]
    Hex,
    /// Hex addresses, and also the `Bis1` addresses of ECDSA and Ed25519 keys.
    All,
}

impl AddressForms {
    /// Reads an address of one of these forms.
    pub fn read(self, text: &str) -> Option<PowAddress> {
        match self {
            AddressForms::Hex => PowAddress::parse(text),
            // Coins that are sent to the hex digits of a digest are lost. They must not count for
            // its owner.
            AddressForms::All => match PowAddress::parse(text) {
                Some(address) if !address.is_digest() => Some(address),
                _ => digest_bis1_address(text),
            },
        }
    }
}

impl PowAddress {
    /// Whether these bytes are the digest of a `Bis1` address, and not a hex address.
    pub fn is_digest(&self) -> bool {
        self.0.starts_with(&DIGEST_PREFIX)
    }

    /// Reads what `Display` writes.
    pub fn from_shown(text: &str) -> Option<PowAddress> {
        match text.strip_prefix(DISPLAY_PREFIX) {
            Some(digits) => PowAddress::parse(&(hex::encode(&DIGEST_PREFIX) + digits)),
            None => PowAddress::parse(text),
        }
    }

    pub(super) fn bis1_digest_text(&self) -> Option<String> {
        self.0
            .strip_prefix(&DIGEST_PREFIX)
            .map(|rest| format!("{DISPLAY_PREFIX}{}", hex::encode(rest)))
    }
}

/// The digest of a text that Bismuth takes for a `Bis1` address (`address_is_valid` of its library
/// polysign). Bismuth does not test the checksum, and all must agree with the ledger.
fn digest_bis1_address(text: &str) -> Option<PowAddress> {
    if !matches!(text.len(), 32..=49 | 51..=56) {
        return None;
    }
    let rest = text.strip_prefix("Bis1")?;
    let is_base58 =
        rest.bytes().all(|byte| byte.is_ascii_alphanumeric() && !b"0OIl".contains(&byte));
    if !is_base58 {
        return None;
    }

    let digest = hash("pow-address", &[text.as_bytes()]);
    let mut bytes = [0; 28];
    let (prefix, rest) = bytes.split_at_mut(DIGEST_PREFIX.len());
    prefix.copy_from_slice(&DIGEST_PREFIX);
    rest.copy_from_slice(&digest.0[..rest.len()]);
    Some(PowAddress(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ECDSA: &str = "Bis1X9VbC9cPGy4i3kyUHCLyg27aZRmbdpKiA";

    #[test]
    fn digest_is_fixed_and_is_shown_as_no_address() {
        let address = AddressForms::All.read(ECDSA).expect("an address");
        assert_eq!(address.to_string(), "Bis1?9612976218b330d43744cf09dade69f3c373c7c5");
        assert_eq!(PowAddress::from_shown(&address.to_string()), Some(address));
        assert_eq!(AddressForms::All.read(&address.to_string()), None);
        assert_eq!(AddressForms::All.read(&hex::encode(&address.0)), None);
        assert_eq!(AddressForms::Hex.read(ECDSA), None);
    }

    #[test]
    fn lengths_and_letters_are_those_that_bismuth_takes() {
        let of = |length: usize| AddressForms::All.read(&format!("{:x<length$}", "Bis1"));
        let taken: Vec<usize> = (0..70).filter(|length| of(*length).is_some()).collect();
        assert_eq!(taken, (32..=56).filter(|length| *length != 50).collect::<Vec<_>>());
        for wrong in ["0", "O", "I", "l", " ", "é"] {
            assert_eq!(AddressForms::All.read(&ECDSA.replace('X', wrong)), None, "{wrong}");
        }
    }
}
