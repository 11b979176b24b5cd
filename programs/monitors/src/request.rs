//! Turns what an owner asks for into a monitor's definition and secrets.
//!
//! The command, the page and other clients all send a [`MonitorRequest`], so they share its
//! defaults and its refusals. That is why no message here names a flag or a field of a form.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::text::{is_active, plain};
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::calendar::Schedule;
use crate::definition::{
    Check, Definition, JOB_EVERY_SECONDS, JOB_GRACE_SECONDS, JsonValue, KEYWORD_BYTES_MAX,
    MAINTENANCE_SECONDS, MaintenanceWindow, NAME_BYTES_MAX, NAME_CHARS_MAX, PATIENCE_SECONDS,
    PROBE_EVERY_SECONDS, PROBE_TIMEOUT_SECONDS, RecordType, STATUS_RANGES_MAX, Secrets, Timing,
    hash_ping_secret, is_name,
};
use crate::notation::{clean_name, join_words, longest_period, parse_seconds};
pub use crate::target::{MonitorKind, RequestError, port_only_note};
use crate::target::{ParsedTarget, is_at_home, parse_host, parse_record_type, parse_server};

/// The longest definition as JSON. It leaves room for the rest of a record, and for the byte that
/// resuming adds.
const DEFINITION_BYTES_MAX: usize = 990;
const HEADERS_MAX: usize = 8;
/// The limit for all headers of a monitor together.
const HEADER_BYTES_MAX: usize = 4096;
const CERTIFICATE_DAYS_MAX: u16 = 365;

pub(crate) const DEFAULT_EVERY_SECONDS: u32 = 60;
pub(crate) const DEFAULT_TIMEOUT_SECONDS: u32 = 10;
pub(crate) const DEFAULT_STATUSES: (u16, u16) = (200, 299);
pub(crate) const DEFAULT_CERTIFICATE_DAYS: u16 = 14;
/// Cron lines are sampled from 1 January 2024, so that a line gives the same monitor on any day.
const SAMPLES_FROM: Timestamp = Timestamp(1_704_067_200_000);
const SAMPLED_RUNS: usize = 32;

/// The body of `POST /v1/monitors`. A setting that is left out keeps its value, or its default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MonitorRequest {
    #[serde(default)]
    pub action: MonitorAction,
    pub name: String,
    /// The target as the owner has typed it: a URL, `HOST:PORT`, `ping://HOST` or `dns://NAME`.
    pub target: Option<String>,
    /// Needed for a job. Otherwise the target suggests the kind.
    pub kind: Option<MonitorKind>,
    pub every_seconds: Option<u32>,
    pub timeout_seconds: Option<u32>,
    /// How late a job may be.
    pub grace_seconds: Option<u32>,
    /// A text that the body must contain. An empty one removes the keyword.
    pub keyword: Option<String>,
    /// The accepted HTTP statuses, such as `200-299,401`.
    pub status: Option<String>,
    pub insecure: Option<bool>,
    pub certificate_days: Option<u16>,
    /// Secret headers, each as `Name: value`. They replace all others, and stay on this board.
    pub headers: Option<Vec<String>>,
    /// The type of DNS record, in upper or lower case.
    pub record: Option<String>,
    /// The name server as `HOST[:PORT]`. An empty text stands for each home's own.
    pub server: Option<String>,
    /// A value that a DNS answer must have. An empty text accepts any.
    pub expect: Option<String>,
    pub home: Option<bool>,
    pub public: Option<bool>,
    /// Whether a job gets a new ping URL in place of its old one.
    pub new_secret: Option<bool>,
    /// A text that the body must not contain.
    pub absent: Option<String>,
    /// A value that a JSON answer must have, such as `status=UP`.
    pub json_value: Option<String>,
    /// How long the target must be down before the owner is told, such as `5m`.
    pub down_after: Option<String>,
    /// How long it must be up again before the owner is told.
    pub up_after: Option<String>,
    /// When a job runs, such as `30 2 * * *`. It takes the place of `every_seconds`.
    pub cron: Option<String>,
    /// A repeating time without alarms, such as `Sun 03:00-04:00` or `0 3 1 * * for 2h`.
    pub maintenance: Option<String>,
    /// The time zone of `cron` and `maintenance`. An empty text stands for the owner's.
    pub time_zone: Option<String>,
}

/// The body of `POST /v1/monitor-file`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MonitorImportRequest {
    /// The file, in TOML.
    pub text: String,
    /// Whether the member's monitors that the file lacks are removed.
    #[serde(default)]
    pub remove_others: bool,
    /// Whether the answer only says what would happen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub preview: bool,
}

/// What the node contributes to a request.
#[derive(Clone)]
pub struct RequestContext {
    pub now: Timestamp,
    /// A random secret, for a job that needs a new ping URL.
    pub fresh_secret: String,
    /// The name of the owner's time zone.
    pub own_zone: String,
    /// Returns the proper spelling of a time zone's name, if the board knows the zone.
    pub find_zone: fn(&str) -> Option<String>,
}

/// What to do with a monitor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MonitorAction {
    #[default]
    Add,
    Change,
    Pause,
    Resume,
    Remove,
}

impl MonitorRequest {
    /// The monitor after this request, given the `old` one of the same name. To remove a monitor
    /// is left to the caller.
    pub fn apply(
        &self,
        old: Option<(&Definition, &Secrets)>,
        context: &RequestContext,
    ) -> Result<(Definition, Secrets), RequestError> {
        if matches!(self.action, MonitorAction::Add | MonitorAction::Change) {
            return self.define(old, context);
        }
        let (old, secrets) =
            old.ok_or_else(|| RequestError::new("there is no such monitor", "add it first"))?;
        if self.has_settings() {
            return Err(RequestError::new(
                "pause, resume and remove take only a name",
                "change the settings in a request of their own",
            ));
        }
        let mut new = old.clone();
        match self.action {
            MonitorAction::Pause => new.paused = true,
            MonitorAction::Resume if old.paused => {
                new.paused = false;
                new.since = context.now;
            }
            _ => {}
        }
        Ok((new, secrets.clone()))
    }

    /// Whether the request holds more than an action and a name.
    pub fn has_settings(&self) -> bool {
        *self != MonitorRequest { action: self.action, name: self.name.clone(), ..Self::default() }
    }

    fn define(
        &self,
        old: Option<(&Definition, &Secrets)>,
        context: &RequestContext,
    ) -> Result<(Definition, Secrets), RequestError> {
        let (old, old_secrets) = old.unzip();
        let name = match old {
            Some(old) => old.name.clone(),
            None => clean_name(&self.name),
        };
        if !is_name(&name) {
            return Err(RequestError::new(
                if name.is_empty() {
                    "the monitor has no name"
                } else {
                    "this cannot be the name of a monitor"
                },
                format!(
                    "give one line of up to {NAME_CHARS_MAX} characters and {NAME_BYTES_MAX} bytes \
                     that has more than dots"
                ),
            ));
        }

        let mut secrets = old_secrets.cloned().unwrap_or_default();
        let old_check = old.map(|old| &old.check);
        let (mut check, login) =
            self.choose_check(old_check, &mut secrets, &context.fresh_secret)?;
        self.refuse_unfit_settings(kind_of(&check))?;
        self.set_http(&mut check, &mut secrets, login)?;
        self.set_dns(&mut check)?;
        let timing = self.choose_timing(old, &check, context)?;
        let (every_seconds, timeout_seconds) = match check {
            Check::Job { .. } => self.job_times(old.filter(|old| old.is_job()))?,
            _ => self.probe_times(old.filter(|old| !old.is_job()))?,
        };
        let home = self.decide_home(&check, old)?;

        let mut new = Definition {
            name,
            check,
            every_seconds,
            timeout_seconds,
            home,
            public: self.public.unwrap_or(old.is_some_and(|old| old.public)),
            paused: old.is_some_and(|old| old.paused),
            since: context.now,
            timing,
        };
        if let Some(old) = old
            && let Some(old_secrets) = old_secrets
            && is_same_test((old, old_secrets), (&new, &secrets))
        {
            new.since = old.since;
        }
        let fits = serde_json::to_vec(&new).is_ok_and(|json| json.len() <= DEFINITION_BYTES_MAX);
        if !fits || !new.is_valid() {
            return Err(RequestError::new(
                "the monitor does not fit into a record",
                "shorten its name, its target or the text that it expects",
            ));
        }
        Ok((new, secrets))
    }

    /// The check before this request's settings apply, and the header for a password in its URL.
    /// Secrets that do not belong to that check are dropped.
    fn choose_check(
        &self,
        old: Option<&Check>,
        secrets: &mut Secrets,
        fresh_secret: &str,
    ) -> Result<(Check, Option<String>), RequestError> {
        let old_kind = old.map(kind_of);
        let kind = self.kind.or(self.cron_line().map(|_| MonitorKind::Job)).or(old_kind);
        let is_job = kind == Some(MonitorKind::Job);
        let keeps_check = kind == old_kind && !(is_job && self.new_secret == Some(true));
        match (self.target.as_deref().filter(|text| !text.trim().is_empty()), old) {
            (Some(_), _) if self.kind == Some(MonitorKind::Job) => Err(RequestError::new(
                "a job has no target",
                "leave out the target; the job gets an address to call",
            )),
            (Some(text), _) => {
                Ok(retarget(old, ParsedTarget::parse(text, self.kind, old_kind)?, secrets))
            }
            (None, Some(old)) if keeps_check => Ok((old.clone(), None)),
            (None, _) if is_job => {
                *secrets = Secrets { headers: Vec::new(), ping: Some(fresh_secret.to_owned()) };
                Ok((Check::Job { secret_hash: hash_ping_secret(fresh_secret) }, None))
            }
            (None, _) => Err(RequestError::new(
                "the monitor has no target",
                "give one, such as https://example.org, or make the monitor a job",
            )),
        }
    }

    /// Empty and false values ask for nothing, so a form may send them with any kind.
    fn refuse_unfit_settings(&self, kind: MonitorKind) -> Result<(), RequestError> {
        let web = (kind == MonitorKind::Http, "start the target with https:// or http://");
        let dns = (kind == MonitorKind::Dns, "start the target with dns://");
        let job = (kind == MonitorKind::Job, "make the monitor a job");
        let settings = [
            ("a keyword", is_set(&self.keyword), web),
            ("an absent keyword", is_set(&self.absent), web),
            ("a JSON value", is_set(&self.json_value), web),
            ("a status", is_set(&self.status), web),
            ("accepting any certificate", self.insecure == Some(true), web),
            ("a warning about the certificate", self.certificate_days.is_some(), web),
            ("a header", self.headers.as_ref().is_some_and(|all| !all.is_empty()), web),
            ("a record type", is_set(&self.record), dns),
            ("a name server", is_set(&self.server), dns),
            ("an expected answer", is_set(&self.expect), dns),
            ("a cron line", is_set(&self.cron), job),
            ("a grace time", self.grace_seconds.is_some(), job),
            ("a new secret", self.new_secret == Some(true), job),
            ("a timeout", self.timeout_seconds.is_some(), (!job.0, "set the grace time instead")),
            ("probing at home", self.home == Some(true), (!job.0, "give the monitor a target")),
        ];
        match settings.into_iter().find(|(_, is_given, (fits, _))| *is_given && !fits) {
            Some((setting, _, (_, remedy))) => Err(RequestError::new(
                format!("{setting} does not apply to {}", kind.noun()),
                format!("leave it out, or {remedy}"),
            )),
            None => Ok(()),
        }
    }

    fn set_http(
        &self,
        check: &mut Check,
        secrets: &mut Secrets,
        login: Option<String>,
    ) -> Result<(), RequestError> {
        let Check::Http {
            keyword,
            absent,
            json,
            statuses,
            insecure,
            certificate_days,
            has_headers,
            ..
        } = check
        else {
            return Ok(());
        };
        if let Some(text) = &self.keyword {
            *keyword = parse_text("the keyword", text)?;
        }
        if let Some(text) = &self.absent {
            *absent = parse_text("the absent keyword", text)?;
        }
        if let Some(has) = keyword.as_deref()
            && let Some(lacks) = absent.as_deref()
            && has.contains(lacks)
        {
            return Err(RequestError::new(
                "no page can have this keyword and lack the absent one",
                "change one of them",
            ));
        }
        update(json, self.json_value.as_deref(), &JsonValue::parse)?;
        if let Some(text) = &self.status {
            *statuses = parse_statuses(text)?;
        }
        *insecure = self.insecure.unwrap_or(*insecure);
        *certificate_days = self.certificate_days.unwrap_or(*certificate_days);
        if *certificate_days > CERTIFICATE_DAYS_MAX {
            return Err(RequestError::new(
                "the warning about the certificate would come too early",
                format!("give up to {CERTIFICATE_DAYS_MAX} days, or 0 for no warning"),
            ));
        }

        let headers = &mut secrets.headers;
        if let Some(lines) = &self.headers {
            *headers = lines.iter().map(|line| parse_header(line)).collect::<Result<_, _>>()?;
            *has_headers = !headers.is_empty();
        }
        if let Some(login) = login {
            if self.headers.is_some() && headers.iter().any(|line| is_login_header(line)) {
                return Err(RequestError::new(
                    "there is both a password in the target and an Authorization header",
                    "leave out one of them",
                ));
            }
            headers.retain(|line| !is_login_header(line));
            headers.push(login);
            *has_headers = true;
        }
        if headers.len() > HEADERS_MAX || headers.concat().len() > HEADER_BYTES_MAX {
            return Err(RequestError::new(
                "the headers are too many or too long",
                format!("give up to {HEADERS_MAX} headers, of {HEADER_BYTES_MAX} bytes together"),
            ));
        }
        Ok(())
    }

    fn set_dns(&self, check: &mut Check) -> Result<(), RequestError> {
        let Check::Dns { record, server, expect, .. } = check else { return Ok(()) };
        if let Some(text) = &self.record {
            *record = parse_record_type(text)?;
        }
        if let Some(text) = &self.server {
            *server = if text.is_empty() { None } else { Some(parse_server(text)?) };
        }
        if let Some(text) = &self.expect {
            *expect = parse_text("the expected answer", text.trim())?;
        }
        if let Some(text) = expect {
            *text = parse_answer(*record, text)?;
        }
        Ok(())
    }

    /// The interval and the timeout of probes.
    fn probe_times(&self, old: Option<&Definition>) -> Result<(u32, u32), RequestError> {
        let defaults = (DEFAULT_EVERY_SECONDS, DEFAULT_TIMEOUT_SECONDS);
        let (every, timeout) = old.map_or(defaults, |old| (old.every_seconds, old.timeout_seconds));
        Ok((
            require_range(
                "the interval",
                self.every_seconds.unwrap_or(every),
                PROBE_EVERY_SECONDS,
            )?,
            require_range(
                "the timeout",
                self.timeout_seconds.unwrap_or(timeout),
                PROBE_TIMEOUT_SECONDS,
            )?,
        ))
    }

    /// The period and the grace time of a job. A default grace time follows a new period.
    fn job_times(&self, old: Option<&Definition>) -> Result<(u32, u32), RequestError> {
        let estimate = self.cron_line().map(estimate_period).transpose()?;
        if estimate.is_some() && self.every_seconds.is_some() {
            let message = "the job has both a period and a cron line";
            return Err(RequestError::new(message, "leave out one of them"));
        }
        let every = self.every_seconds.or(estimate).or(old.map(|old| old.every_seconds));
        let Some(every) = every else {
            return Err(RequestError::new("the job has no period", "say how often the job runs"));
        };
        let chosen_grace = match old {
            Some(old) if old.timeout_seconds != default_grace(old.every_seconds) => {
                Some(old.timeout_seconds)
            }
            _ => None,
        };
        let grace = self.grace_seconds.or(chosen_grace).unwrap_or(default_grace(every));
        Ok((
            require_range("the job's period", every, JOB_EVERY_SECONDS)?,
            require_range("the grace time", grace, JOB_GRACE_SECONDS)?,
        ))
    }

    fn cron_line(&self) -> Option<&str> {
        self.cron.as_deref().filter(|line| !line.trim().is_empty())
    }

    fn choose_timing(
        &self,
        old: Option<&Definition>,
        check: &Check,
        context: &RequestContext,
    ) -> Result<Timing, RequestError> {
        let mut timing = old.map(|old| old.timing.clone()).unwrap_or_default();
        if kind_of(check) != MonitorKind::Job || self.every_seconds.is_some() {
            timing.cron = None;
        }
        update(&mut timing.down_after_seconds, self.down_after.as_deref(), &parse_patience)?;
        update(&mut timing.up_after_seconds, self.up_after.as_deref(), &parse_patience)?;
        update(&mut timing.cron, self.cron.as_deref(), &|line| Ok(join_words(line)))?;
        update(&mut timing.maintenance, self.maintenance.as_deref(), &parse_window)?;
        update(&mut timing.time_zone, self.time_zone.as_deref(), &|name| {
            parse_zone(name, context)
        })?;
        if timing.cron.is_some() || timing.maintenance.is_some() {
            timing.time_zone.get_or_insert_with(|| context.own_zone.clone());
        } else if timing.time_zone.is_some() && self.time_zone.is_some() {
            return Err(RequestError::new(
                "a time zone applies only to a cron line or a maintenance window",
                "leave it out, or give one of them",
            ));
        } else {
            timing.time_zone = None;
        }
        Ok(timing)
    }

    fn decide_home(&self, check: &Check, old: Option<&Definition>) -> Result<bool, RequestError> {
        let host = check.host();
        match (host.as_deref().is_some_and(is_at_home), self.home) {
            (true, Some(false)) => Err(RequestError::new(
                "other homes cannot reach a private name or address",
                "let only your own board probe it, or give its public address",
            )),
            (true, _) => Ok(true),
            (false, Some(home)) => Ok(home),
            (false, None) => Ok(old.is_some_and(|old| old.home && old.check.host() == host)),
        }
    }
}

/// Whether the results of the `old` monitor say anything about the `new` one.
pub(crate) fn is_same_test(old: (&Definition, &Secrets), new: (&Definition, &Secrets)) -> bool {
    (&old.0.check, old.0.home, old.1) == (&new.0.check, new.0.home, new.1)
        && job_schedule(old.0) == job_schedule(new.0)
}

/// A job's period, and its cron line with the time zone. `None` if the monitor is not a job.
fn job_schedule(definition: &Definition) -> Option<(u32, Option<(&str, &str)>)> {
    let timing = &definition.timing;
    let calendar = timing.cron.as_deref().zip(timing.time_zone.as_deref());
    definition.is_job().then_some((longest_period(definition.every_seconds), calendar))
}

fn is_set(text: &Option<String>) -> bool {
    text.as_ref().is_some_and(|text| !text.is_empty())
}

/// How late a job with this period may be, unless its owner chooses.
pub(crate) fn default_grace(every_seconds: u32) -> u32 {
    (every_seconds / 10).clamp(60, 3600)
}

pub(crate) fn is_login_header(line: &str) -> bool {
    line.to_lowercase().starts_with("authorization:")
}

pub(crate) fn is_same_origin(one: &str, other: &str) -> bool {
    let (Ok(one), Ok(other)) = (Url::parse(one), Url::parse(other)) else { return false };
    one.origin() == other.origin()
}

/// Keeps a setting if no text is given for it, and removes it if the text is empty.
fn update<T>(
    setting: &mut Option<T>,
    text: Option<&str>,
    parse: &dyn Fn(&str) -> Result<T, RequestError>,
) -> Result<(), RequestError> {
    if let Some(text) = text.map(str::trim) {
        *setting = if text.is_empty() { None } else { Some(parse(text)?) };
    }
    Ok(())
}

fn kind_of(check: &Check) -> MonitorKind {
    match check {
        Check::Http { .. } => MonitorKind::Http,
        Check::Tcp { .. } => MonitorKind::Tcp,
        Check::Ping { .. } => MonitorKind::Ping,
        Check::Dns { .. } => MonitorKind::Dns,
        Check::Job { .. } => MonitorKind::Job,
    }
}

/// The check of a new target, with the settings of an old check of the same kind, and the header
/// for a password in the target. Headers stay only within their origin: they may hold a password.
fn retarget(
    old: Option<&Check>,
    target: ParsedTarget,
    secrets: &mut Secrets,
) -> (Check, Option<String>) {
    let old_headers = std::mem::take(secrets).headers;
    match (target, old.cloned()) {
        (ParsedTarget::Http { url: new_url, login }, old) => {
            let mut check =
                old.filter(|old| kind_of(old) == MonitorKind::Http).unwrap_or(Check::Http {
                    url: String::new(),
                    keyword: None,
                    absent: None,
                    json: None,
                    statuses: vec![DEFAULT_STATUSES],
                    insecure: false,
                    certificate_days: DEFAULT_CERTIFICATE_DAYS,
                    has_headers: false,
                });
            if let Check::Http { url, has_headers, .. } = &mut check {
                if is_same_origin(url, new_url.as_str()) {
                    secrets.headers = old_headers;
                } else {
                    *has_headers = false;
                }
                *url = new_url.into();
            }
            (check, login)
        }
        (ParsedTarget::Tcp { host, port }, _) => (Check::Tcp { host, port }, None),
        (ParsedTarget::Ping { host }, _) => (Check::Ping { host }, None),
        (ParsedTarget::Dns { name, record, server }, old) => {
            let (old_record, old_server, expect) = match old {
                Some(Check::Dns { record, server, expect, .. }) => (record, server, expect),
                _ => (RecordType::A, None, None),
            };
            let record = record.unwrap_or(old_record);
            let server = server.or(old_server);
            (Check::Dns { name, record, server, expect }, None)
        }
    }
}

fn require_range(
    what: &str,
    seconds: u32,
    range: RangeInclusive<u32>,
) -> Result<u32, RequestError> {
    if range.contains(&seconds) {
        return Ok(seconds);
    }
    let least = describe_limit(*range.start());
    let most = describe_limit(*range.end());
    Err(RequestError::new(
        format!("{what} is too {}", if seconds < *range.start() { "short" } else { "long" }),
        format!("give a time from {least} to {most}"),
    ))
}

fn describe_limit(seconds: u32) -> String {
    match seconds {
        1 => "1 second".to_owned(),
        ..86_400 => format!("{seconds} seconds"),
        86_400 => "1 day".to_owned(),
        _ => format!("{} days", seconds / 86_400),
    }
}

fn parse_zone(name: &str, context: &RequestContext) -> Result<String, RequestError> {
    let action = "give one such as Europe/Berlin, America/New_York or UTC";
    (context.find_zone)(&name.replace(' ', "_"))
        .ok_or_else(|| RequestError::new("this board does not know the time zone", action))
}

fn parse_patience(text: &str) -> Result<u32, RequestError> {
    let seconds = parse_seconds(text)
        .map_err(|why| RequestError::new(why, "say how long the message is to wait"))?;
    require_range("the wait before a message", seconds, PATIENCE_SECONDS)
}

fn parse_cron(line: &str) -> Result<Schedule, RequestError> {
    Schedule::parse(&join_words(line), TimeZone::UTC).map_err(|error| {
        let why = error.to_string();
        RequestError::new(
            format!("the cron line is not valid: {}", plain(why.trim_end_matches('.'))),
            "give minute, hour, day, month and weekday without the command, such as 30 2 * * *",
        )
    })
}

/// The longest gap in a sample of a cron line's runs. It decides the default grace time.
fn estimate_period(line: &str) -> Result<u32, RequestError> {
    let schedule = parse_cron(line)?;
    let runs = std::iter::successors(Some(SAMPLES_FROM), |at| schedule.next_after(*at));
    let runs: Vec<Timestamp> = runs.skip(1).take(SAMPLED_RUNS).collect();
    let longest = runs.windows(2).map(|pair| pair[1].since(pair[0]) / 1_000).max();
    let seconds = longest.and_then(|seconds| u32::try_from(seconds).ok()).unwrap_or(u32::MAX);
    Ok(seconds.min(*JOB_EVERY_SECONDS.end()))
}

fn parse_window(text: &str) -> Result<MaintenanceWindow, RequestError> {
    let action = "give one such as 03:00-04:00, Sat,Sun 22:00-06:00 or 0 3 1 * * for 2h";
    let window = MaintenanceWindow::parse(text)
        .ok_or_else(|| RequestError::new("the maintenance window is not valid", action))?;
    require_range("the maintenance window", window.seconds, MAINTENANCE_SECONDS)?;
    let starts = parse_cron(&window.cron)?;
    let length_ms = u64::from(window.seconds) * 1_000;
    // Steps of a day and a minute meet every minute of the day, and every day of the year.
    let mut samples = (0..24 * 60).map(|step| SAMPLES_FROM.plus(step * (DAY_MS + 60_000)));
    if samples.all(|at| starts.next_after(at).is_some_and(|next| next.since(at) <= length_ms)) {
        return Err(RequestError::new("the maintenance window would never end", action));
    }
    Ok(window)
}

fn parse_text(what: &str, text: &str) -> Result<Option<String>, RequestError> {
    if text.len() > KEYWORD_BYTES_MAX || text.contains(is_active) {
        return Err(RequestError::new(
            format!("{what} is too long, or has a control character"),
            format!("give one line of up to {KEYWORD_BYTES_MAX} bytes"),
        ));
    }
    Ok((!text.is_empty()).then(|| text.to_owned()))
}

fn parse_statuses(text: &str) -> Result<Vec<(u16, u16)>, RequestError> {
    if text.trim().is_empty() {
        return Ok(vec![DEFAULT_STATUSES]);
    }
    let ranges: Option<Vec<_>> = text.to_lowercase().split(',').map(parse_status_range).collect();
    ranges.filter(|ranges| ranges.len() <= STATUS_RANGES_MAX).ok_or_else(|| {
        RequestError::new(
            "the list of HTTP statuses is not valid",
            format!("give up to {STATUS_RANGES_MAX} statuses or ranges, such as 200-299,401"),
        )
    })
}

/// Parses `401`, `200-299` or `2xx`.
fn parse_status_range(text: &str) -> Option<(u16, u16)> {
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let low = parse_status(&low.replace("xx", "00"))?;
    let high = parse_status(&high.replace("xx", "99"))?;
    (low <= high).then_some((low, high))
}

fn parse_status(text: &str) -> Option<u16> {
    text.trim().parse().ok().filter(|status| (100..=599).contains(status))
}

/// Whether the name of a header may have this character.
fn is_token(character: char) -> bool {
    character.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(character)
}

fn parse_header(line: &str) -> Result<String, RequestError> {
    let (name, value) = line.split_once(':').unwrap_or_default();
    let name = name.trim();
    let value = value.trim();
    if name.is_empty()
        || !name.chars().all(is_token)
        || value.is_empty()
        || value.contains(is_active)
    {
        return Err(RequestError::new(
            "a header is not valid",
            "write each on one line, as Name: value",
        ));
    }
    Ok(format!("{name}: {value}"))
}

/// The normal form of an expected answer. One that no record of the type can have is refused, since
/// the monitor would be down for ever.
fn parse_answer(record: RecordType, text: &str) -> Result<String, RequestError> {
    let ip = text.parse::<IpAddr>().ok();
    let (answer, wanted) = match record {
        RecordType::A => (ip.filter(IpAddr::is_ipv4).map(|ip| ip.to_string()), "an IPv4 address"),
        RecordType::Aaaa => {
            (ip.filter(IpAddr::is_ipv6).map(|ip| ip.to_string()), "an IPv6 address")
        }
        RecordType::Txt => return Ok(text.to_owned()),
        // `dig` prints the preference before the host.
        RecordType::Mx if text.contains(' ') => {
            let (preference, host) = text.split_once(' ').unwrap_or_default();
            let parts = preference.parse::<u16>().ok().zip(parse_host(host.trim()));
            (parts.map(|(preference, host)| format!("{preference} {host}")), "a host name")
        }
        _ if ip.is_some() => (None, "a host name"),
        _ => (parse_host(text), "a host name"),
    };
    answer.ok_or_else(|| {
        RequestError::new(
            "the expected answer does not fit the record type",
            format!("expect {wanted}, or choose another record type"),
        )
    })
}

#[cfg(test)]
mod tests;
