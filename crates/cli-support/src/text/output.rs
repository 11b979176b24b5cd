//! Standard output of a command. Lines are wrapped for a terminal, and only there. A closed pipe
//! (`| head`) ends the command quietly, a full disk loudly; nothing panics.

use std::fmt::Display;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, StdoutLock, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::text::{is_active, plain};
use hypernode_node::api_types::MemberNames;
use hypernode_node::telemetry::logging;
use hypernode_node::telemetry::nonblocking_writer::has_room;
use hypernode_units::short_form::address_start;
use rustix::termios::tcgetwinsize;
use serde::Serialize;

use super::style::Style;
use super::table::Table;
use super::wrap::{restore_spaces, wrap};
use crate::error::{CommandError, CommandResult};
use crate::exit::Exit;

/// A terminal with at least this many columns shows addresses in full.
const WIDE_TERMINAL_COLUMNS: usize = 120;

/// How long to wait for a blocked pipe or terminal before a message is dropped.
pub const BLOCKED_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Buffered standard output. Messages for people go to standard error, through [`print_stderr`].
pub struct Output {
    writer: BufWriter<StdoutLock<'static>>,
    is_terminal: bool,
    style: Style,
    /// Whether a person reads the lines on a terminal. Otherwise they are data, and stay as they are.
    is_for_people: bool,
    names: MemberNames,
}

/// A JSON object with the name of its schema as the first key.
#[derive(Serialize)]
struct Document<'a, T> {
    schema: String,
    #[serde(flatten)]
    body: &'a T,
}

impl Output {
    /// Standard output of this process, held until the command ends.
    pub fn stdout() -> Output {
        let stdout = io::stdout().lock();
        let is_terminal = stdout.is_terminal();
        Output {
            writer: BufWriter::new(stdout),
            is_terminal,
            style: Style::for_terminal(is_terminal),
            is_for_people: false,
            names: MemberNames::default(),
        }
    }

    /// From now on, a terminal gets wrapped lines, and members by these names.
    pub fn write_for_people(&mut self, names: MemberNames) {
        if self.is_terminal {
            self.is_for_people = true;
            self.names = names;
        }
    }

    pub fn names(&self) -> &MemberNames {
        &self.names
    }

    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// The style for this output, which has colours only on a terminal.
    pub fn style(&self) -> Style {
        self.style
    }

    /// Whether it is a terminal that has no room for wide tables.
    pub fn is_narrow(&self) -> bool {
        self.columns() < WIDE_TERMINAL_COLUMNS
    }

    /// The width of the terminal, or `usize::MAX` if the output is not a terminal.
    pub fn columns(&self) -> usize {
        terminal_columns(io::stdout())
    }

    /// Formats an address for a table, shortened if the terminal is narrow.
    pub fn address(&self, address: &str) -> String {
        if self.is_narrow() { shorten_address(address) } else { address.to_owned() }
    }

    /// A member in a table: by its name, or by its address if it has none.
    pub fn member(&self, name: Option<Name>, address: &str) -> String {
        title(self.names.name(name, address), &self.address(address))
    }

    /// Formats a hash for a table, shortened if the terminal is narrow.
    pub fn hash(&self, hash: &Hash) -> String {
        if self.is_narrow() { hash.short() } else { hash.to_string() }
    }

    /// Writes text and a newline.
    pub fn line(&mut self, text: impl Display) -> Result<(), CommandError> {
        let columns = if self.is_for_people { self.columns() } else { usize::MAX };
        self.verbatim(restore_spaces(&wrap(&text.to_string(), columns)))
    }

    /// Writes a line that is never wrapped, since it is the user's data or a part of a file.
    pub fn verbatim(&mut self, text: impl Display) -> Result<(), CommandError> {
        self.text(format_args!("{text}\n"))
    }

    pub fn table(&mut self, table: &Table) -> Result<(), CommandError> {
        self.line(table.render_to_width(self.columns()))
    }

    /// Writes text without adding a newline. Control characters are escaped.
    pub fn text(&mut self, text: impl Display) -> Result<(), CommandError> {
        let text = escape_controls(&text.to_string(), self.style);
        self.writer.write_all(text.as_bytes()).map_err(|error| write_failure(&error))
    }

    /// Writes bytes without escaping, so the caller must check that the output is not a terminal.
    pub fn bytes(&mut self, bytes: &[u8]) -> Result<(), CommandError> {
        self.writer.write_all(bytes).map_err(|error| write_failure(&error))
    }

    /// Clears a terminal, so that the next text does not scroll.
    pub fn clear(&mut self) -> Result<(), CommandError> {
        let code = if self.is_terminal { "\x1b[H\x1b[2J" } else { "" };
        self.writer.write_all(code.as_bytes()).map_err(|error| write_failure(&error))
    }

    /// The one JSON object of a command: `"schema": "hypernode.<command>/1"`, then the fields of
    /// `body`.
    pub fn json<T: Serialize>(&mut self, command: &str, body: &T) -> Result<(), CommandError> {
        let document = Document { schema: format!("hypernode.{command}/1"), body };
        let text = serde_json::to_string(&document).expect("our output types are plain data");
        self.verbatim(text)
    }

    /// Prints the result of a command: `body` with `--json`, or else `text`.
    pub fn report(
        &mut self,
        json: bool,
        command: &str,
        body: &impl Serialize,
        text: &str,
    ) -> CommandResult {
        if json {
            self.json(command, body)?;
        } else {
            self.line(text)?;
        }
        Ok(Exit::Done)
    }

    pub fn flush(&mut self) -> Result<(), CommandError> {
        self.writer.flush().map_err(|error| write_failure(&error))
    }
}

/// The start of an address, with a mark that says that it goes on.
pub fn shorten_address(address: &str) -> String {
    format!("{}…", address_start(address))
}

/// The width of a terminal, or `usize::MAX` for anything else.
fn terminal_columns(stream: impl AsFd) -> usize {
    let columns = tcgetwinsize(stream).ok().map(|size| usize::from(size.ws_col));
    columns.filter(|columns| *columns > 0).unwrap_or(usize::MAX)
}

/// Writes a line to standard error. The line is dropped if writing fails or stays blocked, so that
/// the process can always exit.
pub fn print_stderr(text: impl Display) {
    if has_room(io::stderr(), BLOCKED_WRITE_TIMEOUT) {
        let text = restore_spaces(&wrap(&text.to_string(), terminal_columns(io::stderr())));
        let _ = writeln!(io::stderr(), "{}", escape_controls(&text, Style::for_terminal(false)));
    }
}

/// Formats a path with control characters escaped, since file names are untrusted.
pub fn escape_path(path: &Path) -> String {
    plain(&path.to_string_lossy()).into_owned()
}

/// A path as one word of a command that people copy into a shell.
pub fn shell_quote(path: impl AsRef<Path>) -> String {
    let path = escape_path(path.as_ref());
    if path.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter)) {
        return path;
    }
    format!("'{}'", path.replace('\'', r"'\''"))
}

/// Escapes all control characters except newlines, tabs and our own colour codes, in case a command
/// forgot [`plain`]. The escapes are those of JSON, so JSON keeps its meaning.
fn escape_controls(mut text: &str, style: Style) -> String {
    let mut safe = String::with_capacity(text.len());
    while let Some(at) = text.find(|letter| is_active(letter) && !matches!(letter, '\n' | '\t')) {
        let (before, rest) = text.split_at(at);
        safe += before;
        if let Some(colour) = style.leading_colour_code(rest) {
            safe += colour;
            text = &rest[colour.len()..];
        } else {
            let control = rest.chars().next().unwrap_or_default();
            safe += &format!("\\u{:04x}", u32::from(control));
            text = &rest[control.len_utf8()..];
        }
    }
    safe + text
}

fn write_failure(error: &io::Error) -> CommandError {
    if error.kind() == ErrorKind::BrokenPipe {
        return CommandError::closed_pipe();
    }
    CommandError::new(Exit::Storage, "output", "cannot write the output")
        .with_cause(error)
        .action("make room where it goes to")
}

/// Begins the log of a command that runs as a service.
pub fn start_log(level: log::LevelFilter) -> Result<(), CommandError> {
    logging::start(level).map_err(|error| {
        CommandError::new(Exit::Failed, "log", "the log cannot be started")
            .with_cause(&error)
            .action("the system is out of files: end other programs, or raise the limit")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_in_json_are_escaped_and_keep_their_meaning() {
        let text = "a\u{9b}31m\u{202e}\u{7f}\x1b[31m";
        let json =
            escape_controls(&serde_json::to_string(text).unwrap(), Style::for_terminal(false));
        assert!(json.is_ascii() && !json.contains(is_active), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        assert_eq!(
            escape_controls("a\x1b[8m\r\n", Style::for_terminal(true)),
            "a\\u001b[8m\\u000d\n"
        );
    }
}
