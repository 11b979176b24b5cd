//! Stores the blocks of a chain, and prunes the oldest. Each has one transaction at most.

use alloy_consensus::proofs::{calculate_receipt_root, calculate_transaction_root};
use alloy_consensus::{EMPTY_ROOT_HASH, Header, Receipt, ReceiptEnvelope, TxEnvelope};
use alloy_eips::eip2718::Decodable2718;
use alloy_primitives::{Address, B256, Bytes, Log, U256, keccak256, logs_bloom};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use hypernode_runner::{Fault, State};
use revm::context::BlockEnv;
use revm::context_interface::block::BlobExcessGasAndPrice;

use crate::rows::{self, BLOCK_PREFIX, HEAD_KEY, NUMBER_BY_HASH_PREFIX, key, refused};

/// The gas of a block, and so of a transaction. It is enough to deploy the longest code, and bounds
/// time and memory.
pub(crate) const BLOCK_GAS_LIMIT: u64 = 8_000_000;
/// The oldest blocks are pruned when all blocks together exceed this size.
pub(crate) const HISTORY_BYTES_MAX: u64 = 128 * 1024 * 1024;

/// The chain's id, and the numbers and total size of its stored blocks.
#[derive(Debug, Clone, Copy, Default, RlpEncodable, RlpDecodable)]
pub(crate) struct ChainHead {
    pub chain_id: u64,
    pub oldest: u64,
    pub newest: u64,
    pub history_bytes: u64,
}

/// A block with its one transaction, if it has any, and the result of that transaction.
#[derive(Debug, Clone, Default, RlpEncodable, RlpDecodable)]
pub(crate) struct Block {
    pub number: u64,
    pub hash: B256,
    pub parent: B256,
    /// Unix seconds.
    pub time: u64,
    pub state_root: B256,
    /// The transaction as it was signed. It is empty in the genesis and in an empty block.
    pub bytes: Bytes,
    pub sender: Address,
    /// The reason for a failure is not stored, because it can differ on 32-bit machines.
    pub has_succeeded: bool,
    pub gas_used: u64,
    pub logs: Vec<Log>,
}

impl Block {
    /// Decodes the block's transaction, if it has one.
    pub(crate) fn transaction(&self) -> Option<TxEnvelope> {
        TxEnvelope::decode_2718(&mut &self.bytes[..]).ok()
    }

    /// Builds the Ethereum header from which the block's hash is computed.
    pub(crate) fn header(&self) -> Header {
        let tx = self.transaction();
        let receipt = Receipt {
            status: self.has_succeeded.into(),
            cumulative_gas_used: self.gas_used,
            logs: self.logs.clone(),
        };
        let receipt = tx.as_ref().map(|tx| ReceiptEnvelope::from_typed(tx.tx_type(), receipt));
        Header {
            parent_hash: self.parent,
            state_root: self.state_root,
            transactions_root: calculate_transaction_root(tx.as_slice()),
            receipts_root: calculate_receipt_root(receipt.as_slice()),
            logs_bloom: logs_bloom(&self.logs),
            number: self.number,
            gas_limit: BLOCK_GAS_LIMIT,
            gas_used: self.gas_used,
            timestamp: self.time,
            mix_hash: self.parent,
            base_fee_per_gas: Some(0),
            withdrawals_root: Some(EMPTY_ROOT_HASH),
            blob_gas_used: Some(0),
            excess_blob_gas: Some(0),
            parent_beacon_block_root: Some(B256::ZERO),
            ..Header::default()
        }
    }

    /// The next block as it is before its transaction runs. Its time is never before this one's.
    pub(crate) fn child(&self, time: u64) -> Block {
        Block {
            number: self.number + 1,
            parent: self.hash,
            time: time.max(self.time),
            state_root: self.state_root,
            ..Block::default()
        }
    }

    /// The properties of this block that contracts can read, in revm's form.
    pub(crate) fn environment(&self) -> BlockEnv {
        BlockEnv {
            number: U256::from(self.number),
            timestamp: U256::from(self.time),
            gas_limit: BLOCK_GAS_LIMIT,
            prevrandao: Some(self.parent),
            blob_excess_gas_and_price: Some(BlobExcessGasAndPrice {
                excess_blob_gas: 0,
                blob_gasprice: 1,
            }),
            beneficiary: Address::ZERO,
            basefee: 0,
            difficulty: U256::ZERO,
            slot_num: 0,
        }
    }

    fn block_and_tx_hashes(&self) -> impl Iterator<Item = B256> {
        [self.hash].into_iter().chain((!self.bytes.is_empty()).then(|| keccak256(&self.bytes)))
    }
}

/// Reads the chain's head. The read is refused if the chain has no genesis yet.
pub(crate) fn head(state: &State<'_>) -> Result<ChainHead, Fault> {
    rows::get(state, &[HEAD_KEY])?.ok_or_else(|| {
        refused("this chain has not begun: check --chain, or run `hypernode-evm new`")
    })
}

/// Reads the block with this number, unless it is pruned or does not exist yet.
pub(crate) fn block(state: &State<'_>, number: u64) -> Result<Option<Block>, Fault> {
    rows::get(state, &key(BLOCK_PREFIX, &number.to_be_bytes()))
}

/// Reads only a block's hash. Decoding up to a megabyte of logs would be too much work for 20 gas.
pub(crate) fn read_block_hash(state: &State<'_>, number: u64) -> Result<Option<B256>, Fault> {
    let row = state.get(&key(BLOCK_PREFIX, &number.to_be_bytes()))?;
    row.map(decode_block_hash)
        .transpose()
        .map_err(|error| Fault::Broken(format!("a block is damaged: {error}")))
}

/// Decodes the second field of a stored [`Block`].
fn decode_block_hash(mut row: &[u8]) -> alloy_rlp::Result<B256> {
    alloy_rlp::Header::decode(&mut row)?;
    <u64 as alloy_rlp::Decodable>::decode(&mut row)?;
    alloy_rlp::Decodable::decode(&mut row)
}

/// Reads the newest block, which is never pruned.
pub(crate) fn newest(state: &State<'_>) -> Result<Block, Fault> {
    block(state, head(state)?.newest)?
        .ok_or_else(|| Fault::Broken("the newest block is missing".to_owned()))
}

/// Finds a block by its own hash, or by the hash of its transaction.
pub(crate) fn find(state: &State<'_>, hash: &B256) -> Result<Option<Block>, Fault> {
    match rows::get(state, &key(NUMBER_BY_HASH_PREFIX, &hash.0))? {
        Some(number) => block(state, number),
        None => Ok(None),
    }
}

/// Hashes a block, appends it to the chain, and prunes old blocks if needed.
pub(crate) fn append(
    state: &mut State<'_>,
    mut head: ChainHead,
    new: &mut Block,
) -> Result<(), Fault> {
    new.hash = new.header().hash_slow();
    let non_history_bytes = state.bytes() - head.history_bytes;
    rows::put(state, &key(BLOCK_PREFIX, &new.number.to_be_bytes()), new)?;
    for hash in new.block_and_tx_hashes() {
        rows::put(state, &key(NUMBER_BY_HASH_PREFIX, &hash.0), &new.number)?;
    }

    while state.bytes() - non_history_bytes > HISTORY_BYTES_MAX {
        if let Some(oldest) = block(state, head.oldest)? {
            for hash in oldest.block_and_tx_hashes() {
                state.delete(&key(NUMBER_BY_HASH_PREFIX, &hash.0))?;
            }
        }
        state.delete(&key(BLOCK_PREFIX, &head.oldest.to_be_bytes()))?;
        head.oldest += 1;
    }
    head.newest = new.number;
    head.history_bytes = state.bytes() - non_history_bytes;
    rows::put(state, &[HEAD_KEY], &head)
}
