//! Reads a contact from standard input.
//!
//! Whoever knows a contact can read or forge its alerts. On a command line it would stay in the
//! shell's history and in the log of `sudo`.

use std::io::{self, BufRead, IsTerminal, Read};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::contact::Contact;
use hypernode_node::settings::contact::parse_contact;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// A script that was started at a terminal must not wait for ever.
const ANSWER_TIMEOUT: Timespec = Timespec { tv_sec: 120, tv_nsec: 0 };
const LINE_BYTES_MAX: u64 = 4096;
const QUESTION: &str = "Where do you want your alerts? Give a mail address, or a page such as https://ntfy.sh/a-long-name";

/// The value of an option, where `-` stands for a line of standard input.
pub(crate) fn read_option(
    option: &str,
    value: Option<&str>,
) -> Result<Option<String>, CommandError> {
    if value != Some("-") {
        return Ok(value.map(str::to_owned));
    }
    if io::stdin().is_terminal() {
        print_stderr(QUESTION);
    }

    // An empty value would delete the contact.
    match read_line(io::stdin().lock()) {
        Some(line) => Ok(Some(line)),
        None => {
            Err(CommandError::usage(format!("{option} - has got no address on standard input"))
                .action("nothing is changed; type or pipe in one line"))
        }
    }
}

/// Asks a person at a terminal. Returns `None` if there is none, or if the person wants no alerts.
pub(crate) fn ask(out: &mut Output) -> Result<Option<Contact>, CommandError> {
    let stdin = io::stdin();
    if !stdin.is_terminal() || !out.is_terminal() {
        return Ok(None);
    }

    out.line(QUESTION)?;
    loop {
        out.text("Contact, or Enter for none: ")?;
        out.flush()?;
        let ready = poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&ANSWER_TIMEOUT));
        if ready != Ok(1) {
            out.line("")?;
            return Ok(None);
        }

        let Some(line) = read_line(stdin.lock()) else { return Ok(None) };
        match parse_contact(&line) {
            Ok(contact) => return Ok(Some(contact)),
            Err(why) => out.line(why)?,
        }
    }
}

/// The first line, unless it is empty or no text.
fn read_line(input: impl BufRead) -> Option<String> {
    let mut line = String::new();
    Read::take(input, LINE_BYTES_MAX).read_line(&mut line).ok()?;
    let line = line.trim_start_matches('\u{feff}').trim();
    if line.is_empty() {
        return None;
    }
    Some(line.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_line_is_read_also_as_windows_saves_it() {
        for text in ["ntfy.sh/a", "ntfy.sh/a\nsecond\n", "\u{feff}ntfy.sh/a \r\n"] {
            assert_eq!(read_line(text.as_bytes()).as_deref(), Some("ntfy.sh/a"), "{text:?}");
        }
    }

    #[test]
    fn input_without_an_address_gives_none() {
        for bytes in [&b""[..], b" \n", b"\xff\xfe"] {
            assert_eq!(read_line(bytes), None);
        }
    }
}
