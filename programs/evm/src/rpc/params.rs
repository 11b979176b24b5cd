//! Parses the parameters of a request. What we cannot understand is an error, and is never ignored.

use std::fmt::Display;

use alloy_primitives::{Address, B256, Bytes, U256, hex};
use serde_json::{Map, Value};

use super::{Code, RpcError};

/// The positional parameters of a request.
#[derive(Clone)]
pub(crate) struct Params(pub Vec<Value>);

/// A value that a request can hold.
pub(crate) trait Param: Sized {
    /// Describes such a value to a client that has sent something else.
    const EXPECTED: &'static str;

    fn from_json(value: &Value) -> Option<Self>;
}

/// How a client names a block.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum BlockName {
    /// `latest` or `pending`.
    #[default]
    Latest,
    /// `safe` or `finalized`. Every block is final, so this is the newest one that we can know of.
    Finalized,
    Earliest,
    Number(u64),
    Hash(B256),
}

/// A block that must be named by its number or a tag, and not by its hash.
#[derive(Default)]
pub(crate) struct NumberOrTag(pub BlockName);

/// A JSON object that has no unknown fields.
#[derive(Clone, Copy)]
pub(crate) struct Fields<'a>(&'a Map<String, Value>);

impl Params {
    /// The parameter at `index`, or null if it was omitted.
    pub(crate) fn at(&self, index: usize) -> &Value {
        self.0.get(index).unwrap_or(&Value::Null)
    }

    pub(crate) fn required<T: Param>(&self, index: usize) -> Result<T, RpcError> {
        self.optional(index)?
            .ok_or_else(|| invalid_params_error(format_args!("parameter {} is missing", index + 1)))
    }

    pub(crate) fn optional<T: Param>(&self, index: usize) -> Result<Option<T>, RpcError> {
        parse_optional(self.at(index), format_args!("parameter {}", index + 1))
    }

    /// Fails if there are more than `count` parameters, apart from nulls.
    pub(crate) fn require_at_most(&self, count: usize) -> Result<(), RpcError> {
        if !self.0.iter().skip(count).all(Value::is_null) {
            return Err(invalid_params_error(format_args!(
                "too many arguments, want at most {count}"
            )));
        }
        Ok(())
    }

    /// Like [`Params::require_at_most`], and returns the parameters.
    pub(crate) fn at_most(&self, count: usize) -> Result<&Params, RpcError> {
        self.require_at_most(count)?;
        Ok(self)
    }
}

impl<'a> Fields<'a> {
    /// Checks that `value` is an object whose fields are `known` or null. `what` names it in
    /// errors.
    pub(crate) fn new(value: &'a Value, what: &str, known: &[&str]) -> Result<Self, RpcError> {
        let fields = parse_object(value, what)?;
        match fields
            .iter()
            .find(|(name, value)| !value.is_null() && !known.contains(&name.as_str()))
        {
            Some((name, _)) => Err(invalid_params_error(format_args!(
                "the field \"{name:.60}\" is not supported in {what}"
            ))),
            None => Ok(Fields(fields)),
        }
    }

    /// The value of a field, or null if it was omitted.
    pub(crate) fn at(self, name: &str) -> &'a Value {
        self.0.get(name).unwrap_or(&Value::Null)
    }

    pub(crate) fn optional<T: Param>(self, name: &str) -> Result<Option<T>, RpcError> {
        parse_optional(self.at(name), name)
    }

    /// Parses a field that has two names. A client may give both, with the same value.
    pub(crate) fn either<T: Param + PartialEq>(
        self,
        name: &str,
        other_name: &str,
    ) -> Result<Option<T>, RpcError> {
        match (self.optional(name)?, self.optional(other_name)?) {
            (Some(one), Some(other)) if one != other => Err(invalid_params_error(format_args!(
                "both \"{name}\" and \"{other_name}\" are set, and they differ"
            ))),
            (one, other) => Ok(one.or(other)),
        }
    }
}

/// Parses a value. `place` tells the client where its mistake is.
pub(crate) fn parse<T: Param>(value: &Value, place: impl Display) -> Result<T, RpcError> {
    T::from_json(value).ok_or_else(|| unexpected(value, T::EXPECTED, place))
}

/// Like [`parse`], but null gives `None`.
pub(crate) fn parse_optional<T: Param>(
    value: &Value,
    place: impl Display,
) -> Result<Option<T>, RpcError> {
    if value.is_null() {
        return Ok(None);
    }
    parse(value, place).map(Some)
}

/// The items of a list. Null has none.
pub(crate) fn parse_list<'a>(value: &'a Value, place: &str) -> Result<&'a [Value], RpcError> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(items) => Ok(items),
        _ => Err(unexpected(value, "a list", place)),
    }
}

/// The fields of an object, whatever their names.
pub(crate) fn parse_object<'a>(
    value: &'a Value,
    place: &str,
) -> Result<&'a Map<String, Value>, RpcError> {
    value.as_object().ok_or_else(|| unexpected(value, "an object", place))
}

pub(crate) fn invalid_params_error(why: impl Display) -> RpcError {
    RpcError::new(Code::InvalidParams, format_args!("invalid params: {why}"))
}

fn unexpected(value: &Value, expected: &str, place: impl Display) -> RpcError {
    let found = value.to_string();
    invalid_params_error(format_args!("expected {expected} for {place}, not {found:.80}"))
}

/// The digits of a string such as `"0x1f"`. Without the prefix, `"10"` could mean ten or sixteen.
fn hex_digits(value: &Value) -> Option<&str> {
    let text = value.as_str()?;
    let digits = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"))?;
    digits.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some(digits)
}

impl Param for U256 {
    const EXPECTED: &'static str = "a number in hex with 0x";

    fn from_json(value: &Value) -> Option<U256> {
        if let Some(number) = value.as_u64() {
            return Some(U256::from(number));
        }
        let digits = hex_digits(value).filter(|digits| (1..=64).contains(&digits.len()))?;
        U256::from_str_radix(digits, 16).ok()
    }
}

impl Param for u64 {
    const EXPECTED: &'static str = "a number of 64 bits in hex with 0x";

    fn from_json(value: &Value) -> Option<u64> {
        U256::from_json(value)?.try_into().ok()
    }
}

impl Param for bool {
    const EXPECTED: &'static str = "true or false";

    fn from_json(value: &Value) -> Option<bool> {
        value.as_bool()
    }
}

impl Param for Address {
    const EXPECTED: &'static str = "an address of 20 bytes in hex with 0x";

    fn from_json(value: &Value) -> Option<Address> {
        hex_digits(value)?.parse().ok()
    }
}

impl Param for B256 {
    const EXPECTED: &'static str = "a hash of 32 bytes in hex with 0x";

    fn from_json(value: &Value) -> Option<B256> {
        hex_digits(value)?.parse().ok()
    }
}

impl Param for Bytes {
    const EXPECTED: &'static str = "bytes in hex with 0x";

    fn from_json(value: &Value) -> Option<Bytes> {
        let digits = if *value == "" { "" } else { hex_digits(value)? };
        hex::decode(digits).ok().map(Bytes::from)
    }
}

impl Param for BlockName {
    const EXPECTED: &'static str = "a block's number in hex, its hash, or a tag such as \"latest\"";

    fn from_json(value: &Value) -> Option<BlockName> {
        if value.is_object() {
            // EIP-1898. Every block is canonical.
            let known = ["blockNumber", "blockHash", "requireCanonical"];
            let fields = Fields::new(value, "a block", &known).ok()?;
            fields.optional::<bool>("requireCanonical").ok()?;
            return match (fields.optional("blockNumber").ok()?, fields.optional("blockHash").ok()?)
            {
                (Some(NumberOrTag(name)), None) => Some(name),
                (None, Some(hash)) => Some(BlockName::Hash(hash)),
                (Some(_), Some(_)) | (None, None) => None,
            };
        }
        let by_hash = B256::from_json(value).map(BlockName::Hash);
        by_hash.or_else(|| NumberOrTag::from_json(value).map(|tag| tag.0))
    }
}

impl Param for NumberOrTag {
    const EXPECTED: &'static str = "a block's number in hex, or a tag such as \"latest\"";

    fn from_json(value: &Value) -> Option<NumberOrTag> {
        Some(NumberOrTag(match value.as_str() {
            Some("latest" | "pending") => BlockName::Latest,
            Some("safe" | "finalized") => BlockName::Finalized,
            Some("earliest") => BlockName::Earliest,
            _ if B256::from_json(value).is_some() => return None,
            _ => BlockName::Number(u64::from_json(value)?),
        }))
    }
}
