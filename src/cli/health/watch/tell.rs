//! Messages, and the program that sends them.

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::is_public;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::Occasion;
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};

use super::condition::{Condition, Event};
use super::date;
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::shell::http::document::NoticeDocument;

/// Seconds that the program may take for a message.
const SECONDS: &str = "60";
/// After a message could not be sent, the next try comes after so many seconds, then after twice as many, and so on.
const RETRY_FIRST: u64 = 60;
const RETRY_LAST: u64 = 3_600;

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
    failed: BTreeMap<(PublicKey, Occasion), Retry>,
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

    /// To the owner of another member.
    fn about(notice: &NoticeDocument) -> Message {
        let NoticeDocument { member, at, .. } = notice;
        let (event, text) = match notice.event {
            Occasion::Away if notice.switched_off => {
                let at = date::in_words(*at);
                (Event::MemberAway, format!("Your board {member} was switched off on {at}."))
            }
            Occasion::Away => {
                let since = date::in_words(*at);
                let text = format!(
                    "Your board {member} has not answered anybody since {since}. It may have lost its power or its line."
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
        format!("{}  {}", date::to_second(Timestamp::from_secs(self.at)), self.text)
    }

    /// One line for programs.
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }
}

impl Program {
    /// The program of a path, if there is one.
    pub fn new(path: &Path) -> Result<Program, Failure> {
        if !path.is_file() || access(path, Access::EXEC_OK).is_err() {
            let message =
                format!("--on-change: {} is no program that can be started", path.display());
            return Err(Failure::new(Exit::Usage, "no_program", message)
                .action("name its whole path, such as /usr/lib/hypernode/tell"));
        }
        Ok(Program { path: path.to_owned(), failed: BTreeMap::new() })
    }

    /// Sends a message. Returns why it did not work.
    pub fn send(&mut self, message: &Message, to: Option<&Contact>) -> Result<(), String> {
        let mut command = Command::new("timeout");
        command.args(["--kill-after=5", SECONDS]).arg(&self.path).stdin(Stdio::null());
        command.env("HN_EVENT", message.event.name());
        command.env("HN_MEMBER", message.member.as_deref().unwrap_or_default());
        command.env("HN_TIME", message.at.to_string()).env("HN_TEXT", &message.text);
        if let Some(to) = to {
            command.env("HN_TO", to.as_str());
            if let Some(host) = to.web_host() {
                command.env("HN_ADDRESS", public_address(host)?.to_string());
            }
        }
        let status = command.status().map_err(|error| format!("timeout: {error}"))?;
        match status.code() {
            Some(0) => Ok(()),
            Some(124 | 137) => Err(format!("{} took longer than {SECONDS} s", self.path.display())),
            _ => Err(format!("{}: {status}", self.path.display())),
        }
    }

    /// Sends a message to the owner of another member, unless that has just failed. The node asks for it again and again until it is sent.
    pub fn send_once(&mut self, now: u64, notice: &NoticeDocument) -> Option<Result<(), String>> {
        let key = (notice.public_key, notice.event);
        if self.failed.get(&key).is_some_and(|retry| !retry.is_due(now)) {
            return None;
        }
        let result = self.send(&Message::about(notice), Some(&notice.contact));
        if result.is_ok() {
            self.failed.remove(&key);
        } else {
            self.failed.entry(key).or_default().failed(now);
        }
        Some(result)
    }
}

/// The IP address of a host that another member has named. It must be public: or the other could have this machine send something to the
/// router here, or to a printer. The program must use just this address, since the next answer to the same question may be another.
fn public_address(host: &str) -> Result<IpAddr, String> {
    let found = (host, 443).to_socket_addrs().map_err(|error| format!("{host}: {error}"))?;
    let addresses: Vec<IpAddr> = found.map(|address| address.ip()).collect();
    let public = addresses.iter().copied().find(|address| is_public(*address));
    public.ok_or_else(|| format!("{host} leads into a private network"))
}
