//! `db migrate`: the arguments and output of `services::migrate`.
//!
//! This file also has the check that makes all other commands advise `db migrate` when they meet
//! files of the old format.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::{CONFIG_FILE_NAME, Layers};
use hypernode_cli_support::text::output::{Output, print_stderr, shell_quote};
use hypernode_node::settings::SettingKey;
use hypernode_services::migrate::chain::{self, Export};
use hypernode_services::migrate::{Migration, find_old_file, migrate, network};
use hypernode_units::number::format_count;

use crate::cli::command_line::CommandLine;

/// Carry a stopped node over from the early version with database format 1. The key stays, the old
/// chain is written out as JSON lines, and all founders get the same new network. Nothing is
/// deleted.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "migrate")]
pub(crate) struct Migrate {}

impl Migrate {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let layers = Layers::read(global.config())?;
        if layers.raw.files().is_empty() && layers.raw.get(SettingKey::Network).is_none() {
            return Err(CommandError::new(
                Exit::Missing,
                "file_missing",
                "there is no configuration",
            )
            .action("name that of the old node with --config"));
        }
        let report = migrate(&layers)?;
        for warning in &report.warnings {
            print_stderr(format_args!("warning: {warning}"));
        }
        if global.json {
            out.json("db.migrate", &report)?;
        } else {
            print(&report, out)?;
        }
        Ok(Exit::Done)
    }
}

fn print(report: &Migration, out: &mut Output) -> Result<(), CommandError> {
    let Migration { network, network_id, .. } = report;
    if !report.migrated {
        return out.line(format_args!("nothing to migrate: network {network}, id {network_id}"));
    }
    if let Some(Export { file, blocks, seals, .. }) = &report.chain {
        let blocks = format_count(*blocks, "block");
        let seals = format_count(*seals, "seal");
        out.line(format_args!("old chain    {}: {blocks}, {seals}", file.display()))?;
    }
    for path in &report.kept {
        out.line(format_args!("kept         {}", path.display()))?;
    }
    out.line(format_args!("new network  {network}, id {network_id}"))?;
    out.line("Each founder migrates, and must see this id. Then start the nodes.")
}

/// Fails with the advice to migrate if the command would use files of format 1. Without this check
/// it would report them as damaged.
pub(crate) fn refuse_old_files(line: &CommandLine<'_>) -> Result<(), CommandError> {
    let command = line.command_words();
    // The `--config` of `update` is another file.
    if matches!(command[..], ["db", "migrate"] | ["update", ..]) {
        return Ok(());
    }
    let Some((old, config)) = find_old_format_path(line) else { return Ok(()) };

    let message = format!("{} is from the early version with database format 1", old.display());
    let config = config.map_or("FILE".to_owned(), shell_quote);
    let action = format!("stop the node, and run `hypernode db migrate --config {config}`");
    // `check` exits like a monitoring plugin, where the code 2 means "critical".
    let exit = if command == ["check"] { Exit::Usage } else { Exit::Configuration };
    let failure = CommandError::new(exit, "old_format", message).action(action);

    // These commands read no file whose format has changed, so they only warn.
    if matches!(command[..], ["key", ..] | ["config", "show"]) {
        print_stderr(failure.line());
        return Ok(());
    }
    Err(failure)
}

/// An old file or directory that the command line names, and the configuration that belongs to it.
fn find_old_format_path(line: &CommandLine<'_>) -> Option<(PathBuf, Option<PathBuf>)> {
    let command = line.command_words();
    let path = |option: &str| line.value(option).map(PathBuf::from);

    if let Some(dir) = path("--data-dir") {
        return chain::is_old(&dir).then_some((dir, None));
    }

    let takes_network_file = matches!(command[..], ["network", "check" | "line"]);
    let network_argument =
        if takes_network_file { line.last_argument().map(PathBuf::from) } else { None };
    if let Some(file) = path("--network").or(network_argument) {
        let is_built_in = ["main", "test"].map(Path::new).contains(&file.as_path());
        return (!is_built_in && network::is_old(&file)).then_some((file, None));
    }

    if command == ["devnet"] && line.has("--keep") {
        let dir = path("--dir").unwrap_or_else(|| "devnet".into());
        let configs = (1..).map(|number| dir.join(format!("node-{number}")).join(CONFIG_FILE_NAME));
        return configs
            .take_while(|config| config.is_file())
            .find_map(|config| find_old_path_in_config(Some(&config)));
    }

    if let Some(socket) = path("--api") {
        // A node that has a directory of its own keeps its socket beside its configuration.
        let layers = Layers::read(Some(&socket.with_file_name(CONFIG_FILE_NAME))).ok()?;
        let is_its_own = layers.api_socket().ok()?.file_name() == socket.file_name();
        return if is_its_own { find_old_file(&layers) } else { None };
    }

    // With a file of its own, `key` reads no configuration.
    if command.first() == Some(&"key") && line.last_argument().is_some() {
        return None;
    }

    let config = path("--config");
    // With a ledger of its own, `registry` works without the installed node.
    if command.first() == Some(&"registry") && line.has("--ledger") && config.is_none() {
        return None;
    }

    // A configuration that comes through a pipe can be read only once, and the command needs it.
    let can_read_twice = config.as_ref().is_none_or(|path| path.is_file() || path.is_dir());
    if !line.declares("--config") || !can_read_twice {
        return None;
    }
    find_old_path_in_config(config.as_deref())
}

fn find_old_path_in_config(config: Option<&Path>) -> Option<(PathBuf, Option<PathBuf>)> {
    find_old_file(&Layers::read(config).ok()?)
}
