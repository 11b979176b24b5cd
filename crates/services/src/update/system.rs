//! The commands that an update runs on the machine: they pack, try and install packages, and ask
//! the node how it is.
//!
//! The node is always asked through the installed program, never through our own code: we may be
//! the version from before, and the two may not understand each other. `look.rs` reads the answer.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use hypernode_cli_support::text::output::print_stderr;
use hypernode_node::api_types::MembersDocument;
use hypernode_node::host::clock::{milliseconds, sleep};
use hypernode_node::host::process;
use serde_json::Value;

use super::look::{Look, NodeReport};
use super::memory;
use super::trial::Survey;
use super::version::Version;

const PROGRAM: &str = "/usr/bin/hypernode";
const SERVICE: &str = "hypernode.service";
/// Only a card has this unit.
const SETUP_SERVICE: &str = "hypernode-setup.service";
/// The timer that starts the updater. After installing a package without it, the board would never
/// update again.
const TIMER: &str = "usr/lib/systemd/system/hypernode-update.timer";
/// Time limits for a query and for an installation. An installation takes long because it waits for
/// a gap between the node's slots.
pub(super) const QUERY_TIMEOUT_SECONDS: u32 = 60;
const INSTALL_TIMEOUT_SECONDS: u32 = 3600;
/// The most that is read of what a program prints.
const OUTPUT_BYTES_MAX: u64 = 16 << 20;
const REPACK_SCRIPT: &str = include_str!("keep-installed.sh");

/// Why a command has given no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ToolError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// It has ended with an error, for this reason.
    #[error("{0}")]
    Failed(String),
    /// It has printed something that cannot be parsed, for this reason.
    #[error("{0}")]
    BadOutput(String),
}

/// Makes a package of what is installed now.
pub(crate) fn repack_installed(to: &Path) -> Result<(), ToolError> {
    let mut command = with_timeout(INSTALL_TIMEOUT_SECONDS, "sh");
    run(command.args(["-c", REPACK_SCRIPT, "sh"]).arg(to)).map(|_| ())
}

/// Unpacks a package, and checks that it has the update timer and that its program reports
/// `version`. Returns the defect, if there is one.
pub(crate) fn find_defect(deb: &Path, version: Version) -> Result<Option<String>, ToolError> {
    let unpacked = tempfile::tempdir_in(memory::path(""))?;
    let place = unpacked.path();
    run(with_timeout(INSTALL_TIMEOUT_SECONDS, "dpkg-deb").arg("--extract").args([deb, place]))?;
    if !place.join(TIMER).exists() {
        return Ok(Some(format!("it has no {TIMER}, so it would be the last update")));
    }

    let program = place.join("usr/bin/hypernode");
    let output = run(with_timeout(QUERY_TIMEOUT_SECONDS, program).args(["version", "--json"]));
    let answer: Value =
        serde_json::from_slice(output.unwrap_or_default().as_bytes()).unwrap_or_default();
    let has_right_version = answer["version"] == version.to_string();
    if !has_right_version {
        return Ok(Some(format!("its program says that it is version {}", answer["version"])));
    }
    Ok(None)
}

/// Installs a package, newer or older than what is there. It restarts the node between two duties.
pub(crate) fn install(deb: &Path) -> Result<(), ToolError> {
    let mut command = with_timeout(INSTALL_TIMEOUT_SECONDS, "dpkg");
    run(command.args(["--force-confold", "--install"]).arg(deb))?;
    // The package restarts only a node that runs. A node that has failed or hangs ran before this
    // update, so we restart it. A node that its owner has stopped is inactive, and stays so.
    if matches!(unit_property(SERVICE, "ActiveState").as_str(), "failed" | "activating") {
        let _ = run(with_timeout(QUERY_TIMEOUT_SECONDS, "systemctl").args([
            "--no-block",
            "restart",
            SERVICE,
        ]));
    }
    Ok(())
}

/// Whether the owner has disabled the timer that starts the updater.
pub(super) fn is_timer_disabled() -> bool {
    unit_property("hypernode-update.timer", "UnitFileState") == "disabled"
}

/// A property of a unit, from systemd; an empty text where there is no systemd.
fn unit_property(unit: &str, property: &str) -> String {
    let mut command = with_timeout(QUERY_TIMEOUT_SECONDS, "systemctl");
    run(command.args(["show", "--value", "--property", property, unit])).unwrap_or_default()
}

/// The members of the network, as the node knows them.
pub(crate) fn members() -> Option<MembersDocument> {
    let answer =
        run(with_timeout(QUERY_TIMEOUT_SECONDS, PROGRAM).args(["members", "--json"])).ok()?;
    serde_json::from_slice(answer.as_bytes()).ok()
}

/// What `hypernode status --json` says; null if it says nothing.
pub(crate) fn node_status_json() -> Value {
    // `status` exits with 1 for an unhealthy node but still prints JSON, so the exit code is
    // ignored.
    let answer =
        capture_output(with_timeout(QUERY_TIMEOUT_SECONDS, PROGRAM).args(["status", "--json"]));
    let answer = answer.map(|(_, stdout, _)| stdout).unwrap_or_default();
    serde_json::from_slice(answer.as_bytes()).unwrap_or_default()
}

/// Asks the node how it is, or else systemd what runs in its place.
pub(super) fn look() -> Look {
    if let Some(node) = NodeReport::read(&node_status_json()) {
        return Look::Running(node);
    }

    // systemd counts how often it has restarted a node after a crash, so one that is still starting
    // for the first time is only slow.
    if unit_property(SERVICE, "SubState") == "start" && unit_property(SERVICE, "NRestarts") == "0" {
        return Look::Opening;
    }

    // The updater has no network, so it cannot ask the page itself.
    if unit_property(SETUP_SERVICE, "SubState") != "running" {
        return Look::Down;
    }
    let started_at_us = unit_property(SETUP_SERVICE, "ExecMainStartTimestampMonotonic").parse();
    let uptime_ms = process::uptime_ms().saturating_sub(started_at_us.unwrap_or(0) / 1000);
    Look::SetupPage { uptime_ms }
}

/// Finds out how the board is. A node that has only just started is watched until it has run for as
/// long as a trial would ask, since it may be one that crashes every few minutes.
pub(super) fn look_closely(every: Duration) -> Look {
    let mut survey = Survey::new(milliseconds(every));
    let mut has_said_so = false;
    loop {
        if let Some(result) = survey.record(look()) {
            return result;
        }
        if !has_said_so {
            has_said_so = true;
            print_stderr("the node has not been running for long, so it is watched first");
        }
        sleep(every);
    }
}

/// The version that the installed program reports.
pub(crate) fn installed_version() -> Option<Version> {
    let output =
        run(with_timeout(QUERY_TIMEOUT_SECONDS, PROGRAM).args(["version", "--json"])).ok()?;
    let answer: Value = serde_json::from_slice(output.as_bytes()).ok()?;
    answer["version"].as_str()?.parse().ok()
}

/// The version of a Debian package.
pub(crate) fn version_of(deb: &Path) -> Result<Version, ToolError> {
    let full = package_fields(deb, "${Version}")?;
    // The part after the dash is the Debian revision.
    let version = full.split('-').next().unwrap_or_default();
    version.parse().map_err(ToolError::BadOutput)
}

/// Fills the fields of a Debian package into `format`.
pub(super) fn package_fields(deb: &Path, format: &str) -> Result<String, ToolError> {
    let mut command = with_timeout(QUERY_TIMEOUT_SECONDS, "dpkg-deb");
    run(command.args(["--showformat", format, "--show"]).arg(deb))
}

/// The time of day where the machine is: `0215`.
pub(crate) fn time_of_day() -> Result<String, ToolError> {
    run(with_timeout(QUERY_TIMEOUT_SECONDS, "date").arg("+%H%M"))
}

/// Builds a command that is killed after `seconds`.
pub(super) fn with_timeout(seconds: u32, program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new("timeout");
    command.arg("--kill-after=10").arg(seconds.to_string()).arg(program);
    command.env("LC_ALL", "C.UTF-8").env("DEBIAN_FRONTEND", "noninteractive").stdin(Stdio::null());
    command
}

/// Runs a command. Returns its standard output, or a line of its standard error if it fails.
///
/// It prints into files. A pipe would stay open as long as any process below the command lives, and
/// we would wait for that.
pub(super) fn run(command: &mut Command) -> Result<String, ToolError> {
    let (status, stdout, stderr) = capture_output(command)?;
    if status.success() {
        return Ok(stdout.trim_end().to_owned());
    }
    let reason =
        find_reason(&stderr).unwrap_or_else(|| format!("{:?}: {status}", command.get_program()));
    Err(ToolError::Failed(reason))
}

/// The first error in what a command has printed, or else its last line. dpkg ends with the name of the
/// package, and says before what is wrong with it, in indented lines after a colon.
fn find_reason(stderr: &str) -> Option<String> {
    let lines = Vec::from_iter(stderr.lines().filter(|line| !line.trim().is_empty()));
    let Some(at) = lines.iter().position(|line| line.contains("error")) else {
        return lines.last().map(|line| (*line).to_owned());
    };

    let mut reason = lines[at].to_owned();
    if reason.ends_with(':') {
        reason.extend(lines[at + 1..].iter().copied().take_while(|line| line.starts_with(' ')));
    }
    Some(reason)
}

pub(super) fn capture_output(command: &mut Command) -> io::Result<(ExitStatus, String, String)> {
    let stdout = tempfile::tempfile()?;
    let stderr = tempfile::tempfile()?;
    let status = command.stdout(stdout.try_clone()?).stderr(stderr.try_clone()?).status()?;
    Ok((status, read_output(stdout)?, read_output(stderr)?))
}

fn read_output(mut file: File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_of_dpkg_goes_on_in_its_indented_lines() {
        let stderr = "dpkg: unrecoverable fatal error, aborting:\n files list file for package 'sed' \
                      is missing final newline\nErrors were encountered\n";
        assert!(find_reason(stderr).unwrap().ends_with("'sed' is missing final newline"));
        assert_eq!(find_reason("a warning\nno space\n\n").unwrap(), "no space");
        assert_eq!(find_reason(""), None);
    }
}
