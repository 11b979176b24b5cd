//! Turns a Rust type into the JSON Schema of what serde writes or reads.
//!
//! A type that has a name in `schemas.toml` becomes a `$ref`, and any other is written in place.
//! serde_json sorts the keys of an object, so `properties` is kept as a list of `[key, schema]`
//! pairs until it is written. That preserves the order of the fields.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use syn::{Data, DataEnum, Field, Fields, GenericArgument, PathArguments, Type, Variant};

use super::definitions::{Definition, Definitions, doc_comment, serde_attribute};
use super::{entries, items, text};

/// Decides which keys are required: those that the node always writes, or those that it needs.
#[derive(Clone, Copy, PartialEq)]
pub enum Direction {
    Answer,
    Request,
}

pub struct Generator<'a> {
    pub direction: Direction,
    definitions: &'a Definitions,
    config: &'a Value,
    names: Vec<(&'a str, &'a Definition)>,
    /// The schema of `T` in the generic type that is being read.
    type_argument: Value,
    /// The keys of `[fields]` that have not matched a field yet.
    unused_adjustments: BTreeSet<&'a str>,
}

impl<'a> Generator<'a> {
    pub fn new(
        definitions: &'a Definitions,
        config: &'a Value,
        named: impl Iterator<Item = (&'a str, &'a Value)>,
    ) -> Generator<'a> {
        let plain = named.filter(|(_, rust_type)| !text(rust_type).contains('<'));
        Generator {
            direction: Direction::Answer,
            definitions,
            config,
            names: plain.map(|(name, it)| (name, definitions.find(text(it), None))).collect(),
            type_argument: Value::Null,
            unused_adjustments: entries(&config["fields"]).map(|(key, _)| key).collect(),
        }
    }

    pub fn assert_all_adjustments_used(&self) {
        let unused = &self.unused_adjustments;
        assert!(unused.is_empty(), "schemas.toml adjusts fields that the API lacks: {unused:?}");
    }

    /// The schema of a whole answer: the keys of `rust_type`, and the key `schema` with `label`.
    pub fn answer_schema(&mut self, rust_type: &str, label: &str) -> Value {
        let mut object = Object::default();
        object.add("schema", json!({"const": format!("hypernode.{label}/1")}), true);
        object.flatten(self.type_schema(&syn::parse_str(rust_type).unwrap(), None), true);
        describe(object.into_schema(), &self.type_comment(rust_type))
    }

    /// The schema to which references to `rust_type` lead.
    pub fn named_schema(&mut self, rust_type: &str) -> Value {
        let schema = match rust_type.contains('<') {
            true => self.type_schema(&syn::parse_str(rust_type).unwrap(), None),
            false => self.definition_schema(self.definitions.find(rust_type, None)),
        };
        describe(schema, &self.type_comment(rust_type))
    }

    /// The doc comment of a type, or of its argument if it is generic.
    fn type_comment(&self, rust_type: &str) -> String {
        let name = rust_type.split(['<', '>']).nth(1).unwrap_or(rust_type);
        doc_comment(&self.definitions.find(name, None).item.attrs)
    }

    fn type_schema(&mut self, rust_type: &Type, user: Option<&Definition>) -> Value {
        if let Type::Tuple(tuple) = rust_type {
            let parts: Vec<_> = tuple.elems.iter().map(|it| self.type_schema(it, user)).collect();
            return json!({"type": "array", "prefixItems": parts});
        }
        let (path, arguments) = split_type(rust_type);
        if let Some(schema) = self.config["types"].get(&path) {
            return schema.clone();
        }
        let argument = arguments.last().map(|it| self.type_schema(it, user));
        match path.as_str() {
            "bool" => json!({"type": "boolean"}),
            "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" => json!({"type": "integer"}),
            "f32" | "f64" => json!({"type": "number"}),
            "String" | "str" => json!({"type": "string"}),
            "Vec" | "BTreeSet" => json!({"type": "array", "items": argument}),
            "BTreeMap" => json!({"type": "object", "additionalProperties": argument}),
            "Option" => allow_null(argument.unwrap()),
            "Box" => argument.unwrap(),
            "T" => self.type_argument.clone(),
            _ => {
                if let Some(argument) = argument {
                    self.type_argument = argument;
                }
                let definition = self.definitions.find(&path, user);
                match self.names.iter().find(|(_, it)| std::ptr::eq(*it, definition)) {
                    Some((name, _)) => json!({"$ref": format!("#/components/schemas/{name}")}),
                    None => self.definition_schema(definition),
                }
            }
        }
    }

    fn definition_schema(&mut self, owner: &Definition) -> Value {
        match &owner.item.data {
            Data::Struct(data) => {
                let renames_keys = serde_attribute(&owner.item.attrs, "rename_all").is_some();
                assert!(!renames_keys, "serde(rename_all) is supported only on enums");
                self.fields_schema(Object::default(), &data.fields, owner)
            }
            Data::Enum(data) => self.enum_schema(data, owner),
            Data::Union(_) => unreachable!("only structs and enums are collected"),
        }
    }

    fn enum_schema(&mut self, data: &DataEnum, owner: &Definition) -> Value {
        let tag = serde_attribute(&owner.item.attrs, "tag");
        let (mut choices, mut words, mut keyed) = (Vec::new(), Vec::new(), Object::default());
        for variant in &data.variants {
            let (name, comment) = (variant_name(variant, owner), doc_comment(&variant.attrs));
            let mut object = Object::default();
            if let Some(tag) = &tag {
                object.add(tag, json!({"const": name}), true);
            }
            let schema = describe(self.fields_schema(object, &variant.fields, owner), &comment);
            if tag.is_some() {
                choices.push(schema);
            } else if !matches!(variant.fields, Fields::Unit) {
                keyed.add(&name, schema, false);
            } else if !words.contains(&name) {
                words.push(name);
            }
        }
        if !words.is_empty() {
            choices.push(json!({"enum": words}));
        }
        if !keyed.properties.is_empty() {
            let mut schema = self.fields_schema(keyed, &Fields::Unit, owner);
            (schema["minProperties"], schema["maxProperties"]) = (1.into(), 1.into());
            choices.push(schema);
        }
        if choices.len() == 1 { choices.remove(0) } else { json!({"oneOf": choices}) }
    }

    /// The schema of a struct or a variant, whose keys follow those that `object` has already.
    fn fields_schema(&mut self, mut object: Object, fields: &Fields, owner: &Definition) -> Value {
        let has = |name| serde_attribute(&owner.item.attrs, name).is_some();
        if matches!(fields, Fields::Unnamed(_)) || has("transparent") {
            let is_newtype = fields.len() == 1 && object.properties.is_empty();
            assert!(is_newtype, "give the fields of {} names", owner.item.ident);
            return self.type_schema(&fields.iter().next().unwrap().ty, Some(owner));
        }
        for field in fields.iter().filter(|it| serde_attribute(&it.attrs, "skip").is_none()) {
            self.add_field(&mut object, field, owner);
        }
        let mut schema = object.into_schema();
        // Answers stay open, because later versions may add keys.
        if self.direction == Direction::Request && has("deny_unknown_fields") {
            schema["additionalProperties"] = false.into();
        }
        schema
    }

    fn add_field(&mut self, object: &mut Object, field: &Field, owner: &Definition) {
        let attribute = |name| serde_attribute(&field.attrs, name);
        let name = field.ident.as_ref().unwrap().to_string();
        let full_name = format!("{}.{name}", owner.item.ident);
        self.unused_adjustments.remove(full_name.as_str());
        let adjustment = &self.config["fields"][&full_name];

        let (path, arguments) = split_type(&field.ty);
        let (is_option, is_flattened) = (path == "Option", attribute("flatten").is_some());
        let may_be_absent = match self.direction {
            Direction::Answer => {
                attribute("skip_serializing_if").is_some() || (is_option && is_flattened)
            }
            Direction::Request => {
                attribute("default").or(serde_attribute(&owner.item.attrs, "default")).is_some()
                    || (is_option && attribute("deserialize_with").is_none())
            }
        };
        let is_nullable = adjustment["nullable"].as_bool().unwrap_or(is_option && !may_be_absent);
        let is_required = adjustment["required"].as_bool().unwrap_or(!may_be_absent);

        let mut schema = match (adjustment.get("schema"), attribute("with")) {
            (Some(schema), _) => schema.clone(),
            (None, Some(module)) => self.type_schema(&syn::parse_str(&module).unwrap(), None),
            (None, None) if is_option => self.type_schema(arguments[0], Some(owner)),
            (None, None) => self.type_schema(&field.ty, Some(owner)),
        };
        if is_flattened {
            return object.flatten(schema, is_required);
        }
        for (keyword, value) in entries(adjustment) {
            if !["schema", "nullable", "required"].contains(&keyword) {
                schema[keyword] = value.clone();
            }
        }
        let schema = if is_nullable { allow_null(schema) } else { schema };
        let key = attribute("rename").unwrap_or(name);
        object.add(&key, describe(schema, &doc_comment(&field.attrs)), is_required);
    }
}

/// The schema of a JSON object while its keys are collected.
#[derive(Default)]
struct Object {
    /// References to the named schemas whose keys it also has.
    bases: Vec<Value>,
    properties: Vec<Value>,
    required: Vec<Value>,
}

impl Object {
    fn add(&mut self, key: &str, schema: Value, is_required: bool) {
        self.properties.push(json!([key, schema]));
        self.required.extend(is_required.then(|| key.into()));
    }

    fn flatten(&mut self, schema: Value, is_required: bool) {
        if let Some(parts) = schema.get("allOf") {
            items(parts).for_each(|it| self.flatten(it.clone(), is_required));
        } else if let Some(properties) = schema.get("properties") {
            self.properties.extend(items(properties).cloned());
            self.required.extend(items(&schema["required"]).filter(|_| is_required).cloned());
        } else {
            assert!(is_required, "the keys of {schema} cannot be made optional");
            self.bases.push(schema);
        }
    }

    fn into_schema(mut self) -> Value {
        let mut schema = json!({"type": "object", "properties": self.properties});
        if !self.required.is_empty() {
            schema["required"] = self.required.into();
        }
        if self.bases.is_empty() {
            return schema;
        }
        self.bases.push(schema);
        json!({"allOf": self.bases})
    }
}

/// Splits `a::B<C, D>` into its path and its arguments. An array counts as a `Vec`.
fn split_type(rust_type: &Type) -> (String, Vec<&Type>) {
    let segments = match rust_type {
        Type::Path(it) => &it.path.segments,
        Type::Reference(it) => return split_type(&it.elem),
        Type::Array(it) => return ("Vec".to_owned(), vec![&it.elem]),
        _ => return Default::default(),
    };
    let mut arguments = Vec::new();
    if let PathArguments::AngleBracketed(list) = &segments.last().unwrap().arguments {
        for argument in &list.args {
            if let GenericArgument::Type(argument) = argument {
                arguments.push(argument);
            }
        }
    }
    (Vec::from_iter(segments.iter().map(|it| it.ident.to_string())).join("::"), arguments)
}

fn variant_name(variant: &Variant, owner: &Definition) -> String {
    let name = variant.ident.to_string();
    let by_rule = match serde_attribute(&owner.item.attrs, "rename_all").as_deref() {
        None => name,
        Some("lowercase") => name.to_lowercase(),
        Some("UPPERCASE") => name.to_uppercase(),
        Some("snake_case") => {
            let separated =
                name.chars().flat_map(|it| [it.is_uppercase().then_some('_'), Some(it)]);
            separated.flatten().skip(1).collect::<String>().to_lowercase()
        }
        Some(rule) => panic!("serde(rename_all = {rule:?}) is not supported"),
    };
    serde_attribute(&variant.attrs, "rename").unwrap_or(by_rule)
}

fn allow_null(mut schema: Value) -> Value {
    if let Some(Value::Array(words)) = schema.get_mut("enum") {
        words.push(Value::Null);
    } else if let Some(kind) = schema.get_mut("type") {
        *kind = json!([kind, "null"]);
    } else {
        return json!({"oneOf": [schema, {"type": "null"}]});
    }
    schema
}

/// Puts a doc comment in front of the description that the schema has, such as a unit.
fn describe(mut schema: Value, comment: &str) -> Value {
    if !comment.is_empty() {
        let is_new = |rest: &&str| !comment.contains(rest.trim_end_matches('.'));
        let rest = schema["description"].as_str().filter(is_new);
        schema["description"] = format!("{comment} {}", rest.unwrap_or("")).trim_end().into();
    }
    schema
}
