//! Reads the sections of a file of monitors, and remembers the line of each key.

use std::ops::RangeInclusive;

use toml::de::{DeTable, DeValue};

use crate::notation::{clean_name, parse_job_period, parse_seconds};
use crate::request::{MonitorKind, MonitorRequest, RequestError};

/// The keys of a section. A key comes after those on which its meaning depends.
const KEYS: &str = "name, target, job, cron, every, timeout, grace, keyword, absent, json_value, \
    status, header, insecure, certificate_days, type, server, expect, down_after, up_after, \
    maintenance, time_zone, secret, home, public, paused";
/// Every member has the hash of a job's secret, and could guess a shorter one.
const SECRET_CHARS: RangeInclusive<usize> = 16..=64;

/// A mistake in a file, with the number of its line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {}: {}", .0, .1.message)]
pub struct MonitorFileError(pub usize, pub RequestError);

/// One `[[monitor]]` of a file.
pub struct Section<'a> {
    line: usize,
    /// In the order of [`KEYS`].
    entries: Vec<Entry<'a>>,
}

struct Entry<'a> {
    key: &'static str,
    line: usize,
    value: &'a DeValue<'a>,
}

/// What a section asks for.
#[derive(Default)]
pub(super) struct Wanted {
    pub request: MonitorRequest,
    pub is_paused: bool,
    pub secret: Option<String>,
    /// Whether the monitor needs headers that the file does not hold.
    pub needs_headers: bool,
}

/// The sections of a file, given its text and the TOML that was parsed from it.
pub fn read_sections<'a>(
    text: &str,
    file: &'a DeTable<'a>,
) -> Result<Vec<Section<'a>>, MonitorFileError> {
    let line_ends: Vec<usize> = text.match_indices('\n').map(|(offset, _)| offset).collect();
    let line_at = |offset: usize| line_ends.partition_point(|end| *end < offset) + 1;
    let mut sections = Vec::new();
    for (key, list) in file {
        let tables = match list.get_ref().as_array() {
            Some(tables) if key.get_ref() == "monitor" => tables,
            _ => return Err(expected_monitor(line_at(key.span().start))),
        };
        for table in tables {
            let line = line_at(table.span().start);
            let mut section = Section { line, entries: Vec::new() };
            for (key, value) in table.get_ref().as_table().ok_or_else(|| expected_monitor(line))? {
                section.insert(key.get_ref(), line_at(key.span().start), value.get_ref())?;
            }
            section.entries.sort_by_key(|entry| KEYS.split(", ").position(|key| key == entry.key));
            sections.push(section);
        }
    }
    if sections.is_empty() { Err(expected_monitor(1)) } else { Ok(sections) }
}

fn expected_monitor(line: usize) -> MonitorFileError {
    let action = "begin each monitor with a line [[monitor]], in double brackets";
    MonitorFileError(line, RequestError::new("expected a monitor", action))
}

impl<'a> Section<'a> {
    fn insert(
        &mut self,
        typed: &str,
        line: usize,
        value: &'a DeValue<'a>,
    ) -> Result<(), MonitorFileError> {
        let lower = typed.to_lowercase().replace('-', "_");
        // These are the names that the API and other tools use.
        let name = match lower.as_str() {
            "url" => "target",
            "interval" => "every",
            "headers" => "header",
            "timezone" => "time_zone",
            name => name,
        };
        let error = match KEYS.split(", ").find(|key| *key == name) {
            Some(key) if self.entries.iter().all(|entry| entry.key != key) => {
                self.entries.push(Entry { key, line, value });
                return Ok(());
            }
            Some(key) => RequestError::new(format!("{key} is there twice"), "delete one of them"),
            None => RequestError::new(format!("unknown key {typed:?}"), format!("use {KEYS}")),
        };
        Err(MonitorFileError(line, error))
    }

    /// The line of a key, or of the section if it lacks the key.
    pub(super) fn line_of(&self, key: &str) -> usize {
        self.entries.iter().find(|entry| entry.key == key).map_or(self.line, |entry| entry.line)
    }

    pub(super) fn keys(&self) -> impl DoubleEndedIterator<Item = &'static str> {
        self.entries.iter().map(|entry| entry.key)
    }

    /// What the section asks for, as if it lacked the key `without`.
    pub(super) fn read(&self, without: Option<&str>) -> Result<Wanted, MonitorFileError> {
        let mut wanted = Wanted::default();
        for Entry { key, line, value } in
            self.entries.iter().filter(|entry| Some(entry.key) != without)
        {
            wanted.set(key, value).map_err(|why| {
                MonitorFileError(
                    *line,
                    RequestError::new(format!("{key}: {why}"), "correct the line"),
                )
            })?;
        }
        Ok(wanted)
    }
}

impl Wanted {
    fn set(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        let request = &mut self.request;
        match key {
            "name" => request.name = clean_name(&read_text(value)?),
            "target" => request.target = Some(read_text(value)?),
            "job" => {
                request.kind = Some(MonitorKind::Job);
                request.every_seconds = Some(parse_job_period(&read_text(value)?)?);
            }
            "cron" => request.cron = Some(read_text(value)?),
            "every" if request.kind.is_some() => return Err("the job has a period already".into()),
            "every" => request.every_seconds = Some(parse_seconds(&read_text(value)?)?),
            "timeout" => request.timeout_seconds = Some(parse_seconds(&read_text(value)?)?),
            "grace" => request.grace_seconds = Some(parse_seconds(&read_text(value)?)?),
            "keyword" => request.keyword = Some(read_text(value)?),
            "absent" => request.absent = Some(read_text(value)?),
            "json_value" => request.json_value = Some(read_text(value)?),
            "status" => request.status = Some(read_list(value)?.join(",")),
            "header" => match value.as_bool() {
                Some(true) => self.needs_headers = true,
                Some(false) => request.headers = Some(Vec::new()),
                None => request.headers = Some(read_list(value)?),
            },
            "insecure" => request.insecure = Some(read_flag(value)?),
            "certificate_days" => {
                request.certificate_days =
                    Some(read_text(value)?.parse().or(Err("expected a number of days"))?);
            }
            "type" => request.record = Some(read_text(value)?),
            "server" => request.server = Some(read_text(value)?),
            "expect" => request.expect = Some(read_text(value)?),
            "down_after" => request.down_after = Some(read_text(value)?),
            "up_after" => request.up_after = Some(read_text(value)?),
            "maintenance" => request.maintenance = Some(read_text(value)?),
            "time_zone" => request.time_zone = Some(read_text(value)?),
            "secret" => {
                self.secret = Some(read_secret(value)?);
                request.new_secret = Some(true);
            }
            "home" => request.home = Some(read_flag(value)?),
            "public" => request.public = Some(read_flag(value)?),
            "paused" => self.is_paused = read_flag(value)?,
            _ => return Err("unknown key".into()),
        }
        Ok(())
    }
}

fn read_flag(value: &DeValue<'_>) -> Result<bool, &'static str> {
    value.as_bool().ok_or("expected true or false, without quotes")
}

fn read_text(value: &DeValue<'_>) -> Result<String, String> {
    match value {
        DeValue::String(text) if text.contains(char::REPLACEMENT_CHARACTER) => {
            Err("a letter is not saved in UTF-8".into())
        }
        DeValue::String(text) if text.contains(char::is_control) => {
            Err("expected one line; put a text with a backslash in single quotes".into())
        }
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) if number.radix() == 10 => Ok(number.as_str().to_owned()),
        _ => Err("expected a text in quotes".into()),
    }
}

fn read_list(value: &DeValue<'_>) -> Result<Vec<String>, String> {
    match value.as_array() {
        Some(list) => list.iter().map(|element| read_text(element.get_ref())).collect(),
        None => Ok(vec![read_text(value)?]),
    }
}

fn read_secret(value: &DeValue<'_>) -> Result<String, String> {
    let secret = read_text(value)?;
    let is_plain = secret
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || "-_".contains(character));
    if is_plain && SECRET_CHARS.contains(&secret.len()) {
        return Ok(secret);
    }
    let (least, most) = SECRET_CHARS.into_inner();
    Err(format!("expected the end of the job's address: {least} to {most} letters, digits, - or _"))
}
