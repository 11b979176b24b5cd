//! Starts a node that was just made. The installed node starts as a service, and any other runs in
//! this process.

use std::path::Path;
use std::process::Command;

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_services::new_node::systemd::is_service_config;

use super::run::Run;

/// Starts the node. Without a service, this function returns only when the node has ended.
pub(crate) fn start(config: &Path, out: &mut Output) -> CommandResult {
    start_with(Run::default(), config, out)
}

/// Like [`start`], with the options for a node that runs here.
pub(super) fn start_with(run: Run, config: &Path, out: &mut Output) -> CommandResult {
    if !is_service_config(config) {
        out.flush()?;
        print_stderr("the node runs here, until Ctrl-C; give other commands in another terminal");
        let global = GlobalOptions { config: Some(config.to_owned()), ..GlobalOptions::default() };
        return run.run(&global);
    }
    let started = Command::new("systemctl").args(["start", "hypernode"]).status();
    if started.is_ok_and(|status| status.success()) {
        out.flush()?;
        print_stderr("the service has started");
        return Ok(Exit::Done);
    }
    Err(CommandError::new(
        Exit::Failed,
        "service",
        "the node is ready, but its service does not start",
    )
    .action("try `sudo systemctl start hypernode`, and see `journalctl -u hypernode`"))
}
