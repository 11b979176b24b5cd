//! Lengths of time as people write them: `2s`, `500ms`, `3m`; and as they read them.

use std::time::Duration;

use humantime::DurationError;
pub use hypernode_core::types::clock::words;

use super::number::parse_unsigned;

/// A duration from its text: numbers with their units, such as `10 s`, `2min` or `1h30m`.
pub fn parse(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    // In small letters, so that 5M are minutes and not months.
    let parsed = humantime::parse_duration(&text.to_lowercase());
    let duration = parsed.map_err(|error| match error {
        DurationError::NumberOverflow => format!("{text} is too long"),
        _ if parse_unsigned(text).is_ok() => {
            format!("{text:?} lacks its unit: {text}s, {text}m, {text}h or {text}d")
        }
        _ => format!("{text:?} is not a duration such as 500ms, 2s, 3m or 1h30m"),
    })?;
    let ms = u64::try_from(duration.as_millis()).map_err(|_| format!("{text} is too long"))?;
    Ok(Duration::from_millis(ms))
}

/// Formats a duration like [`words`], but in milliseconds below ten seconds: `1850 ms`.
pub fn format_precise(ms: u64) -> String {
    if ms < 10_000 { format!("{ms} ms") } else { words(ms) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_is_read_as_people_type_it() {
        let ms = |text: &str| parse(text).map(|duration| duration.as_millis()).ok();
        assert_eq!(ms("2s"), Some(2_000));
        assert_eq!(ms("500ms"), Some(500));
        assert_eq!(ms("3m"), Some(180_000));
        assert_eq!(ms("1h"), Some(3_600_000));
        assert_eq!(ms("3d"), ms("72h"));
        for text in ["1h30m", "1 h 30 min", "90M", "1.5 hours", " 5400 sec "] {
            assert_eq!(ms(text), Some(5_400_000), "{text}");
        }
        for bad in ["", "2", "s", "+2s", "-2s", "1,5h", "1h30", "99999999999999999999s"] {
            assert_eq!(ms(bad), None, "{bad:?}");
        }
        assert_eq!(ms("18446744073709551615m"), None);
    }

    #[test]
    fn duration_is_shown_in_its_largest_units() {
        let cases = [(0, "0 ms"), (999, "999 ms"), (61_000, "61 s"), (180_000, "3 min")];
        for (ms, expected) in cases {
            assert_eq!(words(ms), expected);
        }
        assert_eq!(words(18_600_000), "5 h 10 min");
        assert_eq!(words(1_036_800_000), "12 days");
    }
}
