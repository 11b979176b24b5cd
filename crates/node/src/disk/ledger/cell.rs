//! Parses amounts and times from the ledger's cells, which may hold values of any type.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::pow::{COIN, units_of_decimal, units_of_whole};
use rusqlite::types::ValueRef;

/// The most characters of an invalid cell that an error quotes.
const QUOTED_CHARS_MAX: usize = 40;
/// Amounts of fewer units have at most 15 digits, so each maps to a different `f64`.
const EXACT_F64_UNITS_MAX: f64 = 1e15;
/// Times in seconds are parsed like amounts. Dividing the result by this gives milliseconds.
const UNITS_IN_MS: i128 = COIN / 1_000;

/// Parses an amount of coins into units of 10^-8. The error describes what the cell holds.
pub(crate) fn parse_coin_amount(cell: ValueRef<'_>) -> Result<i128, String> {
    let units = match cell {
        ValueRef::Integer(coins) => units_of_whole(coins),
        ValueRef::Real(coins) => coins_to_units(coins),
        ValueRef::Text(text) => std::str::from_utf8(text).ok().and_then(units_of_decimal),
        ValueRef::Null | ValueRef::Blob(_) => None,
    };
    units.ok_or_else(|| describe(cell))
}

/// Converts coins to units, using the shortest decimal that parses to this `f64`.
fn coins_to_units(coins: f64) -> Option<i128> {
    if !coins.is_finite() {
        return None;
    }
    let units = (coins * 1e8).round();
    // Fast path: no two decimals of up to 15 digits share an `f64`, so this is the shortest.
    #[allow(clippy::cast_possible_truncation, reason = "a whole number below 10^15")]
    if units.abs() < EXACT_F64_UNITS_MAX && units / 1e8 == coins {
        return Some(i128::from(units as i64));
    }
    units_of_decimal(&format!("{coins:e}"))
}

/// Parses a cell that holds Unix seconds.
pub(crate) fn parse_time(cell: ValueRef<'_>) -> Option<Timestamp> {
    let ms = parse_coin_amount(cell).ok()? / UNITS_IN_MS;
    u64::try_from(ms).ok().map(Timestamp)
}

/// Describes a cell's content for an error message.
fn describe(cell: ValueRef<'_>) -> String {
    match cell {
        ValueRef::Null => "nothing".to_owned(),
        ValueRef::Integer(number) => number.to_string(),
        ValueRef::Real(number) => format!("{number:e}"),
        ValueRef::Text(text) => {
            let text = String::from_utf8_lossy(&text[..text.len().min(4 * QUOTED_CHARS_MAX)]);
            format!("{:?}", text.chars().take(QUOTED_CHARS_MAX).collect::<String>())
        }
        ValueRef::Blob(bytes) => format!("{} bytes", bytes.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_conversion_of_amounts_equals_exact_one() {
        let mut rng = hypernode_core::types::rng::Rng::from_text("cells");
        for _ in 0..20_000 {
            let length = 1 + u32::try_from(rng.below(18)).unwrap();
            let digits = rng.below(10_u64.pow(length));
            let text = format!("{digits}e-{}", rng.below(20));
            let coins: f64 = text.parse().unwrap();
            assert_eq!(coins_to_units(coins), units_of_decimal(&format!("{coins:e}")), "{text}");
        }
        for (coins, units) in
            [(0.1, Some(10_000_000)), (-0.0, Some(0)), (0.1 + 0.2, Some(30_000_000))]
        {
            assert_eq!(coins_to_units(coins), units);
        }
        for coins in [f64::NAN, f64::INFINITY, 1e308, -1e12] {
            assert_eq!(coins_to_units(coins), None);
        }
    }

    #[test]
    fn cell_without_valid_amount_is_quoted_in_the_error() {
        let shown = |cell| parse_coin_amount(cell).expect_err("no amount");
        assert_eq!(shown(ValueRef::Null), "nothing");
        assert_eq!(shown(ValueRef::Text(b"NaN")), "\"NaN\"");
        assert_eq!(shown(ValueRef::Blob(&[0; 7])), "7 bytes");
        assert_eq!(shown(ValueRef::Real(1e308)), "1e308");
        assert_eq!(shown(ValueRef::Integer(i64::MIN)), i64::MIN.to_string());
        assert!(shown(ValueRef::Text(&[b'x'; 10_000])).len() < 50);
        assert!(shown(ValueRef::Text(&[0xff; 100])).chars().count() < 50);
        assert_eq!(parse_coin_amount(ValueRef::Text(b"12.5")), Ok(1_250_000_000));
        assert_eq!(
            parse_time(ValueRef::Real(1_534_716_000.25)),
            Some(Timestamp(1_534_716_000_250))
        );
        assert_eq!(parse_time(ValueRef::Integer(-1)), None);
    }
}
