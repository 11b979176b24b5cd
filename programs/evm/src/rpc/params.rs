//! The parameters of a request, and the blocks that they name.

use std::str::FromStr;

use alloy_primitives::{B256, U256};
use hypernode_runner::State;
use serde_json::Value;

use super::Failure;
use crate::blocks::{self, Block};
use crate::world::{PAST_BLOCKS, World};

/// In their order. One that is left out is null.
pub struct Params(pub Vec<Value>);

impl Params {
    /// The one at a place.
    pub fn at(&self, place: usize) -> &Value {
        self.0.get(place).unwrap_or(&Value::Null)
    }

    /// One that must be there.
    pub fn read<T: FromStr>(&self, place: usize) -> Result<T, Failure> {
        optional(self.at(place))?
            .ok_or_else(|| invalid(format_args!("parameter {} is missing", place + 1)))
    }
}

/// A number, an address or some bytes, unless it is null.
pub fn optional<T: FromStr>(value: &Value) -> Result<Option<T>, Failure> {
    let text = match value {
        Value::Null => return Ok(None),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let kind = match std::any::type_name::<T>() {
        name if name.ends_with("Address") => "an address of 20 bytes",
        name if name.ends_with("<32>") => "a hash of 32 bytes",
        name if name.ends_with("Bytes") => "bytes",
        _ => "a number",
    };
    text.parse()
        .map(Some)
        .map_err(|_| invalid(format_args!("expected {kind} in hex, not {text:.70}")))
}

/// A number that is cut down to 64 bits.
pub fn count(value: &Value) -> Result<Option<u64>, Failure> {
    Ok(optional::<U256>(value)?.map(|it| it.saturating_to()))
}

/// The number that a tag, a number or a hash names. Every block is final.
pub fn number(state: &State<'_>, name: &Value) -> Result<u64, Failure> {
    let name = name.get("blockNumber").or(name.get("blockHash")).unwrap_or(name);
    Ok(match name.as_str() {
        _ if name.is_null() => blocks::head(state)?.newest,
        Some("latest" | "pending" | "safe" | "finalized") => blocks::head(state)?.newest,
        Some("earliest") => blocks::head(state)?.oldest,
        Some(text) if text.len() == 66 => by_hash(state, name)?.map_or(u64::MAX, |it| it.number),
        _ => count(name)
            .map_err(|_| {
                invalid(format_args!(
                    "expected a block's number in hex, its hash, or \"latest\", not {:.70}",
                    name.to_string()
                ))
            })?
            .unwrap_or_default(),
    })
}

/// The block that has a hash.
pub fn by_hash(state: &State<'_>, hash: &Value) -> Result<Option<Block>, Failure> {
    let hash: B256 = optional(hash)?.unwrap_or_default();
    Ok(blocks::find(state, &hash)?.filter(|it| it.hash == hash))
}

/// The state after the block that is named, and that block.
pub fn world<'a, 'b>(
    state: &'a State<'b>,
    name: &Value,
) -> Result<(World<'a, 'b>, Block), Failure> {
    let (wanted, newest) = (number(state, name)?, blocks::head(state)?.newest);
    if newest.saturating_sub(wanted) > PAST_BLOCKS {
        return Err(Failure::new(
            -32000,
            format_args!("missing trie node: the state is kept for {PAST_BLOCKS} blocks"),
        ));
    }
    let block =
        blocks::block(state, wanted)?.ok_or_else(|| Failure::new(-32000, "header not found"))?;
    Ok((World { state, block: (wanted < newest).then_some(wanted) }, block))
}

/// The error for wrong parameters.
pub fn invalid(why: impl std::fmt::Display) -> Failure {
    Failure::new(-32602, format_args!("invalid params: {why}"))
}
