//! The rules of the house that no compiler knows (`docs/internals/architecture.md`): layers, sizes,
//! names, heads of files, exhaustive matches, and that the documents keep up with the code. Each
//! rule is shown to fail on a bad sample.

mod circle;
mod closed;
mod code;
mod core_word;
mod document;
mod import;
mod layer;
mod package;
pub mod source;

use std::collections::BTreeSet;

use code::LINES_MAX;
use document::DEPENDENCIES;
use source::{Source, repository};

type Rule = fn(&[Source]) -> Vec<String>;

const RULES: [(&str, Rule); 18] = [
    ("circles", circle::circles),
    ("layers", layer::layers),
    ("core_words", core_word::core_words),
    ("lines", code::lines),
    ("names", code::names),
    ("heads", code::heads),
    ("public_items", code::public_items),
    ("closed_matches", closed::closed_matches),
    ("ignored_tests", code::ignored_tests),
    ("changelog", document::changelog),
    ("dependencies", document::dependencies),
    ("sections", document::sections),
    ("links", document::links),
    ("cited_pages", document::cited_pages),
    ("printed_links", document::printed_links),
    ("page_lines", document::page_lines),
    ("history", document::history),
    ("stops", document::stops),
];

#[test]
fn repository_keeps_the_rules_of_the_house() {
    let files = repository();
    assert!(files.len() > 30, "only {} files found", files.len());
    let complaints: Vec<String> = RULES.iter().flat_map(|(_, rule)| rule(&files)).collect();
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

/// Where the path is what is bad, there is no good text.
const NONE: &str = "no good text";

/// Rule, path, bad text, good text; `long` is a file that is too long.
fn samples(long: &str) -> Vec<(&str, &str, &str, &str)> {
    vec![
        ("layers", "crates/node/src/extra.rs", "//! More.", "//! May import: `disk`."),
        (
            "core_words",
            "crates/core/src/rules/x.rs",
            "use std::x::{BTreeMap, HashMap};",
            "// HashMap",
        ),
        (
            "core_words",
            "crates/core/src/node.rs",
            "let t = std::time::Instant::now();",
            "let t = \"Instant\";",
        ),
        (
            "core_words",
            "crates/core/src/p2p/x.rs",
            "static N: u8 = 0;",
            "const N: &'static str = \"\";",
        ),
        ("lines", "crates/core/src/types/x.rs", long, "//! x\n"),
        ("names", "crates/node/src/utils.rs", "", NONE),
        ("names", "crates/node/src/mod.rs", "", NONE),
        ("names", "crates/core/src/types/x.rs", "pub fn get_key() {}", "pub fn key() {}"),
        ("heads", "crates/core/src/types/x.rs", "use a;\n//! late", "//! Here."),
        (
            "public_items",
            "crates/core/src/types/x.rs",
            "pub fn f() {}",
            "/// F.\n#[inline]\npub fn f() {}",
        ),
        (
            "closed_matches",
            "crates/core/src/node/x.rs",
            "match e { Input::Wake => 1, _ => 2 }",
            "match e { Input::Wake => 1, Input::Request { .. } => 2 }",
        ),
        (
            "closed_matches",
            "crates/core/src/node/x.rs",
            "match m {\n Output::Note(r) if r.x() => { f(|_| 1) }\n other => g(other),\n}",
            "match k { 1 => Output::Note(r), _ => h() }",
        ),
        (
            "closed_matches",
            "crates/core/src/node/x.rs",
            "match n { Note::Forged { .. } | Note::SyncFinished => match k { 1 => 2, _ => 3 } _ => 4 }",
            "match n { Note::SyncFinished => match k { 1 => 2, _ => 3 } Note::Forged { .. } => 4 }",
        ),
        ("ignored_tests", "tests/x.rs", "#[test]\n#[ignore = \"slow\"]\nfn f() {}", "// #[ignore]"),
    ]
}

/// The same for the rules about documents.
fn document_samples(long: &str) -> Vec<(&str, &str, &str, &str)> {
    vec![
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
        ("page_lines", "docs/x.md", long, "# X"),
        (
            "history",
            "docs/holder/x.md",
            "It needs 0.2.0.",
            "0.2 ms to 10.0.2.0, with Imager 2.0.11",
        ),
        ("history", "docs/friends/x.md", "hypernode_0.3.0-1.deb", env!("CARGO_PKG_VERSION")),
        ("history", "docs/holder/x.md", "the rules of version 0.3", "the rules of registration"),
        ("history", "docs/holder/x.md", "Rules\n2 allow it.", "It rules out 2."),
        ("history", "README.md", "after *the switch*", "after you switch it on"),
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
    let long = "x();\n".repeat(LINES_MAX + 1);
    let mut shown = BTreeSet::from(["circles", "dependencies", "printed_links", "sections"]);
    for (name, path, bad, good) in [samples(&long), document_samples(&long)].concat() {
        let (_, rule) = RULES.iter().find(|(rule, _)| *rule == name).expect("a rule");
        let run = |text: &str| rule(&[Source::new(path, text)]);
        assert_eq!(run(bad).len(), 1, "{name} on {bad:?}: {:?}", run(bad));
        if good != NONE {
            assert_eq!(run(good), Vec::<String>::new(), "{name} on {good:?}");
        }
        shown.insert(name);
    }
    assert_eq!(shown.len(), RULES.len(), "a rule without a bad sample");
}

#[test]
fn blank_lines_and_comments_do_not_make_a_file_too_long_but_literals_do() {
    let is_too_long_with = |more: &str| {
        let text = "x(); // why\n".repeat(LINES_MAX - 1) + more;
        !code::lines(&[Source::new("src/x.rs", &text)]).is_empty()
    };
    assert!(!is_too_long_with("\n    \n// a\n    /// b\n/* c\nd */\ny();\n"));
    assert!(is_too_long_with("y();\nz();\n"));
    assert!(is_too_long_with("\"a\n// b\"\n"));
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

    // One is started by the script whose name it continues, one writes golden files, and those of
    // the harness are started by the tests that import them.
    let is_exempt = |path: &str| {
        path.ends_with("-inside") || path.contains("/golden/") || path.contains("/system/lib/")
    };
    for script in scripts().filter(|it| !is_exempt(&it.path)) {
        let is_run = run_by_ci().any(|it| it.path == script.path || it.text.contains(&script.path));
        assert!(is_run, "nothing runs {}", script.path);
    }
}

#[test]
fn items_of_private_module_need_no_comment() {
    let complaints = |declared: &str| {
        let above = Source::new("crates/core/src/blocks/chain.rs", declared);
        let below = Source::new("crates/core/src/blocks/chain/tree.rs", "pub fn f() {}");
        code::public_items(&[above, below]).len()
    };
    assert_eq!(complaints("//! X.\nmod tree;\n"), 0);
    assert_eq!(complaints("//! X.\npub mod tree;\n"), 1);
}
