//! Lets the node's service read a ledger in a home directory, where Bismuth usually has it.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::escape_path;
use hypernode_node::disk::directory;

use super::systemctl;

const DROP_IN: &str = "/etc/systemd/system/hypernode.service.d/ledger.conf";
/// The node's systemd unit hides these directories from it.
const HOMES: [&str; 2] = ["/home", "/root"];

/// Shows the service the ledger's folder, under its real path and read-only. The file alone would
/// not do, since SQLite keeps its newest rows in a second one. The rest of the home stays hidden.
pub(super) fn show_to_service(ledger: &Path) -> Result<(), CommandError> {
    let real = std::fs::canonicalize(ledger).map_err(|error| {
        let message = format!("no ledger is found at {}", escape_path(ledger));
        CommandError::new(Exit::Missing, "ledger", message)
            .with_cause(&error)
            .action("check --ledger")
    })?;

    let mut folders = vec![directory::folder_of(ledger), directory::folder_of(&real)];
    folders.dedup();
    folders.retain(|folder| HOMES.iter().any(|home| folder.starts_with(home)));
    if folders.is_empty() {
        return Ok(());
    }

    let folders: Vec<_> = folders.iter().map(|folder| folder.to_string_lossy()).collect();
    for folder in &folders {
        systemctl::require_plain_word(folder)?;
    }
    let text = format!(
        "# `hypernode network serve` has written this, so that the node can read its ledger.\n\
         [Service]\nProtectHome=tmpfs\nBindReadOnlyPaths=-{}\n",
        folders.join(" -")
    );

    let drop_in = Path::new(DROP_IN);
    std::fs::create_dir_all(directory::folder_of(drop_in))
        .map_err(|error| file::write_failure(drop_in, &error))?;
    file::replace(drop_in, text.as_bytes(), 0o644)?;
    systemctl::run(&["daemon-reload"])
}
