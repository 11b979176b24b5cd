//! `~` for the home directory, where no shell has replaced it: in a configuration, between quotes,
//! and after `--option=`.

use std::path::{Path, PathBuf};

/// Expands `~` in a path, or resolves it against `base`. If `base` really has a directory called
/// `~`, that one wins: a node may keep its database there.
#[allow(clippy::disallowed_methods, reason = "only the environment knows the home directory")]
pub(crate) fn expand_path(text: &str, base: &Path) -> Result<PathBuf, String> {
    let first = text.split('/').next().unwrap_or_default();
    let is_home = first.starts_with('~') || first == "$HOME";
    if !is_home || base.join(first).symlink_metadata().is_ok() {
        return Ok(base.join(text));
    }
    let home = std::env::var_os("HOME").map(PathBuf::from).filter(|home| home.is_absolute());
    let home = home.filter(|_| matches!(first, "~" | "$HOME"));
    let rest = text[first.len()..].trim_start_matches('/');
    home.map(|home| home.join(rest))
        .ok_or(format!("it is not known where {first} is: write the whole path"))
}

/// Expands a leading `~/` in an argument or in the value of `--option=`.
pub fn expand_argument(word: &str) -> Option<String> {
    let value_at = word.strip_prefix("--").and_then(|_| word.find('=')).map_or(0, |at| at + 1);
    let (option, value) = word.split_at(value_at);
    let found = value.starts_with("~/").then(|| expand_path(value, Path::new("")).ok())??;
    Some(format!("{option}{}", found.to_str()?))
}
