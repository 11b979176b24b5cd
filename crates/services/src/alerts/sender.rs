//! Checks where a contact leads, and then sends there: by ourselves, or through the program of
//! `--on-change`. This file sets that program's environment variables. It also reads them, since
//! the program `tell` starts `hypernode` again to do the sending.
//!
//! The program may run for several contacts at once. It exits with 0 when the message has arrived,
//! and with 78 if it needs `HN_TO` and that is empty. It gets these variables:
//!
//! - `HN_EVENT`: `member_away`, `member_back`, `outage` (our power or internet was off), `cut_off`
//!   (this node has reached hardly any other for eight minutes), `seal_late`, `slot_missed`,
//!   `decision_open`, `disk`, `clock`, `update`, `trouble` (anything else), `over` (one of these
//!   has ended), `monitor_down`, `monitor_up`, `certificate` or `test`. A notice of a coin's
//!   maintainers is an `update`, and a poll is `decision_open`.
//! - `HN_MEMBER`: the member that the message is about, if any.
//! - `HN_TIME`: when it happened, in Unix seconds.
//! - `HN_SUBJECT` and `HN_TEXT`: the message, in UTF-8.
//! - `HN_TO`: the contact, or nothing if our owner has set none. In an address of Telegram, `%3A`
//!   and `%40` stand for `:` and `@`.
//! - `HN_ADDRESS`: the IP address to use, if the contact is a web address.
//! - `HN_PROGRAM`: the path of the running `hypernode`, which `tell` starts.
//!
//! With `--check-program`, it is also started as `PROGRAM --check`, and exits with 0 for yes. Up to once
//! a minute, `HN_TO` is `mailto:` or `https://`, and asks whether it can send there. With
//! `HN_CONNECT=1` and a whole contact, it must try to connect to that server. Without this check, a
//! node that is cut off and cannot test its own line writes to no other owner.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process;
use std::time::{Duration, Instant};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::non_empty_env_var;
use hypernode_core::homes::alert_limits::SEND_MS_MAX;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::text::plain;
use hypernode_node::outbound::guard::{self, Allowed, HostError};
use hypernode_node::outbound::instant;
use hypernode_node::outbound::race::first_reachable;
use hypernode_node::settings::providers::{Webhook, shorten};
use rustix::fs::{Access, access};

use super::delivery::{Action, SendResult, run_program};
use super::message::{Envelope, OwnerMessage, default_subject};

/// An error is cut to this length before it is reported to the node.
const ERROR_BYTES_MAX: usize = 200;
/// How long we look for the address of a server that works.
const CHOOSE_ADDRESS_TIMEOUT: Duration = Duration::from_secs(4);

/// Sends messages. All methods block.
#[derive(Clone)]
pub struct Sender {
    /// The owner's own program, if there is one.
    program: Option<PathBuf>,
    /// False for a program that does not understand `--check`.
    pub can_check: bool,
    /// The public addresses of this home, as the node last reported them.
    pub home_ips: Vec<IpAddr>,
}

impl Sender {
    pub fn built_in() -> Sender {
        Sender { program: None, can_check: true, home_ips: Vec::new() }
    }

    /// Sends through the program at `path`, which must be executable.
    pub fn with_program(path: &Path, can_check: bool) -> Result<Sender, CommandError> {
        // Without its directory, `timeout` would look for it on the PATH.
        let whole = std::path::absolute(path).ok();
        let Some(path) =
            whole.filter(|path| path.is_file() && access(path, Access::EXEC_OK).is_ok())
        else {
            let message =
                format!("--on-change: {} is no program that can be started", path.display());
            return Err(CommandError::new(Exit::Usage, "no_program", message).action(
                "name its whole path, such as /usr/lib/hypernode/tell, and `chmod +x` it",
            ));
        };
        Ok(Sender { program: Some(path), can_check, home_ips: Vec::new() })
    }

    /// Why nothing can be sent to contacts that begin with `scheme`, if that is known.
    pub(crate) fn why_unable(&self, scheme: &str) -> Option<String> {
        if !self.can_check {
            return None;
        }
        let result = self.run(Action::Check, scheme, None, None, Action::Check.deadline());
        result.err().map(|error| summarise_error(&error.why))
    }

    /// Whether the server of a contact answers.
    pub(crate) fn can_reach(&self, to: &Contact, is_own: bool) -> bool {
        let deadline = Action::Connect.deadline();
        let Ok(ip) = smol::block_on(self.choose_address(Some(to), is_own, deadline)) else {
            return false;
        };
        self.run(Action::Connect, to.as_str(), ip, None, deadline).is_ok()
    }

    pub(super) fn send(&self, envelope: &Envelope) -> SendResult {
        let Envelope { message, subject, recipient, contact, .. } = envelope;
        let action = Action::Send { subject: &plain(subject), text: &plain(&message.text) };
        let to = contact.as_ref();
        let deadline = action.deadline();
        let ip = smol::block_on(self.choose_address(to, recipient.is_none(), deadline))?;
        self.run(action, to.map_or("", Contact::as_str), ip, Some(message), deadline)
    }

    /// Chooses the IP address at which a web contact is called. Only our own owner's contact may
    /// lead into this home.
    async fn choose_address(
        &self,
        to: Option<&Contact>,
        is_own: bool,
        deadline: Instant,
    ) -> Result<Option<IpAddr>, String> {
        let Some(to) = to else { return Ok(None) };
        let Some(host) = to.web_host() else { return Ok(None) };
        let allowed = if is_own { Allowed::All } else { Allowed::OutsideHome(&self.home_ips) };
        let found = guard::resolve(host, Webhook::new(to.as_str()).port(), allowed, deadline).await;
        let found = found.map_err(|error| match error {
            HostError::UnknownName => format!("the name {host} cannot be resolved"),
            HostError::Private => format!("{host} leads into a private network"),
            HostError::InOwnHome => format!("{host} leads into this home"),
            HostError::UnknownHome => "this board cannot read its routing table".to_owned(),
        })?;
        let reachable = match found.len() {
            1 => None,
            _ => first_reachable(&found, instant() + CHOOSE_ADDRESS_TIMEOUT).await,
        };
        // If no address answers us, a proxy may still reach the first.
        Ok(Some(reachable.unwrap_or(found[0]).ip()))
    }

    fn run(
        &self,
        action: Action,
        to: &str,
        ip: Option<IpAddr>,
        message: Option<&OwnerMessage>,
        deadline: Instant,
    ) -> SendResult {
        let Some(program) = &self.program else { return action.run(to, ip, deadline) };
        run_program(program, instant() + Duration::from_millis(SEND_MS_MAX), &|command| {
            // This is our own program also after an update has replaced its file.
            command.env("HN_PROGRAM", format!("/proc/{}/exe", process::id()));
            command.env("HN_TO", to).envs(ip.map(|ip| ("HN_ADDRESS", ip.to_string())));
            match action {
                Action::Check => command.arg("--check"),
                Action::Connect => command.arg("--check").env("HN_CONNECT", "1"),
                Action::Send { subject, text } => {
                    command.env("HN_SUBJECT", subject).env("HN_TEXT", text)
                }
            };
            if let Some(OwnerMessage { event, member, at, .. }) = message {
                command.env("HN_EVENT", event.to_string()).env("HN_TIME", at.to_string());
                command.env("HN_MEMBER", member.as_deref().unwrap_or_default());
            }
            Ok(())
        })
    }
}

/// An error in the form in which it is reported to the node.
pub(super) fn summarise_error(why: &str) -> String {
    shorten(&plain(why), ERROR_BYTES_MAX)
}

/// Does the work of `tell`: sends the message in our environment, or only checks its contact.
pub fn tell(is_check: bool) -> SendResult {
    let subject = non_empty_env_var("HN_SUBJECT").unwrap_or_else(|| {
        default_subject(&read_variable("HN_EVENT"), &read_variable("HN_MEMBER"))
    });
    let text = read_variable("HN_TEXT");
    let action = if !is_check {
        Action::Send { subject: &subject, text: &text }
    } else if read_variable("HN_CONNECT").is_empty() {
        Action::Check
    } else {
        Action::Connect
    };
    action.run(&read_variable("HN_TO"), read_variable("HN_ADDRESS").parse().ok(), action.deadline())
}

/// An environment variable, or the empty text if it is not set.
fn read_variable(name: &str) -> String {
    non_empty_env_var(name).unwrap_or_default()
}
