//! Moments for people, in UTC.

use hypernode_core::types::clock::Timestamp;
use time::OffsetDateTime;
use time::macros::format_description;

/// As in `2026-12-17 14:02:09Z`.
pub fn to_second(at: Timestamp) -> String {
    let form = format_description!("[year]-[month]-[day] [hour]:[minute]:[second]Z");
    moment(at).format(form).unwrap_or_default()
}

/// As in `17 December 2026 at 14:02 UTC`.
pub fn in_words(at: Timestamp) -> String {
    let form =
        format_description!("[day padding:none] [month repr:long] [year] at [hour]:[minute] UTC");
    moment(at).format(form).unwrap_or_default()
}

fn moment(at: Timestamp) -> OffsetDateTime {
    let seconds = i64::try_from(at.0 / 1000).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}
