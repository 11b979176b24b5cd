//! Who may import whom. Each folder says that itself, in a sentence of its opening comment that
//! begins with "May import:" and names its siblings. The compiler holds the borders between
//! packages.

use std::collections::{BTreeMap, BTreeSet};

use super::circle::in_circles;
use super::import::{imports, is_in, module};
use super::source::{Source, has_word};

/// The modules whose children are layers.
const LAYERED: [&str; 8] = [
    "hypernode_core",
    "hypernode_sim::scenario",
    "hypernode",
    "hypernode::shell",
    "hypernode::shell::apps",
    "hypernode::base",
    "hypernode::services",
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
                // The simulator is a layer of the program, too: a node runs without it.
                let simulator = (parent_of_layer(layer) == Some("hypernode")
                    && is_in(&import.path, "hypernode_sim"))
                .then(|| "hypernode::hypernode_sim".to_owned());
                if sibling.or(simulator.as_ref()).is_some_and(|it| !allowed.contains(it)) {
                    let (path, line, imported) = (&file.path, import.line, &import.path);
                    complaints.push(format!("{path}:{line}: {layer} may not import {imported}"));
                }
            }
        }
    }
    complaints.extend(files.iter().filter_map(work_of_commands));
    complaints.extend(files.iter().filter_map(work_of_applications));
    let circle = in_circles(layers);
    if !circle.is_empty() {
        complaints.push(format!("layers allow each other in a circle: {}", circle.join(", ")));
    }
    complaints
}

/// Only commands parse arguments, and a service leaves the printing of its results to its command.
fn work_of_commands(file: &Source) -> Option<String> {
    let name = module(file).filter(|it| is_in(it, "hypernode") && !is_in(it, "hypernode::cli"))?;
    let prints = is_in(&name, "hypernode::services")
        && imports(file).iter().any(|it| is_in(&it.path, "hypernode::base::text::output::Output"));
    (prints || has_word(&file.code, "argh"))
        .then(|| format!("{}: arguments and their output belong in src/cli", file.path))
}

/// The masternode knows neither the applications nor their packages, and its API starts no process.
fn work_of_applications(file: &Source) -> Option<String> {
    let name = module(file)?;
    let folder = name.strip_prefix("hypernode::shell::")?.split("::").next()?;
    let names = |word| has_word(&file.code, word);
    let imports_apps =
        imports(file).iter().any(|it| !it.is_of_tests && is_in(&it.path, "hypernode::shell::apps"));
    let does_it = ["hypernode_kv", "hypernode_etcd", "hypernode_monitors"].into_iter().any(names)
        || imports_apps && folder != "driver"
        || names("Command") && folder == "http";
    (does_it && folder != "apps").then(|| format!("{}: this belongs in src/shell/apps", file.path))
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
            Source::new("src/shell.rs", "//! May import: nothing."),
            Source::new("src/shell/net.rs", net),
            Source::new("src/shell/disk.rs", disk),
            Source::new("src/shell/disk/store.rs", store),
        ])
        .len()
    };
    let (nothing, net) = ("//! May import: nothing. Not `net`.", "//! May import:\n//! `net`.");
    assert_eq!(run(nothing, net, "use crate::shell::net::tcp;"), 0);
    assert_eq!(run(nothing, nothing, "use crate::shell::net::tcp;"), 1);
    assert_eq!(run(nothing, nothing, "fn f() { super::super::net::tcp::f() }"), 1);
    assert_eq!(run(nothing, nothing, "#[cfg(test)]\nmod tests {\nuse crate::shell::net;\n}"), 0);
    assert_eq!(run(nothing, nothing, "use hypernode_sim::run;"), 1);
    assert_eq!(run("//! May import: `disk`.", net, ""), 1);
}

#[test]
fn service_that_does_the_work_of_a_command_is_reported() {
    let run = |text: &str| {
        layers(&[
            Source::new("src/cli.rs", "//! May import: `services`.\nuse argh::FromArgs;"),
            Source::new("src/services.rs", "//! May import: `base`."),
            Source::new("src/services/update/apply.rs", text),
        ])
        .len()
    };
    assert_eq!(run("use crate::base::text::output::note;"), 0);
    assert_eq!(run("use crate::base::text::output::{Output, note};"), 1);
    assert_eq!(run("use crate::cli::Exit;"), 1);
    assert_eq!(run("use argh::FromArgs;"), 1);
}
