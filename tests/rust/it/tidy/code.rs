//! Sizes, names, heads and comments of Rust files.

use super::source::Source;

/// Lines of code in a Rust file: a file that has one job rarely needs more. Blank lines and comments
/// do not count, so that nobody leaves them out to fit.
pub const LINES_MAX: usize = 800;

/// Names that say nothing about what is in a file.
const EMPTY_NAMES: [&str; 12] = [
    "util", "utils", "common", "helper", "helpers", "manager", "managers", "handler", "handlers",
    "misc", "shared", "mod",
];

pub fn lines(files: &[Source]) -> Vec<String> {
    let long = |file: &&Source| file.is_rust() && file.count_code_lines() > LINES_MAX;
    files
        .iter()
        .filter(long)
        .map(|file| format!("{}: more than {LINES_MAX} lines of code: split it by type", file.path))
        .collect()
}

pub fn names(files: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        let path = file.path.strip_suffix(".rs").unwrap_or(&file.path);
        if let Some(name) = path.split('/').find(|part| EMPTY_NAMES.contains(part)) {
            let path = &file.path;
            complaints.push(format!("{path}: {name} says nothing: take a noun of the field"));
        }
        for (number, line) in (1..).zip(file.code.lines()) {
            if file.is_shipped() && line.contains("fn get_") {
                complaints.push(format!("{}:{number}: no get_ before a name", file.path));
            }
        }
    }
    complaints
}

pub fn heads(files: &[Source]) -> Vec<String> {
    files
        .iter()
        .filter(|file| file.is_rust() && file.path != "build.rs")
        .filter(|file| !file.text.starts_with("//! "))
        .map(|file| format!("{}: starts without //!: what lives here, what does not", file.path))
        .collect()
}

/// Only the program uses these packages. What is public in them is no API, so a name that says all
/// needs no comment.
const INTERNAL: [&str; 3] = ["crates/base/", "crates/node/", "crates/services/"];

pub fn public_items(files: &[Source]) -> Vec<String> {
    const ITEMS: [&str; 8] = [
        "pub fn ",
        "pub const ",
        "pub struct ",
        "pub enum ",
        "pub trait ",
        "pub type ",
        "pub async fn ",
        "pub static ",
    ];
    let mut complaints = Vec::new();
    let is_internal = |file: &Source| INTERNAL.iter().any(|it| file.path.starts_with(it));
    for file in
        files.iter().filter(|it| it.is_shipped() && !is_internal(it) && !is_private(it, files))
    {
        let text: Vec<&str> = file.text.lines().collect();
        for (at, line) in text.iter().enumerate() {
            let item = line.trim_start();
            if !ITEMS.iter().any(|start| item.starts_with(start)) {
                continue;
            }
            let mut above = text[..at].iter().rev().map(|line| line.trim_start());
            let doc = above.find(|line| !line.starts_with("#[")).unwrap_or("");
            // The last line of a longer attribute is taken for good.
            if !doc.starts_with("///") && doc != ")]" {
                complaints.push(format!("{}:{}: public without ///", file.path, at + 1));
            }
        }
    }
    complaints
}

/// Whether the file above declares this one without `pub`: its items are for its neighbours.
fn is_private(file: &Source, files: &[Source]) -> bool {
    let path = file.path.strip_suffix(".rs").unwrap_or(&file.path);
    let Some((folder, name)) = path.rsplit_once('/') else { return false };
    let above = [format!("{folder}.rs"), format!("{folder}/lib.rs")];
    let declared = [format!("\nmod {name};"), format!("\npub(super) mod {name};")];
    let declares = |file: &Source| declared.iter().any(|line| file.code.contains(line));
    files.iter().any(|file| above.contains(&file.path) && declares(file))
}

pub fn ignored_tests(files: &[Source]) -> Vec<String> {
    files
        .iter()
        .filter(|file| file.code.contains("#[ignore"))
        .map(|file| format!("{}: a test that does not run protects nothing", file.path))
        .collect()
}
