//! Messages, and the program that sends them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek};
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::is_public;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::text::plain;
use hypernode_core::types::watch::{Occasion, SendingReport};
use hypernode_monitors::probe::{Alert, AlertEvent};
use rustix::fs::{Access, MemfdFlags, access, memfd_create};
use serde::{Deserialize, Serialize};

use super::condition::{Condition, Event, IsolationLevel};
use super::uplink::Uplink;
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::text::date;
use crate::shell::http::document::NoticeDocument;

/// The package's program for sending messages, for machines on which it is not installed.
const BUILT_IN_SCRIPT: &str = include_str!("../../../systemd/tell");
/// Seconds that the program may take for a message.
const TIMEOUT_SECONDS: &str = "60";
/// After a message could not be sent, the next try comes after so many seconds, then after twice as
/// many, and so on.
const RETRY_DELAY_MIN_SECONDS: u64 = 60;
const RETRY_DELAY_MAX_SECONDS: u64 = 3_600;

/// The exit code with which the program says that it needs a contact, and the owner has set none.
const NO_CONTACT_EXIT_CODE: i32 = 78;
/// For so many seconds a failure to write to the owner of another member is reported.
const REPORT_FAILURE_FOR_SECONDS: u64 = 24 * 60 * 60;
/// Seconds between two runs of the program with `--check`.
const SELF_CHECK_INTERVAL_SECONDS: u64 = 60;
/// The most members with undelivered messages that are reported to the node.
const FAILURES_REPORTED_MAX: usize = 64;
/// The most characters that are kept of the program's standard error.
const STDERR_CHARS_MAX: usize = 200;

/// A message for an owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    pub event: Event,
    /// The member that the message is about, if any.
    pub member: Option<String>,
    /// When the event happened, in Unix seconds.
    pub at: u64,
    pub text: String,
}

/// The program that sends messages.
pub(crate) struct Notifier {
    program_path: PathBuf,
    /// Whether the program is [`BUILT_IN_SCRIPT`]. Then the path is only its name in errors.
    is_built_in: bool,
    /// Messages to the owners of other members that could not be sent. Until the next try, another
    /// member may have sent them.
    failed_notices: BTreeMap<(PublicKey, Occasion), (Backoff, String)>,
    /// Why the program cannot send mail and webhooks, and when to check again. `None` if it does
    /// not support `--check`.
    cached_self_check_errors: Option<([Option<String>; 2], u64)>,
    uplink: Uplink,
}

#[derive(Debug)]
pub(crate) enum SendError {
    /// The program needs a contact, and the owner has set none.
    NoContact,
    Failed(String),
}

/// Exponential backoff for sending a message. The first attempt is due at once.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Backoff {
    /// The earliest time for the next attempt, in Unix seconds.
    next_attempt_at: u64,
    /// The current delay in seconds.
    delay_seconds: u64,
}

impl Backoff {
    pub(crate) fn is_due(&self, now: u64) -> bool {
        now >= self.next_attempt_at
    }

    /// A try has failed. Returns in how many seconds the next one comes.
    pub(crate) fn record_failure(&mut self, now: u64) -> u64 {
        self.delay_seconds =
            (self.delay_seconds * 2).clamp(RETRY_DELAY_MIN_SECONDS, RETRY_DELAY_MAX_SECONDS);
        self.next_attempt_at = now + self.delay_seconds;
        self.delay_seconds
    }
}

impl Message {
    /// The message that a condition began at `at`.
    pub(crate) fn new(condition: &Condition, at: u64) -> Message {
        let member = condition.subject.clone().filter(|_| condition.event == Event::MemberAway);
        Message { event: condition.event, member, at, text: condition.text.clone() }
    }

    /// The message for another member's owner. `is_isolated` means that no other member could
    /// confirm the outage.
    fn from_notice(notice: &NoticeDocument, is_isolated: bool) -> Message {
        let NoticeDocument { member, at, .. } = notice;
        let (event, text) = match notice.event {
            Occasion::Away if notice.switched_off => {
                let at = date::format_in_words(*at);
                (Event::MemberAway, format!("Your board {member} was switched off on {at}."))
            }
            Occasion::Away => {
                let since = date::format_in_words(*at);
                let whom = if is_isolated { "" } else { " anybody" };
                let text = format!(
                    "Your board {member} has not answered{whom} since {since}. It may have lost its power or its line."
                );
                (Event::MemberAway, text)
            }
            Occasion::Back => (Event::MemberBack, format!("Your board {member} is back.")),
            Occasion::Test => (
                Event::Test,
                format!("This is a test that was asked for on {member}. All is well."),
            ),
        };
        Message { event, member: Some(member.clone()), at: at.0 / 1000, text }
    }

    /// The message of an alert about monitors.
    pub(crate) fn from_alert(alert: &Alert) -> Message {
        let event = match alert.event {
            AlertEvent::MonitorDown => Event::MonitorDown,
            AlertEvent::MonitorUp => Event::MonitorUp,
            AlertEvent::Certificate => Event::Certificate,
        };
        let (member, text) = (Some(alert.member.clone()), alert.text.clone());
        Message { event, member, at: alert.at.0 / 1000, text }
    }

    /// Formats the message as a line with its time.
    pub(crate) fn line(&self) -> String {
        format!("{}  {}", date::format_to_second(Timestamp::from_secs(self.at)), plain(&self.text))
    }

    pub(crate) fn json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }
}

impl Notifier {
    /// Checks that `path` is executable. `supports_check` says that the program understands
    /// `--check`.
    pub(crate) fn new(path: &Path, supports_check: bool) -> Result<Notifier, Failure> {
        // Without its directory, `timeout` would look for it on the PATH.
        let whole = std::path::absolute(path).ok();
        let Some(path) = whole.filter(|it| it.is_file() && access(it, Access::EXEC_OK).is_ok())
        else {
            let message =
                format!("--on-change: {} is no program that can be started", path.display());
            return Err(Failure::new(Exit::Usage, "no_program", message).action(
                "name its whole path, such as /usr/lib/hypernode/tell, and `chmod +x` it",
            ));
        };
        Ok(Notifier::for_program(path, supports_check))
    }

    /// A notifier that needs no installed program.
    pub(crate) fn built_in() -> Notifier {
        Notifier { is_built_in: true, ..Notifier::for_program("tell".into(), true) }
    }

    /// A second notifier with the same program, with which another thread can send.
    pub(crate) fn duplicate(&self) -> Notifier {
        let path = self.program_path.clone();
        Notifier { is_built_in: self.is_built_in, ..Notifier::for_program(path, false) }
    }

    fn for_program(program_path: PathBuf, supports_check: bool) -> Notifier {
        Notifier {
            program_path,
            is_built_in: false,
            failed_notices: BTreeMap::new(),
            cached_self_check_errors: supports_check.then(Default::default),
            uplink: Uplink::default(),
        }
    }

    /// Whether a contact's server has been reachable for long enough. `None` if the program does
    /// not support `--check`.
    pub(crate) fn has_steady_uplink(
        &mut self,
        now: u64,
        to: &Contact,
        is_own: bool,
    ) -> Option<bool> {
        self.cached_self_check_errors.as_ref()?;
        let mut uplink = std::mem::take(&mut self.uplink);
        let is_steady = uplink.is_steady(now, to, || {
            self.command_for(Some(to), is_own)
                .is_ok_and(|mut it| self.run(it.arg("--check").env("HN_CONNECT", "1")).is_ok())
        });
        self.uplink = uplink;
        Some(is_steady)
    }

    /// Reports to the node what the program can send. `contact` is our own owner's, and
    /// `last_error` is why the last message to it failed.
    pub(crate) fn report(
        &mut self,
        now: u64,
        contact: Option<&Contact>,
        last_error: Option<&String>,
    ) -> SendingReport {
        if self.cached_self_check_errors.as_ref().is_some_and(|(_, due)| now >= *due) {
            let check =
                |to| self.run(self.command().arg("--check").env("HN_TO", to)).err().map(|it| it.1);
            self.cached_self_check_errors =
                Some((["mailto:", "https://"].map(check), now + SELF_CHECK_INTERVAL_SECONDS));
        }
        self.failed_notices
            .retain(|_, (retry, _)| now < retry.next_attempt_at + REPORT_FAILURE_FOR_SECONDS);
        let [mail, pages] = self
            .cached_self_check_errors
            .as_ref()
            .map(|(check_errors, _)| check_errors.each_ref().map(Option::as_ref))
            .unwrap_or_default();
        let lack =
            contact.and_then(|contact| if contact.web_host().is_some() { pages } else { mail });
        let of_others = self.failed_notices.values().map(|(_, why)| why).next();
        SendingReport {
            mail: mail.is_none(),
            pages: pages.is_none(),
            failed: self
                .failed_notices
                .keys()
                .map(|(member, _)| *member)
                .take(FAILURES_REPORTED_MAX)
                .collect(),
            error: lack.or(last_error).or(of_others).cloned(),
        }
    }

    /// Sends a message. Only one to our own owner may go into a private network.
    pub(crate) fn send(
        &self,
        message: &Message,
        to: Option<&Contact>,
        is_own: bool,
    ) -> Result<(), SendError> {
        let subject = match (message.event, &message.member) {
            (Event::MemberAway, Some(member)) => format!("{member} is away"),
            (Event::MemberBack, Some(member)) => format!("{member} is back"),
            (event, _) => event.name().to_owned(),
        };
        self.send_with_subject(message, &subject, to, is_own)
    }

    /// Sends an alert about monitors to their owner.
    pub(crate) fn send_alert(&self, alert: &Alert) -> Result<(), SendError> {
        let message = Message::from_alert(alert);
        self.send_with_subject(&message, &alert.subject, alert.contact.as_ref(), alert.own)
    }

    fn send_with_subject(
        &self,
        message: &Message,
        subject: &str,
        to: Option<&Contact>,
        is_own: bool,
    ) -> Result<(), SendError> {
        let mut command = self.command_for(to, is_own).map_err(SendError::Failed)?;
        command.env("HN_SUBJECT", &*plain(subject));
        command.env("HN_EVENT", message.event.name());
        command.env("HN_MEMBER", message.member.as_deref().unwrap_or_default());
        command.env("HN_TIME", message.at.to_string()).env("HN_TEXT", &*plain(&message.text));
        self.run(&mut command).map_err(|(code, why)| match code {
            Some(NO_CONTACT_EXIT_CODE) if to.is_none() => SendError::NoContact,
            _ => SendError::Failed(why),
        })
    }

    /// Sends a message that the node asks for, unless that has just failed. The node asks again and
    /// again until it is sent.
    pub(crate) fn send_notice(
        &mut self,
        now: u64,
        notice: &NoticeDocument,
        isolation: IsolationLevel,
    ) -> Option<Result<(), String>> {
        let key = (notice.public_key, notice.event);
        if self.failed_notices.get(&key).is_some_and(|(retry, _)| !retry.is_due(now)) {
            return None;
        }
        let is_isolated = isolation != IsolationLevel::None && notice.event == Occasion::Away;
        if is_isolated {
            // A program that cannot check the line might only put the message into a queue, from
            // which it would leave late.
            let is_steady = self.has_steady_uplink(now, &notice.contact, notice.own);
            is_steady.unwrap_or(isolation != IsolationLevel::CutOff).then_some(())?;
        }
        let Err(SendError::Failed(why)) = self.send(
            &Message::from_notice(notice, is_isolated),
            Some(&notice.contact),
            notice.own,
        ) else {
            self.failed_notices.retain(|(member, _), _| *member != notice.public_key);
            return Some(Ok(()));
        };
        let (retry, said) = self.failed_notices.entry(key).or_default();
        retry.record_failure(now);
        *said = format!("to the owner of {}: {why}", notice.member);
        Some(Err(why))
    }

    /// Builds the command with the recipient in its environment.
    fn command_for(&self, to: Option<&Contact>, is_own: bool) -> Result<Command, String> {
        let mut command = self.command();
        command.env("HN_TO", to.map(Contact::as_str).unwrap_or_default());
        if let Some(host) = to.and_then(Contact::web_host) {
            command.env("HN_ADDRESS", resolve_webhook_host(host, is_own)?.to_string());
        }
        Ok(command)
    }

    fn command(&self) -> Command {
        let mut command = Command::new("timeout");
        command.args(["--kill-after=5", TIMEOUT_SECONDS]);
        if self.is_built_in {
            command.args(["sh", "-c", BUILT_IN_SCRIPT]);
        }
        command.arg(&self.program_path).stdin(Stdio::null());
        command
    }

    /// Runs the program. An error holds its exit code and the start of its standard error.
    fn run(&self, command: &mut Command) -> Result<(), (Option<i32>, String)> {
        // Standard error goes to a memfd. A child of the program could hold a pipe open, and the
        // disk may be full.
        let mut file = memfd_create("said", MemfdFlags::CLOEXEC).map(File::from).ok();
        if let Some(copy) = file.as_ref().and_then(|file| file.try_clone().ok()) {
            command.stderr(copy);
        }
        let status = command.status().map_err(|error| (None, format!("timeout: {error}")))?;
        let mut said = Vec::new();
        if let Some(file) = &mut file {
            let _ = file.rewind().and_then(|()| file.take(4096).read_to_end(&mut said));
        }
        let said = String::from_utf8_lossy(&said).split_whitespace().collect::<Vec<_>>().join(" ");
        let why = match status.code() {
            Some(0) => return Ok(()),
            Some(124 | 137) => {
                format!("{} took longer than {TIMEOUT_SECONDS} s", self.program_path.display())
            }
            _ if said.is_empty() => format!("{}: {status}", self.program_path.display()),
            _ => said,
        };
        Err((status.code(), plain(&why).chars().take(STDERR_CHARS_MAX).collect()))
    }
}

/// Resolves the host of a webhook. If another member has named it, the address must be public, or
/// that member could make us send requests to our router or printer. The program must use exactly
/// this address, since a second lookup may give another.
fn resolve_webhook_host(host: &str, is_own: bool) -> Result<IpAddr, String> {
    let found = (host, 443).to_socket_addrs().map_err(|error| format!("{host}: {error}"))?;
    let allowed = found.map(|address| address.ip()).find(|ip| is_own || is_public(*ip));
    allowed.ok_or_else(|| format!("{host} leads into a private network"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_at_home_is_reached_for_the_own_owner_only() {
        assert_eq!(resolve_webhook_host("192.168.1.20", true), Ok(IpAddr::from([192, 168, 1, 20])));
        assert!(
            resolve_webhook_host("192.168.1.20", false).unwrap_err().contains("private network")
        );
    }
}
