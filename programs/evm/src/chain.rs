//! The chain as a program. A call is its genesis, a transaction, or a request for an empty block.
//! Empty blocks are taken only after the network's switch of rules.
//!
//! Each transaction is an Ethereum block of its own. So its receipt does not depend on later
//! transactions, and no member gets to choose where a block ends. A call can also add an empty
//! block. It names the parent, so members that ask at once add only one.
//!
//! Unlike the node, this program is built to unwind on a panic, so a panic in revm fails only one
//! transaction. The memory that a transaction may use is bounded only by its gas limit.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alloy_consensus::{EMPTY_ROOT_HASH, Transaction};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use hypernode_runner::{Call, Fault, Program, State};
use revm::context::TxEnv;

use crate::blocks::{self, BLOCK_GAS_LIMIT, Block, ChainHead, HISTORY_BYTES_MAX};
use crate::history::{History, OldValue};
use crate::machine::{self, Environment};
use crate::rows::{HEAD_KEY, refused};
use crate::transaction;
use crate::world::{self, AccountChange, WorldState};

/// From this size on, without the blocks, no transaction may make the state larger.
const STATE_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// Extra space in a full state, for members that have stored little.
const LIGHT_USER_RESERVE_BYTES: u64 = 16 * 1024 * 1024;
/// The fuel for recovering a sender. This and the following prices include the rows, so that no
/// transaction within the gas limit costs too much. A changed slot costs more than its gas, since
/// the branches of its trie are written at once.
const SIGNATURE_FUEL: u64 = 400;
const GAS_PER_FUEL: u64 = 64;
const STORAGE_SLOT_FUEL: u64 = 50;
/// Gas takes far longer in a precompiled contract, so it is charged again at this rate.
const PRECOMPILE_GAS_PER_FUEL: u64 = 4;
/// The first byte of a call that holds a genesis. No transaction begins with it.
const GENESIS_TAG: u8 = 0x80;
/// The first byte of a call that asks for an empty block. No transaction begins with it.
const EMPTY_BLOCK_TAG: u8 = 0x81;
/// An empty block costs as much as a transaction that is refused, so it is no cheaper way to keep
/// members busy.
const EMPTY_BLOCK_FUEL: u64 = SIGNATURE_FUEL;
const CACHED_SENDERS_MAX: usize = 4_096;

/// The id and the initial balances of a chain. Only the first genesis in a key space counts.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(crate) struct Genesis {
    pub chain_id: u64,
    pub funds: Vec<InitialBalance>,
}

/// What an address has at the start, in wei.
#[derive(Debug, Clone, Copy, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(crate) struct InitialBalance {
    pub address: Address,
    pub amount: U256,
}

/// The EVM as a program. Clones share a cache of transactions' senders and the history of recent
/// states. Neither affects a result.
#[derive(Clone, Default)]
pub(crate) struct EvmProgram {
    sender_by_tx_hash: Arc<Mutex<BTreeMap<B256, Address>>>,
    history: Arc<Mutex<History>>,
}

impl Genesis {
    /// Encodes the genesis as a call: its tag, then its RLP.
    pub(crate) fn to_call(&self) -> Vec<u8> {
        [vec![GENESIS_TAG], alloy_rlp::encode(self)].concat()
    }

    /// Decodes a genesis, and rejects it unless its funds sum within 256 bits, so no balance
    /// overflows.
    pub(crate) fn from_call(call: &[u8]) -> Option<Genesis> {
        let genesis: Genesis = alloy_rlp::decode_exact(call.strip_prefix(&[GENESIS_TAG])?).ok()?;
        genesis.funds.iter().try_fold(U256::ZERO, |sum, fund| sum.checked_add(fund.amount))?;
        Some(genesis)
    }

    fn create_chain(&self, state: &mut State<'_>, time: u64) -> Result<(), Fault> {
        if state.get(&[HEAD_KEY])?.is_some() {
            return Err(refused("this chain has begun already"));
        }
        let mut changes = world::Changes::new();
        for InitialBalance { address, amount } in
            self.funds.iter().filter(|fund| !fund.amount.is_zero())
        {
            let change = changes.entry(*address).or_default();
            change.get_or_insert_with(AccountChange::default).balance += amount;
        }
        let state_root = world::apply(state, &changes)?.unwrap_or(EMPTY_ROOT_HASH);
        let head = ChainHead { chain_id: self.chain_id, ..ChainHead::default() };
        blocks::append(state, head, &mut Block { time, state_root, ..Block::default() })
    }
}

/// The call that appends an empty block, unless block `parent` has a child by then. So several
/// members that ask at once make only one block.
pub(crate) fn empty_block_call(parent: u64) -> Vec<u8> {
    [vec![EMPTY_BLOCK_TAG], alloy_rlp::encode(parent)].concat()
}

fn parse_empty_block_call(call: &[u8]) -> Option<u64> {
    alloy_rlp::decode_exact(call.strip_prefix(&[EMPTY_BLOCK_TAG])?).ok()
}

impl EvmProgram {
    /// Locks the history of recent states. Only the thread that runs calls and reads may do so.
    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Caches the sender of a transaction that we submit, so that it is not recovered twice.
    pub(crate) fn cache_sender(&self, hash: B256, sender: Address) {
        let mut senders = self.sender_by_tx_hash.lock().unwrap_or_else(PoisonError::into_inner);
        if senders.len() >= CACHED_SENDERS_MAX {
            senders.pop_first();
        }
        senders.insert(hash, sender);
    }

    fn run_transaction(&self, state: &mut State<'_>, bytes: &[u8], time: u64) -> Result<(), Fault> {
        let head = blocks::head(state)?;
        let block = blocks::newest(state)?.child(time);
        let tx = transaction::decode(bytes, head.chain_id)?;
        state.spend_fuel(SIGNATURE_FUEL)?;
        state.require_fuel(tx.gas_limit().min(BLOCK_GAS_LIMIT) / GAS_PER_FUEL)?;
        let cached_sender = self
            .sender_by_tx_hash
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(tx.tx_hash());
        let sender = match cached_sender {
            Some(sender) => sender,
            None => transaction::recover_sender(&tx)?,
        };

        // Gas costs nothing, whatever a wallet offers.
        let offered = transaction::to_tx_env(&tx, sender);
        let unpriced_tx = TxEnv {
            gas_price: 0,
            gas_priority_fee: offered.gas_priority_fee.map(|_| 0),
            ..offered
        };
        let env =
            Environment { chain_id: head.chain_id, block: block.environment(), is_dry_run: false };
        // Reset the counter, so that it holds only this transaction's gas afterwards.
        machine::take_precompile_gas();
        let (result, changes) = state.run_prepaid(|state| {
            machine::run(WorldState { state, block: None }, &env, unpriced_tx)
        })?;
        let slots: usize = changes.values().flatten().map(|change| change.slots.len()).sum();
        let precompile_fuel =
            machine::take_precompile_gas().min(BLOCK_GAS_LIMIT) / PRECOMPILE_GAS_PER_FUEL;
        state.spend_fuel(
            result.tx_gas_used() / GAS_PER_FUEL
                + precompile_fuel
                + STORAGE_SLOT_FUEL * slots as u64,
        )?;

        let old_values =
            state.run_prepaid(|state| world::save_old_values(state, &changes, block.number))?;
        let bytes_before = state.bytes();
        let state_root =
            state.run_prepaid(|state| world::apply(state, &changes))?.unwrap_or(block.state_root);
        let has_room =
            state.has_room(STATE_BYTES_MAX + head.history_bytes + 1, LIGHT_USER_RESERVE_BYTES);
        // Allow 32 bytes of growth even in a full state, since a nonce or balance can get longer.
        if state.bytes() > bytes_before + 32 && !has_room {
            return Err(refused(
                "the state is full: only transactions that add no account, slot or code are taken",
            ));
        }

        let block = Block {
            state_root,
            bytes: Bytes::copy_from_slice(bytes),
            sender,
            has_succeeded: result.is_success(),
            gas_used: result.tx_gas_used(),
            logs: result.into_logs(),
            ..block
        };
        self.append_block(state, head, block, &old_values)
    }

    fn add_empty_block(&self, state: &mut State<'_>, parent: u64, time: u64) -> Result<(), Fault> {
        let head = blocks::head(state)?;
        if head.newest != parent {
            return Err(refused("another block came first"));
        }
        state.spend_fuel(EMPTY_BLOCK_FUEL)?;
        let block = blocks::newest(state)?.child(time);
        // Nothing has changed, but this also prunes the old values of an earlier block.
        state.run_prepaid(|state| {
            world::save_old_values(state, &world::Changes::new(), block.number)
        })?;
        self.append_block(state, head, block, &[])
    }

    fn append_block(
        &self,
        state: &mut State<'_>,
        head: ChainHead,
        mut block: Block,
        old_values: &[OldValue],
    ) -> Result<(), Fault> {
        state.run_prepaid(|state| blocks::append(state, head, &mut block))?;
        self.history().record(&block, old_values);
        Ok(())
    }
}

impl Program for EvmProgram {
    const NAME: &'static str = "evm1";
    const BYTES_MAX: u64 = STATE_BYTES_MAX + HISTORY_BYTES_MAX + 32 * 1024 * 1024;
    const HAS_PRICES: bool = true;
    // Each transaction has a signature to check, so a lower rate would delay honest members.
    const FUEL_PER_MS: u64 = 3_000;
    // This keeps plain transfers of ether and tokens within their allowance.
    const FUEL_PER_BYTE: u64 = 8;

    fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
        // The chain's time never decreases, so a member must not be able to push it ahead.
        let time = call.block_time_ms / 1000;
        if let Some(genesis) = Genesis::from_call(call.bytes) {
            state.run_prepaid(|state| genesis.create_chain(state, time))?;
        } else if let Some(parent) = parse_empty_block_call(call.bytes)
            && !state.is_before_rules_switch()
        {
            self.add_empty_block(state, parent, time)?;
        } else {
            self.run_transaction(state, call.bytes, time)?;
        }
        Ok(Vec::new())
    }
}

#[cfg(all(test, target_pointer_width = "64"))]
mod released;
#[cfg(test)]
mod tests;
