//! The parsers of options that take a period or a time. All accept the forms of `units::moment`,
//! counted from this machine's clock.

use std::time::Duration;

use hypernode_core::types::clock::Timestamp;
use hypernode_node::host::clock::SystemClock;
use hypernode_units::duration;
use hypernode_units::moment::{self, Direction};
use hypernode_units::number::{parse_seconds_as_ms, parse_unsigned};

/// The end of a period that begins now.
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    pub delay: Duration,
    /// The exact end, if a time was given instead of a duration.
    pub at: Option<Timestamp>,
}

/// The start and the exclusive end of a day, or a point in time twice. A duration counts back.
pub fn parse_range(text: &str) -> Result<(Timestamp, Timestamp), String> {
    moment::parse(text, now(), Direction::Past)
}

/// A point in time. A day stands for its start.
pub fn parse_time(text: &str) -> Result<Timestamp, String> {
    parse_range(text).map(|(start, _)| start)
}

/// Like [`parse_time`], but a number means Unix seconds. Returns Unix milliseconds.
pub fn parse_time_or_seconds(text: &str) -> Result<u64, String> {
    parse_seconds_as_ms(text).or_else(|_| parse_time(text).map(|at| at.0))
}

/// The length of a period that ends now.
pub fn parse_lookback(text: &str) -> Result<Duration, String> {
    parse_length(text).unwrap_or_else(|| {
        let start = parse_time(text)?;
        let ms = now().0.checked_sub(start.0);
        ms.map(Duration::from_millis).ok_or_else(|| format!("{text:?} is in the future, in UTC"))
    })
}

/// A coming moment. A day stands for its start.
pub fn parse_deadline(text: &str) -> Result<Deadline, String> {
    parse_coming(text, |(start, _)| start)
}

/// The end of something that lasts until then. A day is included.
pub fn parse_until(text: &str) -> Result<Deadline, String> {
    parse_coming(text, |(_, end)| end)
}

fn parse_coming(
    text: &str,
    choose: fn((Timestamp, Timestamp)) -> Timestamp,
) -> Result<Deadline, String> {
    if let Some(delay) = parse_length(text) {
        return Ok(Deadline { delay: delay?, at: None });
    }
    let now = now();
    let at = choose(moment::parse(text, now, Direction::Future)?);
    let ms = at.0.checked_sub(now.0).ok_or_else(|| format!("{text:?} has passed, in UTC"))?;
    Ok(Deadline { delay: Duration::from_millis(ms), at: Some(at) })
}

/// `None` unless the text is a duration, or a number whose unit was forgotten.
fn parse_length(text: &str) -> Option<Result<Duration, String>> {
    let parsed = duration::parse(text);
    if parsed.is_err() && parse_unsigned(text).is_err() {
        return None;
    }
    Some(parsed)
}

fn now() -> Timestamp {
    SystemClock::start().now().wall
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn until_includes_its_day_and_keeps_a_time() {
        let end = |text| parse_until(text).unwrap().at;
        assert_eq!(end("2097-01-12"), parse_deadline("2097-01-13").unwrap().at);
        assert_eq!(end("2097-01-12 14:00"), parse_deadline("2097-01-12 14:00").unwrap().at);
    }
}
