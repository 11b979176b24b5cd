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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn known_coin_has_its_ticker_and_any_other_is_counted_in_coins() {
        let unit = |coin: &str| {
            let mut network = fixture::network(&[]);
            coin.parse::<Coin>().unwrap().put_into(&mut network);
            unit_of(&network)
        };

        let units = ["bitcoin", "litecoin", "dogecoin", "dash", "111,58,rltc"].map(unit);
        assert_eq!(units, ["BTC", "LTC", "DOGE", "DASH", "coins"]);
        assert_eq!(unit_of(&fixture::network(&[])), "coins");
    }
}
