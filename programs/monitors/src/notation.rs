//! Settings as people write them: names, periods, JSON values and maintenance windows.
//!
//! Whatever is formatted here is parsed back to the same value, which exported files rely on.
//!
//! As a job's period, `1month` allows 31 days and `1year` 366.

use std::fmt;

use hypernode_core::types::text::{is_active, is_invisible};

use crate::definition::{JsonValue, KEYWORD_BYTES_MAX, MaintenanceWindow};
use crate::target::RequestError;

const DAY: u32 = 86_400;
/// The seconds that `humantime` gives a month and a year.
const MEAN_MONTH: u32 = 2_630_016;
const MEAN_YEAR: u32 = 31_557_600;
const WEEKDAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// A name without the marks and odd spaces that come with pasting, since nobody could type them
/// again. Joiners stay: Persian, the scripts of India and emoji need them.
pub fn clean_name(typed: &str) -> String {
    typed.replace(char::is_whitespace, " ").replace(is_stray_mark, "").trim().to_owned()
}

fn is_stray_mark(character: char) -> bool {
    let is_joiner = matches!(character, '\u{200c}' | '\u{200d}');
    !is_joiner && (is_invisible(character) || (is_active(character) && !character.is_control()))
}

/// Parses a time such as `90s`, `1h30m` or `2 weeks`.
pub fn parse_seconds(text: &str) -> Result<u32, String> {
    let text = text.trim();
    // In small letters, so that 5M are minutes.
    let time =
        humantime::parse_duration(&text.to_lowercase()).map_err(|_| match text.parse::<u64>() {
            Ok(_) => format!("{text:?} lacks its unit: {text}s, {text}m, {text}h or {text}d"),
            Err(_) => format!("{text:?} is not a duration such as 30s, 5m, 1h30m or 1d"),
        })?;
    if time.subsec_nanos() > 0 {
        return Err("expected whole seconds".to_owned());
    }
    u32::try_from(time.as_secs()).map_err(|_| format!("{text} is too long"))
}

/// Parses how often a job runs.
pub fn parse_job_period(text: &str) -> Result<u32, String> {
    let count = text.trim().strip_suffix('M').and_then(|number| number.trim().parse::<u8>().ok());
    if let Some(count @ 1..=12) = count {
        return Err(format!("{count}M can be minutes or months: write {count}min or {count}month"));
    }
    let text = match text.trim().trim_start_matches('@').to_lowercase().as_str() {
        "hourly" => "1h",
        "daily" => "1d",
        "weekly" => "1w",
        "monthly" => "1month",
        "yearly" => "1year",
        _ => text,
    };
    parse_seconds(text).map(longest_period)
}

/// Turns mean months or a mean year into the longest ones, in which a job must not count as late.
pub(crate) fn longest_period(seconds: u32) -> u32 {
    const DAYS_IN_MONTHS_MAX: [u32; 13] =
        [0, 31, 62, 92, 123, 153, 184, 215, 245, 276, 306, 337, 366];
    match DAYS_IN_MONTHS_MAX.get((seconds / MEAN_MONTH) as usize) {
        _ if seconds == MEAN_YEAR => 366 * DAY,
        Some(days) if seconds.is_multiple_of(MEAN_MONTH) => days * DAY,
        _ => seconds,
    }
}

/// Formats a time in the largest unit in which it is exact.
pub(crate) fn format_seconds(seconds: u32) -> String {
    let mut units = [(DAY, 'd'), (3600, 'h'), (60, 'm')].into_iter();
    let (length, unit) = units
        .find(|(length, _)| seconds > 0 && seconds.is_multiple_of(*length))
        .unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}

/// Formats ranges of HTTP statuses, such as `200-299,401`.
pub fn format_statuses(statuses: &[(u16, u16)]) -> String {
    let ranges = statuses
        .iter()
        .map(|(low, high)| if low == high { low.to_string() } else { format!("{low}-{high}") });
    ranges.collect::<Vec<_>>().join(",")
}

impl JsonValue {
    /// Parses `PATH=VALUE`. The path is `a.b[0]`, also after `$` or Gatus's `[BODY]`, or a JSON
    /// pointer. Other comparisons are refused: as a literal text they would be down for ever.
    pub(crate) fn parse(text: &str) -> Result<JsonValue, RequestError> {
        let (path, value) = text.split_once('=').ok_or_else(invalid_json_value)?;
        let value = value.strip_prefix('=').unwrap_or(value).trim();
        let pointer = parse_json_path(path.trim()).ok_or_else(invalid_json_value)?;
        let equals = unquote(value).to_owned();
        let is_function = value.starts_with("pat(") || value.starts_with("any(");
        let is_long = pointer.len().max(equals.len()) > KEYWORD_BYTES_MAX;
        if value.is_empty() || is_function || is_long || text.contains(is_active) {
            return Err(invalid_json_value());
        }
        Ok(JsonValue { pointer, equals })
    }
}

fn invalid_json_value() -> RequestError {
    RequestError::new(
        "the JSON value is not a path and the value that it must equal",
        format!(
            "write it as status=UP or disks[0].ok=true, with up to {KEYWORD_BYTES_MAX} bytes on \
             each side"
        ),
    )
}

impl fmt::Display for JsonValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let JsonValue { pointer, equals } = self;
        let dotted = pointer.strip_prefix('/').unwrap_or("$").replace('/', ".");
        let is_same = parse_json_path(&dotted).as_ref() == Some(pointer);
        let is_word = !equals.is_empty()
            && equals
                .chars()
                .all(|character| character.is_alphanumeric() || ".-_".contains(character));
        let quote = if is_word { "" } else { "'" };
        write!(f, "{}={quote}{equals}{quote}", if is_same { &dotted } else { pointer })
    }
}

fn parse_json_path(path: &str) -> Option<String> {
    if path.is_empty() || path.ends_with(['!', '<', '>']) {
        return None;
    }
    if path.starts_with('/') {
        return Some(path.to_owned());
    }
    let after_root = path.strip_prefix("[BODY]").or(path.strip_prefix('$'));
    let mut rest =
        after_root.filter(|rest| rest.is_empty() || rest.starts_with(['.', '['])).unwrap_or(path);
    let mut pointer = String::new();
    while !rest.is_empty() {
        rest = rest.strip_prefix('.').unwrap_or(rest);
        let (key, is_valid);
        if let Some(inner) = rest.strip_prefix('[') {
            (key, rest) = inner.split_once(']')?;
            is_valid = unquote(key) != key || key.parse::<u32>().is_ok();
        } else {
            (key, rest) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
            is_valid = !key.is_empty() && !key.contains(['(', ')', '*', ']']);
        }
        if !is_valid {
            return None;
        }
        pointer += &format!("/{}", unquote(key).replace('~', "~0").replace('/', "~1"));
    }
    Some(pointer)
}

fn unquote(text: &str) -> &str {
    ['"', '\'']
        .into_iter()
        .find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote))
        .unwrap_or(text)
}

impl MaintenanceWindow {
    /// Parses `[DAYS] HH:MM-HH:MM`, or `START for LENGTH`, where the start is `[DAYS] HH:MM` or a
    /// cron line. The caller checks the cron line and the length.
    pub(crate) fn parse(text: &str) -> Option<MaintenanceWindow> {
        let text = join_words(text).replace(['–', '—'], "-");
        if let Some((start, length)) = text.split_once(" for ") {
            let cron = parse_weekly_start(start).map_or(start.to_owned(), |(cron, _)| cron);
            return Some(MaintenanceWindow { cron, seconds: parse_seconds(length).ok()? });
        }
        let (start, end) = text.rsplit_once('-')?;
        let (cron, from) = parse_weekly_start(start.trim())?;
        // The window may pass midnight, and equal times mean a whole day.
        let seconds = (parse_clock(end)? + DAY - from - 1) % DAY + 1;
        Some(MaintenanceWindow { cron, seconds })
    }

    /// The window as days and two times of day, if it can be written so.
    fn as_weekly(&self) -> Option<String> {
        let [minute, hour, "*", "*", days] = self.cron.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let from = parse_clock(&format!("{hour}:{minute:0>2}"))?;
        let to = (from + self.seconds % DAY + DAY - 1) % DAY + 1;
        let days = if days == "*" { "daily" } else { days };
        let text = format!("{days} {}-{}", format_clock(from), format_clock(to));
        (MaintenanceWindow::parse(&text)? == *self).then_some(text)
    }
}

impl fmt::Display for MaintenanceWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.as_weekly() {
            Some(text) => f.write_str(&text),
            None => write!(f, "{} for {}", self.cron, format_seconds(self.seconds)),
        }
    }
}

/// The words of a text with one space between them. Crontabs are often aligned with tabs.
pub(crate) fn join_words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The cron line for `[DAYS] HH:MM`, and that time in seconds after midnight.
fn parse_weekly_start(text: &str) -> Option<(String, u32)> {
    let (days, clock) = text.rsplit_once(' ').unwrap_or(("daily", text));
    let days = days.to_lowercase();
    let at = parse_clock(clock).filter(|at| *at < DAY)?;
    let days: String = match days.trim_start_matches("every ") {
        "daily" | "day" => "*".to_owned(),
        days => days.split_inclusive([',', '-']).map(shorten_weekday).collect::<Option<_>>()?,
    };
    let days = days.split(',').map(split_at_sunday).collect::<Vec<_>>().join(",");
    Some((format!("{} {} * * {days}", at / 60 % 60, at / 3600), at))
}

/// Turns `mondays,` into `Mon,`. The comma or dash after the day stays.
fn shorten_weekday(part: &str) -> Option<String> {
    let word = part.trim_end_matches([',', '-']);
    let stem = word.trim().trim_end_matches('s');
    let day = WEEKDAYS.iter().find(|day| stem.len() > 1 && day.to_lowercase().starts_with(stem))?;
    Some(format!("{}{}", &day[..3], &part[word.len()..]))
}

fn weekday_number(day: &str) -> Option<usize> {
    WEEKDAYS.iter().position(|weekday| weekday.starts_with(day))
}

/// Cron knows no range of days across the end of the week, such as `Fri-Mon`.
fn split_at_sunday(days: &str) -> String {
    match days.split_once('-') {
        Some((from, to)) if from != "Sun" && weekday_number(from) > weekday_number(to) => {
            format!("{from}-Sun,Sun-{to}")
        }
        _ => days.to_owned(),
    }
}

/// The seconds after midnight of a time from `0:00` to `24:00`.
fn parse_clock(text: &str) -> Option<u32> {
    let (hour, minute) = text.trim().split_once(':')?;
    if minute.len() != 2 {
        return None;
    }
    let hour: u8 = hour.parse().ok()?;
    let minute: u8 = minute.parse().ok()?;
    let at = u32::from(hour) * 3600 + u32::from(minute) * 60;
    (minute < 60 && at <= DAY).then_some(at)
}

fn format_clock(at: u32) -> String {
    format!("{:02}:{:02}", at / 3600, at / 60 % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_and_years_are_as_long_as_they_can_be() {
        let periods = [("1 month", 31), ("Monthly", 31), ("3 months", 92), ("12months", 366)];
        for (text, days) in periods.into_iter().chain([("1y", 366), ("30d", 30), ("@weekly", 7)]) {
            assert_eq!(parse_job_period(text), Ok(days * DAY), "{text}");
        }
        assert!(parse_job_period("1M").unwrap_err().contains("minutes or months"));
        assert_eq!((parse_job_period("30M"), parse_seconds("1M")), (Ok(1800), Ok(60)));
    }

    #[test]
    fn json_values_are_read_in_the_notations_of_other_tools() {
        for (text, pointer, equals) in [
            ("status=UP", "/status", "UP"),
            ("[BODY].data[0].ok == true", "/data/0/ok", "true"),
            ("[BODY][1] == 5", "/1", "5"),
            ("$.a['b.c/d'] = \"x = 'y' \"", "/a/b.c~1d", "x = 'y' "),
            (".state=''", "/state", ""),
            ("$schema=1", "/$schema", "1"),
            ("/a.b=1", "/a.b", "1"),
            ("$=true", "", "true"),
        ] {
            let value = JsonValue::parse(text).expect(text);
            assert_eq!((&*value.pointer, &*value.equals), (pointer, equals));
            assert_eq!(JsonValue::parse(&value.to_string()), Ok(value));
        }
        let others =
            "a|a=|=1|a != 1|a>=1|len([BODY].a) == 1|a[*]=1|$..a=1|a == pat(*b)|[STATUS] == 200";
        others.split('|').for_each(|text| assert!(JsonValue::parse(text).is_err(), "{text}"));
    }

    #[test]
    fn windows_are_read_as_times_of_day_or_cron_lines() {
        for (text, cron, minutes, shown) in [
            ("3:00-4:30", "0 3 * * *", 90, "daily 03:00-04:30"),
            ("mon-FRIDAY 23:30 – 00:15", "30 23 * * Mon-Fri", 45, "Mon-Fri 23:30-00:15"),
            ("Saturdays, Sun 00:00-24:00", "0 0 * * Sat,Sun", 1440, "Sat,Sun 00:00-24:00"),
            ("Fri-Mon 1:00-2:00", "0 1 * * Fri-Sun,Sun-Mon", 60, "Fri-Sun,Sun-Mon 01:00-02:00"),
            ("every Fri 18:00 for 2d", "0 18 * * Fri", 2880, "0 18 * * Fri for 2d"),
            ("0  3\t1 * * for 1h", "0 3 1 * *", 60, "0 3 1 * * for 1h"),
        ] {
            let window = MaintenanceWindow::parse(text).expect(text);
            assert_eq!((&*window.cron, window.seconds / 60), (cron, minutes));
            assert_eq!(window.to_string(), shown);
            assert_eq!(MaintenanceWindow::parse(shown), Some(window));
        }
        for text in ["03:00", "3-4", "S 03:00-04:00", "25:00-26:00", "3:60-4:00", "0 3 * * *"] {
            assert_eq!(MaintenanceWindow::parse(text), None, "{text}");
        }
    }
}
