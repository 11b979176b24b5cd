//! Tells apart what people bring to join a network: a friend's invitation, or the join line or the
//! file of a public network. `join`, the card and the setup page all read it here.

use std::io::{self, IsTerminal};
use std::path::Path;

use hypernode_core::types::network::Network;
use hypernode_core::types::text::is_invisible;
use hypernode_node::api_types::join_line::{self, JoinLineError};
use hypernode_node::disk::backup_file;
use hypernode_node::disk::toml_error::CURLY_QUOTES;

use super::invitation::{self, Invitation};
use super::{file, network_file, python_node};
use crate::error::CommandError;
use crate::exit::Exit;

/// A text in which a line begins with one of these is meant as a network file, even if it is cut.
const NETWORK_FILE_MARKS: [&str; 4] = ["slot_seconds", "seal_slots", "[ledger]", "[[founders]]"];

/// The network that somebody wants to join.
#[derive(Debug)]
pub enum JoinTarget {
    Invited(Box<Invitation>),
    /// A network that takes its members from a PoW ledger, and has founders.
    Public(Box<Network>),
}

impl JoinTarget {
    /// Reads these arguments, the file that they name, or standard input if there are none.
    pub fn given(words: &[String]) -> Result<JoinTarget, CommandError> {
        match words {
            [] if !io::stdin().is_terminal() => {
                let bytes = file::read_stdin_bytes(network_file::FILE_BYTES_MAX)?;
                JoinTarget::parse(&encoding_rs::UTF_8.decode(&bytes).0)
            }
            [word] if Path::new(word).exists() || is_like_path(word) => {
                JoinTarget::read(Path::new(word))
            }
            _ => JoinTarget::parse(&words.join(" ")),
        }
    }

    /// Reads a network file, or a file into which a line or an invitation was saved.
    pub fn read(path: &Path) -> Result<JoinTarget, CommandError> {
        let text = file::read_stored(path, network_file::FILE_BYTES_MAX, "network file")?;
        JoinTarget::parse(&text)
    }

    /// Reads a text as it was pasted.
    pub fn parse(text: &str) -> Result<JoinTarget, CommandError> {
        if python_node::recognise(text).is_some() || backup_file::is_backup(text) {
            return Err(unrecognised(text));
        }
        let unquoted = unquote_pasted_file(text);
        let has_mark = unquoted
            .lines()
            .any(|line| NETWORK_FILE_MARKS.iter().any(|mark| line.starts_with(mark)));
        let network = if has_mark && !is_formatted(text) {
            network_file::parse(&unquoted).map_err(|error| {
                CommandError::new(Exit::Configuration, "network", "the network file is wrong")
                    .with_cause(&error)
                    .action("take the whole file as it was published, and nothing else")
            })?
        } else {
            match (invitation::parse(text), join_line::find(text)) {
                (Ok(invitation), _) => return Ok(JoinTarget::Invited(Box::new(invitation))),
                (Err(_), Some(line)) => line.map_err(|error| {
                    CommandError::new(Exit::Usage, "join_line", error.to_string())
                        .action(error.action())
                })?,
                (Err(failure), None) if mentions_line(text) => return Err(failure),
                (Err(_), None) => return Err(unrecognised(text)),
            }
        };
        join_line::check_joinable(&network).map_err(line_failure)?;
        Ok(JoinTarget::Public(Box::new(network)))
    }

    /// The text that `parse` reads back as this target.
    pub fn to_text(&self) -> String {
        match self {
            JoinTarget::Invited(invitation) => invitation.to_text(),
            JoinTarget::Public(network) => network.to_toml(),
        }
    }
}

/// Takes a file out of the message in which it was pasted: out of a chat's code block, and without
/// the `>` of a reply, curly quotes and Unicode spaces. No value may hold any of these.
fn unquote_pasted_file(text: &str) -> String {
    const FENCE: &str = "```";
    let text = text.replace(is_invisible, "").replace(CURLY_QUOTES, "\"");
    let text = text.replace(|letter: char| letter.is_whitespace() && letter != '\n', " ");
    let lines = text.lines().map(|line| line.trim_start_matches(['>', ' ']));
    let has_code_block = lines.clone().filter(|line| line.starts_with(FENCE)).count() == 2;

    // The lines are not collected, since a text may have millions.
    let mut file = String::new();
    let mut is_in_file = !has_code_block;
    for line in lines {
        if has_code_block && line.starts_with(FENCE) {
            is_in_file = !is_in_file;
        } else if is_in_file {
            file.extend([line, "\n"]);
        }
    }
    file
}

/// The failure of a command for a network that has no join line.
pub fn line_failure(error: JoinLineError) -> CommandError {
    CommandError::new(Exit::Failed, error.code(), error.to_string()).action(error.action())
}

/// Whether a text is meant as the name of a file, which need not exist.
pub fn is_like_path(text: &str) -> bool {
    let has_ending = [".toml", ".txt"].iter().any(|ending| text.to_lowercase().ends_with(ending));
    (has_ending || text.starts_with('/'))
        && !text.contains('\n')
        && !is_link(text)
        && !mentions_line(text)
}

/// Whether an invitation or a join line seems to begin somewhere in a text.
fn mentions_line(text: &str) -> bool {
    let text = text.to_lowercase();
    let mut words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    words.any(|word| word.starts_with("hn1") || word.starts_with(join_line::PREFIX))
}

fn is_link(text: &str) -> bool {
    ["http://", "https://"].iter().any(|scheme| text.trim_start().starts_with(scheme))
}

fn is_formatted(text: &str) -> bool {
    text.contains('\0')
        || ["<", "{\\rtf", "%PDF"].iter().any(|start| text.trim_start().starts_with(start))
}

/// Says what a text is that names no network. It may hold a secret, so none of it is repeated.
fn unrecognised(text: &str) -> CommandError {
    let (why, action) = if is_link(text) {
        ("this is a link", "open it, and copy the join line or download the network file")
    } else if is_formatted(text) {
        (
            "this is a web page, a document or an archive",
            "download the network file itself, which is plain text",
        )
    } else if text.trim().is_empty() {
        ("the input is empty", "give an invitation, a join line or a network file")
    } else if backup_file::is_backup(text) {
        ("this is a backup file", "run `hypernode setup`, and choose Restore on its page")
    } else if text.contains("PRIVATE KEY") {
        ("this is a secret key", "keep it to yourself, and take the join line or the network file")
    } else {
        (
            "this is no invitation, join line or network file",
            "a friend's invitation begins with hn1, and the line of a public network with hnet1",
        )
    };
    python_node::explain(
        CommandError::new(Exit::Usage, "invitation", why).action(action),
        "this",
        text,
    )
}
