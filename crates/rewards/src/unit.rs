//! What a coin's amounts are counted in.

use hypernode_core::types::network::Network;
use hypernode_core::types::pow::Coin;

/// What amounts are counted in if the coin has no known ticker.
pub(crate) const UNNAMED_UNIT: &str = "coins";

/// What the coin's amounts are counted in. Some wallets show thousandths of it.
pub fn unit_of(network: &Network) -> &'static str {
    match Coin::of(network).map(Coin::to_string).as_deref() {
        Some("bitcoin") => "BTC",
        Some("litecoin") => "LTC",
        Some("dogecoin") => "DOGE",
        Some("dash") => "DASH",
        _ => UNNAMED_UNIT,
    }
}
