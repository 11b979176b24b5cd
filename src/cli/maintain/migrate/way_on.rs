//! Leads every other command to `db migrate`, before it takes old files for wrong or damaged ones.

use std::path::{Path, PathBuf};

use super::{chain, network, network_file, sign_state};
use crate::cli::command_line::CommandLine;
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::cli::input::config::{Layers, NAME};
use crate::cli::text::output::note;
use crate::cli::text::output::shell_word;
use crate::shell::disk::sign_state_file::SignStateFile;

/// Fails if the command would use files of the early version.
pub fn check(line: &CommandLine<'_>) -> Result<(), Failure> {
    let command = line.command();
    // The `--config` of `update` is another file.
    if matches!(command[..], ["db", "migrate"] | ["update", ..]) {
        return Ok(());
    }
    let Some((old, config)) = find(line) else { return Ok(()) };
    let message = format!("{} is from the early version with database format 1", old.display());
    let config = config.map_or("FILE".to_owned(), shell_word);
    let action = format!("stop the node, and run `hypernode db migrate --config {config}`");
    // For `check`, 2 says that something is critical.
    let exit = if command == ["check"] { Exit::Usage } else { Exit::Configuration };
    let failure = Failure::new(exit, "old_format", message).action(action);
    // These read nothing that has changed, and help to find out what is where.
    if matches!(command[..], ["key", ..] | ["config", "show"]) {
        note(failure.line());
        return Ok(());
    }
    Err(failure)
}

/// An old file or directory that the command line names, and the configuration that belongs to it.
fn find(line: &CommandLine<'_>) -> Option<(PathBuf, Option<PathBuf>)> {
    let path = |option: &str| line.value(option).map(PathBuf::from);
    if let Some(dir) = path("--data-dir") {
        return chain::is_old(&dir).then_some((dir, None));
    }
    let is_checked = line.command() == ["network", "check"];
    let checked = line.last_argument().filter(|_| is_checked).map(PathBuf::from);
    if let Some(file) = path("--network").or(checked) {
        let is_built_in = ["main", "test"].map(Path::new).contains(&file.as_path());
        return (!is_built_in && network::is_old(&file)).then_some((file, None));
    }
    if line.command() == ["devnet"] && line.has("--keep") {
        let dir = path("--dir").unwrap_or_else(|| "devnet".into());
        let configs = (1..).map(|number| dir.join(format!("node-{number}")).join(NAME));
        return configs.take_while(|it| it.is_file()).find_map(|it| of_config(Some(&it)));
    }
    if let Some(socket) = path("--api") {
        // A node that has a directory of its own keeps its socket beside its configuration.
        let layers = Layers::read(Some(&socket.with_file_name(NAME))).ok()?;
        let is_its_own = layers.api_socket().ok()?.file_name() == socket.file_name();
        return is_its_own.then(|| of_node(&layers)).flatten();
    }
    // With a file of its own, `key` reads no configuration.
    if line.command().first() == Some(&"key") && line.last_argument().is_some() {
        return None;
    }
    let config = path("--config");
    // What comes through a pipe can be read only once.
    let is_plain = config.as_ref().is_none_or(|path| path.is_file() || path.is_dir());
    (line.declares("--config") && is_plain).then(|| of_config(config.as_deref())).flatten()
}

fn of_config(config: Option<&Path>) -> Option<(PathBuf, Option<PathBuf>)> {
    of_node(&Layers::read(config).ok()?)
}

fn of_node(layers: &Layers) -> Option<(PathBuf, Option<PathBuf>)> {
    // The sign state is migrated last: where it is today's, so is the database.
    let of_state = || {
        let (sign_dir, data_dir) = (layers.sign_dir(), layers.data_dir());
        SignStateFile::look(&sign_dir).err()?;
        let old_sign_dir = sign_state::is_old(&sign_dir).then_some(sign_dir);
        old_sign_dir.or_else(|| chain::is_old(&data_dir).then_some(data_dir))
    };
    let old = network_file(layers).filter(|file| network::is_old(file)).or_else(of_state)?;
    Some((old, layers.raw.files().first().cloned()))
}
