//! The ntfy server on which members leave their addresses for each other (`docs/protocol.md` §26).

use std::io::{self, Read};
use std::process::ChildStdout;
use std::time::Duration;

use serde_json::Value;
use smol::Async;
use smol::io::{AsyncBufReadExt, AsyncReadExt, BufReader};

use super::curl::Curl;
use super::{instant, until};
use crate::host::child::KillOnDrop;

const FIRST_LINE_TIMEOUT: Duration = Duration::from_secs(15);
/// ntfy sends a line every 45 s. Longer silence usually means that our own address has changed.
const SILENCE_MAX: Duration = Duration::from_secs(55);
/// A message of ntfy has at most 4,096 bytes, which JSON may escape to six times that.
const LINE_BYTES_MAX: u64 = 32 << 10;
/// The exit codes of curl for an unknown name, a failed connection and a timeout.
const CURL_UNREACHABLE: [i32; 3] = [6, 7, 28];

/// Why a request to the server has ended.
#[derive(Debug)]
pub(crate) struct MailboxError {
    /// Whether nothing reached the server, so that trying again soon costs it nothing.
    pub is_unreachable: bool,
    pub message: String,
}

/// The answer of the server, which has one JSON object on each line.
pub(crate) struct Events {
    curl: KillOnDrop,
    lines: BufReader<Async<ChildStdout>>,
    timeout: Duration,
}

/// Asks for the messages that the server holds under these topics, and then for new ones.
pub(crate) fn subscribe(server: &str, topics: &[&str]) -> Result<Events, MailboxError> {
    Events::request(&mut Curl::new(&format!("{server}/{}/json?since=all", topics.join(","))))
}

/// Asks only for the messages that the server holds under these topics.
pub(crate) fn poll(server: &str, topics: &[&str]) -> Result<Events, MailboxError> {
    Events::request(&mut Curl::new(&format!("{server}/{}/json?poll=1&since=all", topics.join(","))))
}

pub(crate) async fn publish(server: &str, topic: &str, text: &str) -> Result<(), MailboxError> {
    let mut curl = Curl::new(&format!("{server}/{topic}"));
    // Without this header, ntfy.sh passes each message on to Google.
    curl.set("header", "Firebase: no").set("data-raw", text);
    Events::request(&mut curl)?.next().await.map(drop)
}

impl Events {
    fn request(curl: &mut Curl) -> Result<Events, MailboxError> {
        curl.flag("fail").flag("no-buffer").set("connect-timeout", "8");
        let mut curl = KillOnDrop(curl.spawn()?);
        let output = Async::new(curl.0.stdout.take().expect("standard output is a pipe"))?;
        Ok(Events { curl, lines: BufReader::new(output), timeout: FIRST_LINE_TIMEOUT })
    }

    pub(crate) async fn next(&mut self) -> Result<Value, MailboxError> {
        let deadline = instant() + self.timeout;
        self.timeout = SILENCE_MAX;

        let mut line = Vec::new();
        let mut limited = (&mut self.lines).take(LINE_BYTES_MAX);
        match until(deadline, limited.read_until(b'\n', &mut line)).await.transpose()? {
            None => Err(MailboxError::new(true, "it does not answer")),
            Some(0) => Err(self.explain_end()?),
            Some(_) => serde_json::from_slice(&line)
                .map_err(|_| MailboxError::new(false, "it does not answer like an ntfy server")),
        }
    }

    /// Curl closes its output only when it exits, so this does not block.
    fn explain_end(&mut self) -> io::Result<MailboxError> {
        let mut report = String::new();
        if let Some(mut stderr) = self.curl.0.stderr.take() {
            stderr.read_to_string(&mut report)?;
        }
        let is_unreachable =
            self.curl.0.wait()?.code().is_some_and(|code| CURL_UNREACHABLE.contains(&code));
        Ok(MailboxError::new(is_unreachable, report.lines().next().unwrap_or("it has hung up")))
    }
}

impl MailboxError {
    fn new(is_unreachable: bool, message: &str) -> MailboxError {
        MailboxError { is_unreachable, message: message.to_owned() }
    }
}

impl From<io::Error> for MailboxError {
    fn from(error: io::Error) -> MailboxError {
        MailboxError::new(false, &format!("curl cannot be run; is it installed? {error}"))
    }
}
