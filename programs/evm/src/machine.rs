//! Runs one transaction in revm. Whatever goes wrong there is the transaction's fault, unless our disk has failed.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use hypernode_runner::Fault;
use revm::context::result::{EVMError, ExecutionResult, InvalidTransaction};
use revm::context::{BlockEnv, TxEnv};
use revm::handler::EthPrecompiles;
use revm::precompile::{
    PrecompileError, PrecompileFn, PrecompileResult, PrecompileWithAddress, Precompiles,
    u64_to_address,
};
use revm::primitives::hardfork::SpecId;
use revm::{Context, ExecuteEvm, MainBuilder, MainContext};

use crate::rows::refused;
use crate::world::{self, Changes, Unreadable, World};

/// The rules of Ethereum that hold here.
pub const FORK: SpecId = SpecId::CANCUN;

/// Those of Cancun. The check of blob proofs needs C code and has nothing to check here, so it fails as for a wrong proof. In revm's
/// own list it would end the whole transaction with an error.
static PRECOMPILES: LazyLock<Precompiles> = LazyLock::new(|| {
    let mut all = Precompiles::berlin().clone();
    all.extend([PrecompileWithAddress(u64_to_address(10), |_, _| {
        Err(PrecompileError::BlobVerifyKzgProofFailed)
    })]);
    // The one that is left out, number 4, only copies.
    let counted: [(u64, PrecompileFn); 8] = [
        (1, counted::<1>),
        (2, counted::<2>),
        (3, counted::<3>),
        (5, counted::<5>),
        (6, counted::<6>),
        (7, counted::<7>),
        (8, counted::<8>),
        (9, counted::<9>),
    ];
    all.extend(counted.map(|(number, run)| PrecompileWithAddress(u64_to_address(number), run)));
    all
});

thread_local! {
    /// revm gives a precompiled contract nothing but its input and its gas, so there is no other place for this sum.
    static PRECOMPILE_GAS: Cell<u64> = const { Cell::new(0) };
}

/// The gas that precompiled contracts have used on this thread since the last call of this function.
pub fn take_precompile_gas() -> u64 {
    PRECOMPILE_GAS.take()
}

/// Runs a precompiled contract, and adds up its gas. One that fails uses all that it was given.
fn counted<const NUMBER: u64>(input: &[u8], gas: u64) -> PrecompileResult {
    let run =
        Precompiles::berlin().get(&u64_to_address(NUMBER)).expect("Berlin has the numbers 1 to 9");
    let result = run(input, gas);
    let used = result.as_ref().map_or(gas, |it| it.gas_used);
    PRECOMPILE_GAS.set(PRECOMPILE_GAS.get().saturating_add(used));
    result
}

/// Where a transaction runs.
pub struct Setting {
    pub chain_id: u64,
    pub block: BlockEnv,
    /// Whether nobody has signed it, and nothing of it stays. Then any nonce and any sender will do.
    pub is_trial: bool,
}

/// What comes of a transaction, and what it changes.
pub fn run(
    world: World<'_, '_>,
    setting: &Setting,
    tx: TxEnv,
) -> Result<(ExecutionResult, Changes), Fault> {
    let context = Context::mainnet()
        .with_db(world)
        .with_block(setting.block.clone())
        .modify_cfg_chained(|cfg| {
            (cfg.spec, cfg.chain_id) = (FORK, setting.chain_id);
            (cfg.disable_nonce_check, cfg.disable_eip3607) = (setting.is_trial, setting.is_trial);
        });
    let mut evm = context
        .build_mainnet()
        .with_precompiles(EthPrecompiles { precompiles: &PRECOMPILES, spec: FORK });
    // A bug of revm must not let one transaction stop the chain at every member.
    match catch_unwind(AssertUnwindSafe(|| evm.transact(tx))) {
        Ok(Ok(done)) => Ok((done.result, world::changes_of(done.state))),
        Ok(Err(EVMError::Database(Unreadable(fault)))) => Err(fault),
        Ok(Err(EVMError::Transaction(why))) => Err(refused(in_words(&why))),
        Ok(Err(error)) => Err(refused(error)),
        Err(_) => Err(refused("the virtual machine has failed on this transaction")),
    }
}

/// Wallets look for the words of geth.
fn in_words(why: &InvalidTransaction) -> String {
    match why {
        InvalidTransaction::NonceTooLow { tx, state } => {
            format!("nonce too low: next nonce {state}, tx nonce {tx}")
        }
        InvalidTransaction::NonceTooHigh { tx, state } => {
            format!("nonce too high: next nonce {state}, tx nonce {tx}")
        }
        InvalidTransaction::LackOfFundForMaxFee { fee, balance } => {
            format!("insufficient funds for transfer: have {balance}, want {fee}")
        }
        InvalidTransaction::CallerGasLimitMoreThanBlock => {
            format!("exceeds block gas limit of {}", crate::blocks::GAS_MAX)
        }
        why => why.to_string(),
    }
}
