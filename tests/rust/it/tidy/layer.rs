//! Who may import whom. Each folder says that itself, in a sentence of its opening comment that
//! begins with "May import:" and names its siblings. The compiler holds the borders between
//! packages.

use std::collections::{BTreeMap, BTreeSet};

use super::circle::in_circles;
use super::import::{imports, is_in, module};
use super::source::Source;

/// The modules whose children are layers.
const LAYERED: [&str; 5] = [
    "hypernode_core",
    "hypernode_sim::scenario",
    "hypernode_node",
    "hypernode_services",
    "hypernode::cli",
];

/// What tests share is no layer.
const EXEMPT: [&str; 1] = ["hypernode_core::fixture"];

const SENTENCE: &str = "May import:";

pub fn layers(files: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    let mut layers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for file in files {
        let Some(name) = module(file).filter(|name| !EXEMPT.contains(&&name[..])) else { continue };
        let Some(parent) = parent_of_layer(&name) else { continue };
        let allowed = allowed(file, parent).unwrap_or_else(|| {
            complaints.push(format!("{}: its opening comment lacks {SENTENCE:?}", file.path));
            BTreeSet::new()
        });
        layers.insert(name, allowed);
    }
    for file in files {
        let Some(name) = module(file) else { continue };
        for import in imports(file).iter().filter(|import| !import.is_of_tests) {
            for (layer, allowed) in layers.iter().filter(|(layer, _)| is_in(&name, layer)) {
                let is_sibling =
                    |it: &&String| *it != layer && parent_of_layer(it) == parent_of_layer(layer);
                let sibling = layers.keys().filter(is_sibling).find(|it| is_in(&import.path, it));
                if sibling.is_some_and(|it| !allowed.contains(it)) {
                    let (path, line, imported) = (&file.path, import.line, &import.path);
                    complaints.push(format!("{path}:{line}: {layer} may not import {imported}"));
                }
            }
        }
    }
    let circle = in_circles(layers);
    if !circle.is_empty() {
        complaints.push(format!("layers allow each other in a circle: {}", circle.join(", ")));
    }
    complaints
}

fn parent_of_layer(module: &str) -> Option<&str> {
    module.rsplit_once("::").map(|(parent, _)| parent).filter(|parent| LAYERED.contains(parent))
}

/// The siblings that the opening comment of a layer names.
fn allowed(file: &Source, parent: &str) -> Option<BTreeSet<String>> {
    let opening: String = file.text.lines().map_while(|line| line.strip_prefix("//!")).collect();
    let sentence = opening.split_once(SENTENCE)?.1.split('.').next()?;
    Some(sentence.split('`').skip(1).step_by(2).map(|name| format!("{parent}::{name}")).collect())
}

#[test]
fn import_that_its_folder_does_not_allow_is_reported() {
    let run = |net: &str, disk: &str, store: &str| {
        layers(&[
            Source::new("crates/node/src/net.rs", net),
            Source::new("crates/node/src/disk.rs", disk),
            Source::new("crates/node/src/disk/store.rs", store),
        ])
        .len()
    };
    let (nothing, net) = ("//! May import: nothing. Not `net`.", "//! May import:\n//! `net`.");
    assert_eq!(run(nothing, net, "use crate::net::tcp;"), 0);
    assert_eq!(run(nothing, nothing, "use crate::net::tcp;"), 1);
    assert_eq!(run(nothing, nothing, "fn f() { super::super::net::tcp::f() }"), 1);
    assert_eq!(run(nothing, nothing, "#[cfg(test)]\nmod tests {\nuse crate::net;\n}"), 0);
    assert_eq!(run("//! May import: `disk`.", net, ""), 1);
}
