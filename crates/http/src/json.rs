//! Messages in the JSON of etcd's gateway: bytes are base64, 64-bit numbers are strings, and what
//! is zero or empty is left out.
//!
//! The store and its server both declare their messages with the macros here.

use std::borrow::Cow;

use ct_codecs::{Base64, Base64NoPadding, Base64UrlSafeNoPadding, Decoder, Encoder};
use serde_json::{Map, Value};

/// A message or field that converts to and from the JSON of etcd's gateway.
pub trait Json: Sized {
    /// Converts the value into a JSON tree.
    fn to_json(&self) -> Value;
    /// Appends the value as JSON text. Lists skip the tree, which needs ten times the memory.
    fn write_json(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(out, &self.to_json()).expect("a vector takes all");
    }
    /// Parses a JSON value. The error says what was expected.
    fn from_json(value: &Value) -> Result<Self, String>;
}

/// A type that a repeated field can hold. `u8` is not one, since `Vec<u8>` is encoded as base64.
pub trait ListItem: Json {}

impl ListItem for Vec<u8> {}
impl ListItem for String {}
impl ListItem for i32 {}
impl ListItem for i64 {}

macro_rules! numbers {
    ($($kind:ty: $to:expr),*) => {$(
        impl Json for $kind {
            fn to_json(&self) -> Value {
                $to(*self)
            }

            fn from_json(value: &Value) -> Result<Self, String> {
                let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                text.trim_ascii().parse().map_err(|_| "expected a whole number".to_owned())
            }
        }
    )*};
}

numbers!(i64: number_as_string, u64: number_as_string, i32: Value::from, u32: Value::from);

fn number_as_string(number: impl ToString) -> Value {
    number.to_string().into()
}

impl Json for bool {
    fn to_json(&self) -> Value {
        (*self).into()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        value.as_bool().ok_or_else(|| "expected true or false".to_owned())
    }
}

impl Json for String {
    fn to_json(&self) -> Value {
        self.as_str().into()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        value.as_str().map(str::to_owned).ok_or_else(|| "expected a string".to_owned())
    }
}

impl Json for Vec<u8> {
    fn to_json(&self) -> Value {
        Base64::encode_to_string(self).expect("it fits into memory").into()
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        let bytes = match value {
            Value::Array(list) => list.iter().map(|byte| byte.as_u64()?.try_into().ok()).collect(),
            _ => value.as_str().and_then(decode_base64),
        };
        bytes.ok_or_else(|| "expected base64".to_owned())
    }
}

/// Decodes either alphabet, with or without padding. Like etcd, it ignores line breaks, which the
/// command `base64` adds, and the unused bits before the padding.
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let mut text = text.replace(['\r', '\n'], "");
    let digits = text.trim_end_matches('=').len();
    let is_padded = digits % 4 > 1 && text.len() == digits.next_multiple_of(4);
    text.truncate(digits);
    if is_padded {
        // The decoder refuses unused bits that are set. Here they go into bytes that we cut off.
        text.extend(std::iter::repeat_n('A', 4 - digits % 4));
    }
    let bytes = Base64NoPadding::decode_to_vec(&text, None);
    let mut bytes = bytes.or_else(|_| Base64UrlSafeNoPadding::decode_to_vec(&text, None)).ok()?;
    bytes.truncate(digits * 3 / 4);
    Some(bytes)
}

impl<T: ListItem> Json for Vec<T> {
    fn to_json(&self) -> Value {
        self.iter().map(Json::to_json).collect()
    }

    fn write_json(&self, out: &mut Vec<u8>) {
        out.push(b'[');
        for item in self {
            push_comma(out);
            item.write_json(out);
        }
        out.push(b']');
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        value.as_array().ok_or("expected a list")?.iter().map(T::from_json).collect()
    }
}

impl<T: Json> Json for Option<T> {
    fn to_json(&self) -> Value {
        self.as_ref().map_or(Value::Null, Json::to_json)
    }

    fn write_json(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.write_json(out),
            None => out.extend(b"null"),
        }
    }

    fn from_json(value: &Value) -> Result<Self, String> {
        T::from_json(value).map(Some)
    }
}

/// Adds a field to an object unless it has its default value. For an enum, `names` lists variants.
pub fn insert_field<T: Json + Default + PartialEq>(
    object: &mut Map<String, Value>,
    name: &str,
    names: &[&str],
    value: &T,
) {
    if *value != T::default() {
        object.insert(name.to_owned(), with_variant_name(value.to_json(), names));
    }
}

/// Appends a field to the JSON text of an object, unless it has its default value.
pub fn write_field<T: Json + Default + PartialEq>(
    out: &mut Vec<u8>,
    name: &str,
    names: &[&str],
    value: &T,
) {
    if *value != T::default() {
        push_comma(out);
        out.push(b'"');
        out.extend(name.as_bytes());
        out.extend(b"\":");
        match names {
            [] => value.write_json(out),
            _ => out.extend(with_variant_name(value.to_json(), names).to_string().bytes()),
        }
    }
}

fn with_variant_name(json: Value, names: &[&str]) -> Value {
    let name = json.as_u64().and_then(|at| names.get(usize::try_from(at).ok()?));
    name.map_or(json, |name| (*name).into())
}

/// Adds a comma, unless a list or an object has just begun.
fn push_comma(out: &mut Vec<u8>) {
    if !matches!(out.last(), Some(b'[' | b'{')) {
        out.push(b',');
    }
}

/// Reads a field, whose name may also be in camel case.
pub fn read_field<T: Json + Default>(
    object: &Value,
    name: &str,
    names: &[&str],
) -> Result<T, String> {
    let Some(value) = find_field(object, name, names)? else { return Ok(T::default()) };
    T::from_json(&value).map_err(|why| format!("{name}: {why}"))
}

/// Finds a field that is not null, and replaces the `names` of an enum's variants by their numbers.
fn find_field<'a>(
    object: &'a Value,
    name: &str,
    names: &[&str],
) -> Result<Option<Cow<'a, Value>>, String> {
    let fields = object.as_object().ok_or("expected an object")?;
    let found = fields.get(name).or_else(|| {
        let (_, value) = fields.iter().find(|(key, _)| fold_case(key) == fold_case(name))?;
        Some(value)
    });
    Ok(Some(match found {
        None | Some(Value::Null) => return Ok(None),
        Some(value) if names.is_empty() => Cow::Borrowed(value),
        Some(Value::Array(list)) => {
            let numbers = list.iter().map(|variant| variant_number(variant, name, names));
            Cow::Owned(numbers.collect::<Result<_, _>>()?)
        }
        Some(variant) => Cow::Owned(variant_number(variant, name, names)?),
    }))
}

/// The form of a field's name in which snake case and camel case are equal.
fn fold_case(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

/// The number of an enum's variant, which is given as one of these `names` or as a number.
fn variant_number(variant: &Value, field: &str, names: &[&str]) -> Result<Value, String> {
    match names.iter().position(|name| variant == name) {
        Some(number) => Ok(Value::from(number)),
        None if i32::from_json(variant).is_ok() => Ok(variant.clone()),
        None => Err(format!("{field}: expected one of {}", names.join(", "))),
    }
}

/// Declares protobuf messages with their JSON. A field is `tag name: Type = (prost's kind)`, then
/// its name in JSON if that differs, then in brackets the enum whose numbers it holds.
#[macro_export]
macro_rules! protobuf_messages {
    ($visibility:vis, $($(#[$doc:meta])* $message:ident {
        $($tag:tt $field:ident: $kind:ty = ($($prost:tt)*) $(as $json:literal)? $([$enum:ident])?,)*
    })*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, prost::Message)]
        $visibility struct $message {
            $(#[prost($($prost)*, tag = $tag)] pub $field: $kind,)*
        }

        impl $crate::json::ListItem for $message {}

        impl $crate::json::Json for $message {
            fn to_json(&self) -> serde_json::Value {
                #[allow(unused_mut, reason = "some messages have no fields")]
                let mut object = serde_json::Map::new();
                $($crate::json::insert_field(&mut object, [$($json,)? stringify!($field)][0], [$($enum::NAMES,)? &[]][0], &self.$field);)*
                object.into()
            }

            fn write_json(&self, out: &mut Vec<u8>) {
                out.push(b'{');
                $($crate::json::write_field(out, [$($json,)? stringify!($field)][0], [$($enum::NAMES,)? &[]][0], &self.$field);)*
                out.push(b'}');
            }

            fn from_json(value: &serde_json::Value) -> Result<Self, String> {
                value.as_object().ok_or("expected an object")?;
                Ok($message {
                    $($field: $crate::json::read_field(value, [$($json,)? stringify!($field)][0], [$($enum::NAMES,)? &[]][0])?,)*
                })
            }
        }
    )*};
}

/// Declares protobuf enums. A variant is `number Name "NAME_IN_JSON"`, numbered from 0 without
/// gaps. The first variant is the default.
#[macro_export]
macro_rules! protobuf_enums {
    ($visibility:vis, $($(#[$doc:meta])* $enum:ident { $($number:tt $variant:ident $json:literal),* $(,)? })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
        #[non_exhaustive]
        $visibility enum $enum {
            $($variant = $number,)*
        }

        impl $enum {
            /// The names of the variants in JSON, by their numbers.
            pub const NAMES: &[&str] = &[$($json),*];
        }
    )*};
}
