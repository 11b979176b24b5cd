//! No files import each other in a circle: whoever reads one would have to read them all. Parents
//! and their children may, as they are one thing in several files.

use std::collections::{BTreeMap, BTreeSet};

use super::import::{imports, is_in, module};
use super::source::Source;

pub fn circles(files: &[Source]) -> Vec<String> {
    let modules: BTreeMap<String, &Source> =
        files.iter().filter_map(|file| Some((module(file)?, file))).collect();
    let imported = |name: &str, file: &Source| {
        let shipped = imports(file).into_iter().filter(|import| !import.is_of_tests);
        // Of the modules that a path leads into, the innermost is the last by name.
        let found = shipped.filter_map(|import| modules.keys().rfind(|it| is_in(&import.path, it)));
        found.filter(|it| !is_in(it, name) && !is_in(name, it)).cloned().collect()
    };
    let left = in_circles(
        modules.iter().map(|(name, file)| (name.clone(), imported(name, file))).collect(),
    );
    if left.is_empty() {
        return Vec::new();
    }
    vec![format!("files import each other in a circle: {}", left.join(", "))]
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
    let a = ("core/src/x/a.rs", "use crate::{y, x::{c, b::B}};");
    let b = ("core/src/x/b.rs", "use super::a::A;");
    assert_eq!(run(&[a, b, ("core/src/x/c.rs", "use super::b::B;")]).len(), 1);
    assert_eq!(run(&[a, ("core/src/x/b.rs", "use super::c::C;")]), Vec::<String>::new());
    let tests = ("core/src/x/b.rs", "#[cfg(test)]\nmod tests {\nuse super::super::a::A;\n}");
    assert_eq!(run(&[a, tests]), Vec::<String>::new());
    let parent = ("core/src/x.rs", "use a::A;\nuse crate::x::a::A;");
    assert_eq!(run(&[parent, ("core/src/x/a.rs", "use super::X;")]), Vec::<String>::new());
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
