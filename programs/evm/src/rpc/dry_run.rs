//! `eth_call`, `eth_estimateGas` and `eth_createAccessList`, which run an unsigned transaction and
//! discard its changes.
//!
//! The newest block can be hours old. So unless a client names a block, the transaction runs in the
//! block that would come next: with the next number, and the present time.

use std::collections::BTreeMap;

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use hypernode_runner::Fault;
use revm::context::result::{ExecutionResult, HaltReason};
use revm::context::{BlockEnv, TxEnv};
use revm::state::EvmState;
use serde_json::json;

use super::accounts::{Accounts, Overrides};
use super::params::{BlockName, Params};
use super::reader::ChainView;
use super::render::{self, hex, quantity};
use super::{Code, RpcError, RpcResult, unsigned};
use crate::machine::{self, Environment};

/// The search for a gas limit may end too high by one part in this many, as in geth.
const GAS_TOLERANCE_DIVISOR: u64 = 64;
/// Other blocks in which a transaction may land, as seconds and blocks after the next one. A
/// block's time can be a little behind our clock.
const NEARBY_BLOCKS: [(i64, u64); 5] = [(-1, 0), (1, 0), (2, 1), (15, 8), (60, 64)];
/// A transaction that reads its block's properties gets a margin: this much gas, which fills one
/// more storage slot, plus a tenth of its estimate. Unused gas costs nobody anything.
const MARGIN_GAS: u64 = 22_100;
const MARGIN_DIVISOR: u64 = 10;
/// An access list changes the gas that is left, which can change what a transaction touches. So it
/// is made again until it stays the same, but only this often.
const ACCESS_LIST_ROUNDS_MAX: usize = 4;
/// The selector of `Error(string)`, which begins the output of Solidity's `revert("why")`.
const ERROR_SELECTOR: [u8; 4] = [0x08, 0xc3, 0x79, 0xa0];

struct DryRun<'a, 'b> {
    accounts: Accounts<'a, 'b>,
    env: Environment,
    tx: TxEnv,
}

/// Answers `eth_call` with the output that a transaction would return.
pub(crate) fn call(view: &ChainView<'_, '_>, params: &Params) -> RpcResult {
    let trial = DryRun::new(view, params, false)?;
    let (result, _) = trial.run(trial.tx.gas_limit)?;
    let output = require_success(result)?.into_output().unwrap_or_default();
    Ok(hex(output))
}

/// Answers `eth_estimateGas` with a gas limit that is still enough a moment later.
pub(crate) fn estimate_gas(view: &ChainView<'_, '_>, params: &Params) -> RpcResult {
    let mut trial = DryRun::new(view, params, true)?;
    let limit = trial.tx.gas_limit;
    // Reset the flag, which an earlier dry run may have set.
    machine::take_has_read_block();
    let used = match trial.run(limit)?.0 {
        ExecutionResult::Halt { reason: HaltReason::OutOfGas(_), .. } => {
            let message = format!("out of gas: gas required exceeds allowance ({limit})");
            return Err(RpcError::new(Code::Rejected, message));
        }
        result => require_success(result)?.tx_gas_used(),
    };
    let mut gas = trial.search_gas_limit(used)?;
    if !machine::take_has_read_block() {
        return Ok(quantity(gas));
    }
    // Many contracts do extra work in the first transaction of each second or block.
    let base_block = trial.env.block.clone();
    for (seconds, blocks) in NEARBY_BLOCKS {
        trial.env.block = shift_block(&base_block, seconds, blocks);
        if !trial.succeeds(gas)? && trial.succeeds(limit)? {
            gas = trial.search_gas_limit(gas + 1)?;
        }
    }
    Ok(quantity(limit.min(gas + gas / MARGIN_DIVISOR + MARGIN_GAS)))
}

/// Answers `eth_createAccessList`. As in geth, a transaction that fails gets its list, too.
pub(crate) fn create_access_list(view: &ChainView<'_, '_>, params: &Params) -> RpcResult {
    let mut trial = DryRun::new(view, params, true)?;
    let (mut result, mut touched) = trial.run(trial.tx.gas_limit)?;
    for _ in 0..ACCESS_LIST_ROUNDS_MAX {
        let list = trial.list_accesses(&touched);
        if list == trial.tx.access_list {
            break;
        }
        trial.tx.access_list = list;
        (result, touched) = trial.run(trial.tx.gas_limit)?;
    }
    let list = render::access_list(&trial.tx.access_list);
    let mut answer = json!({ "accessList": list, "gasUsed": quantity(result.tx_gas_used()) });
    if let Err(error) = require_success(result) {
        answer["error"] = error.message.into();
    }
    Ok(answer)
}

impl<'a, 'b> DryRun<'a, 'b> {
    /// If `params` names a block by number or hash, the transaction runs in that block, or with
    /// `runs_after` in one that follows it.
    fn new(view: &ChainView<'a, 'b>, params: &Params, runs_after: bool) -> Result<Self, RpcError> {
        let chain_id = view.head()?.chain_id;
        let mut tx = unsigned::parse_transaction(params.at(0), chain_id)?;
        let name = params.optional(1)?.unwrap_or_default();
        let overrides = Overrides::parse(params.at(2))?;
        let (mut accounts, mut block) = view.accounts(name)?;
        accounts.overrides = overrides;
        if runs_after || name == BlockName::Latest {
            block = block.child(hypernode_runner::now_ms() / 1000);
        }
        let mut block = block.environment();
        unsigned::override_block(&mut block, params.at(3))?;
        tx.gas_limit = tx.gas_limit.min(block.gas_limit);
        Ok(DryRun { accounts, env: Environment { chain_id, block, is_dry_run: true }, tx })
    }

    fn run(&self, gas_limit: u64) -> Result<(ExecutionResult, EvmState), Fault> {
        machine::execute(&mut &self.accounts, &self.env, TxEnv { gas_limit, ..self.tx.clone() })
    }

    fn succeeds(&self, gas_limit: u64) -> Result<bool, Fault> {
        match self.run(gas_limit) {
            Ok((result, _)) => Ok(result.is_success()),
            Err(Fault::Refused(_)) => Ok(false),
            Err(broken) => Err(broken),
        }
    }

    /// Searches for the lowest gas limit at which the transaction succeeds, which can exceed its
    /// use. Most need `at_least` or a little more, so the search starts there.
    fn search_gas_limit(&self, at_least: u64) -> Result<u64, Fault> {
        let mut too_little = at_least - 1;
        let mut enough = self.tx.gas_limit;
        let mut guess = at_least;
        while enough - too_little > 1 + enough / GAS_TOLERANCE_DIVISOR {
            if self.succeeds(guess)? {
                enough = guess;
            } else {
                too_little = guess;
            }
            guess = too_little.midpoint(enough).min(too_little + too_little / 4);
        }
        Ok(enough)
    }

    /// Lists what a run has loaded. An account that is warm anyway is listed only for its slots.
    fn list_accesses(&self, touched: &EvmState) -> AccessList {
        let parties = [Some(&self.tx.caller), self.tx.kind.to(), Some(&self.env.block.beneficiary)];
        let in_order: BTreeMap<_, _> = touched.iter().collect();
        let mut items = Vec::new();
        for (address, account) in in_order {
            let is_warm = parties.contains(&Some(address))
                || account.is_created()
                || machine::is_precompile(address);
            let mut storage_keys: Vec<B256> =
                account.storage.keys().map(|slot| (*slot).into()).collect();
            storage_keys.sort();
            if !is_warm || !storage_keys.is_empty() {
                items.push(AccessListItem { address: *address, storage_keys });
            }
        }
        AccessList(items)
    }
}

/// A block like this one, some seconds and blocks later.
fn shift_block(block: &BlockEnv, seconds: i64, blocks: u64) -> BlockEnv {
    let time = block.timestamp.saturating_to::<u64>().saturating_add_signed(seconds);
    // A later block has another parent, and so another random value.
    let random = if blocks == 0 { block.prevrandao } else { Some(keccak256(blocks.to_be_bytes())) };
    BlockEnv {
        number: block.number + U256::from(blocks),
        timestamp: U256::from(time),
        prevrandao: random,
        ..block.clone()
    }
}

fn require_success(result: ExecutionResult) -> Result<ExecutionResult, RpcError> {
    match result {
        ExecutionResult::Success { .. } => Ok(result),
        ExecutionResult::Revert { output, .. } => {
            let message = match revert_reason(&output) {
                Some(why) => format!("execution reverted: {why}"),
                None => "execution reverted".to_owned(),
            };
            Err(RpcError { code: Code::Reverted, message, data: Some(hex(output)) })
        }
        ExecutionResult::Halt { reason, gas, .. } => {
            Err(RpcError::new(Code::Rejected, halt_message(reason, gas.tx_gas_used())))
        }
    }
}

fn halt_message(reason: HaltReason, gas_used: u64) -> String {
    let reason = match reason {
        HaltReason::OutOfGas(_) => return format!("out of gas after {gas_used}"),
        // revm's details would mislead: here 0x0a fails whatever the proof is.
        HaltReason::PrecompileErrorWithContext(_) => HaltReason::PrecompileError,
        reason => reason,
    };
    format!("execution halted after {gas_used} gas: {reason:?}")
}

fn revert_reason(output: &Bytes) -> Option<&str> {
    let (length, text) =
        output.strip_prefix(&ERROR_SELECTOR)?.get(32..)?.split_first_chunk::<32>()?;
    let length: usize = U256::from_be_bytes(*length).try_into().ok()?;
    std::str::from_utf8(text.get(..length)?).ok()
}
