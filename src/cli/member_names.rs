//! Lets commands show members by name, and accept a name in place of a member's address.
//!
//! May import: `command_line`.

use std::path::Path;

use hypernode_cli_support::input::config::Layers;
use hypernode_node::api_types::MemberNames;
use hypernode_services::devnet::files::find_newcomer;

use super::command_line::CommandLine;

/// The commands whose arguments can name a member.
const TAKE_MEMBERS: [&str; 3] = ["members", "outages", "address"];
/// The other commands that show members.
const SHOW_MEMBERS: [&str; 11] = [
    "status", "peers", "rewards", "read", "round", "seal", "block", "blocks", "headers", "tx",
    "mempool",
];

/// The names that the node's configuration knows. A node that `--api` names may be of another
/// network, and so gets none.
pub(crate) fn read(line: &CommandLine<'_>, is_terminal: bool) -> MemberNames {
    let command = line.command_words().first().copied().unwrap_or_default();
    let is_wanted = TAKE_MEMBERS.contains(&command)
        || line.has("--sender")
        || (is_terminal && SHOW_MEMBERS.contains(&command));
    if !is_wanted || line.has("--api") {
        return MemberNames::default();
    }
    read_from_config(line).unwrap_or_default()
}

fn read_from_config(line: &CommandLine<'_>) -> Option<MemberNames> {
    let layers = Layers::read(line.value("--config").map(Path::new)).ok()?;
    let network = layers.network().ok()?;
    let mut names = MemberNames::of(&network);
    if let Some((name, key)) = find_newcomer(&network, layers.file.as_deref()?) {
        names.add(name, &network, &key);
    }
    Some(names)
}

/// Replaces the members' names in `words` by their addresses, since the node may not know them.
pub(crate) fn replace_by_addresses<'a>(
    words: &[&'a str],
    line: &CommandLine<'_>,
    names: &'a MemberNames,
) -> Vec<&'a str> {
    let command = line.command_words();
    let takes_members = command.first().is_some_and(|first| TAKE_MEMBERS.contains(first));
    let mut replaced = Vec::new();
    for (at, word) in words.iter().enumerate() {
        let is_member = match at.checked_sub(1).map(|before| words[before]) {
            Some("--sender" | "--search") => true,
            Some("--config" | "--network" | "--sort") => false,
            _ => takes_members && !command.contains(word),
        };
        replaced.push(match names.address_of(word) {
            Some(address) if is_member => address,
            _ => *word,
        });
    }
    replaced
}
