//! Formats and parses dates and times, always in UTC.

use hypernode_core::types::clock::Timestamp;
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

use super::local_time::LocalTime;

/// We count from here, since `jiff::Timestamp` lacks 9999-12-31, on which many certificates end.
const UNIX_EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// Formats a time as in `2026-12-17`.
pub fn format_day(at: Timestamp) -> String {
    date_time(at).date().to_string()
}

/// Formats a time as in `2026-12-17 14:02:09Z`.
pub fn format_to_second(at: Timestamp) -> String {
    date_time(at).strftime("%F %TZ").to_string()
}

/// Formats a time for a message, as in `17 December 2026 at 14:02 UTC`.
pub fn format_in_words(at: Timestamp) -> String {
    LocalTime::new(at, &TimeZone::UTC).in_full()
}

/// Formats a time as in the log: `2026-12-17T14:02:09.250Z`.
pub fn format_to_millisecond(at: Timestamp) -> String {
    format!("{:.3}Z", date_time(at))
}

/// Parses a day such as `2026-12-17` into its start and end in Unix seconds. If the text has a time
/// of day, start and end are equal.
pub fn parse_unix_range(text: &str) -> Option<(u64, u64)> {
    let text = text.trim().trim_end_matches("+00:00").trim_end_matches('Z').replace('T', " ");
    let (parsed, length) = match text.matches(':').count() {
        0 => (Date::strptime("%F", &text).map(DateTime::from), 86_400),
        1 => (DateTime::strptime("%F %H:%M", &text), 0),
        _ => (DateTime::strptime("%F %T%.f", &text), 0),
    };

    let start = timestamp(parsed.ok()?)?.0 / 1000;
    Some((start, start + length))
}

/// The date and time in UTC. A time beyond the year 9999 becomes the last one of that year.
pub fn date_time(at: Timestamp) -> DateTime {
    let ms = i64::try_from(at.0).unwrap_or(i64::MAX);
    UNIX_EPOCH.saturating_add(SignedDuration::from_millis(ms))
}

/// The moment of a date and time in UTC, or `None` before 1970.
pub fn timestamp(utc: DateTime) -> Option<Timestamp> {
    u64::try_from(utc.duration_since(UNIX_EPOCH).as_millis()).ok().map(Timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_formatted_with_all_its_digits() {
        let at = Timestamp(1_796_115_609_050);
        assert_eq!(format_day(at), "2026-12-01");
        assert_eq!(format_to_second(at), "2026-12-01 09:00:09Z");
        assert_eq!(format_to_millisecond(at), "2026-12-01T09:00:09.050Z");
        assert_eq!(format_to_millisecond(Timestamp(0)), "1970-01-01T00:00:00.000Z");
        assert_eq!(format_day(Timestamp(u64::MAX)), "9999-12-31");
    }

    #[test]
    fn date_in_another_zone_or_order_is_refused() {
        for text in ["2026-12-01 18:00+01:00", "2026-12-01T18:00:00-0500", "01-12-26", "2026-02-30"]
        {
            assert_eq!(parse_unix_range(text), None, "{text}");
        }
    }
}
