//! Writes schemas as the JSON of the OpenAPI file, and as JSDoc types for the page.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{entries, items, text};

const SCHEMA_INDENT: &str = "      ";
/// These keywords come first in a schema, in this order.
const FIRST_KEYWORDS: [&str; 5] = ["$ref", "type", "enum", "description", "required"];
const TYPEDEF_WIDTH: usize = 140;
const TYPEDEF_HEAD: &str = "\
// The node's answers. This file has only types, and is not served. docs/reference/openapi.json describes the keys.
// Generated from the Rust types that tests/rust/it/shapes/schemas.toml lists: BLESS=1 cargo test --test it shapes
";

/// Replaces the generated schemas, which are the end of the OpenAPI file.
pub fn replace_schemas(file: &str, schemas: &BTreeMap<&str, Value>) -> String {
    let (head, old) = file.split_at(file.find("\"schemas\": {").unwrap());
    let opening = |name| format!("\n{SCHEMA_INDENT}\"{name}\": ");
    let start = schemas.keys().filter_map(|name| old.find(&opening(name))).min().unwrap();
    let new = schemas.iter().map(|(name, it)| opening(name) + &format_json(it, SCHEMA_INDENT));
    format!("{head}{}{}\n    }}\n  }}\n}}\n", &old[..start], join(new, ","))
}

/// Gives each property a line, so that a changed field is one line of a diff.
fn format_json(value: &Value, indent: &str) -> String {
    match value {
        Value::Array(list) => {
            format!("[{}]", join(list.iter().map(|it| format_json(it, indent)), ", "))
        }
        Value::Object(_) => {
            let mut keywords: Vec<_> = entries(value).collect();
            keywords.sort_by_key(|(key, _)| {
                (*key == "properties", FIRST_KEYWORDS.iter().take_while(|it| *it != key).count())
            });
            let inner = format!("{indent}  ");
            let line = |(key, it)| format!("\n{inner}\"{key}\": {}", format_json(it, &inner));
            let keywords = keywords.into_iter().map(|(key, it)| match key {
                "properties" => {
                    format!("\"{key}\": {{{}\n{indent}}}", join(properties(it).map(line), ","))
                }
                _ => format!("\"{key}\": {}", format_json(it, indent)),
            });
            format!("{{{}}}", join(keywords, ", "))
        }
        _ => value.to_string(),
    }
}

pub fn format_typedefs(schemas: &BTreeMap<&str, Value>) -> String {
    let mut lines = Vec::new();
    for (name, schema) in schemas {
        let mut line = " * ".to_owned();
        for piece in format!("@typedef {{{}}} {name}", typescript(schema)).split_inclusive(", ") {
            if line.len() + piece.len() > TYPEDEF_WIDTH && !piece.starts_with('@') {
                lines.push(line.trim_end().to_owned());
                line = " *   ".to_owned();
            }
            line += piece;
        }
        lines.push(line);
    }
    format!("{TYPEDEF_HEAD}\n/**\n{}\n */\n\nexport {{}};\n", lines.join("\n"))
}

fn typescript(schema: &Value) -> String {
    for (keyword, value) in entries(schema) {
        match keyword {
            "$ref" => return text(value).replace("#/components/schemas/", ""),
            "const" => return value.to_string(),
            "enum" => return join(items(value).map(Value::to_string), " | "),
            "oneOf" => return join(items(value).map(typescript), " | "),
            "allOf" => return join(items(value).map(typescript), " & "),
            _ => {}
        }
    }
    let property = |(key, it): (&str, &Value)| {
        let mark = if items(&schema["required"]).any(|it| it == key) { "" } else { "?" };
        format!("{key}{mark}: {}", typescript(it))
    };
    let kinds = schema["type"].as_str().into_iter().chain(items(&schema["type"]).map(text));
    let choices = kinds.map(|kind| match kind {
        "integer" => "number".to_owned(),
        "array" => match schema.get("prefixItems") {
            Some(parts) => format!("[{}]", join(items(parts).map(typescript), ", ")),
            None => format!("Array<{}>", typescript(&schema["items"])),
        },
        "object" => match (schema.get("properties"), schema.get("additionalProperties")) {
            (Some(keys), _) => format!("{{{}}}", join(properties(keys).map(property), ", ")),
            (None, Some(values)) => format!("Record<string, {}>", typescript(values)),
            (None, None) => "Record<string, any>".to_owned(),
        },
        _ => kind.to_owned(),
    });
    join(choices, " | ")
}

/// Reads `properties` in both forms: the generator's pairs, and the object of a parsed file.
fn properties(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    items(value).map(|pair| (text(&pair[0]), &pair[1])).chain(entries(value))
}

fn join(pieces: impl Iterator<Item = String>, separator: &str) -> String {
    Vec::from_iter(pieces).join(separator)
}
