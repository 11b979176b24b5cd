//! Writes times for messages.

use hypernode_core::types::clock::Timestamp;
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;

/// What the clocks of a zone show at some moment, in the parts of which sentences are made.
pub struct LocalTime {
    pub year: i16,
    /// Such as `17 December`.
    pub day: String,
    /// Such as `15:02`.
    pub time: String,
    /// Such as `CET`.
    pub zone: String,
}

impl LocalTime {
    /// The time `at` in a zone.
    pub fn new(at: Timestamp, zone: &TimeZone) -> LocalTime {
        let local = to_zoned(at, zone);
        LocalTime {
            year: local.year(),
            day: local.strftime("%-d %B").to_string(),
            time: local.strftime("%H:%M").to_string(),
            zone: zone.to_offset_info(local.timestamp()).abbreviation().to_owned(),
        }
    }

    /// Such as `17 December 2026 at 15:02 CET`.
    pub fn in_full(&self) -> String {
        format!("{} {} at {} {}", self.day, self.year, self.time, self.zone)
    }
}

/// The second that `at` lies in, on the clocks of a zone.
pub fn to_zoned(at: Timestamp, zone: &TimeZone) -> ZonedDateTime {
    let seconds = i64::try_from(at.0 / 1_000).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds).unwrap_or_default().to_zoned_datetime(zone.clone())
}
