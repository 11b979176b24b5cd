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

    if matches!(first, "~" | "$HOME")
        && let Some(home) = std::env::var_os("HOME").map(PathBuf::from)
        && home.is_absolute()
    {
        let rest = text[first.len()..].trim_start_matches('/');
        return Ok(home.join(rest));
    }
    Err(format!("it is not known where {first} is: write the whole path"))
}

/// Expands a leading `~/` in an argument or in the value of `--option=`.
pub fn expand_argument(word: &str) -> Option<String> {
    let value_at = match word.find('=') {
        Some(at) if word.starts_with("--") => at + 1,
        _ => 0,
    };
    let (option, value) = word.split_at(value_at);
    if !value.starts_with("~/") {
        return None;
    }
    let found = expand_path(value, Path::new("")).ok()?;
    Some(format!("{option}{}", found.to_str()?))
}
