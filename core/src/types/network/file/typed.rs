//! Values of a network file that people write in more than one way.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use toml::Value;
use toml::value::{Date, Datetime, Offset};

use crate::types::host_port::HostPort;

const EXPECTED_ORIGIN: &str =
    "origin: expected Unix seconds, or a date with time and zone, such as 2027-01-01T18:00:00Z";

/// Unix seconds, or a date. It needs its time zone, since all members must read the same moment.
pub fn origin<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let seconds = match Value::deserialize(deserializer)? {
        Value::Integer(seconds) => Some(seconds),
        Value::Datetime(moment) => unix_seconds(moment),
        Value::String(text) => text.parse().ok().or_else(|| unix_seconds(text.parse().ok()?)),
        Value::Float(_) | Value::Boolean(_) | Value::Array(_) | Value::Table(_) => None,
    };
    seconds.and_then(|it| u64::try_from(it).ok()).ok_or_else(|| Error::custom(EXPECTED_ORIGIN))
}

/// A list of hosts, or one text with commas between them.
pub fn peers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<HostPort>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    let texts: Option<Vec<&str>> = match &value {
        Value::Array(list) => list.iter().map(Value::as_str).collect(),
        one => one.as_str().map(|text| vec![text]),
    };
    let texts = texts.ok_or_else(|| Error::custom("peers: expected hosts in quotes"))?;
    HostPort::typed_list(&texts.join(",")).map_err(|why| Error::custom(format!("peers: {why}")))
}

fn unix_seconds(moment: Datetime) -> Option<i64> {
    let (time, days) = (moment.time?, days_since_1970(moment.date?));
    let offset = match moment.offset? {
        Offset::Z => 0,
        Offset::Custom { minutes } => i64::from(minutes),
    };
    let minutes = (days * 24 + i64::from(time.hour)) * 60 + i64::from(time.minute) - offset;
    Some(minutes * 60 + i64::from(time.second.unwrap_or(0)))
}

/// Years are counted from March here, so that a leap day is the last of its year.
fn days_since_1970(Date { year, month, day }: Date) -> i64 {
    let (year, month) = (i64::from(year) - i64::from(month <= 2), (i64::from(month) + 9) % 12);
    let days_of_years = year * 365 + year / 4 - year / 100 + year / 400;
    days_of_years + (153 * month + 2) / 5 + i64::from(day) - 719_469
}
