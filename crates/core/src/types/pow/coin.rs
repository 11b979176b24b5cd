//! The addresses of Bitcoin's relatives (`docs/maintainer/coins.md`).
//!
//! A registry's entry has 28 bytes each for the owner and the reward address. On such a coin they
//! are hashes: of the collateral's outpoint, and of the script that is paid. No wallet knows these
//! hashes, so the ledger's row also has their *preimages*, as `output=TXID:N` and `script=HEX`.
//! Anybody can check a preimage against a sealed entry, so a reader cannot lie about one.

use std::fmt;
use std::str::FromStr;

use bech32::{Fe32, Hrp, segwit};
use sha2::{Digest, Sha224, Sha256};

use super::PowAddress;
use crate::types::hex;

/// The coins that can be given by name.
const NAMED: [(&str, &str); 4] =
    [("bitcoin", "0,5,bc"), ("litecoin", "48,50,ltc"), ("dogecoin", "30,22"), ("dash", "76,16")];
/// The longest script that has an address.
const SCRIPT_BYTES_MAX: usize = 34;
/// Base58 takes quadratic time, and no address is longer than this.
const ADDRESS_CHARS_MAX: usize = 90;

const MISTYPED: &str = "this address is mistyped or incomplete";
const OTHER_COIN: &str = "this is an address of another coin or chain";
const CONFIDENTIAL: &str = "rewards cannot go to an MWEB address, only to an ordinary one";
const UNPAYABLE: &str = "this is no ordinary address, so rewards cannot go to it";

/// How a relative of Bitcoin writes its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coin {
    p2pkh_version: u8,
    p2sh_version: u8,
    /// `None` for a coin without SegWit.
    bech32_prefix: Option<Box<Hrp>>,
}

impl Coin {
    /// Whether this is one of the coins that can be given by name.
    pub fn has_name(&self) -> bool {
        !self.to_string().contains(',')
    }

    /// The script that pays an address. The error never repeats the text, which may be a key.
    pub fn script_of(&self, address: &str) -> Result<Vec<u8>, &'static str> {
        if address.len() > ADDRESS_CHARS_MAX {
            let is_mweb = address.to_ascii_lowercase().contains("mweb1");
            return Err(if is_mweb { CONFIDENTIAL } else { MISTYPED });
        }

        if let Ok((prefix, version, program)) = segwit::decode(address) {
            if self.bech32_prefix.as_deref() != Some(&prefix) {
                return Err(OTHER_COIN);
            }
            let opcodes = match (version.to_u8(), program.len()) {
                (0, 20) => [0x00, 20],
                (0, 32) => [0x00, 32],
                (1, 32) => [0x51, 32],
                _ => return Err(UNPAYABLE),
            };
            return Ok([&opcodes[..], &program].concat());
        }

        let bytes = bs58::decode(address).into_vec().unwrap_or_default();
        let (content, sum) = bytes.split_last_chunk().ok_or(MISTYPED)?;
        if checksum(content) != *sum {
            return Err(MISTYPED);
        }
        let (&version, hash) = content.split_first().ok_or(UNPAYABLE)?;
        if hash.len() != 20 {
            return Err(UNPAYABLE);
        }

        if version == self.p2pkh_version {
            Ok([&[0x76, 0xa9, 20], hash, &[0x88, 0xac]].concat())
        } else if version == self.p2sh_version {
            Ok([&[0xa9, 20], hash, &[0x87]].concat())
        } else {
            Err(OTHER_COIN)
        }
    }

    /// The address of a P2PKH, P2SH, P2WPKH, P2WSH or P2TR script.
    pub fn address_of(&self, script: &[u8]) -> Option<String> {
        let address = match script {
            [0x76, 0xa9, 20, hash @ .., 0x88, 0xac] => encode_base58(self.p2pkh_version, hash),
            [0xa9, 20, hash @ .., 0x87] => encode_base58(self.p2sh_version, hash),
            [0x00, _, program @ ..] => self.encode_segwit(segwit::VERSION_0, program)?,
            [0x51, _, program @ ..] => self.encode_segwit(segwit::VERSION_1, program)?,
            _ => return None,
        };
        // Reading it back checks all lengths.
        let read_back = self.script_of(&address).ok()?;
        (read_back == script).then_some(address)
    }

    fn encode_segwit(&self, version: Fe32, program: &[u8]) -> Option<String> {
        let prefix = self.bech32_prefix.as_deref()?;
        segwit::encode(*prefix, version, program).ok()
    }

    /// Reads an address or an outpoint as a wallet writes it, and returns the hash that a
    /// registry's entry holds for it.
    pub fn read(&self, text: &str) -> Option<PowAddress> {
        if let Some(outpoint) = hash_outpoint(text) {
            return Some(outpoint);
        }
        let script = self.script_of(text).ok()?;
        Some(sha224(&script))
    }

    /// A preimage as a wallet writes it.
    pub(crate) fn show(&self, preimage: &str) -> Option<String> {
        match preimage.split_once('=')? {
            ("output", outpoint) => Some(outpoint.to_owned()),
            ("script", digits) => self.address_of(&hex::decode(digits).ok()?),
            _ => None,
        }
    }

    fn from_numbers(text: &str) -> Option<Coin> {
        let mut parts = text.splitn(3, ',').map(str::trim);
        let p2pkh_version = parts.next()?.parse().ok()?;
        let p2sh_version = parts.next()?.parse().ok()?;
        if p2pkh_version == p2sh_version {
            return None;
        }

        let bech32_prefix = match parts.next() {
            Some(prefix) if !prefix.bytes().all(|byte| byte.is_ascii_alphanumeric()) => {
                return None;
            }
            Some(prefix) => Some(Box::new(Hrp::parse(prefix).ok()?)),
            None => None,
        };
        Some(Coin { p2pkh_version, p2sh_version, bech32_prefix })
    }
}

impl FromStr for Coin {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Coin, Self::Err> {
        let text = text.trim().to_ascii_lowercase();
        let named = NAMED.iter().find(|(name, _)| *name == text);
        Coin::from_numbers(named.map_or(&text, |(_, numbers)| numbers)).ok_or(
            "expected bitcoin, litecoin, dogecoin, dash, or P2PKH-BYTE,P2SH-BYTE[,BECH32-PREFIX] \
             such as 111,58,rltc; `hypernode-wallet check` prints the value of your coin",
        )
    }
}

impl fmt::Display for Coin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = format!("{},{}", self.p2pkh_version, self.p2sh_version);
        if let Some(prefix) = &self.bech32_prefix {
            text += &format!(",{prefix}");
        }
        let named = NAMED.iter().find(|(_, numbers)| *numbers == text);
        f.write_str(named.map_or(&text, |(name, _)| name))
    }
}

/// What an entry holds for `output=TXID:N` or `script=HEX`. `None` for any other text.
pub(crate) fn hash_preimage(preimage: &str) -> Option<PowAddress> {
    match preimage.split_once('=')? {
        ("output", outpoint) => hash_outpoint(outpoint),
        ("script", digits) if digits.len() <= 2 * SCRIPT_BYTES_MAX => {
            Some(sha224(&hex::decode(digits).ok()?))
        }
        _ => None,
    }
}

fn hash_outpoint(text: &str) -> Option<PowAddress> {
    let (txid, index) = text.split_once(':')?;
    let is_index = index.parse::<u32>().is_ok_and(|number| number.to_string() == index);
    if !is_index || txid.len() != 64 || hex::decode(txid).is_err() {
        return None;
    }
    Some(sha224(text.as_bytes()))
}

fn sha224(bytes: &[u8]) -> PowAddress {
    PowAddress(Sha224::digest(bytes).into())
}

fn encode_base58(version: u8, hash: &[u8]) -> String {
    let content = [&[version], hash].concat();
    bs58::encode([&content[..], &checksum(&content)].concat()).into_string()
}

fn checksum(content: &[u8]) -> [u8; 4] {
    let digest = Sha256::digest(Sha256::digest(content));
    [digest[0], digest[1], digest[2], digest[3]]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Addresses of Bitcoin with their scripts, as the Python library embit writes them.
    const SAMPLES: [(&str, &str); 5] = [
        (
            "1GeiCghwCEqjGS3hDZ1g1SM95h6FCMMzv7",
            "76a914abababababababababababababababababababab88ac",
        ),
        ("3HLj8ECNk9A7Mbk8LegGS4i5EDNxfdCDn4", "a914abababababababababababababababababababab87"),
        (
            "bc1q4w46h2at4w46h2at4w46h2at4w46h2at25y74s",
            "0014abababababababababababababababababababab",
        ),
        (
            "bc1q4w46h2at4w46h2at4w46h2at4w46h2at4w46h2at4w46h2at4w4s37xqmw",
            "0020abababababababababababababababababababababababababababababababab",
        ),
        (
            "bc1p4w46h2at4w46h2at4w46h2at4w46h2at4w46h2at4w46h2at4w4smfxfrj",
            "5120abababababababababababababababababababababababababababababababab",
        ),
    ];

    fn coin(text: &str) -> Coin {
        text.parse().unwrap()
    }

    #[test]
    fn each_kind_of_address_has_its_script_and_back() {
        let bitcoin = coin("bitcoin");
        for (address, script) in SAMPLES {
            let preimage = format!("script={script}");
            assert_eq!(hex::encode(&bitcoin.script_of(address).unwrap()), script);
            assert_eq!(bitcoin.show(&preimage).as_deref(), Some(address));
            assert_eq!(bitcoin.read(address), hash_preimage(&preimage));
            assert_eq!(bitcoin.show(&format!("{preimage}87")), None);
        }
        assert_eq!(bitcoin.read(&SAMPLES[2].0.to_uppercase()), bitcoin.read(SAMPLES[2].0));
    }

    #[test]
    fn wrong_address_is_refused_with_its_cause() {
        for (address, _) in SAMPLES {
            assert_eq!(coin("litecoin").script_of(address), Err(OTHER_COIN));
            assert_eq!(coin("dogecoin").script_of(address), Err(OTHER_COIN));
            assert_eq!(coin("bitcoin").script_of(&address[..address.len() - 1]), Err(MISTYPED));
        }
        assert_eq!(coin("litecoin").script_of(&format!("{:q<121}", "ltcmweb1")), Err(CONFIDENTIAL));
    }

    #[test]
    fn coin_is_a_name_or_its_numbers() {
        assert_eq!(coin(" 48, 50, LTC").to_string(), "litecoin");
        assert_eq!(coin("111,58,rltc").to_string(), "111,58,rltc");
        for wrong in ["", "monero", "48", "5,5", "256,5", "0,5,", "0,5,bc,tb"] {
            assert!(wrong.parse::<Coin>().is_err(), "{wrong}");
        }
    }
}
