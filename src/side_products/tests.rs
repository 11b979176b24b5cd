//! Compares the routes of the node and of all side products with the API's documents, and writes the OpenAPI file's paths.
//!
//! The table decides which operations the file has, and their summaries, security and parameters.
//! Their descriptions, `$ref`s and examples are written by hand in the file, and are kept.

use std::collections::BTreeSet;

use hyper::Method;
use hypernode_node::apps::Apps;
use hypernode_node::http::api::Access::{self, Owner, Read, Write, WriteData};
use hypernode_node::http::api::app::MountedApp;
use hypernode_node::http::api::route::Handler::PageFile;
use hypernode_node::http::api::route::{Route, all};
use serde_json::{Value, json};

use super::SIDE_PRODUCTS;

const REFERENCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference");
/// The order of keys in the file. Paths have the order of the table, and other keys come last.
const KEY_ORDER: &str = "operationId tags summary name in required description servers security \
    parameters requestBody responses schema type minimum maximum";
/// A value that is longer than this, with its indentation, is written on several lines.
const WIDTH: usize = 120;

fn apps() -> Vec<MountedApp> {
    Apps::new((SIDE_PRODUCTS.apps)()).mounted
}

/// The operation of a route, with all that `file` says about it and the table does not.
fn operation(route: &Route, method: &str, file: &Value) -> Value {
    let old = &file["paths"][route.path][method];
    let error = json!({"$ref": "#/components/responses/Error"});
    let ok = json!({"description": "OK", "content": {route.media_type: {"schema": {}}}});
    let blank = json!({"operationId": "", "tags": [], "responses": {"200": ok, "default": error}});
    let mut new = if old.is_null() { blank } else { old.clone() };
    let optional_token = json!([{}, {"token": ["read"]}]);
    new["summary"] = route.summary.into();
    new["security"] = match route.required_access {
        Access::None if old["security"] == optional_token => optional_token,
        Access::None | Owner => json!([]),
        // The file's default applies.
        Read => Value::Null,
        WriteData => json!([{"token": ["write_data"]}]),
        Write => json!([{"token": ["write"]}]),
    };
    let socket = old.get("servers").cloned().unwrap_or(json!([file["servers"][1]]));
    new["servers"] = (route.required_access == Owner).then_some(socket).into();
    new["parameters"] = Some(parameters(route, old, file)).filter(|it| !it.is_empty()).into();
    new.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    new
}

/// The parameters of the operation `old` that the route still has, followed by its new ones.
fn parameters(route: &Route, old: &Value, file: &Value) -> Vec<Value> {
    let in_path = route.path.split(['{', '}']).nth(1);
    let mut missing = Vec::from_iter(in_path.map(|name| (name, "path", "string")));
    missing.extend(route.numeric_query_options.iter().map(|name| (*name, "query", "integer")));
    missing.extend(route.text_query_options.iter().map(|name| (*name, "query", "string")));
    let mut all = old["parameters"].as_array().cloned().unwrap_or_default();
    all.retain(|it| {
        let it = it["$ref"].as_str().map_or(it, |target| file.pointer(&target[1..]).unwrap());
        let at =
            missing.iter().position(|(name, part, _)| it["name"] == *name && it["in"] == *part);
        at.map(|at| missing.remove(at)).is_some() || it["in"] == "header"
    });
    all.extend(missing.into_iter().map(|(name, part, kind)| {
        json!({"name": name, "in": part, "required": part == "path", "schema": {"type": kind}})
    }));
    all
}

fn format_json(value: &Value, indent: &str) -> String {
    let inner = format!("{indent}  ");
    let (open, items, close): (_, Vec<_>, _) = match value {
        Value::Array(items) => ('[', items.iter().map(|it| format_json(it, &inner)).collect(), ']'),
        Value::Object(fields) => {
            let order = || KEY_ORDER.split(' ').chain(all(&[]).map(|it| it.path));
            let mut keys = Vec::from_iter(fields.keys());
            keys.sort_by_key(|key| order().take_while(|it| it != key).count());
            let field =
                |key: &String| format!("{}: {}", json!(key), format_json(&fields[key], &inner));
            ('{', keys.into_iter().map(field).collect(), '}')
        }
        _ => return value.to_string(),
    };
    let line = format!("{open}{}{close}", items.join(", "));
    if indent.len() + line.len() <= WIDTH {
        return line;
    }
    format!("{open}\n{inner}{}\n{indent}{close}", items.join(&format!(",\n{inner}")))
}

#[test]
#[allow(clippy::disallowed_methods, reason = "BLESS asks for the file to be written")]
fn openapi_file_has_the_routes_of_the_table() {
    let path = format!("{REFERENCE}/openapi.json");
    let mut text = std::fs::read_to_string(&path).unwrap();
    let file: Value = serde_json::from_str(&text).unwrap();
    let mut paths = json!({});
    for route in all(&apps()) {
        let method = route.method.as_str().to_lowercase();
        assert!(paths[route.path][&method].is_null(), "{method} {} has two rows", route.path);
        assert!(!route.summary.is_empty(), "{method} {} has no summary", route.path);
        paths[route.path][&method] = operation(route, &method, &file);
    }
    if std::env::var_os("BLESS").is_some() {
        let range = text.find("\"paths\"").unwrap()..text.find(",\n  \"components\"").unwrap();
        text.replace_range(range, &format!("\"paths\": {}", format_json(&paths, "  ")));
        return std::fs::write(path, text).unwrap();
    }
    assert!(paths == file["paths"], "openapi.json is stale: run BLESS=1 cargo test --lib openapi");
}

/// Generators of clients name their functions by the id, and group them by the tag.
#[test]
fn each_operation_has_a_tag_and_an_id_of_its_own() {
    let text = std::fs::read_to_string(format!("{REFERENCE}/openapi.json")).unwrap();
    let file: Value = serde_json::from_str(&text).unwrap();

    let mut ids = BTreeSet::new();
    for (path, operations) in file["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let id = operation["operationId"].as_str().unwrap();
            assert!(!id.is_empty(), "write an operationId for {method} {path} into openapi.json");
            assert!(ids.insert(id), "two operations have the id {id}");
            assert!(operation["tags"][0].is_string(), "{id} has no tag");
        }
    }
}

#[test]
fn reference_names_each_route() {
    let text = std::fs::read_to_string(format!("{REFERENCE}/api.md")).unwrap();
    let apps = apps();
    let names = all(&apps).filter(|it| !matches!(it.handler, PageFile)).map(|route| {
        let (prefix, parameter) = route.path.split_once('{').unwrap_or((route.path, ""));
        format!("`{} {prefix}{}", route.method, parameter.trim_end_matches('}').to_uppercase())
    });
    let is_named = |name: &String| text.split(name).skip(1).any(|it| it.starts_with(['`', '?']));
    let missing: Vec<_> = names.filter(|it| !is_named(it)).collect();
    assert!(missing.is_empty(), "api.md lacks {missing:?}");
}

#[test]
fn each_route_needs_the_access_that_the_manual_names() {
    let text = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/access.md"));
    let section = text.split("## Routes").nth(1).unwrap();
    let rows = section.lines().filter(|it| it.starts_with("| ")).skip(1);
    let rows = Vec::from_iter(rows.zip([Access::None, Read, WriteData, Write, Owner]));

    for Route { method, path, required_access, .. } in all(&apps()) {
        let listed = rows.iter().find(|(row, _)| row.contains(&format!("`{method} {path}`")));
        let is_other_read = method == Method::GET && path.starts_with("/v1/");
        let documented = listed.map(|it| it.1).or(is_other_read.then_some(Read));
        assert_eq!(documented, Some(*required_access), "{method} {path}");
    }
}
