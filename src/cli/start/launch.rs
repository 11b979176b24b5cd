//! Starts a node that was just made: as the installed service if it is the one of this machine,
//! otherwise here.

use std::path::Path;
use std::process::Command;

use super::run::Run;
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::config;
use crate::base::text::output::{Output, print_stderr, shell_quote};
use crate::cli::global_options::GlobalOptions;

/// Where packages and administrators put the unit of the service.
const SYSTEMD_UNIT_PATHS: [&str; 3] = [
    "/etc/systemd/system/hypernode.service",
    "/usr/lib/systemd/system/hypernode.service",
    "/lib/systemd/system/hypernode.service",
];

/// The command that starts this node, for people.
pub(crate) fn start_command_text(config: &Path) -> String {
    match is_service_config(config) {
        true => "sudo systemctl start hypernode".to_owned(),
        false => format!("hypernode run --config {}", shell_quote(config)),
    }
}

/// Starts the node. Without a service it runs until somebody ends it, and only then this returns.
pub(crate) fn start(config: &Path, out: &mut Output) -> CommandResult {
    if !is_service_config(config) {
        out.flush()?;
        print_stderr("the node runs here, until Ctrl-C; give other commands in another terminal");
        let global = GlobalOptions { config: Some(config.to_owned()), ..GlobalOptions::default() };
        return Run::default().run(&global);
    }
    let started = Command::new("systemctl").args(["start", "hypernode"]).status();
    if started.is_ok_and(|status| status.success()) {
        out.flush()?;
        print_stderr("the service has started");
        return Ok(Exit::Done);
    }
    Err(Failure::new(Exit::Failed, "service", "the node is ready, but its service does not start")
        .action("try `sudo systemctl start hypernode`, and see `journalctl -u hypernode`"))
}

/// Restarts the node if it runs as the installed service. False if it is no service, or that fails.
pub(crate) fn restart_service(config: &Path) -> bool {
    let restart = || Command::new("systemctl").args(["try-restart", "hypernode"]).status();
    is_service_config(config) && restart().is_ok_and(|status| status.success())
}

/// Whether this is the configuration of the installed service.
fn is_service_config(config: &Path) -> bool {
    config == Path::new(config::FILE)
        && SYSTEMD_UNIT_PATHS.iter().any(|unit| Path::new(unit).exists())
}
