//! What a Rust file imports, as paths that begin with the name of a package.

use super::source::Source;

/// A path that a file names, in a `use` or in its code.
pub struct Import {
    pub line: usize,
    /// Such as `hypernode_core::types::hash::Hash`.
    pub path: String,
    /// Whether only tests name it.
    pub is_of_tests: bool,
}

/// The package of a source file, and the file's path below that package's `src/`.
fn package(file: &Source) -> Option<(String, &str)> {
    if let Some(path) = file.path.strip_prefix("src/") {
        return Some(("hypernode".to_owned(), path));
    }
    let rest = ["crates/", "programs/"].iter().find_map(|it| file.path.strip_prefix(it))?;
    let (name, path) = rest.split_once("/src/")?;
    Some((format!("hypernode_{}", name.replace('-', "_")), path))
}

/// The module that a file of a package is: `hypernode_node::net` for `crates/node/src/net.rs`.
pub fn module(file: &Source) -> Option<String> {
    let (package, path) = package(file)?;
    match path.strip_suffix(".rs")? {
        "main" => None,
        "lib" => Some(package),
        path => Some(format!("{package}::{}", path.replace('/', "::"))),
    }
}

/// Whether a path is this module, or leads into it.
pub fn is_in(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

/// All paths in a file that lead into its own package.
pub fn imports(file: &Source) -> Vec<Import> {
    let (code, here) = (&file.code, module(file).unwrap_or_default());
    let tests_begin = code.find("#[cfg(test)]\nmod tests {").unwrap_or(code.len());
    let is_test_file = here.split("::").any(|name| name == "tests" || name == "fixture");
    let is_name = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let mut found = Vec::new();
    for first in ["crate", "super"] {
        for (at, _) in code.match_indices(&format!("{first}::")) {
            if code[..at].ends_with(is_name) {
                continue;
            }
            let rest = &code[at..];
            let mut end = rest.find(|c| !is_name(c)).unwrap_or(rest.len());
            if rest[end..].starts_with('{') {
                end = rest.find(';').unwrap_or(rest.len());
            }
            let place = if at > tests_begin { format!("{here}::tests") } else { here.clone() };
            let line = code[..at].matches('\n').count() + 1;
            let is_of_tests = is_test_file || at > tests_begin;
            let paths = paths(&rest[..end]).into_iter().map(|path| absolute(&place, &path));
            found.extend(paths.map(|path| Import { line, path, is_of_tests }));
        }
    }
    found
}

fn absolute(module: &str, path: &str) -> String {
    if let Some(path) = path.strip_prefix("crate::") {
        return format!("{}::{path}", module.split("::").next().unwrap_or_default());
    }
    let (mut place, mut rest) = (module, path);
    while let Some(below) = rest.strip_prefix("super::") {
        (place, rest) = (place.rsplit_once("::").map_or("", |(parent, _)| parent), below);
    }
    if rest == path { path.to_owned() } else { format!("{place}::{rest}") }
}

/// All paths of an import: `a::{b, c::{d as e, f}}` has three.
pub fn paths(import: &str) -> Vec<String> {
    let (mut before, mut path, mut found) = (Vec::new(), String::new(), Vec::new());
    for character in import.chars().chain([',']) {
        match character {
            '{' => before.push(path.clone()),
            ',' | '}' => {
                found.extend(path.split(' ').next().map(str::to_owned));
                if character == '}' {
                    before.pop();
                }
                path = before.last().cloned().unwrap_or_default();
            }
            ' ' | '\n' if path.is_empty() || path.ends_with(':') => {}
            _ => path.push(character),
        }
    }
    found.retain(|path| !path.is_empty() && !path.ends_with(':'));
    found
}

#[test]
fn imports_are_found_in_groups_in_code_and_in_tests() {
    let text = "use crate::{\n a::{b as c, d},\n e,\n};\nfn f() { super::g::h() }\n\
                #[cfg(test)]\nmod tests {\nuse super::super::i;\n}";
    let found = imports(&Source::new("src/x/y.rs", text));
    let found: Vec<_> = found.iter().map(|it| (it.line, &it.path[..], it.is_of_tests)).collect();
    let expected = [
        (1, "hypernode::a::b", false),
        (1, "hypernode::a::d", false),
        (1, "hypernode::e", false),
        (5, "hypernode::x::g::h", false),
        (8, "hypernode::x::i", true),
    ];
    assert_eq!(found, expected);
}
