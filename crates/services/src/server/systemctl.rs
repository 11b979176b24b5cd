//! Asks and tells systemd about the package's services.

use std::process::{Command, Stdio};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;

pub(super) fn run(arguments: &[&str]) -> Result<(), CommandError> {
    let why = match Command::new("systemctl").arg("--quiet").args(arguments).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    let message = format!("`systemctl {}` has failed: {why}", arguments.join(" "));
    Err(CommandError::new(Exit::Failed, "service", message)
        .action("correct that, and run this again"))
}

pub(super) fn is_active(unit: &str) -> bool {
    run(&["is-active", unit]).is_ok()
}

/// Whether a service has ended, and systemd will not start it again.
pub(super) fn has_failed(unit: &str) -> bool {
    run(&["is-failed", unit]).is_ok()
}

/// The newest line that a service has logged under this name. It is empty if there is none.
pub(super) fn last_logged(identifier: &str) -> String {
    let output = Command::new("journalctl")
        .args(["--quiet", "--output=cat", "--lines=1", "--identifier", identifier])
        .stdin(Stdio::null())
        .output();
    output
        .map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned())
        .unwrap_or_default()
}

/// Fails unless systemd reads this text back as one word, in a unit and in a file of variables.
pub(super) fn require_plain_word(text: &str) -> Result<(), CommandError> {
    if !text.is_empty()
        && text.chars().all(|letter| letter.is_alphanumeric() || "/._-:[],".contains(letter))
    {
        return Ok(());
    }
    Err(CommandError::usage(format!("a service cannot take {text:?}"))
        .action("choose a name without spaces, quotes and other special characters"))
}
