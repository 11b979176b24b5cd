//! The methods that only look at the chain.

use alloy_consensus::Account;
use alloy_primitives::{B256, keccak256};
use hypernode_runner::State;
use serde_json::{Value, json};

use super::filters::LogFilter;
use super::params::{self, Params};
use super::shapes::{self, hex, quantity};
use super::{Answer, Failure, trials};
use crate::blocks::{self, Block, GAS_MAX};

/// Blocks in a history of fees, and percentiles of each.
const FEE_BLOCKS_MAX: u64 = 1_024;
const PERCENTILES_MAX: usize = 100;

/// What answers a method.
pub type Read = fn(&State<'_>, &Params) -> Answer;

/// The one with a name.
pub fn method(name: &str) -> Option<Read> {
    Some(match name {
        "eth_chainId" => |state, _| Ok(quantity(blocks::head(state)?.chain_id)),
        "net_version" => |state, _| Ok(blocks::head(state)?.chain_id.to_string().into()),
        "eth_blockNumber" => |state, _| Ok(quantity(blocks::head(state)?.newest)),
        "eth_feeHistory" => fee_history,
        "eth_getBalance" => |state, params| Ok(quantity(account(state, params)?.balance)),
        "eth_getTransactionCount" => |state, params| Ok(quantity(account(state, params)?.nonce)),
        "eth_getCode" => |state, params| {
            Ok(hex(params::world(state, params.at(1))?
                .0
                .code(account(state, params)?.code_hash)?))
        },
        "eth_getStorageAt" => |state, params| {
            Ok(hex(B256::from(
                params::world(state, params.at(2))?.0.slot(params.read(0)?, params.read(1)?)?,
            )))
        },
        "eth_call" => trials::call,
        "eth_estimateGas" => trials::estimate_gas,
        "eth_getLogs" => |state, params| LogFilter::parse(params.at(0))?.all(state),
        "eth_getBlockByNumber" | "eth_getBlockByHash" => {
            |state, params| of_block(state, params, |it| shapes::block(it, *params.at(1) == true))
        }
        "eth_getBlockTransactionCountByNumber" | "eth_getBlockTransactionCountByHash" => {
            |state, params| of_block(state, params, |it| quantity(u8::from(!it.bytes.is_empty())))
        }
        "eth_getBlockReceipts" => |state, params| {
            of_block(state, params, |it| {
                it.transaction().map(|_| shapes::receipt(it)).into_iter().collect()
            })
        },
        "eth_getTransactionByBlockNumberAndIndex" | "eth_getTransactionByBlockHashAndIndex" => {
            |state, params| {
                let is_first = params::count(params.at(1))? == Some(0);
                of_block(state, params, |it| {
                    if is_first { shapes::transaction(it) } else { Value::Null }
                })
            }
        }
        "eth_getTransactionByHash" => {
            |state, params| of_transaction(state, params, shapes::transaction)
        }
        "eth_getTransactionReceipt" => {
            |state, params| of_transaction(state, params, shapes::receipt)
        }
        _ => return None,
    })
}

fn account(state: &State<'_>, params: &Params) -> Result<Account, Failure> {
    Ok(params::world(state, params.at(1))?.0.account(params.read(0)?)?.unwrap_or_default())
}

fn of_block(state: &State<'_>, params: &Params, show: impl Fn(&Block) -> Value) -> Answer {
    Ok(blocks::block(state, params::number(state, params.at(0))?)?
        .as_ref()
        .map_or(Value::Null, show))
}

fn of_transaction(state: &State<'_>, params: &Params, show: fn(&Block) -> Value) -> Answer {
    let hash = params.read(0)?;
    Ok(blocks::find(state, &hash)?
        .filter(|it| keccak256(&it.bytes) == hash)
        .as_ref()
        .map_or(Value::Null, show))
}

fn fee_history(state: &State<'_>, params: &Params) -> Answer {
    let head = blocks::head(state)?;
    let last = params::number(state, params.at(1))?.clamp(head.oldest, head.newest);
    let first = (last + 1)
        .saturating_sub(params::count(params.at(0))?.unwrap_or(1).min(FEE_BLOCKS_MAX))
        .max(head.oldest);
    let used = |number| {
        Ok(blocks::block(state, number)?.map_or(0.0, |it| it.gas_used as f64 / GAS_MAX as f64))
    };
    let ratios = (first..=last).map(used).collect::<Result<Vec<f64>, Failure>>()?;
    let rewards = vec!["0x0"; params.at(2).as_array().map_or(0, Vec::len).min(PERCENTILES_MAX)];
    Ok(json!({
        "oldestBlock": quantity(first), "baseFeePerGas": vec!["0x0"; ratios.len() + 1],
        "reward": vec![rewards; ratios.len()], "gasUsedRatio": ratios,
    }))
}
