//! `eth_call` and `eth_estimateGas`, which run an unsigned transaction and discard its changes.

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{Bytes, U256};
use hypernode_runner::{Fault, State};
use revm::context::TxEnv;
use revm::context::result::{ExecutionResult, HaltReason};
use serde_json::Value;

use super::params::{self, Params, invalid_params_error, optional_u64, parse_optional};
use super::render::{hex, quantity};
use super::{Code, RpcError, RpcResult};
use crate::blocks::{self, BLOCK_GAS_LIMIT};
use crate::machine::{self, Environment};
use crate::world::WorldState;

/// A gas estimate may be too high by one part in this many, as in geth.
const GAS_TOLERANCE_DIVISOR: u64 = 64;
/// The selector of `Error(string)`, which begins the output of Solidity's `revert("why")`.
const ERROR_SELECTOR: [u8; 4] = [0x08, 0xc3, 0x79, 0xa0];

struct DryRun<'a, 'b> {
    world: WorldState<'a, 'b>,
    env: Environment,
    tx: TxEnv,
}

/// Answers `eth_call` with the output that a transaction would return.
pub(crate) fn call(state: &State<'_>, params: &Params) -> RpcResult {
    let trial = DryRun::new(state, params, false)?;
    Ok(hex(require_success(trial.run(trial.tx.gas_limit)?)?.into_output().unwrap_or_default()))
}

/// Searches for the lowest gas limit at which a transaction succeeds, which can exceed its use.
pub(crate) fn estimate_gas(state: &State<'_>, params: &Params) -> RpcResult {
    let trial = DryRun::new(state, params, true)?;
    let used = require_success(trial.run(trial.tx.gas_limit)?)?.gas_used();
    // Most transactions need what they use or a little more, so the search starts there.
    let (mut too_little, mut enough, mut next) = (used - 1, trial.tx.gas_limit, used);
    while enough - too_little > 1 + enough / GAS_TOLERANCE_DIVISOR {
        match trial.run(next) {
            Ok(result) if result.is_success() => enough = next,
            Ok(_) | Err(Fault::Refused(_)) => too_little = next,
            Err(broken) => return Err(broken.into()),
        }
        next = too_little.midpoint(enough).min(too_little + too_little / 4);
    }
    Ok(quantity(enough))
}

impl<'a, 'b> DryRun<'a, 'b> {
    /// With `is_next`, the transaction runs in the block after the one that `params` names.
    fn new(
        state: &'a State<'b>,
        params: &Params,
        is_next: bool,
    ) -> Result<DryRun<'a, 'b>, RpcError> {
        let ((world, mut block), request) = (params::world_at(state, params.at(1))?, params.at(0));
        if !request.is_object() || params.at(2).as_object().is_some_and(|it| !it.is_empty()) {
            return Err(invalid_params_error(
                "expected a transaction and a block; the state cannot be overridden",
            ));
        }
        if is_next {
            block = block.child(hypernode_runner::now_ms() / 1000);
        }
        let caller = parse_optional(&request["from"])?.unwrap_or_default();
        let access_list = parse_access_list(&request["accessList"])?;
        let chain_id = blocks::head(state)?.chain_id;
        let to = Some(&request["to"]).filter(|it| **it != "");
        let tx = TxEnv {
            tx_type: u8::from(!access_list.is_empty()),
            caller,
            nonce: world.account(caller)?.map_or(0, |it| it.nonce),
            kind: to.map_or(Ok(None), parse_optional)?.into(),
            value: parse_optional(&request["value"])?.unwrap_or_default(),
            data: parse_optional(&request["input"])?
                .or(parse_optional(&request["data"])?)
                .unwrap_or_default(),
            gas_limit: optional_u64(&request["gas"])?
                .filter(|it| *it > 0)
                .unwrap_or(BLOCK_GAS_LIMIT)
                .min(BLOCK_GAS_LIMIT),
            chain_id: Some(chain_id),
            access_list,
            ..TxEnv::default()
        };
        let env = Environment { chain_id, block: block.environment(), is_dry_run: true };
        Ok(DryRun { world, env, tx })
    }

    fn run(&self, gas_limit: u64) -> Result<ExecutionResult, Fault> {
        machine::run(self.world, &self.env, TxEnv { gas_limit, ..self.tx.clone() }).map(|it| it.0)
    }
}

fn parse_access_list(list: &Value) -> Result<AccessList, RpcError> {
    let item = |item: &Value| {
        let keys = item["storageKeys"].as_array().into_iter().flatten();
        let keys = keys.map(|key| Ok(parse_optional(key)?.unwrap_or_default()));
        Ok(AccessListItem {
            address: parse_optional(&item["address"])?.unwrap_or_default(),
            storage_keys: keys.collect::<Result<_, RpcError>>()?,
        })
    };
    let items = list.as_array().into_iter().flatten().map(item);
    items.collect::<Result<Vec<_>, RpcError>>().map(AccessList)
}

fn require_success(result: ExecutionResult) -> Result<ExecutionResult, RpcError> {
    match result {
        ExecutionResult::Success { .. } => Ok(result),
        ExecutionResult::Revert { output, .. } => {
            let message = revert_reason(&output).map_or_else(
                || "execution reverted".to_owned(),
                |why| format!("execution reverted: {why}"),
            );
            Err(RpcError { code: Code::Reverted, message, data: Some(output) })
        }
        ExecutionResult::Halt { reason: HaltReason::OutOfGas(_), gas_used } => {
            Err(RpcError::new(Code::Rejected, format_args!("out of gas after {gas_used}")))
        }
        ExecutionResult::Halt { reason, gas_used } => Err(RpcError::new(
            Code::Rejected,
            format_args!("execution halted after {gas_used} gas: {reason:?}"),
        )),
    }
}

fn revert_reason(output: &Bytes) -> Option<&str> {
    let (length, text) =
        output.strip_prefix(&ERROR_SELECTOR)?.get(32..)?.split_first_chunk::<32>()?;
    std::str::from_utf8(text.get(..U256::from_be_bytes(*length).try_into().ok()?)?).ok()
}
