//! Makes this machine trust the publishers that its package names.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::{file, stored_toml};
use hypernode_node::disk::publishers::{FILE_BYTES_MAX, PACKAGED_FILE, Publishers};

use super::settings::{self, Settings};
use super::{source, status};

const HEADER: &str =
    "# Whose releases this machine installs. The manual explains this file, below \"Updates\".\n";

/// Copies the package's publishers into this machine's settings, unless those exist already. From
/// then on, only a bridge changes the publishers. Returns the text to show to the user.
pub fn run() -> Result<String, CommandError> {
    let path = Path::new(settings::FILE);
    let mut lines = Vec::new();
    if file::exists(path)? {
        lines.push(format!("{} exists already, and stays as it is", settings::FILE));
    } else {
        let text = packaged_settings(Path::new(PACKAGED_FILE))?;
        file::replace(path, text.as_bytes(), 0o644).map_err(|failure| match failure.exit() {
            Exit::Permission => failure.action("run it with sudo"),
            _ => failure,
        })?;
    }
    let Settings { source, keys, .. } = Settings::read(None)?;
    let majority = keys.len() / 2 + 1;
    lines.push(format!(
        "releases come from {source}, and {majority} of these publishers must sign:"
    ));
    for signer in Publishers::of_this_machine().signers {
        let name = signer.name.unwrap_or_default();
        lines.push(format!("  {}  {name}", signer.key.trim()).trim_end().to_owned());
    }
    lines.push(status::outlook().to_owned());
    Ok(lines.join("\n"))
}

/// The validated settings in the package, without their comments, which are for publishers.
fn packaged_settings(path: &Path) -> Result<String, CommandError> {
    if !file::exists(path)? {
        let message = "only the Debian package updates itself, and it is not installed here";
        return Err(CommandError::new(Exit::Missing, "no_publishers", message)
            .action("update this program in the way that you installed it"));
    }

    let text = stored_toml::read(path, FILE_BYTES_MAX, "publishers")?;
    // The `[[…]]` tables at the end list former publishers. They are not copied.
    let lines: Vec<&str> = text
        .lines()
        .take_while(|line| !line.trim().starts_with("[["))
        .filter(|line| !line.trim().is_empty() && !line.trim().starts_with('#'))
        .collect();
    if lines.is_empty() {
        let message = "whoever made this package has named no publishers";
        return Err(CommandError::new(Exit::Missing, "no_publishers", message)
            .action(settings::SEE_MANUAL_ADVICE));
    }
    // The file is read as settings only to validate it.
    Settings::read(Some(path))?;

    let written: toml::Table = toml::from_str(&text).unwrap_or_default();
    let address = written.get("source").and_then(toml::Value::as_str).unwrap_or_default();
    if let Err(why) = source::check_absolute(address) {
        let message = format!("{}: {why}", path.display());
        return Err(CommandError::new(Exit::Configuration, "configuration", message));
    }
    Ok(format!("{HEADER}{}\n", lines.join("\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMED: &str = "# A comment\nsource = '/stick'\n\
        keys = ['RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO3']\n";

    fn copied(text: &str) -> Result<String, Exit> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        packaged_settings(file.path()).map_err(|it| it.exit())
    }

    #[test]
    fn only_valid_publishers_are_copied() {
        let text = copied(&format!("{NAMED}names = ['Anna']")).unwrap();
        assert!(Settings::parse(&text).is_ok() && text.contains("Anna"), "{text}");
        let bridge = copied(&format!("{NAMED}[[replaces]]\n{}", NAMED.replace("stick", "old")));
        assert_eq!(bridge, copied(NAMED));
        assert_eq!(copied("# nobody\n\n"), Err(Exit::Missing));
        assert_eq!(copied(&NAMED.replace("/stick", "example.org")), Err(Exit::Configuration));
        for names in ["['Anna', 'Berta']", "[' ']", r#"["\u001b[2J"]"#] {
            assert_eq!(copied(&format!("{NAMED}names = {names}")), Err(Exit::Configuration));
        }
    }

    #[test]
    fn publishers_of_this_repository_have_no_mistake() {
        let text = include_str!("../../../../config/publishers.toml");
        assert_ne!(copied(text), Err(Exit::Configuration));
    }
}
