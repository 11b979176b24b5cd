//! Reads the file of a public network from the card's boot partition. The section `[hypernode]` can
//! name the file. A board without a node also uses a `network.toml` that no section names.

use std::path::Path;

use hypernode_cli_support::input::join_target::{JoinTarget, is_like_path};
use toml::Value;

use super::join;
use super::section::SectionError;
use super::setup_request::SetupRequest;

/// The names under which a copied file is found. Browsers and Notepad add `.txt`.
const COPIED_FILE_NAMES: [&str; 2] = ["network.toml", "network.toml.txt"];

/// The name of the network file that was copied into this folder.
pub(super) fn find_copied_file(folder: &Path) -> Option<&'static str> {
    COPIED_FILE_NAMES.into_iter().find(|name| folder.join(name).exists())
}

/// Saves the setup request to join the network of this file.
pub(super) fn save_request(path: &Path) -> Result<(), String> {
    let setup_request = SetupRequest { join: Some(read(path)?), ..SetupRequest::default() };
    join::save(&setup_request).apply().map_err(|error| error.to_string())
}

/// If `join` in this section names a file in `folder`, replaces the name by the file's text.
pub(super) fn inline_named_file(mut section: Value, folder: &Path) -> Result<Value, SectionError> {
    if let Some(Value::String(join)) = section.get_mut("join") {
        let path = folder.join(join.trim());
        if path.is_file() || is_like_path(join.trim()) {
            *join = read(&path).map_err(SectionError::NetworkFile)?;
        }
    }
    Ok(section)
}

fn read(path: &Path) -> Result<String, String> {
    JoinTarget::read(path)
        .map(|target| target.to_text())
        .map_err(|failure| failure.message_and_advice())
}
