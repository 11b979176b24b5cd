//! Amounts of coins as a maintainer types them, and as a payout file has them.

use hypernode_units::number::parse_unsigned;

/// Amounts have eight decimals, as on the PoW ledger.
const DECIMALS: usize = 8;

/// Parses a decimal amount into its smallest units.
pub fn parse_amount(text: &str) -> Result<u64, String> {
    parse_units(text).filter(|units| *units > 0).ok_or_else(|| {
        format!("{text:?} is no amount above 0 with at most {DECIMALS} decimals, such as 1250.5")
    })
}

fn parse_units(text: &str) -> Option<u64> {
    let (coins, decimals) = text.split_once('.').unwrap_or((text, "0"));
    if decimals.is_empty() || decimals.len() > DECIMALS {
        return None;
    }
    let coins = parse_unsigned(coins).ok()?;
    let decimals = parse_unsigned(&format!("{decimals:0<DECIMALS$}")).ok()?;
    coins.checked_mul(10_u64.pow(8))?.checked_add(decimals)
}

/// Formats an amount with all eight decimals.
pub fn format_amount(units: u64) -> String {
    let coin = 10_u64.pow(8);
    format!("{}.{:0DECIMALS$}", units / coin, units % coin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_have_eight_decimals() {
        for (text_of, units) in [("1", 100_000_000), ("0.00000001", 1), ("1250.5", 125_050_000_000)]
        {
            assert_eq!(parse_amount(text_of), Ok(units));
        }
        assert_eq!(
            (format_amount(1), format_amount(10_000_000_000)),
            ("0.00000001".into(), "100.00000000".into())
        );
        for bad in ["", "0", "-1", "1.", ".5", "1.000000001", "1e3", "999999999999999"] {
            assert!(parse_amount(bad).is_err(), "{bad:?}");
        }
    }
}
