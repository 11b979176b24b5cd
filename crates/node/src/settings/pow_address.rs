//! Checks a PoW address that a person has typed. It is stricter than the ledger, which takes a
//! mistyped reward address, and then the rewards are lost.

use hypernode_core::types::pow::{AddressForms, Coin, PowAddress};
use hypernode_core::types::text::mailed_words;
use sha2::{Digest, Sha256};

/// Returns an address as the ledger writes it, or `None` for an empty text.
fn parse_pow_address(typed: &str, forms: AddressForms) -> Result<Option<String>, String> {
    if typed.trim().is_empty() {
        return Ok(None);
    }

    let text: String = mailed_words(typed).collect();
    let text = PowAddress::parse(&text.to_lowercase()).map_or(text, |hex| hex.to_string());
    let why = match forms.read(&text) {
        Some(_) if has_bad_checksum(&text) => {
            "this Bis1 address is mistyped: its checksum is wrong"
        }
        Some(_) => return Ok(Some(text)),
        None if forms == AddressForms::Hex => "a PoW address on this network has 56 hex digits",
        None => "a PoW address has 56 hex digits, or is a whole address that begins with Bis1",
    };
    Err(why.to_owned())
}

/// Like [`parse_pow_address`], but takes the addresses of the network's coin if it names one. A hash
/// stays valid, since it may have been set before the network named its coin.
pub(crate) fn parse_reward(
    typed: &str,
    forms: AddressForms,
    coin: Option<&Coin>,
) -> Result<Option<String>, String> {
    let Some(coin) = coin else { return parse_pow_address(typed, forms) };
    parse_pow_address(typed, AddressForms::Hex).or_else(|_| {
        let text: String = mailed_words(typed).collect();
        // A wallet's "copy" may give a URI, such as litecoin:ADDRESS?label=rewards.
        let address = text.split('?').next().and_then(|uri| uri.rsplit(':').next());
        Ok(coin.address_of(&coin.script_of(address.unwrap_or_default())?))
    })
}

/// Like [`parse_pow_address`], but says so if the network's coin has no address as the owner.
pub(crate) fn parse_owner(
    typed: &str,
    forms: AddressForms,
    coin: Option<&Coin>,
) -> Result<Option<String>, String> {
    parse_pow_address(typed, forms).map_err(|why| match coin {
        Some(_) => "this coin needs no owner: give only the reward address".to_owned(),
        None => why,
    })
}

/// Whether it is a `Bis1` address with a wrong checksum. That is SHA-256 for Ed25519 keys, and
/// twice that for ECDSA keys.
pub fn has_bad_checksum(address: &str) -> bool {
    let bytes = bs58::decode(address).into_vec().unwrap_or_default();
    let is_right = bytes.split_last_chunk::<4>().is_some_and(|(content, checksum)| {
        let once = Sha256::digest(content);
        once.starts_with(checksum) || Sha256::digest(once).starts_with(checksum)
    });
    address.starts_with("Bis1") && !is_right
}
