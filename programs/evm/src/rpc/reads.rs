//! The JSON-RPC methods that only read the chain.

use alloy_primitives::{B256, U256};
use serde_json::{Value, json};

use super::accounts::Accounts;
use super::logs::LogFilter;
use super::params::{self, BlockName, NumberOrTag, Params, invalid_params_error};
use super::reader::{ChainView, pruned_error};
use super::render::{self, hex, quantity};
use super::{RpcError, RpcResult, dry_run};
use crate::blocks::{self, BLOCK_GAS_LIMIT, Block};

/// The most blocks in an answer to `eth_feeHistory`.
const FEE_HISTORY_BLOCKS_MAX: u64 = 1_024;
const PERCENTILES_MAX: usize = 100;

/// A function that answers one read-only method.
pub(crate) type ReadMethod = fn(&ChainView<'_, '_>, &Params) -> RpcResult;

/// Looks up a read-only method by its JSON-RPC name. Returns how many parameters it takes, too.
pub(crate) fn find_method(name: &str) -> Option<(usize, ReadMethod)> {
    Some(match name {
        "eth_chainId" => (0, |view, _| Ok(quantity(view.head()?.chain_id))),
        "net_version" => (0, |view, _| Ok(view.head()?.chain_id.to_string().into())),
        "eth_blockNumber" => (0, |view, _| view.number(BlockName::Latest).map(quantity)),
        "eth_feeHistory" => (3, fee_history),
        "eth_getBalance" => (2, |view, params| {
            let address = params.required(0)?;
            Ok(quantity(accounts(view, params, 1)?.info(address)?.balance))
        }),
        "eth_getTransactionCount" => (2, |view, params| {
            let address = params.required(0)?;
            Ok(quantity(accounts(view, params, 1)?.info(address)?.nonce))
        }),
        "eth_getCode" => (2, |view, params| {
            let address = params.required(0)?;
            Ok(hex(accounts(view, params, 1)?.code(address)?))
        }),
        "eth_getStorageAt" => (3, |view, params| {
            let address = params.required(0)?;
            let slot = params.required(1)?;
            Ok(hex(B256::from(accounts(view, params, 2)?.slot(address, slot)?)))
        }),
        "eth_call" => (4, dry_run::call),
        "eth_estimateGas" => (4, dry_run::estimate_gas),
        "eth_createAccessList" => (3, dry_run::create_access_list),
        "eth_getLogs" => (1, |view, params| LogFilter::parse(params.at(0))?.find_all(view)),
        "eth_getBlockByNumber" => (2, |view, params| block(view, by_number(params)?, params)),
        "eth_getBlockByHash" => (2, |view, params| block(view, by_hash(params)?, params)),
        "eth_getBlockTransactionCountByNumber" => {
            (1, |view, params| render_block(view, by_number(params)?, transaction_count))
        }
        "eth_getBlockTransactionCountByHash" => {
            (1, |view, params| render_block(view, by_hash(params)?, transaction_count))
        }
        "eth_getBlockReceipts" => {
            (1, |view, params| render_block(view, params.required(0)?, receipts))
        }
        "eth_getTransactionByBlockNumberAndIndex" => {
            (2, |view, params| transaction_at_index(view, by_number(params)?, params))
        }
        "eth_getTransactionByBlockHashAndIndex" => {
            (2, |view, params| transaction_at_index(view, by_hash(params)?, params))
        }
        "eth_getTransactionByHash" => {
            (1, |view, params| render_transaction(view, params, render::transaction))
        }
        "eth_getTransactionReceipt" => {
            (1, |view, params| render_transaction(view, params, render::receipt))
        }
        _ => return None,
    })
}

/// The accounts at the block that the parameter at `index` names, or at the newest.
fn accounts<'a, 'b>(
    view: &ChainView<'a, 'b>,
    params: &Params,
    index: usize,
) -> Result<Accounts<'a, 'b>, RpcError> {
    Ok(view.accounts(params.optional(index)?.unwrap_or_default())?.0)
}

fn by_number(params: &Params) -> Result<BlockName, RpcError> {
    Ok(params.required::<NumberOrTag>(0)?.0)
}

fn by_hash(params: &Params) -> Result<BlockName, RpcError> {
    params.required(0).map(BlockName::Hash)
}

fn block(view: &ChainView<'_, '_>, name: BlockName, params: &Params) -> RpcResult {
    let is_full = params.optional(1)?.unwrap_or(false);
    render_block(view, name, |block| render::block(block, is_full))
}

fn transaction_count(block: &Block) -> Value {
    quantity(u8::from(!block.bytes.is_empty()))
}

fn receipts(block: &Block) -> Value {
    if block.transaction().is_some() {
        Value::Array(vec![render::receipt(block)])
    } else {
        json!([])
    }
}

fn transaction_at_index(view: &ChainView<'_, '_>, name: BlockName, params: &Params) -> RpcResult {
    let is_first = params.required::<U256>(1)?.is_zero();
    render_block(
        view,
        name,
        |block| if is_first { render::transaction(block) } else { Value::Null },
    )
}

fn render_block(
    view: &ChainView<'_, '_>,
    name: BlockName,
    show: impl Fn(&Block) -> Value,
) -> RpcResult {
    Ok(view.block(name)?.as_ref().map_or(Value::Null, show))
}

fn render_transaction(
    view: &ChainView<'_, '_>,
    params: &Params,
    show: fn(&Block) -> Value,
) -> RpcResult {
    Ok(view.block_of_transaction(&params.required(0)?)?.as_ref().map_or(Value::Null, show))
}

/// Answers `eth_feeHistory`. Its specification allows fewer blocks than were asked for.
fn fee_history(view: &ChainView<'_, '_>, params: &Params) -> RpcResult {
    // geth takes this one number in decimal, too.
    let decimal = params.at(0).as_str().and_then(|text| text.parse::<u64>().ok());
    let count: u64 = match decimal {
        Some(count) => count,
        None => params.required(0)?,
    };
    let count = count.min(FEE_HISTORY_BLOCKS_MAX);
    let percentiles = count_percentiles(params.at(2))?;
    let last = view.number(params.required::<NumberOrTag>(1)?.0)?;
    let head = view.head()?;
    if last > head.newest {
        let newest = head.newest;
        return Err(invalid_params_error(format_args!("request beyond head block {newest:#x}")));
    }
    if last < head.oldest {
        return Err(pruned_error(&head));
    }

    let first = (last + 1).saturating_sub(count).max(head.oldest);
    let mut ratios = Vec::new();
    for number in first..=last {
        let gas_used = blocks::block(view.state, number)?.map_or(0, |block| block.gas_used);
        ratios.push(gas_used as f64 / BLOCK_GAS_LIMIT as f64);
    }
    let blocks = ratios.len();
    Ok(json!({
        "oldestBlock": quantity(first),
        "baseFeePerGas": vec!["0x0"; blocks + 1],
        "reward": vec![vec!["0x0"; percentiles]; blocks],
        "gasUsedRatio": ratios,
        "baseFeePerBlobGas": vec!["0x1"; blocks + 1],
        "blobGasUsedRatio": vec![0; blocks],
    }))
}

fn count_percentiles(request: &Value) -> Result<usize, RpcError> {
    let list = params::parse_list(request, "the percentiles")?;
    let valid = list
        .iter()
        .map(|entry| entry.as_f64().filter(|percentile| (0.0..=100.0).contains(percentile)));
    match valid.collect::<Option<Vec<f64>>>() {
        Some(all) if all.len() <= PERCENTILES_MAX && all.is_sorted() => Ok(all.len()),
        Some(_) | None => Err(invalid_params_error(format_args!(
            "expected up to {PERCENTILES_MAX} rising percentiles between 0 and 100"
        ))),
    }
}
