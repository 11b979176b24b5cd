//! No files import each other in a circle: whoever reads one would have to read them all. Parents
//! and their children may, as they are one thing in several files. So what a child imports counts
//! for its parents too.

use std::collections::{BTreeMap, BTreeSet};

use super::import::{imports, is_in, module};
use super::source::Source;

pub fn circles(files: &[Source]) -> Vec<String> {
    let modules: BTreeMap<String, &Source> =
        files.iter().filter_map(|file| Some((module(file)?, file))).collect();

    let mut edges: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (name, file) in &modules {
        let shipped = imports(file).into_iter().filter(|import| !import.is_of_tests);
        // Of the modules that a path leads into, the innermost is the last by name.
        let found = shipped.filter_map(|import| modules.keys().rfind(|it| is_in(&import.path, it)));
        for (from, to) in found.filter_map(|imported| siblings_above(name, imported)) {
            edges.entry(from).or_default().insert(to);
        }
    }

    let left = in_circles(edges);
    if left.is_empty() {
        return Vec::new();
    }
    vec![format!("files import each other in a circle: {}", left.join(", "))]
}

/// The two modules with one parent that hold these two. `None` if one of these holds the other.
fn siblings_above(first: &str, second: &str) -> Option<(String, String)> {
    let depth = first.split("::").zip(second.split("::")).position(|(a, b)| a != b)?;
    let cut = |module: &str| Vec::from_iter(module.split("::").take(depth + 1)).join("::");
    Some((cut(first), cut(second)))
}

/// The modules that lie in a circle, or between two, given what each imports.
pub fn in_circles(mut imports: BTreeMap<String, BTreeSet<String>>) -> Vec<String> {
    // Whatever imports nothing is in no circle, and neither is what nobody imports.
    loop {
        let importing: BTreeSet<String> = imports.keys().cloned().collect();
        let imported: BTreeSet<String> = imports.values().flatten().cloned().collect();
        imports.retain(|name, of| {
            of.retain(|it| importing.contains(it));
            !of.is_empty() && imported.contains(name)
        });
        if imports.len() == importing.len() {
            return imports.into_keys().collect();
        }
    }
}

#[test]
fn two_files_that_import_each_other_are_reported_but_not_a_parent_with_its_child() {
    let run = |samples: &[(&str, &str)]| {
        let files: Vec<Source> =
            samples.iter().map(|(path, text)| Source::new(path, text)).collect();
        circles(&files)
    };
    let a = ("crates/core/src/x/a.rs", "use crate::{y, x::{c, b::B}};");
    let b = ("crates/core/src/x/b.rs", "use super::a::A;");
    assert_eq!(run(&[a, b, ("crates/core/src/x/c.rs", "use super::b::B;")]).len(), 1);
    assert_eq!(run(&[a, ("crates/core/src/x/b.rs", "use super::c::C;")]), Vec::<String>::new());
    let tests = ("crates/core/src/x/b.rs", "#[cfg(test)]\nmod tests {\nuse super::super::a::A;\n}");
    assert_eq!(run(&[a, tests]), Vec::<String>::new());
    let child = ("crates/core/src/x/b/c.rs", "use crate::x::a::A;");
    assert_eq!(run(&[a, ("crates/core/src/x/b.rs", "mod c;"), child]).len(), 1);
    let parent = ("crates/core/src/x.rs", "use a::A;\nuse crate::x::a::A;");
    assert_eq!(run(&[parent, ("crates/core/src/x/a.rs", "use super::X;")]), Vec::<String>::new());
}

#[test]
fn circle_in_a_package_of_programs_is_reported_but_not_equal_names_in_two_packages() {
    let run = |path| {
        let first = Source::new("programs/kv/src/a.rs", "use crate::b::B;");
        circles(&[first, Source::new(path, "use crate::a::A;")]).len()
    };
    assert_eq!(run("programs/kv/src/b.rs"), 1);
    assert_eq!(run("programs/evm/src/b.rs"), 0);
}
