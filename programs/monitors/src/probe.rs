//! The work that a node hands to `hypernode watch` through `POST /v1/probes`, and its results.
//!
//! A result holds numbers and fixed cases only. So no text of a target can reach a page, a terminal
//! or a message, and no member learns a body through another's board.

use std::fmt;
use std::net::IpAddr;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::watch::Delivery;
use serde::{Deserialize, Serialize};

use crate::definition::Check;

/// The most probes that are handed out and not yet reported.
pub const RUNNING_PROBES_MAX: usize = 128;
/// So much of a body is read, unless it is still being searched for a keyword.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// So much of a body is searched for keywords.
pub const SEARCHED_BYTES_MAX: usize = 4 << 20;
/// The most redirects that are followed, as in browsers.
pub const REDIRECTS_MAX: usize = 20;

/// The body of `POST /v1/probes`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkRequest {
    /// Whether the caller wants work. Then the answer comes when there is some, or after eight
    /// seconds, or two minutes on a coin's board without monitors. Otherwise it comes at once, and
    /// is empty.
    pub wait: bool,
    /// Whether the node itself has started the caller, for want of another.
    pub is_fallback: bool,
    /// The outcomes of probes, each with its ticket.
    pub outcomes: Vec<(u64, Outcome)>,
    /// What has become of alerts, each with its ticket.
    pub deliveries: Vec<(u64, Delivery)>,
}

/// The answer to `POST /v1/probes`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Work {
    pub probes: Vec<Probe>,
    pub alerts: Vec<Alert>,
}

/// One test of a target.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Probe {
    pub ticket: u64,
    /// The test to make. It is never a job.
    pub check: Check,
    /// The limit for the whole probe, with all lookups and redirects.
    pub timeout_ms: u64,
    /// Secret request headers. They go only to the server of the check's own URL.
    pub headers: Vec<String>,
    pub scope: Scope,
}

/// Which addresses a probe may contact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// All, since our own owner has named a target at home.
    Any,
    /// Public ones, since our own owner has named a target on the internet.
    Public,
    /// Public ones outside this home, since another member has named the target. `own_ips` are the
    /// home's public addresses, as far as the node knows them.
    Foreign { own_ips: Vec<IpAddr> },
}

/// What a probe has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Up {
        time_ms: u32,
        certificate_ends: Option<Timestamp>,
    },
    Down(TargetError),
    /// This board cannot test the target, so it has no say.
    Unable(ProbeError),
}

/// What is wrong with a target. Frames hold the position of a case, so add new ones at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TargetError {
    Timeout,
    UnknownName,
    PrivateAddress,
    Refused,
    Unreachable,
    Reset,
    BadAnswer,
    Status(u16),
    KeywordMissing,
    TooManyRedirects,
    BadRedirect,
    CertificateExpired,
    CertificateName,
    CertificateUntrusted,
    Tls,
    DnsError(u8),
    DnsNoRecord,
    DnsOtherAnswer,
    JobLate,
    JobUnfinished,
    JobFailed(Option<u8>),
    KeywordPresent,
    KeywordNotInPart,
    NotJson,
    JsonMissing,
    JsonDiffers,
    JsonTooLarge,
    Stalled,
}

/// Why a board cannot test a target. Add new cases at the end, as for [`TargetError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum ProbeError {
    #[error("this home has no IPv6")]
    NoIpv6,
    #[error("this home has no IPv4")]
    NoIpv4,
    #[error("curl is not installed on this board")]
    NoCurl,
    #[error("this board may not send pings (net.ipv4.ping_group_range)")]
    PingForbidden,
    #[error("the target is in this home, and the monitor is somebody else's")]
    InOwnHome,
    #[error("this board has lost the monitor's headers: set them again")]
    HeadersLost,
    #[error("this board could not start the probe")]
    System,
}

/// A message about monitors, for their owner.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Alert {
    pub ticket: u64,
    pub event: AlertEvent,
    /// The owner's name.
    pub member: String,
    /// Where to send it. Only our own owner can be without a contact.
    pub contact: Option<Contact>,
    /// Whether it is for our own owner. Only then may the contact be in a private network.
    pub own: bool,
    pub at: Timestamp,
    /// A few words for the subject of a mail, such as `cloud is down`.
    pub subject: String,
    pub text: String,
}

/// The worst news in an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertEvent {
    MonitorDown,
    Certificate,
    MonitorUp,
}

impl fmt::Display for TargetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TargetError::Timeout => "it does not answer in time",
            TargetError::UnknownName => "its name cannot be resolved",
            TargetError::PrivateAddress => "it leads to a private address",
            TargetError::Refused => "it refuses the connection",
            TargetError::Unreachable => "its address cannot be reached",
            TargetError::Reset => "it breaks off the connection",
            TargetError::BadAnswer => "its answer is malformed",
            TargetError::Status(status) => {
                return write!(f, "it answers with HTTP status {status}");
            }
            TargetError::KeywordMissing => "the keyword is missing",
            TargetError::TooManyRedirects => {
                return write!(f, "it redirects too often (more than {REDIRECTS_MAX} times)");
            }
            TargetError::BadRedirect => "it redirects to an invalid address",
            TargetError::CertificateExpired => "its certificate has expired",
            TargetError::CertificateName => "its certificate is for another name",
            TargetError::CertificateUntrusted => {
                "its certificate is not trusted, or comes without its intermediate certificate"
            }
            TargetError::Tls => "the TLS handshake fails",
            TargetError::DnsError(2) => "the name server reports a failure",
            TargetError::DnsError(5) => "the name server refuses the query",
            TargetError::DnsError(code) => {
                return write!(f, "the name server reports error {code}");
            }
            TargetError::DnsNoRecord => "the name has no record of this type",
            TargetError::DnsOtherAnswer => "the name does not have the expected value",
            TargetError::JobLate => "the job has not reported in time",
            TargetError::JobUnfinished => "the job has started, and has not finished in time",
            TargetError::JobFailed(None) => "the job has reported a failure",
            TargetError::JobFailed(Some(code)) => {
                return write!(f, "the job has exited with {code}");
            }
            TargetError::KeywordPresent => "it shows the keyword that must be absent",
            TargetError::KeywordNotInPart => {
                let size = SEARCHED_BYTES_MAX >> 20;
                return write!(f, "its page is too long: only the first {size} MiB are searched");
            }
            TargetError::NotJson => "its answer is not JSON",
            TargetError::JsonMissing => "its JSON has nothing at the given path",
            TargetError::JsonDiffers => "its JSON does not have the expected value",
            TargetError::JsonTooLarge => {
                let size = BODY_BYTES_MAX >> 20;
                return write!(f, "its JSON is too long: only {size} MiB is read");
            }
            TargetError::Stalled => {
                "it begins to answer, but does not finish within the time limit"
            }
        })
    }
}
