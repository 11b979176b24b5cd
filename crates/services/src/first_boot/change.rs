//! Changes to the system. Each is safe to repeat after a power cut.

use std::ffi::OsStr;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use hypernode_cli_support::input::file;
use hypernode_node::disk::directory;
use hypernode_node::http::login::LoginFile;
use hypernode_node::settings;

/// A file to write or a command to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SystemChange {
    /// Writes a file with this text and mode, and replaces any existing file.
    File { path: PathBuf, text: String, mode: u32 },
    /// A command and its standard input. Secrets belong in the input, since all users can see
    /// arguments.
    Command { words: Vec<String>, input: String },
    /// Lets the next visitor of the page set its password, for an hour.
    OpenClaim,
}

/// Why a change could not be made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SystemChangeError {
    #[error("{} cannot be made: {error}", .folder.display())]
    MakeFolder { folder: PathBuf, error: io::Error },
    #[error("{0}")]
    WriteFile(String),
    #[error("{program} cannot be run: {error}")]
    StartCommand { program: String, error: io::Error },
    #[error("{program} failed: {why}")]
    CommandFailed { program: String, why: String },
    #[error("the page's password cannot be reset: {0}")]
    OpenClaim(io::Error),
}

impl SystemChange {
    /// A file that all may read.
    pub(crate) fn file(path: &str, text: String) -> SystemChange {
        SystemChange::File { path: path.into(), text, mode: 0o644 }
    }

    /// A command with empty standard input.
    pub(crate) fn command(words: &[&str]) -> SystemChange {
        SystemChange::command_with_stdin(words, String::new())
    }

    /// A command that gets `input` on standard input.
    pub(crate) fn command_with_stdin(words: &[&str], input: String) -> SystemChange {
        SystemChange::Command {
            words: words.iter().map(|word| (*word).to_owned()).collect(),
            input,
        }
    }

    /// Writes the file or runs the command.
    pub(crate) fn apply(&self) -> Result<(), SystemChangeError> {
        match self {
            SystemChange::File { path, text, mode } => {
                let folder = directory::folder_of(path);
                directory::make(folder).map_err(|error| SystemChangeError::MakeFolder {
                    folder: folder.to_owned(),
                    error,
                })?;
                let written = file::replace(path, text.as_bytes(), *mode);
                written
                    .map_err(|failure| SystemChangeError::WriteFile(failure.message().to_owned()))
            }
            SystemChange::Command { words, input } => run(words, input),
            SystemChange::OpenClaim => LoginFile::in_dir(Path::new(settings::DATA_DIR))
                .open_claim()
                .map_err(SystemChangeError::OpenClaim),
        }
    }
}

fn run(words: &[String], input: &str) -> Result<(), SystemChangeError> {
    let (program, arguments) = words.split_first().expect("a command has a name");
    let output = spawn_with_input(program, arguments, input)
        .and_then(Child::wait_with_output)
        .map_err(|error| SystemChangeError::StartCommand { program: program.clone(), error })?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let why = said.lines().next().unwrap_or("it does not say why").to_owned();
    Err(SystemChangeError::CommandFailed { program: program.clone(), why })
}

/// Starts a program that reads `input`, and whose output goes into pipes.
pub(crate) fn spawn_with_input(
    program: impl AsRef<OsStr>,
    arguments: &[String],
    input: &str,
) -> io::Result<Child> {
    let mut file = tempfile::tempfile()?;
    file.write_all(input.as_bytes())?;
    file.rewind()?;
    Command::new(program)
        .args(arguments)
        .stdin(file)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
}
