//! Parses the unsigned transaction of a dry run, and the overrides of its block.

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{B256, U256};
use revm::context::{BlockEnv, TxEnv};
use revm::context_interface::block::BlobExcessGasAndPrice;
use serde_json::Value;

use super::RpcError;
use super::params::{self, Fields, invalid_params_error};
use crate::blocks::BLOCK_GAS_LIMIT;

const FIELDS: &[&str] = &[
    "from",
    "to",
    "value",
    "input",
    "data",
    "gas",
    "gasLimit",
    "accessList",
    "chainId",
    "type",
    "nonce",
    "gasPrice",
    "maxFeePerGas",
    "maxPriorityFeePerGas",
];
/// The fields of transactions of type 3 and 4. Some clients send them as empty lists.
const LATER_TYPE_FIELDS: &[&str] = &[
    "authorizationList",
    "blobVersionedHashes",
    "blobs",
    "commitments",
    "proofs",
    "maxFeePerBlobGas",
];
/// Fields that say nothing about what a transaction does. Clients send back a transaction that they
/// have fetched, to learn why it has failed. web3.js adds what it needs for signing.
const DESCRIPTIVE_FIELDS: &[&str] = &[
    "hash",
    "blockHash",
    "blockNumber",
    "blockTimestamp",
    "transactionIndex",
    "v",
    "r",
    "s",
    "yParity",
    "networkId",
    "chain",
    "hardfork",
    "common",
];

/// Parses a transaction for the chain `chain_id`. As in geth, its nonce need not be the next one.
pub(crate) fn parse_transaction(request: &Value, chain_id: u64) -> Result<TxEnv, RpcError> {
    let known = [FIELDS, LATER_TYPE_FIELDS, DESCRIPTIVE_FIELDS].concat();
    let fields = Fields::new(request, "a transaction", &known)?;
    if let Some(name) = LATER_TYPE_FIELDS.iter().find(|name| is_set(fields.at(name))) {
        return Err(unsupported_error(format_args!("the field \"{name}\"")));
    }
    if let Some(kind @ 3..) = fields.optional::<u64>("type")? {
        return Err(unsupported_error(format_args!("transaction type {kind}")));
    }
    if fields.optional::<u64>("chainId")?.is_some_and(|id| id != chain_id) {
        return Err(invalid_params_error(format_args!(
            "invalid chain id: this chain has {chain_id}"
        )));
    }
    // Gas costs nothing whatever is offered, so prices are only checked, as in a signed
    // transaction.
    fields.optional::<U256>("gasPrice")?;
    let fee_max = fields.optional::<U256>("maxFeePerGas")?;
    if let Some(tip) = fields.optional::<U256>("maxPriorityFeePerGas")?
        && fee_max.is_some_and(|fee_max| tip > fee_max)
    {
        return Err(invalid_params_error("max priority fee per gas higher than max fee per gas"));
    }
    // The nonce has no effect, and revm would refuse the highest one.
    fields.optional::<u64>("nonce")?;
    let gas = fields.either::<U256>("gas", "gasLimit")?.filter(|gas| !gas.is_zero());
    Ok(TxEnv {
        // This type can have an access list, and an empty one costs nothing.
        tx_type: 1,
        caller: fields.optional("from")?.unwrap_or_default(),
        kind: if *fields.at("to") == "" { None } else { fields.optional("to")? }.into(),
        value: fields.optional("value")?.unwrap_or_default(),
        data: fields.either("input", "data")?.unwrap_or_default(),
        gas_limit: gas.map_or(u64::MAX, |gas| gas.saturating_to()).min(BLOCK_GAS_LIMIT),
        chain_id: Some(chain_id),
        access_list: parse_access_list(fields.at("accessList"))?,
        ..TxEnv::default()
    })
}

/// Applies block overrides. Three of them have a second name, which older versions of geth use.
pub(crate) fn override_block(block: &mut BlockEnv, request: &Value) -> Result<(), RpcError> {
    if request.is_null() {
        return Ok(());
    }
    let known = [
        "number",
        "time",
        "gasLimit",
        "feeRecipient",
        "coinbase",
        "prevRandao",
        "random",
        "baseFeePerGas",
        "baseFee",
        "blobBaseFee",
    ];
    let fields = Fields::new(request, "the block overrides", &known)?;
    if fields.either::<U256>("baseFeePerGas", "baseFee")?.is_some_and(|fee| !fee.is_zero()) {
        return Err(invalid_params_error("the base fee cannot be overridden: gas costs nothing"));
    }
    block.number = fields.optional::<u64>("number")?.map_or(block.number, U256::from);
    block.timestamp = fields.optional::<u64>("time")?.map_or(block.timestamp, U256::from);
    block.gas_limit = fields.optional("gasLimit")?.unwrap_or(block.gas_limit);
    block.beneficiary = fields.either("feeRecipient", "coinbase")?.unwrap_or(block.beneficiary);
    let random = fields.either::<U256>("prevRandao", "random")?;
    block.prevrandao = random.map(B256::from).or(block.prevrandao);
    if let Some(price) = fields.optional::<u64>("blobBaseFee")? {
        block.blob_excess_gas_and_price =
            Some(BlobExcessGasAndPrice { excess_blob_gas: 0, blob_gasprice: price.into() });
    }
    Ok(())
}

/// Whether a field holds anything but null or an empty list.
fn is_set(field: &Value) -> bool {
    !field.is_null() && field.as_array().is_none_or(|list| !list.is_empty())
}

fn parse_access_list(request: &Value) -> Result<AccessList, RpcError> {
    let items = params::parse_list(request, "accessList")?.iter().map(parse_access_list_item);
    items.collect::<Result<Vec<_>, RpcError>>().map(AccessList)
}

fn parse_access_list_item(request: &Value) -> Result<AccessListItem, RpcError> {
    let fields = Fields::new(request, "an item of accessList", &["address", "storageKeys"])?;
    let keys = params::parse_list(fields.at("storageKeys"), "storageKeys")?.iter();
    let keys = keys.map(|key| params::parse(key, "a storage key"));
    Ok(AccessListItem {
        address: params::parse(fields.at("address"), "address")?,
        storage_keys: keys.collect::<Result<_, _>>()?,
    })
}

fn unsupported_error(what: std::fmt::Arguments<'_>) -> RpcError {
    invalid_params_error(format_args!("{what} is not supported: the fork is Cancun, without blobs"))
}
