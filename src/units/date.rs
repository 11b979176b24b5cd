//! Formats and parses dates and times, always in UTC.

use hypernode_core::types::clock::Timestamp;
pub(crate) use hypernode_monitors::format_time as format_in_words;
use time::OffsetDateTime;
use time::macros::format_description;

/// Formats a time as in `2026-12-17`.
pub(crate) fn format_day(at: Timestamp) -> String {
    date_time(at).date().to_string()
}

/// Formats a time as in `2026-12-17 14:02:09Z`.
pub(crate) fn format_to_second(at: Timestamp) -> String {
    let form = format_description!("[year]-[month]-[day] [hour]:[minute]:[second]Z");
    date_time(at).format(form).unwrap_or_default()
}

/// Formats a time as in the log: `2026-12-17T14:02:09.250Z`.
pub(crate) fn format_to_millisecond(at: Timestamp) -> String {
    format!("{}.{:03}Z", format_to_second(at).trim_end_matches('Z').replace(' ', "T"), at.0 % 1000)
}

/// Parses a day such as `2026-12-17` into its start and end in Unix seconds. If the text has a time
/// of day, start and end are equal.
pub(crate) fn parse_unix_range(text: &str) -> Option<(u64, u64)> {
    let seconds = |text: String| {
        let moment = humantime::parse_rfc3339_weak(&text).ok()?;
        moment.duration_since(std::time::UNIX_EPOCH).ok().map(|it| it.as_secs())
    };
    let text = text.trim().trim_end_matches("+00:00").trim_end_matches('Z');
    match text.matches(':').count() {
        0 => seconds(format!("{text} 00:00:00")).map(|start| (start, start + 86_400)),
        1 => seconds(format!("{text}:00")).map(|at| (at, at)),
        _ => seconds(text.to_owned()).map(|at| (at, at)),
    }
}

pub(crate) fn date_time(at: Timestamp) -> OffsetDateTime {
    let seconds = i64::try_from(at.0 / 1000).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}
