//! The rules of the house that no lint knows (`docs/internals/architecture.md`): layers, circles,
//! and that the documents keep up with the code. Each rule is shown to fail on a bad sample.

mod circle;
mod document;
mod import;
mod layer;
mod package;
pub mod source;

use std::collections::BTreeSet;

use document::DEPENDENCIES;
use source::{Source, repository};

type Rule = fn(&[Source]) -> Vec<String>;

const RULES: [(&str, Rule); 9] = [
    ("circles", circle::circles),
    ("layers", layer::layers),
    ("changelog", document::changelog),
    ("dependencies", document::dependencies),
    ("sections", document::sections),
    ("links", document::links),
    ("cited_pages", document::cited_pages),
    ("printed_links", document::printed_links),
    ("stops", document::stops),
];

#[test]
fn repository_keeps_the_rules_of_the_house() {
    let files = repository();
    assert!(files.len() > 30, "only {} files found", files.len());
    let complaints: Vec<String> = RULES.iter().flat_map(|(_, rule)| rule(&files)).collect();
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

/// Rule, path, bad text, good text.
fn samples() -> Vec<(&'static str, &'static str, &'static str, &'static str)> {
    vec![
        ("layers", "crates/node/src/extra.rs", "//! More.", "//! May import: `disk`."),
        ("changelog", "CHANGELOG.md", "# Changelog\n", "## [Unreleased]\n\n### Added\n"),
        ("changelog", "CHANGELOG.md", "## [Unreleased]\n\n### News\n", "## [Unreleased]\n"),
        (
            "links",
            "docs/x.md",
            "[a](nowhere.md)",
            "[a](../README.md#limits) [b](https://example.org) [c](#its-d)\n## It's `D`",
        ),
        ("links", "docs/x.md", "[a](../README.md#nowhere)", "[a](../README.md)"),
        ("cited_pages", "docs/x.md", "See docs/y.md.", "See docs/x.md."),
        (
            "stops",
            "docs/internals/tour.md",
            "| 1 | `src/x.rs`: `gone` | Why? |",
            "| you want | `src/x.rs`: `gone` |",
        ),
    ]
}

#[test]
fn each_rule_fails_on_a_bad_sample_and_only_on_it() {
    let mut shown = BTreeSet::from(["circles", "dependencies", "printed_links", "sections"]);
    for (name, path, bad, good) in samples() {
        let (_, rule) = RULES.iter().find(|(rule, _)| *rule == name).expect("a rule");
        let run = |text: &str| rule(&[Source::new(path, text)]);
        assert_eq!(run(bad).len(), 1, "{name} on {bad:?}: {:?}", run(bad));
        assert_eq!(run(good), Vec::<String>::new(), "{name} on {good:?}");
        shown.insert(name);
    }
    assert_eq!(shown.len(), RULES.len(), "a rule without a bad sample");
}

#[test]
fn undocumented_dependency_and_unknown_section_are_reported() {
    let manifest = Source::new("Cargo.toml", "[dependencies]\na = \"1\"\n[lints]\nb = \"x\"");
    let record = |text: &str| Source::new(DEPENDENCIES, text);
    let complaints =
        |text| document::dependencies(&[Source::new("Cargo.toml", &manifest.text), record(text)]);
    assert_eq!(complaints("| `a` | why |"), Vec::<String>::new());
    assert_eq!(complaints("| `b` | why |").len(), 2);

    let protocol = || Source::new("docs/protocol.md", "| §1 | Basics |\n| §12 | Sync |\n");
    let cited = |text: &str| {
        document::sections(&[protocol(), Source::new("crates/core/src/types/x.rs", text)]).len()
    };
    assert_eq!(cited("//! §1, and §12.\n"), 0);
    assert_eq!(cited("//! §2, and §13.\n"), 2);
}

#[test]
fn every_script_of_the_tests_is_run_by_ci() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let ci = [".ci/run", ".ci/full"]
        .map(|name| std::fs::read_to_string(root.join(name)).unwrap())
        .concat();
    let files = repository();
    let scripts =
        || files.iter().filter(|it| it.path.starts_with("tests/") && it.text.starts_with("#!"));
    let run_by_ci = || scripts().filter(|it| ci.contains(&it.path));

    // One is started by the script whose name it continues, and one writes golden files. Those of
    // the harness are started by the tests that import them, and those of the guest by its kernel.
    let is_exempt = |path: &str| {
        let exempt_folders = ["/golden/", "/system/lib/", "/guest.d/"];
        path.ends_with("-inside") || exempt_folders.iter().any(|folder| path.contains(folder))
    };
    for script in scripts().filter(|it| !is_exempt(&it.path)) {
        let is_run = run_by_ci().any(|it| it.path == script.path || it.text.contains(&script.path));
        assert!(is_run, "nothing runs {}", script.path);
    }
}
