//! Joins the Python package `hypernode_wallet` into one file that a holder can read and run.
//!
//! A zip archive would run too, but people should be able to read what they let near their wallets.
//! So each module's text goes into `template.py` unchanged, as a raw string.
//!
//! The script `bundle` compiles and runs this file.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

/// The package's folder, relative to the repository's root.
const PACKAGE: &str = "wallet/hypernode_wallet";
const TEMPLATE: &str = include_str!("template.py");
const PLACEHOLDER: &str = "# bundle.rs puts the modules here.";
const QUOTES: &str = "'''";

/// Returns the text of the single file. The same modules always give the same text.
fn bundle() -> io::Result<String> {
    let (head, tail) = TEMPLATE.split_once(PLACEHOLDER).expect("the template has the placeholder");
    let mut text = head.to_owned();
    for name in list_modules("")? {
        let source = fs::read_to_string(Path::new(PACKAGE).join(&name))?;
        if source.contains(QUOTES) {
            let problem = format!("{PACKAGE}/{name} contains {QUOTES}; use double quotes there");
            return Err(io::Error::other(problem));
        }
        text += &format!("# {:=<100}\n", format!("{name} "));
        let line = text.lines().count() + 1;
        text += &format!("MODULES[\"{name}\"] = {line}, r{QUOTES}\n{source}{QUOTES}\n\n");
    }
    Ok(text + tail.trim_start())
}

/// The sorted paths of the modules below a folder, without the hidden files that editors leave.
///
/// Paths are relative to the package. `folder` ends with a slash, or is empty for the package.
fn list_modules(folder: &str) -> io::Result<Vec<String>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(Path::new(PACKAGE).join(folder))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            paths.extend(list_modules(&format!("{folder}{name}/"))?);
        } else if name.ends_with(".py") {
            paths.push(format!("{folder}{name}"));
        }
    }
    paths.sort();
    Ok(paths)
}

fn main() -> io::Result<()> {
    io::stdout().write_all(bundle()?.as_bytes())
}
