//! The network that `--network` means: `main` and `test` are compiled in, everything else is a
//! file.

use std::path::Path;

use hypernode_core::types::network::trust_list::ListMark;
use hypernode_core::types::network::{Network, NetworkError};
use hypernode_node::api_types::ListingDocument;
use hypernode_node::disk::toml_error;

use super::stored_toml;
use crate::error::CommandError;
use crate::exit::Exit;
use crate::text::output::escape_path;

/// The largest network file in bytes. 4,096 founders and 400 sets of parameters take 1 MiB.
pub const FILE_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// A network by its name or its file.
pub fn load(choice: &str) -> Result<Network, CommandError> {
    match choice {
        "main" => Ok(Network::main()),
        "test" => Ok(Network::test()),
        file => load_file(Path::new(file)).map_err(|failure| match failure.exit() {
            Exit::Missing => failure.action("give the path of the network's file"),
            _ => failure,
        }),
    }
}

pub fn load_file(path: &Path) -> Result<Network, CommandError> {
    parse(&read(path)?).map_err(|error| {
        let message = format!("network file {} is wrong", path.display());
        let check = format!("see `hypernode network check {}`", path.display());
        CommandError::new(Exit::Configuration, "network", message).with_cause(&error).action(check)
    })
}

pub fn read(path: &Path) -> Result<String, CommandError> {
    stored_toml::read(path, FILE_BYTES_MAX, "network file")
}

/// The text of a network file with a checkpoint added, unless the file has it.
pub fn with_checkpoint(path: &Path, listing: &ListingDocument) -> Result<String, CommandError> {
    let listed_id = load_file(path)?.listed(listing.index).map(|listed| listed.checkpoint.id());
    if listed_id == Some(listing.id) {
        return read(path);
    }
    let text = format!("{}\n\n{}", read(path)?.trim_end(), listing.toml);
    parse(&text).map_err(|error| {
        let message = format!("{} cannot take seal {}", path.display(), listing.index);
        let failure = CommandError::new(Exit::Configuration, "network", message).with_cause(&error);
        failure.action("it lists that seal or a later one already: restart the node, so that it reads the file")
    })?;
    Ok(text)
}

/// Parses the text of a network file, and says where a misplaced key belongs.
pub fn parse(text: &str) -> Result<Network, NetworkError> {
    Network::parse(text).map_err(|error| match error {
        NetworkError::Syntax { line, why } => {
            let unknown_key =
                why.strip_prefix("unknown field `").and_then(|rest| rest.split('`').next());
            let why = match unknown_key {
                Some("revision") => "the key \"revision\" belongs in the table [rules]".to_owned(),
                Some(key @ ("peers" | "readers" | "restart_keys")) if !why.contains("`origin`") => {
                    format!("the key {key:?} belongs at the top of the file, above all tables")
                }
                Some(_) | None => match line {
                    Some(line) => toml_error::cause(text, line, &why),
                    None => toml_error::without_value(&why),
                },
            };
            NetworkError::Syntax { line, why }
        }
        NetworkError::Value { .. } => error,
    })
}

/// The text of a node's file with the hosts, readers and restart keys of `given`, or `None` if it
/// has those already. It keeps its checkpoints, since the node's chain may rest on them, except for
/// restarts that a newer trust list has voided.
pub fn updated(path: &Path, given: &Network) -> Result<Option<String>, CommandError> {
    let present = load_file(path)?;
    if given.list_number() < present.list_number() {
        let message = "this join line or file is older than the node's, and may name lost keys";
        return Err(CommandError::new(Exit::Failed, "older_line", message)
            .action("take the newest one from the coin's own site"));
    }

    let mut merged = given.clone();
    let newer_list = ListMark::of(given).filter(|list| list.number > present.list_number());
    let kept = present
        .checkpoints
        .iter()
        .filter(|listed| !newer_list.is_some_and(|list| list.voids(listed)));
    merged.checkpoints.extend(kept.cloned());
    merged.checkpoints.sort_by_key(|listed| listed.checkpoint.index);
    merged.checkpoints.dedup();
    let text = merged.to_toml();
    Network::parse(&text).map_err(|_| {
        let message = format!("these checkpoints contradict those in {}", escape_path(path));
        CommandError::new(Exit::Failed, "other_history", message)
            .action("ask the network's maintainer which are right")
    })?;
    Ok((merged != present).then_some(text))
}
