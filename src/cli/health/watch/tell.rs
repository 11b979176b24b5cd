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
use rustix::fs::{Access, MemfdFlags, access, memfd_create};
use serde::{Deserialize, Serialize};

use super::condition::{Condition, Event, Isolation};
use super::date;
use super::line::Line;
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::shell::http::document::NoticeDocument;

/// Seconds that the program may take for a message.
const SECONDS: &str = "60";
/// After a message could not be sent, the next try comes after so many seconds, then after twice as many, and so on.
const RETRY_FIRST: u64 = 60;
const RETRY_LAST: u64 = 3_600;

/// The exit code with which the program says that it needs a contact, and the owner has set none.
const NO_CONTACT: i32 = 78;
/// For so many seconds a failure to write to the owner of another member is reported.
const FAILURE_SECONDS: u64 = 24 * 60 * 60;
/// Seconds between two questions to the program what it can send.
const CHECK_SECONDS: u64 = 60;
/// How many such failures are reported.
const FAILED_MAX: usize = 64;
/// The most characters of what the program has said that are kept.
const SAID_MAX: usize = 200;

/// A message for an owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub event: Event,
    /// The member that it is about, where it is about one.
    pub member: Option<String>,
    /// When it happened, in Unix seconds.
    pub at: u64,
    pub text: String,
}

/// The program that sends messages.
pub struct Program {
    path: PathBuf,
    /// Messages to the owners of other members that could not be sent. Until the next try, another member may have sent them.
    failed: BTreeMap<(PublicKey, Occasion), (Retry, String)>,
    /// Why it cannot send mail, and pages; and when to ask it again. Nothing if it is not asked.
    lacks: Option<([Option<String>; 2], u64)>,
    line: Line,
}

/// Why a message has not arrived.
#[derive(Debug)]
pub enum NotSent {
    /// The program does not know where to send it.
    NoContact,
    Failed(String),
}

/// When to try again to send a message. At first that is at once.
#[derive(Debug, Clone, Copy, Default)]
pub struct Retry {
    /// Not before this time, in Unix seconds.
    at: u64,
    /// How many seconds passed between the last try and that time.
    wait: u64,
}

impl Retry {
    /// Whether it is time for the next try.
    pub fn is_due(&self, now: u64) -> bool {
        now >= self.at
    }

    /// A try has failed. Returns in how many seconds the next one comes.
    pub fn failed(&mut self, now: u64) -> u64 {
        self.wait = (self.wait * 2).clamp(RETRY_FIRST, RETRY_LAST);
        self.at = now + self.wait;
        self.wait
    }
}

impl Message {
    /// About something that is the case since then.
    pub fn new(condition: &Condition, at: u64) -> Message {
        let member = condition.subject.clone().filter(|_| condition.event == Event::MemberAway);
        Message { event: condition.event, member, at, text: condition.text.clone() }
    }

    /// To the owner of another member. `is_isolated` says that we could not ask the other members about it.
    fn about(notice: &NoticeDocument, is_isolated: bool) -> Message {
        let NoticeDocument { member, at, .. } = notice;
        let (event, text) = match notice.event {
            Occasion::Away if notice.switched_off => {
                let at = date::in_words(*at);
                (Event::MemberAway, format!("Your board {member} was switched off on {at}."))
            }
            Occasion::Away => {
                let since = date::in_words(*at);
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

    /// One line for people.
    pub fn line(&self) -> String {
        format!("{}  {}", date::to_second(Timestamp::from_secs(self.at)), plain(&self.text))
    }

    /// One line for programs.
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }
}

impl Program {
    /// The program of a path, if there is one. `is_asked`: it answers `--check`.
    pub fn new(path: &Path, is_asked: bool) -> Result<Program, Failure> {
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
        let lacks = is_asked.then(Default::default);
        Ok(Program { path, failed: BTreeMap::new(), lacks, line: Line::default() })
    }

    /// Whether our line to the server of a contact has worked for long enough (`line.rs`). Nothing if the program does not answer
    /// `--check`, and so cannot tell.
    pub fn has_steady_line(&mut self, now: u64, to: &Contact, is_own: bool) -> Option<bool> {
        self.lacks.as_ref()?;
        let mut line = std::mem::take(&mut self.line);
        let is_steady = line.is_steady(now, to, || {
            self.command_for(Some(to), is_own)
                .is_ok_and(|mut it| self.run(it.arg("--check").env("HN_CONNECT", "1")).is_ok())
        });
        self.line = line;
        Some(is_steady)
    }

    /// What it can send. `own` is the contact of our own owner, and why the last message there has failed.
    pub fn report(&mut self, now: u64, own: (Option<&Contact>, Option<&String>)) -> SendingReport {
        if self.lacks.as_ref().is_some_and(|(_, due)| now >= *due) {
            let check =
                |to| self.run(self.command().arg("--check").env("HN_TO", to)).err().map(|it| it.1);
            self.lacks = Some((["mailto:", "https://"].map(check), now + CHECK_SECONDS));
        }
        self.failed.retain(|_, (retry, _)| now < retry.at + FAILURE_SECONDS);
        let [mail, pages] = self
            .lacks
            .as_ref()
            .map(|(lacks, _)| lacks.each_ref().map(Option::as_ref))
            .unwrap_or_default();
        let lack =
            own.0.and_then(|contact| if contact.web_host().is_some() { pages } else { mail });
        let of_others = self.failed.values().map(|(_, why)| why).next();
        SendingReport {
            mail: mail.is_none(),
            pages: pages.is_none(),
            failed: self.failed.keys().map(|(member, _)| *member).take(FAILED_MAX).collect(),
            error: lack.or(own.1).or(of_others).cloned(),
        }
    }

    /// Sends a message. Only one to our own owner may go into a private network.
    pub fn send(
        &self,
        message: &Message,
        to: Option<&Contact>,
        is_own: bool,
    ) -> Result<(), NotSent> {
        let mut command = self.command_for(to, is_own).map_err(NotSent::Failed)?;
        command.env("HN_EVENT", message.event.name());
        command.env("HN_MEMBER", message.member.as_deref().unwrap_or_default());
        command.env("HN_TIME", message.at.to_string()).env("HN_TEXT", &*plain(&message.text));
        self.run(&mut command).map_err(|(code, why)| match code {
            Some(NO_CONTACT) if to.is_none() => NotSent::NoContact,
            _ => NotSent::Failed(why),
        })
    }

    /// Sends a message that the node asks for, unless that has just failed. The node asks again and again until it is sent.
    pub fn send_once(
        &mut self,
        now: u64,
        notice: &NoticeDocument,
        isolation: Isolation,
    ) -> Option<Result<(), String>> {
        let key = (notice.public_key, notice.event);
        if self.failed.get(&key).is_some_and(|(retry, _)| !retry.is_due(now)) {
            return None;
        }
        let is_isolated = isolation != Isolation::None && notice.event == Occasion::Away;
        if is_isolated {
            // A program that cannot check the line might only put the message into a queue, from which it would leave late.
            let is_steady = self.has_steady_line(now, &notice.contact, notice.own);
            is_steady.unwrap_or(isolation != Isolation::CutOff).then_some(())?;
        }
        let Err(NotSent::Failed(why)) =
            self.send(&Message::about(notice, is_isolated), Some(&notice.contact), notice.own)
        else {
            self.failed.retain(|(member, _), _| *member != notice.public_key);
            return Some(Ok(()));
        };
        let (retry, said) = self.failed.entry(key).or_default();
        retry.failed(now);
        *said = format!("to the owner of {}: {why}", notice.member);
        Some(Err(why))
    }

    /// The program, told where to send.
    fn command_for(&self, to: Option<&Contact>, is_own: bool) -> Result<Command, String> {
        let mut command = self.command();
        command.env("HN_TO", to.map(Contact::as_str).unwrap_or_default());
        if let Some(host) = to.and_then(Contact::web_host) {
            command.env("HN_ADDRESS", address(host, is_own)?.to_string());
        }
        Ok(command)
    }

    fn command(&self) -> Command {
        let mut command = Command::new("timeout");
        command.args(["--kill-after=5", SECONDS]).arg(&self.path).stdin(Stdio::null());
        command
    }

    /// Runs it. A failure is its exit code, and the first thing that it has said.
    fn run(&self, command: &mut Command) -> Result<(), (Option<i32>, String)> {
        // Not a pipe, which a child of the program could hold open; and not on the disk, which may be full.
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
            Some(124 | 137) => format!("{} took longer than {SECONDS} s", self.path.display()),
            _ if said.is_empty() => format!("{}: {status}", self.path.display()),
            _ => said,
        };
        Err((status.code(), plain(&why).chars().take(SAID_MAX).collect()))
    }
}

/// The IP address of a page. If another member has named it, it must be public: or the other could have this machine send something to the
/// router here, or to a printer. The program must use just this address, since the next answer to the same question may be another.
fn address(host: &str, is_own: bool) -> Result<IpAddr, String> {
    let found = (host, 443).to_socket_addrs().map_err(|error| format!("{host}: {error}"))?;
    let allowed = found.map(|address| address.ip()).find(|ip| is_own || is_public(*ip));
    allowed.ok_or_else(|| format!("{host} leads into a private network"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_at_home_is_reached_for_the_own_owner_only() {
        assert_eq!(address("192.168.1.20", true), Ok(IpAddr::from([192, 168, 1, 20])));
        assert!(address("192.168.1.20", false).unwrap_err().contains("private network"));
    }
}
