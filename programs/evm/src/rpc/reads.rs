//! The JSON-RPC methods that only read the chain.

use alloy_consensus::Account;
use alloy_primitives::{B256, keccak256};
use hypernode_runner::State;
use serde_json::{Value, json};

use super::filters::LogFilter;
use super::params::{self, Params};
use super::render::{self, hex, quantity};
use super::{RpcError, RpcResult, dry_run};
use crate::blocks::{self, BLOCK_GAS_LIMIT, Block};

/// The most blocks in an answer to `eth_feeHistory`.
const FEE_HISTORY_BLOCKS_MAX: u64 = 1_024;
const PERCENTILES_MAX: usize = 100;

/// A function that answers one read-only method.
pub(crate) type ReadMethod = fn(&State<'_>, &Params) -> RpcResult;

/// Looks up a read-only method by its JSON-RPC name.
pub(crate) fn find_method(name: &str) -> Option<ReadMethod> {
    Some(match name {
        "eth_chainId" => |state, _| Ok(quantity(blocks::head(state)?.chain_id)),
        "net_version" => |state, _| Ok(blocks::head(state)?.chain_id.to_string().into()),
        "eth_blockNumber" => |state, _| Ok(quantity(blocks::head(state)?.newest)),
        "eth_feeHistory" => fee_history,
        "eth_getBalance" => |state, params| Ok(quantity(account(state, params)?.balance)),
        "eth_getTransactionCount" => |state, params| Ok(quantity(account(state, params)?.nonce)),
        "eth_getCode" => |state, params| {
            Ok(hex(params::world_at(state, params.at(1))?
                .0
                .code(account(state, params)?.code_hash)?))
        },
        "eth_getStorageAt" => |state, params| {
            Ok(hex(B256::from(
                params::world_at(state, params.at(2))?
                    .0
                    .slot(params.parse_required(0)?, params.parse_required(1)?)?,
            )))
        },
        "eth_call" => dry_run::call,
        "eth_estimateGas" => dry_run::estimate_gas,
        "eth_getLogs" => |state, params| LogFilter::parse(params.at(0))?.find_all(state),
        "eth_getBlockByNumber" | "eth_getBlockByHash" => |state, params| {
            render_block(state, params, |it| render::block(it, *params.at(1) == true))
        },
        "eth_getBlockTransactionCountByNumber" | "eth_getBlockTransactionCountByHash" => {
            |state, params| {
                render_block(state, params, |it| quantity(u8::from(!it.bytes.is_empty())))
            }
        }
        "eth_getBlockReceipts" => |state, params| {
            render_block(state, params, |it| {
                it.transaction().map(|_| render::receipt(it)).into_iter().collect()
            })
        },
        "eth_getTransactionByBlockNumberAndIndex" | "eth_getTransactionByBlockHashAndIndex" => {
            |state, params| {
                let is_first = params::optional_u64(params.at(1))? == Some(0);
                render_block(state, params, |it| {
                    if is_first { render::transaction(it) } else { Value::Null }
                })
            }
        }
        "eth_getTransactionByHash" => {
            |state, params| render_transaction(state, params, render::transaction)
        }
        "eth_getTransactionReceipt" => {
            |state, params| render_transaction(state, params, render::receipt)
        }
        _ => return None,
    })
}

fn account(state: &State<'_>, params: &Params) -> Result<Account, RpcError> {
    Ok(params::world_at(state, params.at(1))?
        .0
        .account(params.parse_required(0)?)?
        .unwrap_or_default())
}

fn render_block(state: &State<'_>, params: &Params, show: impl Fn(&Block) -> Value) -> RpcResult {
    Ok(blocks::block(state, params::block_number(state, params.at(0))?)?
        .as_ref()
        .map_or(Value::Null, show))
}

fn render_transaction(state: &State<'_>, params: &Params, show: fn(&Block) -> Value) -> RpcResult {
    let hash = params.parse_required(0)?;
    let block = blocks::find(state, &hash)?.filter(|it| keccak256(&it.bytes) == hash);
    Ok(block.as_ref().map_or(Value::Null, show))
}

fn fee_history(state: &State<'_>, params: &Params) -> RpcResult {
    let head = blocks::head(state)?;
    let last = params::block_number(state, params.at(1))?.clamp(head.oldest, head.newest);
    let first = (last + 1)
        .saturating_sub(
            params::optional_u64(params.at(0))?.unwrap_or(1).min(FEE_HISTORY_BLOCKS_MAX),
        )
        .max(head.oldest);
    let used = |number| {
        Ok(blocks::block(state, number)?
            .map_or(0.0, |it| it.gas_used as f64 / BLOCK_GAS_LIMIT as f64))
    };
    let ratios = (first..=last).map(used).collect::<Result<Vec<f64>, RpcError>>()?;
    let rewards = vec!["0x0"; params.at(2).as_array().map_or(0, Vec::len).min(PERCENTILES_MAX)];
    Ok(json!({
        "oldestBlock": quantity(first), "baseFeePerGas": vec!["0x0"; ratios.len() + 1],
        "reward": vec![rewards; ratios.len()], "gasUsedRatio": ratios,
    }))
}
