//! What a monitor watches. Definitions are stored in the chain as JSON, so their keys must stay.

use std::fmt;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::text::{is_active, is_invisible};
use serde::{Deserialize, Serialize};
use url::Url;

/// The most monitors of one member.
pub const MONITORS_PER_MEMBER_MAX: usize = 50;
/// The longest name of a monitor, in characters.
pub const NAME_CHARS_MAX: usize = 100;
/// The longest name of a monitor, in bytes.
pub const NAME_BYTES_MAX: usize = 200;
/// The longest URL in bytes. A whole definition must fit a record of 1,024 bytes.
pub const URL_BYTES_MAX: usize = 400;
/// The longest keyword, or expected DNS answer, in bytes.
pub const KEYWORD_BYTES_MAX: usize = 100;
/// The most ranges of accepted HTTP statuses.
pub const STATUS_RANGES_MAX: usize = 8;
/// The seconds that may lie between two probes.
pub const PROBE_EVERY_SECONDS: RangeInclusive<u32> = 30..=86_400;
/// The seconds that a probe may be given.
pub const PROBE_TIMEOUT_SECONDS: RangeInclusive<u32> = 1..=25;
/// The seconds that may lie between two reports of a job.
pub const JOB_EVERY_SECONDS: RangeInclusive<u32> = 30..=366 * 86_400;
/// The seconds by which a job may be allowed to be late.
pub const JOB_GRACE_SECONDS: RangeInclusive<u32> = 1..=366 * 86_400;
/// The seconds for which an alarm or an all-clear may be held back.
pub const PATIENCE_SECONDS: RangeInclusive<u32> = 0..=7 * 86_400;
/// The seconds that a maintenance window may last.
pub const MAINTENANCE_SECONDS: RangeInclusive<u32> = 60..=7 * 86_400;

/// Stands for a monitor's owner and name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MonitorId(pub(crate) [u8; 12]);

/// A monitor as its owner has set it up. Every member can read this, so it holds no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    pub name: String,
    pub check: Check,
    /// The time between two probes, or between two reports of a job.
    pub every_seconds: u32,
    /// How long a probe may take, or how late a job may be.
    pub timeout_seconds: u32,
    /// Whether the target is in the owner's home. Then only the owner's board probes it.
    pub home: bool,
    /// Whether the status page shows the monitor to everybody.
    pub public: bool,
    pub paused: bool,
    /// When the monitor was added, resumed, or given another target. Older results do not count.
    pub since: Timestamp,
    #[serde(default, skip_serializing_if = "Timing::is_default")]
    pub timing: Timing,
}

/// When a job is expected, and when the owner wants to hear of a fault.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// How long the target must be down before the owner is told.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down_after_seconds: Option<u32>,
    /// How long the target must be up again before the owner is told.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub up_after_seconds: Option<u32>,
    /// When a job runs, as in a crontab. `every_seconds` is then only an estimate of its period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// The time zone of `cron` and `maintenance`, such as `Europe/Berlin`. The default is UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<MaintenanceWindow>,
}

/// A repeating time in which a fault alarms nobody.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceWindow {
    /// When the window begins, as in a crontab.
    pub cron: String,
    /// How long it lasts.
    pub seconds: u32,
}

/// A value that a JSON answer must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JsonValue {
    /// Where the value is, as a JSON pointer (RFC 6901).
    pub pointer: String,
    /// The text of a string, or the JSON of a number, `true`, `false` or `null`.
    pub equals: String,
}

/// What is tested. A `host` is a name in lower-case ASCII, or an IP address without brackets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Check {
    Http {
        /// An `http` or `https` URL without a user or password.
        url: String,
        /// A text that the body must contain.
        keyword: Option<String>,
        /// A text that the body must not contain.
        #[serde(skip_serializing_if = "Option::is_none")]
        absent: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        json: Option<JsonValue>,
        /// The lowest and highest of each range of accepted statuses. A redirect is followed
        /// unless its own status is accepted.
        statuses: Vec<(u16, u16)>,
        /// Whether any certificate is accepted.
        insecure: bool,
        /// How many days before its certificate ends the owner is warned; 0 for never.
        certificate_days: u16,
        /// Whether requests need headers that only the owner's board has.
        has_headers: bool,
    },
    Tcp {
        host: String,
        port: u16,
    },
    Ping {
        host: String,
    },
    Dns {
        name: String,
        record: RecordType,
        /// The host and port of the name server to ask, in place of each home's own.
        server: Option<(String, u16)>,
        /// A value that one of the answers must have.
        expect: Option<String>,
    },
    Job {
        /// The hash of the secret in the job's ping URL, by [`hash_ping_secret`].
        secret_hash: Hash,
    },
}

/// The types of DNS record that a monitor can ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum RecordType {
    A,
    Aaaa,
    Cname,
    Mx,
    Ns,
    Txt,
}

/// The part of a monitor that no other member learns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secrets {
    /// Request headers, each as `Name: value`.
    pub headers: Vec<String>,
    /// The secret in a job's ping URL.
    pub ping: Option<String>,
}

impl MonitorId {
    /// The id of a member's monitor. The case of the name does not matter.
    pub fn new(owner: &PublicKey, name: &str) -> MonitorId {
        let digest = hash("monitor", &[&owner.0, fold_name(name).as_bytes()]);
        MonitorId(*digest.0.first_chunk().expect("a hash has 32 bytes"))
    }
}

impl Definition {
    /// Whether the definition keeps all limits. Another member's is used only if it does.
    pub fn is_valid(&self) -> bool {
        let (every, timeout) = if self.is_job() {
            (JOB_EVERY_SECONDS, JOB_GRACE_SECONDS)
        } else {
            (PROBE_EVERY_SECONDS, PROBE_TIMEOUT_SECONDS)
        };
        is_name(&self.name)
            && every.contains(&self.every_seconds)
            && timeout.contains(&self.timeout_seconds)
            && self.check.is_valid()
            && self.timing.is_valid()
            && (self.is_job() || self.timing.cron.is_none())
    }

    /// Whether the monitor has a setting that version 1 of the settings lacks (`record.rs`).
    pub fn has_newer_settings(&self) -> bool {
        !self.timing.is_default() || self.check != self.check.without_newer_settings()
    }

    /// Whether the monitor waits for reports, and is never probed.
    pub fn is_job(&self) -> bool {
        matches!(self.check, Check::Job { .. })
    }

    pub(crate) fn every_ms(&self) -> u64 {
        u64::from(self.every_seconds) * 1_000
    }

    pub(crate) fn timeout_ms(&self) -> u64 {
        u64::from(self.timeout_seconds) * 1_000
    }

    /// Whether the results so far still count after a change to `other`.
    pub(crate) fn shares_results_with(&self, other: &Definition) -> bool {
        (self.since, self.paused, self.home, &self.check)
            == (other.since, other.paused, other.home, &other.check)
    }

    /// Whether only the owner's board can probe the target.
    pub fn is_owner_only(&self) -> bool {
        self.home || self.check.has_headers()
    }
}

impl Timing {
    fn is_default(&self) -> bool {
        *self == Timing::default()
    }

    /// Leaves cron lines and zones unparsed: boards differ in the zones they know, and must still
    /// agree on which definition is in force.
    fn is_valid(&self) -> bool {
        self.down_after_seconds.is_none_or(|seconds| PATIENCE_SECONDS.contains(&seconds))
            && self.up_after_seconds.is_none_or(|seconds| PATIENCE_SECONDS.contains(&seconds))
            && self.cron.as_deref().is_none_or(is_short_line)
            && self.time_zone.as_deref().is_none_or(is_short_line)
            && self.maintenance.as_ref().is_none_or(|window| {
                is_short_line(&window.cron) && MAINTENANCE_SECONDS.contains(&window.seconds)
            })
    }
}

impl Check {
    /// Whether secrets that were saved for `other` count for this check. The newer settings are
    /// ignored, because release 0.3.0 leaves them out of the check that it saves with the secrets.
    pub fn shares_secrets_with(&self, other: &Check) -> bool {
        self.without_newer_settings() == other.without_newer_settings()
    }

    /// Whether requests need headers that only the owner's board has.
    pub fn has_headers(&self) -> bool {
        matches!(self, Check::Http { has_headers: true, .. })
    }

    fn without_newer_settings(&self) -> Check {
        let mut check = self.clone();
        if let Check::Http { absent, json, .. } = &mut check {
            *absent = None;
            *json = None;
        }
        check
    }

    /// The host that a probe contacts, or the name that it looks up. `None` for a job.
    pub fn host(&self) -> Option<String> {
        match self {
            Check::Http { url, .. } => bare_host(&Url::parse(url).ok()?),
            Check::Tcp { host, .. }
            | Check::Ping { host }
            | Check::Dns { server: Some((host, _)), .. }
            | Check::Dns { name: host, server: None, .. } => Some(host.clone()),
            Check::Job { .. } => None,
        }
    }

    /// The host and the port to which a probe connects, if it uses TCP.
    pub(crate) fn tcp_server(&self) -> Option<(String, u16)> {
        match self {
            Check::Http { url, .. } => {
                let url = Url::parse(url).ok()?;
                bare_host(&url).zip(url.port_or_known_default())
            }
            Check::Tcp { host, port, .. } => Some((host.clone(), *port)),
            Check::Ping { .. } | Check::Dns { .. } | Check::Job { .. } => None,
        }
    }

    fn is_valid(&self) -> bool {
        match self {
            Check::Http { url, keyword, absent, json, statuses, .. } => {
                url.len() <= URL_BYTES_MAX
                    && is_normal_url(url)
                    && self.host().is_some_and(|host| is_host(&host))
                    && keyword.as_deref().is_none_or(is_keyword)
                    && absent.as_deref().is_none_or(is_keyword)
                    && json.as_ref().is_none_or(|json| {
                        is_short_line(&json.pointer) && is_short_line(&json.equals)
                    })
                    && (1..=STATUS_RANGES_MAX).contains(&statuses.len())
            }
            Check::Tcp { host, port } => is_host(host) && *port > 0,
            Check::Ping { host } => is_host(host),
            Check::Dns { name, server, expect, .. } => {
                is_host(name)
                    && server.as_ref().is_none_or(|(host, port)| is_host(host) && *port > 0)
                    && expect.as_deref().is_none_or(is_keyword)
            }
            Check::Job { .. } => true,
        }
    }
}

/// Shows the target in a form that `monitor add` takes. A job has none.
impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Check::Http { url, .. } => f.write_str(url),
            Check::Tcp { host, port } => write!(f, "tcp://{}:{port}", bracket_ipv6(host)),
            Check::Ping { host } => write!(f, "ping://{}", bracket_ipv6(host)),
            Check::Dns { name, .. } => write!(f, "dns://{name}"),
            Check::Job { .. } => Ok(()),
        }
    }
}

/// Whether a text can name a monitor: any visible line that is safe for a terminal. Browsers drop
/// `.` and `..` from the path of a URL, so a name needs more than dots.
pub fn is_name(text: &str) -> bool {
    let has_visible_part = text.contains(|character: char| {
        character != '.' && !character.is_whitespace() && !is_invisible(character)
    });
    has_visible_part
        && text.trim() == text
        && text.len() <= NAME_BYTES_MAX
        && text.chars().count() <= NAME_CHARS_MAX
        && !text.contains(is_active)
}

/// The form in which names are compared. Keyboards differ in whether they put a variation selector
/// after an emoji, and phones type a curly apostrophe.
pub fn fold_name(name: &str) -> String {
    name.to_lowercase().replace('\u{fe0f}', "").replace('’', "'")
}

pub(crate) fn bracket_ipv6(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

fn is_short_line(text: &str) -> bool {
    text.len() <= KEYWORD_BYTES_MAX && !text.contains(is_active)
}

fn is_keyword(text: &str) -> bool {
    !text.is_empty() && is_short_line(text)
}

/// Whether a text is an `http` or `https` URL in its normal form, without a user or password.
fn is_normal_url(text: &str) -> bool {
    let Ok(url) = Url::parse(text) else { return false };
    matches!(url.scheme(), "http" | "https")
        && !url.authority().contains('@')
        && url.as_str() == text
}

/// Whether a text is an IP address, or a host name in lower-case ASCII without a final dot.
pub fn is_host(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok() || (text.len() <= 253 && text.split('.').all(is_label))
}

fn is_label(label: &str) -> bool {
    (1..=63).contains(&label.len())
        && !label.starts_with('-')
        && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

/// The hash by which every member recognises the secret of a ping URL.
pub fn hash_ping_secret(secret: &str) -> Hash {
    hash("ping secret", &[secret.as_bytes()])
}

/// The host of a URL, without the brackets of an IPv6 address.
fn bare_host(url: &Url) -> Option<String> {
    Some(url.host_str()?.trim_matches(['[', ']']).to_owned())
}
