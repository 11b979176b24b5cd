//! `first-boot --join`: joins or makes the network that the owner of the board has named, on the
//! card or on the setup page, as soon as the board is online.
//!
//! Members may be offline, and a board without a clock battery learns the time only once it is
//! online. On such temporary errors the command exits with 75, and systemd restarts it. Any other
//! result is final. The latest result is written to a file on the card, and to the [`SetupFiles`].
//!
//! The request stays in a file until its result is final, and `join` and `network new` may be given
//! again wherever they were interrupted. So the work goes on after a power cut.

use std::path::{Path, PathBuf};
use std::process::{Child, Output};

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::{config, file};
use hypernode_node::disk::payout_file;
use hypernode_node::disk::restore_file::{Unpacked, unpack};
use hypernode_node::disk::settings::SettingsFile;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::settings;
use serde::Deserialize;

use super::change::{SystemChange, spawn_with_input};
use super::setup_files::{Progress, SetupFiles};
use super::setup_request::{SetupRequest, WISH_BYTES_MAX};
use crate::new_node::contact_warning;
use crate::new_node::outcome::{JoinStanding, NodeOutcome};

/// Where a card keeps the request until the board is online. Only root can write there.
pub(super) const PENDING_JOIN_FILE: &str = "/var/lib/hypernode-first-boot/network.toml";
/// The file on the boot partition in which the owner can read the result.
const REPORT_FILE: &str = "hypernode-network.txt";
/// The last line of a successful report, which the owner may read months later.
const REPORT_FOOTER: &str =
    "This file is not updated. To see how the board is now, open its page or log in.";

/// Makes the node that a setup request asks for, by running `join` or `network new`.
pub(crate) struct NodeMaker {
    /// The configuration of the node. The node is complete when this exists.
    pub config: PathBuf,
    pub data_dir: PathBuf,
    pub setup_files: SetupFiles,
    /// The file that holds the request until its result is final.
    pub pending: PathBuf,
    pub arguments: CommandArguments,
}

/// What is added to the commands that make a node.
#[derive(Clone, Default)]
pub struct CommandArguments {
    /// For `join` and `network new`.
    pub both: Vec<String>,
    pub network_new: Vec<String>,
}

/// One try to fulfil the request.
pub(crate) enum Attempt {
    Running(SetupRequest, Child),
    /// The result is known without a command.
    Ended(Result<String, CommandError>),
}

/// What `join` or `network new` prints last with `--json`.
#[derive(Deserialize)]
#[serde(untagged)]
enum Answer {
    Failed { error: ErrorAnswer },
    Made(NodeOutcome),
}

#[derive(Deserialize)]
struct ErrorAnswer {
    code: String,
    message: String,
    action: Option<String>,
}

/// The change that saves a request until the board is online.
pub(super) fn save(setup_request: &SetupRequest) -> SystemChange {
    SystemChange::File {
        path: PENDING_JOIN_FILE.into(),
        text: setup_request.to_toml(),
        mode: 0o600,
    }
}

/// Joins or creates the network of the saved request. The result goes to `print`, and into a file
/// beside `preseed`.
pub fn run(preseed: &Path, print: impl FnOnce(&str) -> Result<(), CommandError>) -> CommandResult {
    let maker = NodeMaker {
        config: config::FILE.into(),
        data_dir: settings::DATA_DIR.into(),
        setup_files: SetupFiles::in_dir(Path::new(settings::DATA_DIR)),
        pending: PENDING_JOIN_FILE.into(),
        arguments: CommandArguments::default(),
    };
    let Some(attempt) = maker.begin()? else { return Ok(Exit::Done) };
    let outcome = attempt.wait();
    let again = "To try again, write [hypernode] and join = \"INVITATION\" into rpi-preseed.toml.";
    let text = match &outcome {
        Ok(told) => format!("{told}\n{REPORT_FOOTER}\n"),
        Err(failure) if failure.exit() == Exit::Later => {
            format!("{}\nThis board tries it again and again.\n", failure.line())
        }
        Err(failure) => format!("{}\n{again}\n", failure.line()),
    };
    print(&text)?;
    let report = preseed.with_file_name(REPORT_FILE);
    if std::fs::read_to_string(&report).ok().as_ref() != Some(&text) {
        file::replace(&report, text.as_bytes(), 0o644)?;
        rustix::fs::sync();
    }
    maker.conclude(&outcome)?;
    outcome.map(|_| Exit::Done)
}

impl NodeMaker {
    /// Starts an attempt at the newest request, if there is a request.
    pub(crate) fn begin(&self) -> Result<Option<Attempt>, CommandError> {
        let has_node = file::exists(&self.config)?;
        if has_node {
            // The node owns these files from now on, and it must not give orders to root.
            self.setup_files.clear()?;
        } else {
            self.setup_files.move_request(&self.pending)?;
        }
        if !file::exists(&self.pending)? {
            return Ok(None);
        }
        if !has_node && !matches!(self.setup_files.progress(), Progress::Waiting { .. }) {
            self.setup_files.report(&Progress::Working)?;
        }
        Ok(Some(self.start(has_node).unwrap_or_else(|failure| Attempt::Ended(Err(failure)))))
    }

    fn start(&self, has_node: bool) -> Result<Attempt, CommandError> {
        let text = file::read(&self.pending, WISH_BYTES_MAX, "file")?;
        let setup_request = SetupRequest::from_toml(&text).ok_or_else(|| {
            let message = format!("{} is damaged", self.pending.display());
            CommandError::new(Exit::Configuration, "first_boot", message)
        })?;
        if !has_node {
            self.write_data_files(&setup_request)
                .map_err(|error| file::write_failure(&self.data_dir, &error))?;
        }
        let (mut words, input) = setup_request.command_args_and_stdin();
        if setup_request.network.is_some() {
            // The power may have failed after the network was created, but before the request was
            // deleted.
            if has_node {
                let told = "This board has a network already, so no other one was made.\n";
                return Ok(Attempt::Ended(Ok(told.to_owned())));
            }
            // The network's start time is taken from our clock, and can never be changed.
            if !setup_request.local_clock && !SystemClock::start().now().synchronised {
                let message = "no time server has set the clock of this board yet; if your internet works, let UDP port 123 through your router";
                return Err(CommandError::new(Exit::Later, "clock", message));
            }
            words.extend_from_slice(&self.arguments.network_new);
        }
        words.push("--json".to_owned());
        words.extend_from_slice(&self.arguments.both);
        let child =
            spawn_with_input("/proc/self/exe", &words, input).map_err(|error| no_start(&error))?;
        Ok(Attempt::Running(setup_request, child))
    }

    /// Writes what the node is to find in its data directory, and replaces what an earlier request
    /// has left there. Settings do not go into the configuration, which the page could not change.
    fn write_data_files(&self, setup_request: &SetupRequest) -> std::io::Result<()> {
        let method = setup_request.returning().map(|(method, _)| method);
        let Unpacked { mut pending, mut last, payouts } =
            setup_request.backup().map(|backup| unpack(backup, method)).unwrap_or_default();
        last.has_other_password = last.made_at.is_some() && setup_request.has_other_password;
        pending.is_by_cold_key = setup_request.cold_key.is_some();

        pending.write(&self.data_dir)?;
        last.write(&self.data_dir)?;
        payout_file::write_restored(&self.data_dir, payouts.as_ref())?;
        SettingsFile::in_dir(&self.data_dir).write(&setup_request.settings())
    }

    /// Tells the page how an attempt has ended, and forgets the request unless another attempt
    /// follows.
    pub(crate) fn conclude(
        &self,
        outcome: &Result<String, CommandError>,
    ) -> Result<(), CommandError> {
        let is_final = !outcome.as_ref().is_err_and(|failure| failure.exit() == Exit::Later);
        match outcome {
            Err(failure) if !file::exists(&self.config)? => {
                let code = failure.code().to_owned();
                let message = failure.message().to_owned();
                let progress = if is_final {
                    Progress::Failed { code, message }
                } else {
                    Progress::Waiting { code, message }
                };
                self.setup_files.report(&progress)?;
            }
            _ => self.setup_files.clear()?,
        }
        if is_final { file::remove(&self.pending) } else { Ok(()) }
    }

    /// Deletes the request and its progress, when the node exists.
    pub(crate) fn clean_up(&self) -> Result<(), CommandError> {
        self.setup_files.clear()?;
        file::remove(&self.pending)
    }
}

impl Attempt {
    /// Whether [`Attempt::wait`] would return at once.
    pub(crate) fn has_ended(&mut self) -> bool {
        match self {
            Attempt::Running(_, child) => !matches!(child.try_wait(), Ok(None)),
            Attempt::Ended(_) => true,
        }
    }

    /// Waits for the end, and says for the owner what was done. A failure that is worth another
    /// attempt has the exit code [`Exit::Later`].
    pub(crate) fn wait(self) -> Result<String, CommandError> {
        match self {
            Attempt::Running(setup_request, child) => {
                let output = child.wait_with_output().map_err(|error| no_start(&error))?;
                let told = interpret(&output)?;
                if let Ok(Some(contact)) = setup_request.contact()
                    && let Some(warning) = contact_warning(&contact)
                {
                    return Ok(format!("{told}{warning}\n"));
                }
                Ok(told)
            }
            Attempt::Ended(outcome) => outcome,
        }
    }
}

fn no_start(error: &std::io::Error) -> CommandError {
    CommandError::new(Exit::Later, "first_boot", "hypernode cannot be run").with_cause(error)
}

/// Turns the output of `join` or `network new` into words for the owner.
fn interpret(output: &Output) -> Result<String, CommandError> {
    let code = output.status.code().and_then(|code| u8::try_from(code).ok());
    let exit = match code.map(Exit::from_code) {
        // There is no exit code if a signal killed the command.
        None | Some(Exit::Unreachable | Exit::Later) => Exit::Later,
        Some(_) => Exit::Failed,
    };
    let answers = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    match answers.map_while(Result::ok).last() {
        Some(Answer::Failed { error }) => {
            let mut failure = CommandError::new(exit, error.code, error.message);
            if let Some(action) = error.action {
                failure = failure.action(action);
            }
            Err(failure)
        }
        Some(Answer::Made(outcome)) => Ok(describe(&outcome) + "\n"),
        None => Err(CommandError::new(exit, "first_boot", String::from_utf8_lossy(&output.stderr))),
    }
}

fn describe(outcome: &NodeOutcome) -> String {
    match outcome {
        NodeOutcome::Initialised { network, .. } => format!("This board is set up for {network}."),
        NodeOutcome::Founded { network, name, .. } => {
            format!("This board has started the network {network}, with you as {name}.")
        }
        NodeOutcome::JoinedPublic {
            standing: JoinStanding { network, id, .. }, address, ..
        } => {
            format!(
                "This board is set up for the public network {network}, whose id is {id}.\n\
                 Its node has the address {address}. The board's page shows how to register it."
            )
        }
        NodeOutcome::Joined(standing) if standing.member => {
            format!("This board is a member of {} already.", standing.network)
        }
        NodeOutcome::Joined(standing) => {
            standing.describe_request("They admit you on their page, or with")
        }
        NodeOutcome::Restored { restored } => {
            format!("This board takes the place of your old one in {restored}.")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use hypernode_core::types::key::SecretKey;
    use hypernode_core::types::network::Network;

    use super::*;

    fn maker(dir: &Path) -> NodeMaker {
        NodeMaker {
            config: dir.join("hypernode.toml"),
            data_dir: dir.to_owned(),
            setup_files: SetupFiles::in_dir(dir),
            pending: dir.join("pending.toml"),
            arguments: CommandArguments::default(),
        }
    }

    fn outcome(status: i32, stdout: &str) -> Result<String, CommandError> {
        let status = ExitStatus::from_raw(status);
        interpret(&Output { status, stdout: stdout.into(), stderr: Vec::new() })
    }

    #[test]
    fn wish_is_kept_after_a_passing_failure_and_forgotten_after_a_final_one() {
        let dir = tempfile::tempdir().unwrap();
        let maker = maker(dir.path());
        std::fs::write(&maker.pending, "").unwrap();
        let error = |code| format!(r#"{{"error": {{"code": "{code}", "message": "no"}}}}"#);
        let message = "no".to_owned();
        maker.conclude(&outcome(69 << 8, &error("unreachable"))).unwrap();
        let waiting = Progress::Waiting { code: "unreachable".into(), message: message.clone() };
        assert_eq!(maker.setup_files.progress(), waiting);
        maker.conclude(&outcome(9, "")).unwrap();
        assert!(maker.pending.exists(), "a command that was killed is run again");
        maker.conclude(&outcome(1 << 8, &error("expired"))).unwrap();
        assert_eq!(
            maker.setup_files.progress(),
            Progress::Failed { code: "expired".into(), message }
        );
        assert!(!maker.pending.exists());
    }

    #[test]
    fn wish_left_for_an_existing_node_is_deleted_and_not_fulfilled() {
        let dir = tempfile::tempdir().unwrap();
        let maker = maker(dir.path());
        std::fs::write(&maker.config, "").unwrap();
        maker
            .setup_files
            .leave(&SetupRequest { network: Some("other".into()), ..SetupRequest::default() })
            .unwrap();
        assert!(maker.begin().unwrap().is_none());
        assert!(!maker.setup_files.has_request());
    }

    #[test]
    fn answer_about_a_public_network_is_not_taken_for_a_request_to_join() {
        let key = SecretKey::from_seed([1; 32]).public();
        let json = serde_json::json!({
            "network": "coin", "id": "", "config": "", "public_key": key, "name": null,
            "member": false, "name_is_taken": false,
            "address": Network::main().address_of(&key), "updated": false,
        });
        assert!(outcome(0, &json.to_string()).unwrap().contains("the public network coin"));
    }

    #[test]
    fn report_names_the_key_in_the_command_only_if_the_name_is_taken() {
        let key = SecretKey::from_seed([1; 32]).public();
        for (is_taken, command) in [(false, "admit anna\n"), (true, &format!("admit anna {key}\n"))]
        {
            let json = format!(
                r#"{{"network": "village", "name": "anna", "id": "", "config": "", "public_key": "{key}", "member": false, "name_is_taken": {is_taken}}}"#
            );
            let told = outcome(0, &json).unwrap();
            assert!(told.contains("village see your request") && told.contains(command), "{told}");
        }
    }
}
