//! Blocks, transactions, receipts and logs in the JSON of Ethereum's `execution-apis`.

use std::fmt::LowerHex;

use alloy_consensus::{Header, Transaction, TxEnvelope};
use alloy_eips::eip2930::AccessList;
use alloy_primitives::{Log, keccak256, logs_bloom};
use alloy_rlp::Encodable;
use serde_json::{Value, json};

use crate::blocks::Block;

/// Encodes bytes as a hex string that begins with `0x`.
pub(crate) fn hex(bytes: impl AsRef<[u8]>) -> Value {
    alloy_primitives::hex::encode_prefixed(bytes).into()
}

/// Encodes a number as a JSON-RPC quantity: hex with `0x`, without leading zeros.
pub(crate) fn quantity(number: impl LowerHex) -> Value {
    format!("{number:#x}").into()
}

/// Renders a block, with its full transaction if `is_full`, and otherwise with only its hash.
pub(crate) fn block(block: &Block, is_full: bool) -> Value {
    let header = block.header();
    let tx = block.transaction();
    // In RLP a block is a list of its header, its transactions, and no uncles or withdrawals.
    let payload_length =
        header.length() + alloy_rlp::list_length::<_, TxEnvelope>(tx.as_slice()) + 2;
    let mut shown = header_fields(block, &header);
    shown["size"] = quantity(payload_length + alloy_rlp::length_of_length(payload_length));
    shown["transactions"] = match tx {
        None => json!([]),
        Some(_) if is_full => Value::Array(vec![transaction(block)]),
        Some(tx) => Value::Array(vec![hex(tx.tx_hash())]),
    };
    shown["uncles"] = json!([]);
    shown["withdrawals"] = json!([]);
    shown["totalDifficulty"] = "0x0".into();
    shown
}

/// Renders a block's header, as a subscription to `newHeads` gets it.
pub(crate) fn header(block: &Block) -> Value {
    header_fields(block, &block.header())
}

fn header_fields(block: &Block, header: &Header) -> Value {
    json!({
        "number": quantity(block.number),
        "hash": hex(block.hash),
        "parentHash": hex(block.parent),
        "timestamp": quantity(block.time),
        "stateRoot": hex(block.state_root),
        "transactionsRoot": hex(header.transactions_root),
        "receiptsRoot": hex(header.receipts_root),
        "logsBloom": hex(header.logs_bloom),
        "gasLimit": quantity(header.gas_limit),
        "gasUsed": quantity(block.gas_used),
        "miner": hex(header.beneficiary),
        "mixHash": hex(header.mix_hash),
        "nonce": hex(header.nonce),
        "sha3Uncles": hex(header.ommers_hash),
        "difficulty": "0x0",
        "extraData": "0x",
        "baseFeePerGas": "0x0",
        "withdrawalsRoot": header.withdrawals_root.map(hex),
        "blobGasUsed": "0x0",
        "excessBlobGas": "0x0",
        "parentBeaconBlockRoot": header.parent_beacon_block_root.map(hex),
    })
}

/// The transaction of a block; null if it has none.
pub(crate) fn transaction(block: &Block) -> Value {
    let Some(tx) = block.transaction() else { return Value::Null };
    let signature = tx.signature();
    let parity = u128::from(signature.v());
    let kind = u8::from(tx.tx_type());
    let v = if tx.is_legacy() {
        parity + tx.chain_id().map_or(27, |id| 35 + 2 * u128::from(id))
    } else {
        parity
    };
    let mut shown = json!({
        "hash": hex(tx.tx_hash()),
        "type": quantity(kind),
        "from": hex(block.sender),
        "to": tx.to().map(hex),
        "blockHash": hex(block.hash),
        "blockNumber": quantity(block.number),
        "transactionIndex": "0x0",
        "blockTimestamp": quantity(block.time),
        "nonce": quantity(tx.nonce()),
        "value": quantity(tx.value()),
        "input": hex(tx.input()),
        "gas": quantity(tx.gas_limit()),
        "gasPrice": quantity(tx.gas_price().unwrap_or(0)),
        "v": quantity(v),
        "r": quantity(signature.r()),
        "s": quantity(signature.s()),
    });
    if let Some(id) = tx.chain_id() {
        shown["chainId"] = quantity(id);
    }
    if let Some(list) = tx.access_list() {
        shown["accessList"] = access_list(list);
        shown["yParity"] = quantity(parity);
    }
    if let Some(tip) = tx.max_priority_fee_per_gas() {
        shown["maxFeePerGas"] = quantity(tx.max_fee_per_gas());
        shown["maxPriorityFeePerGas"] = quantity(tip);
    }
    shown
}

pub(crate) fn access_list(list: &AccessList) -> Value {
    list.iter()
        .map(|item| {
            let keys: Value = item.storage_keys.iter().map(hex).collect();
            json!({ "address": hex(item.address), "storageKeys": keys })
        })
        .collect()
}

/// The receipt of a block's transaction; null if it has none.
pub(crate) fn receipt(block: &Block) -> Value {
    let Some(tx) = block.transaction() else { return Value::Null };
    json!({
        "transactionHash": hex(tx.tx_hash()),
        "type": quantity(u8::from(tx.tx_type())),
        "from": hex(block.sender),
        "to": tx.to().map(hex),
        "blockHash": hex(block.hash),
        "blockNumber": quantity(block.number),
        "transactionIndex": "0x0",
        "status": quantity(u8::from(block.has_succeeded)),
        "gasUsed": quantity(block.gas_used),
        "cumulativeGasUsed": quantity(block.gas_used),
        "effectiveGasPrice": "0x0",
        "contractAddress": tx.is_create().then(|| hex(block.sender.create(tx.nonce()))),
        "logs": logs(block, |_| true),
        "logsBloom": hex(logs_bloom(&block.logs)),
    })
}

/// Renders the logs of a block that pass `is_wanted`.
pub(crate) fn logs(block: &Block, is_wanted: impl Fn(&Log) -> bool) -> Vec<Value> {
    let mut hash = None;
    let mut shown = Vec::new();
    for (index, log) in block.logs.iter().enumerate().filter(|(_, log)| is_wanted(log)) {
        shown.push(json!({
            "address": hex(log.address),
            "topics": log.topics().iter().map(hex).collect::<Value>(),
            "data": hex(&log.data.data),
            "blockHash": hex(block.hash),
            "blockNumber": quantity(block.number),
            "blockTimestamp": quantity(block.time),
            "transactionHash": hex(hash.get_or_insert_with(|| keccak256(&block.bytes))),
            "transactionIndex": "0x0",
            "logIndex": quantity(index),
            "removed": false,
        }));
    }
    shown
}
