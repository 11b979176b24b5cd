//! Parses and formats whole numbers and sizes. Parsing accepts digits and nothing else, unlike
//! `str::parse`, which takes `+6969`.

/// Parses an unsigned decimal integer.
pub fn parse_unsigned(text: &str) -> Result<u64, String> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!("{text:?} is not a whole number"));
    }
    text.parse().map_err(|_| format!("{text} is too large"))
}

/// Parses an integer of at least 1.
pub fn parse_positive(text: &str) -> Result<u64, String> {
    match parse_unsigned(text)? {
        0 => Err("expected at least 1".to_owned()),
        number => Ok(number),
    }
}

/// A size in bytes, such as `512MiB`, `1 GB` or `1.5g`. All units count in steps of 1,024, as they
/// do for memory.
pub fn parse_byte_size(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|letter: char| letter.is_ascii_alphabetic())?);
    let unit: u64 = match unit {
        "m" | "mb" | "mib" => 1 << 20,
        "g" | "gb" | "gib" => 1 << 30,
        "t" | "tb" | "tib" => 1 << 40,
        _ => return None,
    };
    let (units, decimals) = number.trim_end().split_once('.').unwrap_or((number.trim_end(), "0"));
    // Three decimals are refused, because the point could be a thousands separator.
    if decimals.len() > 2 {
        return None;
    }
    let hundredths = parse_unsigned(&format!("{decimals:0<2}")).ok()?;
    let whole_bytes = parse_unsigned(units).ok()?.checked_mul(unit)?;
    whole_bytes.checked_add(hundredths * unit / 100)
}

/// A size as people read it: `340 KiB`, `1.5 GiB`.
pub fn format_bytes(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB")];
    let (shift, unit) =
        units.into_iter().find(|(shift, _)| bytes >> shift > 0).unwrap_or((10, "KiB"));
    match (u128::from(bytes) * 10) >> shift {
        tenths @ ..100 => format!("{}.{} {unit}", tenths / 10, tenths % 10),
        tenths => format!("{} {unit}", tenths / 10),
    }
}

/// A number of things in words: `1 message`, `2 messages`.
pub fn format_count(number: u64, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// Parses Unix seconds with up to three decimals, and returns milliseconds.
pub fn parse_seconds_as_ms(text: &str) -> Result<u64, String> {
    seconds_as_ms(text).ok_or_else(|| format!("{text:?} is not a unix time in seconds"))
}

fn seconds_as_ms(text: &str) -> Option<u64> {
    let (seconds, decimals) = text.split_once('.').unwrap_or((text, "0"));
    if decimals.is_empty() || decimals.len() > 3 {
        return None;
    }
    let ms = parse_unsigned(&format!("{decimals:0<3}")).ok()?;
    parse_unsigned(seconds).ok()?.checked_mul(1000)?.checked_add(ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_with_sign_or_space_is_refused() {
        assert_eq!(parse_unsigned("6969"), Ok(6969));
        assert_eq!(parse_unsigned("18446744073709551615"), Ok(u64::MAX));
        for bad in ["", "+6969", "-1", " 1", "1_000", "0x10", "1.0", "18446744073709551616", "٣"] {
            assert!(parse_unsigned(bad).is_err(), "{bad:?}");
        }
        assert!(parse_positive("0").is_err());
    }

    #[test]
    fn unix_time_with_decimals_is_accepted() {
        assert_eq!(parse_seconds_as_ms("1534716000"), Ok(1_534_716_000_000));
        assert_eq!(parse_seconds_as_ms("1534716000.0"), Ok(1_534_716_000_000));
        assert_eq!(parse_seconds_as_ms("1534716000.25"), Ok(1_534_716_000_250));
        for bad in ["", ".", "1.", ".5", "-1", "1.2345", "1.+5", "1e9", "18446744073709551615"] {
            assert!(parse_seconds_as_ms(bad).is_err(), "{bad:?}");
        }
    }
}
