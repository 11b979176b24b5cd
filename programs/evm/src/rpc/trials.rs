//! `eth_call` and `eth_estimateGas`: transactions that nobody has signed, and of which nothing stays.

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{Bytes, U256};
use hypernode_runner::{Fault, State};
use revm::context::TxEnv;
use revm::context::result::{ExecutionResult, HaltReason};
use serde_json::Value;

use super::params::{self, Params, count, invalid, optional};
use super::shapes::{hex, quantity};
use super::{Answer, Failure};
use crate::blocks::{self, GAS_MAX};
use crate::machine::{self, Setting};
use crate::world::World;

/// An estimate is at most this part too high, as in geth.
const ESTIMATE_PART: u64 = 64;
/// What a contract's `revert("why")` begins with.
const REASON: [u8; 4] = [0x08, 0xc3, 0x79, 0xa0];

struct Trial<'a, 'b> {
    world: World<'a, 'b>,
    setting: Setting,
    tx: TxEnv,
}

/// What a transaction would return.
pub fn call(state: &State<'_>, params: &Params) -> Answer {
    let trial = Trial::new(state, params, false)?;
    Ok(hex(succeeded(trial.run(trial.tx.gas_limit)?)?.into_output().unwrap_or_default()))
}

/// The gas with which it would succeed. That can be more than it uses.
pub fn estimate_gas(state: &State<'_>, params: &Params) -> Answer {
    let trial = Trial::new(state, params, true)?;
    let used = succeeded(trial.run(trial.tx.gas_limit)?)?.gas_used();
    // Most need what they use, or a little more.
    let (mut too_little, mut enough, mut next) = (used - 1, trial.tx.gas_limit, used);
    while enough - too_little > 1 + enough / ESTIMATE_PART {
        match trial.run(next) {
            Ok(result) if result.is_success() => enough = next,
            Ok(_) | Err(Fault::Refused(_)) => too_little = next,
            Err(broken) => return Err(broken.into()),
        }
        next = too_little.midpoint(enough).min(too_little + too_little / 4);
    }
    Ok(quantity(enough))
}

impl<'a, 'b> Trial<'a, 'b> {
    /// With `is_next` it runs as if in the block after the one that is named.
    fn new(state: &'a State<'b>, params: &Params, is_next: bool) -> Result<Trial<'a, 'b>, Failure> {
        let ((world, mut block), asked) = (params::world(state, params.at(1))?, params.at(0));
        if !asked.is_object() || params.at(2).as_object().is_some_and(|it| !it.is_empty()) {
            return Err(invalid(
                "expected a transaction and a block; the state cannot be overridden",
            ));
        }
        if is_next {
            block = block.child(hypernode_runner::now_ms() / 1000);
        }
        let (caller, access_list) =
            (optional(&asked["from"])?.unwrap_or_default(), access_list(&asked["accessList"])?);
        let (chain_id, to) =
            (blocks::head(state)?.chain_id, Some(&asked["to"]).filter(|it| **it != ""));
        let tx = TxEnv {
            tx_type: u8::from(!access_list.is_empty()),
            caller,
            nonce: world.account(caller)?.map_or(0, |it| it.nonce),
            kind: to.map_or(Ok(None), optional)?.into(),
            value: optional(&asked["value"])?.unwrap_or_default(),
            data: optional(&asked["input"])?.or(optional(&asked["data"])?).unwrap_or_default(),
            gas_limit: count(&asked["gas"])?.filter(|it| *it > 0).unwrap_or(GAS_MAX).min(GAS_MAX),
            chain_id: Some(chain_id),
            access_list,
            ..TxEnv::default()
        };
        Ok(Trial {
            world,
            setting: Setting { chain_id, block: block.environment(), is_trial: true },
            tx,
        })
    }

    fn run(&self, gas_limit: u64) -> Result<ExecutionResult, Fault> {
        machine::run(self.world, &self.setting, TxEnv { gas_limit, ..self.tx.clone() })
            .map(|it| it.0)
    }
}

fn access_list(list: &Value) -> Result<AccessList, Failure> {
    let item = |item: &Value| {
        let keys = item["storageKeys"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|key| Ok(optional(key)?.unwrap_or_default()));
        Ok(AccessListItem {
            address: optional(&item["address"])?.unwrap_or_default(),
            storage_keys: keys.collect::<Result<_, Failure>>()?,
        })
    };
    list.as_array()
        .into_iter()
        .flatten()
        .map(item)
        .collect::<Result<Vec<_>, Failure>>()
        .map(AccessList)
}

fn succeeded(result: ExecutionResult) -> Result<ExecutionResult, Failure> {
    match result {
        ExecutionResult::Success { .. } => Ok(result),
        ExecutionResult::Revert { output, .. } => {
            let message = reason(&output).map_or_else(
                || "execution reverted".to_owned(),
                |why| format!("execution reverted: {why}"),
            );
            Err(Failure { code: 3, message, data: Some(output) })
        }
        ExecutionResult::Halt { reason: HaltReason::OutOfGas(_), gas_used } => {
            Err(Failure::new(-32000, format_args!("out of gas after {gas_used}")))
        }
        ExecutionResult::Halt { reason, gas_used } => Err(Failure::new(
            -32000,
            format_args!("execution halted after {gas_used} gas: {reason:?}"),
        )),
    }
}

fn reason(output: &Bytes) -> Option<&str> {
    let (length, text) = output.strip_prefix(&REASON)?.get(32..)?.split_first_chunk::<32>()?;
    std::str::from_utf8(text.get(..U256::from_be_bytes(*length).try_into().ok()?)?).ok()
}
