//! Hands a message to a server: a mail through msmtp, and all else through curl.

use std::io::{self, Read, Seek, Write};
use std::net::IpAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs};

use ct_codecs::{Base64, Encoder};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::non_empty_env_var;
use hypernode_core::homes::alert_limits::SEND_MS_MAX;
use hypernode_node::outbound::curl::{Curl, format_ip};
use hypernode_node::outbound::{instant, memory_file};
use hypernode_node::settings::providers::{Webhook, shorten};
use serde_json::Value;
use tempfile::NamedTempFile;

/// The mail account, unless `HN_MSMTPRC` names another.
const ACCOUNT_FILE: &str = "/etc/hypernode/msmtprc";
const SUBJECT_BYTES_MAX: usize = 250;
/// How many bytes of a subject fit on one line of a mail's header once they are encoded.
const SUBJECT_LINE_BYTES_MAX: usize = 39;
/// A line of a mail has at most 998 bytes.
const MAIL_LINE_BYTES_MAX: usize = 990;
/// A server's reason for a refusal is cut to this length, to leave room for our own advice.
const REASON_BYTES_MAX: usize = 100;
/// How long a server may take to show that our line works.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// What to do with a contact.
#[derive(Clone, Copy)]
pub(super) enum Action<'a> {
    /// Find out whether this machine can send to contacts of its kind.
    Check,
    /// Find out whether its server answers.
    Connect,
    Send {
        subject: &'a str,
        text: &'a str,
    },
}

/// Why a message was not sent.
pub struct SendError {
    pub why: String,
    /// Whether a contact is needed, and the owner has set none.
    pub needs_contact: bool,
}

/// How an attempt to send has ended.
pub type SendResult = Result<(), SendError>;

impl From<String> for SendError {
    fn from(why: String) -> SendError {
        SendError { why, needs_contact: false }
    }
}

impl From<io::Error> for SendError {
    fn from(error: io::Error) -> SendError {
        error.to_string().into()
    }
}

impl Action<'_> {
    /// When the action must have ended, if it begins now.
    pub(super) fn deadline(self) -> Instant {
        let is_sending = matches!(self, Action::Send { .. });
        instant() + if is_sending { Duration::from_millis(SEND_MS_MAX) } else { CONNECT_TIMEOUT }
    }

    /// Carries out the action for the contact `to`. A web server is called only at `ip`.
    pub(super) fn run(self, to: &str, ip: Option<IpAddr>, deadline: Instant) -> SendResult {
        match to.split_once(':') {
            Some(("mailto", mailbox)) => self.run_msmtp(mailbox, deadline),
            Some(("https" | "http", _)) => self.run_curl(&Webhook::new(to), ip, deadline),
            _ => Err(SendError { why: "no contact is set".to_owned(), needs_contact: true }),
        }
    }

    fn run_curl(self, url: &Webhook, ip: Option<IpAddr>, deadline: Instant) -> SendResult {
        require_installed("curl")?;

        let mut curl;
        match self {
            Action::Check => return Ok(()),
            Action::Connect => {
                // Some services take each request for the contact's own path as a message.
                curl = Curl::new(&url.root());
                curl.flag("head");
            }
            Action::Send { subject, text } => {
                let post = url.compose(&title(subject), text);
                curl = Curl::new(&post.url);
                curl.set("header", &format!("Content-Type: {}", post.content_type));
                curl.set("data-raw", &post.body);
            }
        }

        let ip = ip.ok_or_else(|| "HN_ADDRESS must hold the IP address of the page".to_owned())?;
        curl.set("connect-to", &format!("::{}:", format_ip(ip))).set_deadline(deadline);
        // A message that waits long for a dead line may be false when the line returns.
        curl.set("connect-timeout", "40");

        // The status decides. A message has arrived even if the rest of the answer breaks off.
        let mut answer = Vec::new();
        let (status, error) = curl.run_into(&mut answer)?;

        let reason = read_refusal(&answer).map(|reason| format!(", {reason}")).unwrap_or_default();
        let refused = format!("the page has refused the message (HTTP {status}{reason})");
        Err(SendError::from(match (status, self) {
            (..200, _) => error.unwrap_or(refused),
            (200..300, _) | (_, Action::Connect) => return Ok(()),
            (300..400, _) => format!(
                "the page has moved (HTTP {status}): its owner has to set the new address as contact"
            ),
            (400 | 401 | 403 | 404 | 410, _) => refused + ": its owner has to check the contact",
            _ => refused,
        }))
    }

    fn run_msmtp(self, mailbox: &str, deadline: Instant) -> SendResult {
        let account = copy_account()?;
        require_installed("msmtp")?;
        run_program(Path::new("msmtp"), deadline, &|msmtp| {
            msmtp.arg("--file").arg(account.path()).stdout(Stdio::null());
            // msmtp tries the server's next address only when one has timed out.
            match self {
                Action::Check => msmtp.args(["--pretend", "--", "nobody@example.org"]),
                Action::Connect => msmtp.args(["--timeout=5", "--serverinfo"]),
                Action::Send { subject, text } => msmtp
                    .args(["--timeout=25", "--", mailbox])
                    .stdin(memory_file(&compose_mail(mailbox, &title(subject), text))?),
            };
            Ok(())
        })
        // msmtp uses the exit code for a missing contact to mean a wrong account, so we keep only
        // the error's text.
        .map_err(|error| error.why.into())
    }
}

/// Runs a program, to which `prepare` gives its arguments. At the deadline it is killed with all
/// its children. An error holds the start of its standard error.
pub(super) fn run_program(
    program: &Path,
    deadline: Instant,
    prepare: &dyn Fn(&mut Command) -> io::Result<()>,
) -> SendResult {
    let seconds = deadline.duration_since(instant()).as_secs() + 1;
    let mut command = Command::new("timeout");
    let mut stderr = memory_file("")?;
    command.args(["--kill-after=5", &seconds.to_string()]).arg(program);
    prepare(command.stdin(Stdio::null()).stderr(stderr.try_clone()?))?;
    let status = command.status().map_err(|error| format!("timeout: {error}"))?;

    let mut said = Vec::new();
    stderr.rewind()?;
    stderr.take(4096).read_to_end(&mut said)?;
    let said = String::from_utf8_lossy(&said).split_whitespace().collect::<Vec<_>>().join(" ");
    let why = match status.code() {
        Some(0) => return Ok(()),
        Some(124 | 137) => format!("{} took longer than {seconds} s", program.display()),
        _ if said.is_empty() => format!("{}: {status}", program.display()),
        _ => said,
    };
    Err(SendError { why, needs_contact: status.code() == Some(Exit::Configuration as i32) })
}

/// The reason that a chat service gives for refusing a message. One with a path is left out, since
/// the path of a contact is a secret.
fn read_refusal(answer: &[u8]) -> Option<String> {
    let answer: Value = serde_json::from_slice(answer).ok()?;
    if let Some(id) = answer["parameters"]["migrate_to_chat_id"].as_i64() {
        return Some(format!("the chat has the new id {id}"));
    }
    let reason = ["description", "message", "error"].iter().find_map(|key| answer[key].as_str())?;
    (!reason.contains('/')).then(|| shorten(reason, REASON_BYTES_MAX))
}

fn require_installed(program: &str) -> Result<(), String> {
    let path = non_empty_env_var("PATH").unwrap_or_else(|| "/bin:/usr/bin".to_owned());
    let is_there = env::split_paths(&path).any(|directory| directory.join(program).is_file());
    if !is_there {
        return Err(format!("{program} is missing: sudo apt install {program}"));
    }
    Ok(())
}

/// Copies the mail account, since msmtp takes a password only from a file that belongs to its user.
/// Its AppArmor profile allows such a file in `/tmp`. The other places are for a full disk.
fn copy_account() -> Result<NamedTempFile, String> {
    let path = non_empty_env_var("HN_MSMTPRC").unwrap_or_else(|| ACCOUNT_FILE.to_owned());
    let account = fs::read(&path)
        .map_err(|_| format!("there is no mail account that can be read in {path}"))?;
    let other = ["RUNTIME_DIRECTORY", "TMPDIR"].into_iter().find_map(non_empty_env_var);
    let mut copy = write_temporary_file("/tmp", &account);
    if copy.is_err()
        && let Some(other) = other
    {
        copy = write_temporary_file(&other, &account);
    }
    copy.map_err(|error| format!("the mail account cannot be copied for msmtp: {error}"))
}

fn write_temporary_file(directory: &str, contents: &[u8]) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(contents)?;
    Ok(file)
}

fn title(subject: &str) -> String {
    shorten(&format!("hypernode: {}", subject.replace(char::is_control, " ")), SUBJECT_BYTES_MAX)
}

fn compose_mail(mailbox: &str, subject: &str, text: &str) -> String {
    let mut mail = format!("To: {mailbox}\nSubject:");
    if subject.is_ascii() && !subject.contains("=?") {
        mail += &format!(" {subject}\n");
    } else {
        // A header holds only ASCII, so the subject is encoded as in RFC 2047.
        for piece in wrap(subject, SUBJECT_LINE_BYTES_MAX) {
            let encoded = Base64::encode_to_string(piece).expect("it is short");
            mail += &format!(" =?UTF-8?B?{encoded}?=\n");
        }
    }
    mail += "MIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\n";
    mail += "Content-Transfer-Encoding: 8bit\n\n";
    for line in text.lines() {
        mail += &wrap(line, MAIL_LINE_BYTES_MAX).join("\n");
        mail.push('\n');
    }
    mail
}

/// Splits a line into pieces of whole characters, after a space if there is one.
fn wrap(mut line: &str, bytes_max: usize) -> Vec<&str> {
    let mut pieces = Vec::new();
    while line.len() > bytes_max {
        let longest = (0..=bytes_max).rev().find_map(|end| line.get(..end)).unwrap_or(line);
        let (piece, rest) = line.split_at(longest.rfind(' ').map_or(longest.len(), |at| at + 1));
        pieces.push(piece);
        line = rest;
    }
    pieces.push(line);
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_keeps_its_reason_but_no_path() {
        for (answer, reason) in [
            (r#"{"parameters":{"migrate_to_chat_id":-7}}"#, Some("the chat has the new id -7")),
            (r#"{"message":"Unknown Webhook"}"#, Some("Unknown Webhook")),
            (r#"{"error":"cannot POST /secret"}"#, None),
            ("<html>", None),
        ] {
            assert_eq!(read_refusal(answer.as_bytes()).as_deref(), reason);
        }
    }
}
