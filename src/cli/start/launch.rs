//! Starts a node that was just made: as the installed service if it is the one of this machine,
//! otherwise here.

use std::path::Path;
use std::process::Command;

use super::run::Run;
use crate::base::exit::Exit;
use crate::base::failure::{Failure, Outcome};
use crate::base::input::config;
use crate::base::text::output::{Output, note, shell_quote};

/// Where packages and administrators put the unit of the service.
const UNITS: [&str; 3] = [
    "/etc/systemd/system/hypernode.service",
    "/usr/lib/systemd/system/hypernode.service",
    "/lib/systemd/system/hypernode.service",
];

/// The command that starts this node, for people.
pub(crate) fn command(config: &Path) -> String {
    match is_service(config) {
        true => "sudo systemctl start hypernode".to_owned(),
        false => format!("hypernode run --config {}", shell_quote(config)),
    }
}

/// Starts the node. Without a service it runs until somebody ends it, and only then this returns.
pub(crate) fn start(config: &Path, out: &mut Output) -> Outcome {
    if !is_service(config) {
        out.flush()?;
        note("the node runs here, until Ctrl-C; give other commands in another terminal");
        return Run { config: Some(config.to_owned()), ..Run::default() }.run();
    }
    let started = Command::new("systemctl").args(["start", "hypernode"]).status();
    if started.is_ok_and(|status| status.success()) {
        out.flush()?;
        note("the service has started");
        return Ok(Exit::Done);
    }
    Err(Failure::new(Exit::Failed, "service", "the node is ready, but its service does not start")
        .action("try `sudo systemctl start hypernode`, and see `journalctl -u hypernode`"))
}

/// Whether this is the configuration of the installed service.
fn is_service(config: &Path) -> bool {
    config == Path::new(config::FILE) && UNITS.iter().any(|unit| Path::new(unit).exists())
}
