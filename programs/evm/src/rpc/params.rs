//! The parameters of a request, and the blocks that they name.

use std::str::FromStr;

use alloy_primitives::{B256, U256};
use hypernode_runner::State;
use serde_json::Value;

use super::{Code, RpcError};
use crate::blocks::{self, Block};
use crate::world::{STATE_HISTORY_BLOCKS, WorldState};

/// The positional parameters of a request.
pub(crate) struct Params(pub Vec<Value>);

impl Params {
    /// The parameter at `index`, or null if it was omitted.
    pub(crate) fn at(&self, index: usize) -> &Value {
        self.0.get(index).unwrap_or(&Value::Null)
    }

    /// Parses a required parameter.
    pub(crate) fn parse_required<T: FromStr>(&self, index: usize) -> Result<T, RpcError> {
        parse_optional(self.at(index))?
            .ok_or_else(|| invalid_params_error(format_args!("parameter {} is missing", index + 1)))
    }
}

/// Parses a number, an address, a hash or bytes. Null gives `None`.
pub(crate) fn parse_optional<T: FromStr>(value: &Value) -> Result<Option<T>, RpcError> {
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
        .map_err(|_| invalid_params_error(format_args!("expected {kind} in hex, not {text:.70}")))
}

/// Parses an optional number, which saturates at `u64::MAX`.
pub(crate) fn optional_u64(value: &Value) -> Result<Option<u64>, RpcError> {
    Ok(parse_optional::<U256>(value)?.map(|it| it.saturating_to()))
}

/// Resolves a block tag, number or hash. Every block is final, so most tags mean the newest.
pub(crate) fn block_number(state: &State<'_>, name: &Value) -> Result<u64, RpcError> {
    let name = name.get("blockNumber").or(name.get("blockHash")).unwrap_or(name);
    Ok(match name.as_str() {
        _ if name.is_null() => blocks::head(state)?.newest,
        Some("latest" | "pending" | "safe" | "finalized") => blocks::head(state)?.newest,
        Some("earliest") => blocks::head(state)?.oldest,
        Some(text) if text.len() == 66 => {
            block_by_hash(state, name)?.map_or(u64::MAX, |it| it.number)
        }
        _ => optional_u64(name)
            .map_err(|_| {
                invalid_params_error(format_args!(
                    "expected a block's number in hex, its hash, or \"latest\", not {:.70}",
                    name.to_string()
                ))
            })?
            .unwrap_or_default(),
    })
}

fn block_by_hash(state: &State<'_>, hash: &Value) -> Result<Option<Block>, RpcError> {
    let hash: B256 = parse_optional(hash)?.unwrap_or_default();
    Ok(blocks::find(state, &hash)?.filter(|it| it.hash == hash))
}

/// The state after the block that is named, and that block.
pub(crate) fn world_at<'a, 'b>(
    state: &'a State<'b>,
    name: &Value,
) -> Result<(WorldState<'a, 'b>, Block), RpcError> {
    let (wanted, newest) = (block_number(state, name)?, blocks::head(state)?.newest);
    if newest.saturating_sub(wanted) > STATE_HISTORY_BLOCKS {
        let message =
            format!("missing trie node: the state is kept for {STATE_HISTORY_BLOCKS} blocks");
        return Err(RpcError::new(Code::Rejected, message));
    }
    let block = blocks::block(state, wanted)?
        .ok_or_else(|| RpcError::new(Code::Rejected, "header not found"))?;
    Ok((WorldState { state, block: (wanted < newest).then_some(wanted) }, block))
}

pub(crate) fn invalid_params_error(why: impl std::fmt::Display) -> RpcError {
    RpcError::new(Code::InvalidParams, format_args!("invalid params: {why}"))
}
