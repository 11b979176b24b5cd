//! Runs curl, which brings the system's TLS and its security updates. Curl gets its options on
//! standard input, since they hold secrets and all users can read a command line.

use std::io::{self, Read};
use std::net::IpAddr;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use super::{instant, memory_file};

/// How much of an answer is kept in memory. A server explains a refusal in less.
const KEPT_BODY_BYTES_MAX: u64 = 4096;

/// One request, in the syntax of curl's configuration. Redirects are not followed, since their
/// addresses would not pass the guard.
pub struct Curl(String);

impl Curl {
    pub fn new(url: &str) -> Curl {
        let mut curl = Curl("silent\nshow-error\ngloboff\n".to_owned());
        curl.set("proto", "=http,https").set("url", url);
        curl
    }

    pub fn flag(&mut self, option: &str) -> &mut Curl {
        self.0 += &format!("{option}\n");
        self
    }

    /// Sets an option. The value is escaped, so that it cannot add another.
    pub fn set(&mut self, option: &str, value: &str) -> &mut Curl {
        let value = value.replace('\\', r"\\").replace('"', "\\\"");
        self.flag(&format!("{option} = \"{}\"", value.replace('\n', r"\n").replace('\r', r"\r")))
    }

    pub fn set_deadline(&mut self, deadline: Instant) -> &mut Curl {
        // To curl, a time of 0 means no limit.
        let left_ms = deadline.duration_since(instant()).as_millis() + 2;
        self.set("max-time", &format!("{}.{:03}", left_ms / 1000, left_ms % 1000))
    }

    /// Starts curl, with pipes for its standard output and error.
    pub fn spawn(&self) -> io::Result<Child> {
        // `-q` must come first. It keeps curl from reading the user's own configuration.
        Command::new("curl")
            .args(["-q", "--config", "-"])
            .env("LC_ALL", "C")
            .stdin(memory_file(&self.0)?)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
    }

    /// Saves the body of the answer in the file `output`. Returns the HTTP status, which is 0 if
    /// none has come, and curl's error if the transfer has failed.
    pub(crate) fn run(&mut self, output: &str) -> io::Result<(u16, Option<String>)> {
        self.set("output", output).run_into(&mut Vec::new())
    }

    /// Like [`Curl::run`], but appends the beginning of the answer to `body`, and drops the rest.
    pub fn run_into(&mut self, body: &mut Vec<u8>) -> io::Result<(u16, Option<String>)> {
        let mut curl = self.set("write-out", "%{stderr}\n%{http_code}\n").spawn()?;
        let mut stdout = curl.stdout.take().expect("standard output is a pipe");
        stdout.by_ref().take(KEPT_BODY_BYTES_MAX).read_to_end(body)?;
        io::copy(&mut stdout, &mut io::sink())?;
        let ended = curl.wait_with_output()?;
        let stderr = String::from_utf8_lossy(&ended.stderr);
        let error =
            stderr.lines().rfind(|line| line.starts_with("curl: (")).unwrap_or("curl has failed");
        let status = stderr.lines().rev().find_map(|line| line.parse().ok()).unwrap_or(0);
        let failure = if ended.status.success() { None } else { Some(error.to_owned()) };
        Ok((status, failure))
    }
}

/// An IP address as curl's options take it.
pub fn format_ip(ip: IpAddr) -> String {
    if ip.is_ipv6() { format!("[{ip}]") } else { ip.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_cannot_add_an_option() {
        let Curl(options) = Curl::new("a\\\"\noutput = b");
        assert_eq!(options.lines().last(), Some(r#"url = "a\\\"\noutput = b""#));
    }
}
