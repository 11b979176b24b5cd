//! `first-boot --join`: joins or makes the network that the owner of the board has named, as soon
//! as the board is online.
//!
//! Members may be offline, and a board without a clock battery learns the time only once it is
//! online. On such temporary errors the command exits with 75, and systemd restarts it. Any other
//! result is final. The latest result is written to a file on the card.

use std::io::ErrorKind;
use std::path::Path;

use hypernode_core::types::contact::Contact;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::is_name;
use serde::{Deserialize, Serialize};

use super::change::{SystemChange, output_of};
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::invitation::Invitation;
use crate::base::input::{config, file, host_name};
use crate::shell::host::clock::SystemClock;
use crate::shell::http::contact::parse_contact;

/// A copy of the section, kept until the board is online.
const PENDING_JOIN_FILE: &str = "/var/lib/hypernode-first-boot/network.toml";
const FILE_BYTES_MAX: u64 = 64 * 1024;
/// The file on the boot partition in which the owner can read the result.
const REPORT_FILE: &str = "hypernode-network.txt";
/// The last line of a successful report, which the owner may read months later.
const REPORT_FOOTER: &str = "This file is not updated. To see how the board is now, log in.";

/// The section `[hypernode]`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wish {
    /// An invitation to a network that exists.
    join: Option<String>,
    /// The name of a network to make.
    network: Option<String>,
    /// The board's name as a member.
    name: Option<String>,
    /// Where alerts for the owner are sent.
    contact: Option<String>,
}

impl Wish {
    /// Validates the section, and returns the change that saves it until the board is online.
    pub(crate) fn changes(self) -> Result<Vec<SystemChange>, String> {
        match (&self.join, &self.network) {
            (Some(_), Some(_)) => return Err("has either join or network, not both".to_owned()),
            (None, None) => return Err("needs join = \"INVITATION\"".to_owned()),
            (Some(invitation), None) => {
                Invitation::parse(invitation).map_err(|why| format!("join: {}", why.message()))?;
            }
            (None, Some(network)) if !is_name(network) => {
                // The value is not shown, because it may be an invitation.
                return Err("network: has to be a short name of letters, digits and dashes; an \
                            invitation belongs after join ="
                    .to_owned());
            }
            (None, Some(_)) => {}
        }
        let text = toml::to_string(&self).expect("it is plain data");
        self.name()?;
        self.contact()?;
        Ok(vec![SystemChange::File { path: PENDING_JOIN_FILE.into(), text, mode: 0o600 }])
    }

    fn name(&self) -> Result<Option<Name>, String> {
        let name = self.name.as_deref().map(host_name::parse_name).transpose();
        name.map_err(|error| format!("name: {error}"))
    }

    fn contact(&self) -> Result<Option<Contact>, String> {
        let text = self.contact.as_deref().unwrap_or_default().trim();
        let contact = (!text.is_empty()).then(|| parse_contact(text)).transpose();
        contact.map_err(|error| format!("contact: {error}"))
    }

    /// The arguments and standard input of the command that joins or creates the network. The
    /// invitation goes into the input, since all users can see arguments.
    fn command_args_and_stdin(&self) -> (Vec<String>, &str) {
        let (words, as_whom, input) = match (&self.join, &self.network) {
            (Some(invitation), _) => (vec!["join"], "--name", invitation.as_str()),
            (None, network) => {
                let name = network.as_deref().unwrap_or_default();
                (vec!["network", "new", "--for", "friends", "--name", name], "--as", "")
            }
        };
        let mut words: Vec<String> = words.into_iter().map(str::to_owned).collect();
        if let Ok(Some(name)) = self.name() {
            words.extend([as_whom.to_owned(), name.to_string()]);
        }
        if let Ok(Some(contact)) = self.contact() {
            words.extend(["--contact".to_owned(), contact.to_string()]);
        }
        (words, input)
    }
}

/// Joins or creates the network of the saved section. The result goes to `print`, and into a file
/// beside `preseed`.
pub(crate) fn run(
    preseed: &Path,
    print: impl FnOnce(&str) -> Result<(), Failure>,
) -> CommandResult {
    if !file::exists(Path::new(PENDING_JOIN_FILE))? {
        return Ok(Exit::Done);
    }
    let outcome =
        file::read(Path::new(PENDING_JOIN_FILE), FILE_BYTES_MAX, "file").and_then(|text| {
            let wish: Wish = toml::from_str(&text).map_err(|error| {
                Failure::new(
                    Exit::Configuration,
                    "first_boot",
                    format!("{PENDING_JOIN_FILE} is damaged"),
                )
                .with_cause(&error)
            })?;
            join_or_create(&wish)
        });
    let again = "To try again, write [hypernode] and join = \"INVITATION\" into rpi-preseed.toml.";
    let text = match &outcome {
        Ok(told) => format!("{told}\n{REPORT_FOOTER}\n"),
        Err(failure) if failure.exit() == Exit::Later => {
            format!("{}\nThis board tries it again and again.\n", failure.message())
        }
        Err(failure) => format!("{}\n{again}\n", failure.message()),
    };
    print(&text)?;
    let report = preseed.with_file_name(REPORT_FILE);
    if std::fs::read_to_string(&report).ok().as_ref() != Some(&text) {
        file::replace(&report, text.as_bytes(), 0o644)?;
        rustix::fs::sync();
    }
    if outcome.as_ref().is_err_and(|failure| failure.exit() == Exit::Later) {
        return outcome.map(|_| Exit::Later);
    }
    match std::fs::remove_file(PENDING_JOIN_FILE) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(file::io_failure("file", format!("{PENDING_JOIN_FILE} cannot be deleted"), &error))
        }
        _ => outcome.map(|_| Exit::Done),
    }
}

/// Runs the command and gives what it printed.
fn join_or_create(wish: &Wish) -> Result<String, Failure> {
    if wish.network.is_some() {
        // The power may have failed after the network was created, but before the saved section was
        // deleted.
        if file::exists(Path::new(config::FILE))? {
            return Ok("This board has a network already, so no other one was made.\n".to_owned());
        }
        // The network's start time is taken from our clock, and can never be changed.
        if !SystemClock::start().now().synchronised {
            let message = "The clock of this board is not set yet: it needs the internet for that.";
            return Err(Failure::new(Exit::Later, "clock", message));
        }
    }
    let (words, input) = wish.command_args_and_stdin();
    let output = std::env::current_exe()
        .and_then(|program| output_of(program, &words, input))
        .map_err(|error| Failure::new(Exit::Later, "first_boot", "no start").with_cause(&error))?;
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let code = output.status.code().and_then(|code| u8::try_from(code).ok());
    match code.map(Exit::from_code) {
        Some(Exit::Done) => Ok(said(&output.stdout)),
        // There is no exit code if a signal killed the command.
        None | Some(Exit::Unreachable | Exit::Later) => {
            Err(Failure::new(Exit::Later, "first_boot", said(&output.stderr)))
        }
        Some(_) => Err(Failure::new(Exit::Failed, "first_boot", said(&output.stderr))),
    }
}
