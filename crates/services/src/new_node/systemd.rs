//! Finds out whether a node is the installed service, which systemd runs, or lives in a directory
//! of its own. The two are started and restarted in different ways.

use std::path::Path;
use std::process::Command;

use hypernode_cli_support::input::config;
use hypernode_cli_support::text::output::shell_quote;

/// Where packages and administrators put the unit of the service.
const SYSTEMD_UNIT_PATHS: [&str; 3] = [
    "/etc/systemd/system/hypernode.service",
    "/usr/lib/systemd/system/hypernode.service",
    "/lib/systemd/system/hypernode.service",
];

/// The command that starts this node, for people.
pub fn start_command_text(config: &Path) -> String {
    if is_service_config(config) {
        "sudo systemctl start hypernode".to_owned()
    } else {
        format!("hypernode run --config {}", shell_quote(config))
    }
}

/// Restarts the node if it runs as the installed service. False if it is no service, or that fails.
pub fn restart_service(config: &Path) -> bool {
    if !is_service_config(config) {
        return false;
    }
    let status = Command::new("systemctl").args(["try-restart", "hypernode"]).status();
    status.is_ok_and(|status| status.success())
}

/// Whether this is the configuration of the installed service.
pub fn is_service_config(config: &Path) -> bool {
    config == Path::new(config::FILE)
        && SYSTEMD_UNIT_PATHS.iter().any(|unit| Path::new(unit).exists())
}
