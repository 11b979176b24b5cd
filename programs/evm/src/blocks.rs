//! The blocks of a chain. Each has one transaction, but the first, which has none. The oldest are forgotten.

use alloy_consensus::proofs::{calculate_receipt_root, calculate_transaction_root};
use alloy_consensus::{EMPTY_ROOT_HASH, Header, Receipt, ReceiptEnvelope, TxEnvelope};
use alloy_eips::eip2718::Decodable2718;
use alloy_primitives::{Address, B256, Bytes, Log, U256, keccak256, logs_bloom};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use hypernode_runner::{Fault, State};
use revm::context::BlockEnv;
use revm::context_interface::block::BlobExcessGasAndPrice;

use crate::rows::{self, BLOCKS, HEAD, NUMBERS, key, refused};

/// The gas of a block, and so of a transaction. It is enough to deploy the longest code, and bounds time and memory.
pub const GAS_MAX: u64 = 8_000_000;
/// The oldest blocks go when all have more bytes than this.
pub const HISTORY_BYTES_MAX: u64 = 128 * 1024 * 1024;

/// Which blocks a chain has.
#[derive(Debug, Clone, Copy, Default, RlpEncodable, RlpDecodable)]
pub struct Head {
    pub chain_id: u64,
    pub oldest: u64,
    pub newest: u64,
    pub history_bytes: u64,
}

/// A block with its transaction and what came of that.
#[derive(Debug, Clone, Default, RlpEncodable, RlpDecodable)]
pub struct Block {
    pub number: u64,
    pub hash: B256,
    pub parent: B256,
    /// Unix seconds.
    pub time: u64,
    pub state_root: B256,
    /// The transaction as it was signed.
    pub bytes: Bytes,
    pub sender: Address,
    /// Why it has failed is not stored: on 32 bits that can be another reason.
    pub has_succeeded: bool,
    pub gas_used: u64,
    pub logs: Vec<Log>,
}

impl Block {
    /// Its transaction.
    pub fn transaction(&self) -> Option<TxEnvelope> {
        TxEnvelope::decode_2718(&mut &self.bytes[..]).ok()
    }

    /// Its header, as Ethereum has it.
    pub fn header(&self) -> Header {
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
            gas_limit: GAS_MAX,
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

    /// The block after it at a time, before its transaction has run.
    pub fn child(&self, time: u64) -> Block {
        Block {
            number: self.number + 1,
            parent: self.hash,
            time: time.max(self.time),
            state_root: self.state_root,
            ..Block::default()
        }
    }

    /// What a contract sees of it.
    pub fn environment(&self) -> BlockEnv {
        BlockEnv {
            number: U256::from(self.number),
            timestamp: U256::from(self.time),
            gas_limit: GAS_MAX,
            prevrandao: Some(self.parent),
            blob_excess_gas_and_price: Some(BlobExcessGasAndPrice {
                excess_blob_gas: 0,
                blob_gasprice: 1,
            }),
            beneficiary: Address::ZERO,
            basefee: 0,
            difficulty: U256::ZERO,
        }
    }

    fn hashes(&self) -> impl Iterator<Item = B256> {
        [self.hash].into_iter().chain((!self.bytes.is_empty()).then(|| keccak256(&self.bytes)))
    }
}

/// Which blocks there are. It is refused until the chain has begun.
pub fn head(state: &State<'_>) -> Result<Head, Fault> {
    rows::get(state, &[HEAD])?.ok_or_else(|| {
        refused("this chain has not begun: check --chain, or run `hypernode-evm new`")
    })
}

/// The block with a number, unless it is forgotten.
pub fn block(state: &State<'_>, number: u64) -> Result<Option<Block>, Fault> {
    rows::get(state, &key(BLOCKS, &number.to_be_bytes()))
}

/// The hash of that block. Its logs are not decoded: they can have a megabyte, and a contract gets a hash for 20 gas.
pub fn hash(state: &State<'_>, number: u64) -> Result<Option<B256>, Fault> {
    let second_field = |mut row: &[u8]| {
        alloy_rlp::Header::decode(&mut row)?;
        <u64 as alloy_rlp::Decodable>::decode(&mut row)?;
        alloy_rlp::Decodable::decode(&mut row)
    };
    let row = state.get(&key(BLOCKS, &number.to_be_bytes()))?;
    row.map(second_field)
        .transpose()
        .map_err(|error| Fault::Broken(format!("a block is damaged: {error}")))
}

/// The newest block.
pub fn newest(state: &State<'_>) -> Result<Block, Fault> {
    block(state, head(state)?.newest)?
        .ok_or_else(|| Fault::Broken("the newest block is missing".to_owned()))
}

/// The block that has this hash, or whose transaction has.
pub fn find(state: &State<'_>, hash: &B256) -> Result<Option<Block>, Fault> {
    rows::get(state, &key(NUMBERS, &hash.0))?.map_or(Ok(None), |number| block(state, number))
}

/// Gives a block its hash, and makes it the newest.
pub fn add(state: &mut State<'_>, mut head: Head, mut new: Block) -> Result<(), Fault> {
    new.hash = new.header().hash_slow();
    let others = state.bytes() - head.history_bytes;
    rows::put(state, &key(BLOCKS, &new.number.to_be_bytes()), &new)?;
    new.hashes().try_for_each(|hash| rows::put(state, &key(NUMBERS, &hash.0), &new.number))?;
    while state.bytes() - others > HISTORY_BYTES_MAX {
        block(state, head.oldest)?
            .iter()
            .flat_map(Block::hashes)
            .try_for_each(|hash| state.delete(&key(NUMBERS, &hash.0)))?;
        state.delete(&key(BLOCKS, &head.oldest.to_be_bytes()))?;
        head.oldest += 1;
    }
    rows::put(
        state,
        &[HEAD],
        &Head { newest: new.number, history_bytes: state.bytes() - others, ..head },
    )
}
