//! Generates the schemas of `docs/reference/openapi.json` and the page's `types.js` from the Rust
//! types, and fails if either file is stale. `shapes/schemas.toml` says which types are wanted.
//!
//! The types are read from the source text. A derive macro such as schemars' would have to run in
//! the core too, where `cfg(test)` is off for these tests. It would then either slow down every
//! build, or need a feature that makes `cargo test` compile the core a second time.
//!
//! The reader knows only the part of serde that the API uses, and panics at anything else.
//! `tests/system/test_openapi.py` checks the result against the answers of a running node.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]

mod definitions;
mod output;
mod schema;

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

use crate::tidy::source::{Source, repository};
use definitions::Definitions;
use schema::{Direction, Generator};

const OPENAPI: &str = "docs/reference/openapi.json";

fn entries(table: &Value) -> impl Iterator<Item = (&str, &Value)> {
    table.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn generate_openapi(definitions: &Definitions, config: &Value, old: &str) -> String {
    let named = entries(&config["parts"]).chain(entries(&config["requests"]));
    let mut generator = Generator::new(definitions, config, named);
    let mut schemas = BTreeMap::new();
    for (name, entry) in entries(&config["answers"]) {
        schemas.insert(name, generator.answer_schema(text(&entry[0]), text(&entry[1])));
    }
    for (table, direction) in [("parts", Direction::Answer), ("requests", Direction::Request)] {
        generator.direction = direction;
        for (name, rust_type) in entries(&config[table]) {
            schemas.insert(name, generator.named_schema(text(rust_type)));
        }
    }
    generator.assert_all_adjustments_used();
    output::replace_schemas(old, &schemas)
}

fn generate_page_types(definitions: &Definitions, config: &Value, openapi: &str) -> String {
    // The page is served by the node that it asks, so it gets the types without adjustments.
    let unadjusted = json!({"types": config["types"]});
    let mut generator = Generator::new(definitions, &unadjusted, entries(&config["page"]));
    let mut schemas = BTreeMap::new();
    for (name, rust_type) in entries(&config["page"]) {
        schemas.insert(name, generator.named_schema(text(rust_type)));
    }
    let openapi: Value = serde_json::from_str(openapi).unwrap();
    for name in items(&config["page_from_openapi"]).map(text) {
        schemas.insert(name, openapi["components"]["schemas"][name].clone());
    }
    output::format_typedefs(&schemas)
}

/// The types of `/v1/settings`, whose fields come from the table of settings.
pub fn page_settings() -> Source {
    let (mut shown, mut changed) = (String::new(), String::new());
    for (key, description, is_list) in hypernode_node::settings::page_settings() {
        let (answer, request) = if is_list { ("Vec", "Vec<String>") } else { ("Option", "String") };
        shown += &format!("/// {description}\n{key}: {answer}<String>,\n");
        changed += &format!("/// {description}\n{key}: Option<{request}>,\n");
    }
    let text = format!(
        "#[derive(serde::Serialize)]
         struct PageValues {{\n{shown}}}
         /// The body of `POST /v1/settings`, with values as people type them. An empty one means
         /// none, and what is left out stays as it is.
         #[derive(Deserialize)] #[serde(deny_unknown_fields)] struct SettingsChange {{ {changed} }}"
    );
    Source::new("src/page_settings.rs", &text)
}

#[test]
#[allow(clippy::disallowed_methods, reason = "BLESS asks for the files to be written")]
fn openapi_schemas_and_page_types_match_the_rust_types() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    let config: Value = toml::from_str(&read("tests/rust/it/shapes/schemas.toml")).unwrap();
    let definitions =
        Definitions::parse(&Vec::from_iter(repository().into_iter().chain([page_settings()])));
    let openapi = generate_openapi(&definitions, &config, &read(OPENAPI));
    let page_types = generate_page_types(&definitions, &config, &openapi);
    for (path, new) in [(OPENAPI, openapi), (text(&config["page_file"]), page_types)] {
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(root.join(path), &new).unwrap();
        }
        assert!(read(path) == new, "{path} is stale: run BLESS=1 cargo test --test it shapes");
    }
}

#[test]
#[should_panic(expected = "serde(untagged) is not supported")]
fn unknown_serde_attribute_is_not_ignored() {
    let code = "#[derive(serde::Serialize)] #[serde(untagged)] enum Either { A(u8), B(String) }";
    let definitions = Definitions::parse(&[Source::new("src/either.rs", code)]);
    Generator::new(&definitions, &Value::Null, std::iter::empty()).named_schema("Either");
}
