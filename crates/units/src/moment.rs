//! Reads the start or the end of a period: a duration, a day, or a time as the program prints it.

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use jiff::civil::Date;

use super::number::parse_unsigned;
use super::{date, duration};

/// Where a duration or a time of day lies, if the text does not say so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Past,
    Future,
}

/// Returns the start and the exclusive end of a day. For a point in time the two are equal.
pub fn parse(
    text: &str,
    now: Timestamp,
    direction: Direction,
) -> Result<(Timestamp, Timestamp), String> {
    // `outages` marks an uncertain time with a question mark.
    let lower = text.trim().trim_end_matches('?').to_lowercase();
    let bare = lower.trim_end_matches("utc").trim_end();
    let today = now.0 - now.0 % DAY_MS;
    let range = match bare {
        "now" => Some((now.0, now.0)),
        "today" => Some((today, today + DAY_MS)),
        "yesterday" => Some((today.saturating_sub(DAY_MS), today)),
        "tomorrow" => Some((today + DAY_MS, today + 2 * DAY_MS)),
        _ => parse_date_or_point(bare, now.0, direction),
    };
    let Some((start, end)) = range else {
        return Err(format!(
            "{text:?} is not a time in UTC such as 2026-12-01 or 2026-12-01 18:00:00Z, nor a duration such as 6h or 7d"
        ));
    };
    Ok((Timestamp(start), Timestamp(end)))
}

/// Reads a date in digits or in words, or else a point in time. Returns the start and the end in
/// Unix milliseconds.
fn parse_date_or_point(text: &str, now: u64, direction: Direction) -> Option<(u64, u64)> {
    if let Some(range) = parse_date(text) {
        return Some(range);
    }
    if let Some(digits) = words_to_digits(text)
        && let Some(range) = parse_date(&digits)
    {
        return Some(range);
    }

    let at = parse_unix_ms(text)
        .or_else(|| parse_time_of_day(text, now, direction))
        .or_else(|| parse_distance(text, now, direction))?;
    Some((at, at))
}

fn parse_unix_ms(text: &str) -> Option<u64> {
    // A shorter number than Unix milliseconds may be a year, or seconds.
    if text.len() != 13 {
        return None;
    }
    parse_unsigned(text).ok()
}

fn parse_date(text: &str) -> Option<(u64, u64)> {
    if !text.is_ascii() {
        return None;
    }
    let (start, end) = date::parse_unix_range(&text.to_uppercase())?;
    let decimals = text.split_once('.').map_or("", |(_, rest)| rest).chars();
    let decimals: String = decimals.take_while(char::is_ascii_digit).collect();
    let ms = parse_unsigned(&format!("{decimals:0<3.3}")).ok()?;
    Some((start * 1000 + ms, end * 1000 + ms))
}

/// Rewrites the form of alerts, `17 december 2026 at 14:02`, as `2026-12-17 14:02`.
fn words_to_digits(text: &str) -> Option<String> {
    let (day, time) = text.split_once(" at ").unwrap_or((text, ""));
    let [day, name, year] = Vec::from_iter(day.split_whitespace())[..] else { return None };
    let date = Date::strptime("%d %b %Y", format!("{day} {} {year}", name.get(..3)?)).ok()?;
    let is_month = date.strftime("%B").to_string().to_lowercase().starts_with(name);
    is_month.then(|| format!("{date} {time}"))
}

/// The last or the next moment at which clocks in UTC show this time.
fn parse_time_of_day(text: &str, now: u64, direction: Direction) -> Option<u64> {
    if !text.contains(':') {
        return None;
    }
    let (offset, _) = parse_date(&format!("1970-01-01 {text}"))?;
    let at = now - now % DAY_MS + offset;
    Some(match direction {
        Direction::Past if at > now => at.saturating_sub(DAY_MS),
        Direction::Future if at < now => at + DAY_MS,
        Direction::Past | Direction::Future => at,
    })
}

/// Reads `7d`, `3 min ago` or `in 40 s`.
fn parse_distance(text: &str, now: u64, direction: Direction) -> Option<u64> {
    let (text, direction) = match (text.strip_prefix("in "), text.strip_suffix(" ago")) {
        (Some(text), _) => (text, Direction::Future),
        (None, Some(text)) => (text, Direction::Past),
        (None, None) => (text, direction),
    };
    let ms = u64::try_from(duration::parse(text).ok()?.as_millis()).ok()?;
    match direction {
        Direction::Past => Some(now.saturating_sub(ms)),
        Direction::Future => now.checked_add(ms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-01 18:00:00Z
    const NOW: Timestamp = Timestamp(1_796_148_000_000);

    fn start(text: &str, direction: Direction) -> String {
        date::format_to_second(parse(text, NOW, direction).unwrap().0)
    }

    #[test]
    fn each_printed_time_is_read_back() {
        let at = Timestamp(NOW.0 - 180_000);
        let printed = [date::format_to_second(at), date::format_in_words(at), at.0.to_string()];
        let others = ["2026-12-01 17:57:00Z?", "17:57:00Z", "17:57 UTC", "3 min ago", "3m"];
        for text in printed.iter().map(String::as_str).chain(others) {
            assert_eq!(parse(text, NOW, Direction::Past), Ok((at, at)), "{text}");
        }
        let at = Timestamp(at.0 + 50);
        assert_eq!(parse(&date::format_to_millisecond(at), NOW, Direction::Past), Ok((at, at)));
    }

    #[test]
    fn durations_and_times_of_day_follow_the_direction() {
        assert_eq!(start("7d", Direction::Future), "2026-12-08 18:00:00Z");
        assert_eq!(start("in 40 s", Direction::Past), "2026-12-01 18:00:40Z");
        assert_eq!(start("19:00", Direction::Past), "2026-11-30 19:00:00Z");
        assert_eq!(start("17:00", Direction::Future), "2026-12-02 17:00:00Z");
        assert_eq!(start("Yesterday", Direction::Past), "2026-11-30 00:00:00Z");
    }

    #[test]
    fn other_zones_and_unclear_texts_are_refused() {
        for text in
            ["", "7", "25:00", "1.12.2026", "1 December 2026 at 15:02 CET", "18:00:00+01:00"]
        {
            assert!(parse(text, NOW, Direction::Past).is_err(), "{text}");
        }
    }
}
