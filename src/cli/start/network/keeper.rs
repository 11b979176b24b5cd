//! What `network restart` and `network trust` share. Both collect the signatures of the keepers,
//! who hold the restart keys, in a file that goes from one keeper to the next. Each keeper's own
//! node checks the file before the keeper signs.

use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::{api, file, network_file, secret};
use hypernode_cli_support::text::output::{escape_path, print_stderr, shell_quote};
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::Network;
use hypernode_node::api_types::Document;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The file holds a network file, and up to 4,096 voters.
const FILE_BYTES_MAX: u64 = 16 << 20;
pub(super) const FILE_MODE: u32 = 0o644;

/// A kind of file in which signatures are collected.
pub(super) struct FileKind {
    pub name: &'static str,
    pub schema: &'static str,
    /// The code of the error for a damaged file.
    pub code: &'static str,
}

/// The keys that were given, each with the path of its file.
pub(super) struct Keys<'a>(Vec<(&'a Path, SecretKey)>);

impl FileKind {
    /// `None` if no file is named, or it does not exist yet.
    pub(super) fn read<T: DeserializeOwned>(
        &self,
        path: Option<&Path>,
    ) -> Result<Option<T>, CommandError> {
        let Some(path) = path else { return Ok(None) };
        if !file::exists(path)? {
            return Ok(None);
        }
        let text = file::read(path, FILE_BYTES_MAX, self.name)?;
        serde_json::from_slice(text.as_bytes()).map(Some).map_err(|error| self.damaged(&error))
    }

    /// Tells the user that the file does not exist yet, so that a mistyped name is noticed. Call it
    /// before the node is asked for a draft.
    pub(super) fn note_new_file(&self, path: Option<&Path>) {
        if let Some(path) = path.map(escape_path) {
            print_stderr(format_args!(
                "there is no {path} yet: asking the node for a new {}",
                self.name
            ));
        }
    }

    pub(super) fn write(&self, path: &Path, document: &impl Serialize) -> Result<(), CommandError> {
        file::replace(path, &Document::new(self.schema, document).to_json(), FILE_MODE)
    }

    pub(super) fn parse_network(&self, text: &str) -> Result<Network, CommandError> {
        Network::parse(text).map_err(|error| self.damaged(&error))
    }

    /// The network of a node's answer. Fails unless it has the id of the one in the file.
    pub(super) fn own_network(
        &self,
        text: &str,
        in_file: &Network,
    ) -> Result<Network, CommandError> {
        let own = self.parse_network(text)?;
        if own.id() != in_file.id() {
            let message = format!("this {} is for another network than the node's", self.name);
            return Err(CommandError::new(Exit::Failed, "other_network", message)
                .action("name its node with --config"));
        }
        Ok(own)
    }

    pub(super) fn changed(&self) -> CommandError {
        let message = format!("the {} was changed after it was made or signed", self.name);
        CommandError::new(Exit::Damaged, self.code, message)
            .action("do not sign it; get the file again from whoever made it")
    }

    /// Warns that no node has checked the file, or fails if that is not allowed.
    pub(super) fn go_on_unchecked(&self, is_allowed: bool) -> Result<(), CommandError> {
        let message = format!("no node here can check this {}", self.name);
        if !is_allowed {
            return Err(CommandError::new(Exit::Failed, "unchecked", message).action(
                "start your node, or name it with --config. For a key that stays offline, first run \
                 this without --key beside your node, and then sign with --unchecked",
            ));
        }
        print_stderr(format_args!(
            "warning: {message}. Pass it on only if your own node has shown you the same id"
        ));
        Ok(())
    }

    fn damaged(&self, error: &dyn std::error::Error) -> CommandError {
        let message = format!("the file is cut off, damaged, or no {}", self.name);
        CommandError::new(Exit::Damaged, self.code, message)
            .with_cause(error)
            .action("get the file again from the keeper who has made it with this command")
    }
}

impl<'a> Keys<'a> {
    pub(super) fn read(paths: &'a [PathBuf]) -> Result<Keys<'a>, CommandError> {
        let mut keys = Vec::new();
        for path in paths {
            let key = secret::read(path).map_err(|failure| {
                failure.action("name the file of a restart key, with mode 600")
            })?;
            keys.push((path.as_path(), key));
        }
        Ok(Keys(keys))
    }

    /// The secret keys, if each of them is among those that may sign.
    pub(super) fn among(
        &self,
        allowed: &[PublicKey],
        network: &Network,
    ) -> Result<impl Iterator<Item = &SecretKey> + use<'_, 'a>, CommandError> {
        if let Some((path, _)) = self.0.iter().find(|(_, key)| !allowed.contains(&key.public())) {
            let message = format!("{} is no restart key of {}", escape_path(path), network.name);
            return Err(CommandError::new(Exit::Failed, "not_a_restart_key", message).action(format!(
                "compare `hypernode key show {}` with what `hypernode network trust` shows. If this \
                 node has missed the list that has added the key, repeat that list here with \
                 `hypernode network trust --file FILE`",
                shell_quote(path)
            )));
        }
        Ok(self.0.iter().map(|(_, key)| key))
    }
}

/// Whether a file exists and holds a trust list. Errors are left to the code that reads it in full.
pub(super) fn holds_list(path: &Path) -> bool {
    let text = file::read(path, FILE_BYTES_MAX, "file").unwrap_or_default();
    serde_json::from_str::<serde_json::Value>(&text).is_ok_and(|json| json["next"].is_object())
}

/// Has the keeper's node check something. `None` if no node runs.
pub(super) fn ask_own_node<T: DeserializeOwned>(
    global: &GlobalOptions,
    route: &str,
    body: &impl Serialize,
) -> Result<Option<T>, CommandError> {
    match global.client().and_then(|node| node.post(route, body)) {
        Err(failure) if failure.is_not_running() => Ok(None),
        answer => api::parse(&answer?).map(Some),
    }
}

/// Writes the network file that the keepers publish, and warns if no program would read it.
pub(super) fn write_network_file(path: &Path, text: &str) -> Result<(), CommandError> {
    file::create(path, text, FILE_MODE, "network file")?;
    if text.len() as u64 > network_file::FILE_BYTES_MAX {
        print_stderr(format_args!(
            "warning: with the voters of all restarts, {} is too large for a network file. Do not \
             publish it: the nodes follow without it",
            escape_path(path)
        ));
    }
    Ok(())
}

/// Refuses `--unchecked` without the file that it is about.
pub(super) fn check_unchecked(is_unchecked: bool, file: Option<&Path>) -> Result<(), CommandError> {
    if is_unchecked && file.is_none() {
        return Err(CommandError::usage("--unchecked is for a file that your node has checked")
            .action("name that file with --file, or leave --unchecked out"));
    }
    Ok(())
}

/// The failure when keys have signed, more have to, and no file would keep the signatures.
pub(super) fn unsigned(missing: usize, keys: &str, example_file: &str) -> CommandError {
    CommandError::new(Exit::Failed, "unsigned", format!("{missing} more of the {keys} must sign"))
        .action(format!(
            "give --key for each, or collect the signatures with --file {example_file}"
        ))
}
