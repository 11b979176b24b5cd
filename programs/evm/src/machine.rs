//! Runs one transaction in revm. Whatever goes wrong there is the transaction's fault, unless our
//! disk has failed.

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
use crate::world::{self, Changes, StorageError, WorldState};

/// The rules of Ethereum that hold here.
pub(crate) const FORK: SpecId = SpecId::CANCUN;

/// Cancun's precompiled contracts. The check of blob proofs needs C code and we have no blobs, so
/// it always fails as for a wrong proof. revm's own stub would abort the whole transaction.
static PRECOMPILES: LazyLock<Precompiles> = LazyLock::new(|| {
    let mut all = Precompiles::berlin().clone();
    all.extend([PrecompileWithAddress(u64_to_address(10), |_, _| {
        Err(PrecompileError::BlobVerifyKzgProofFailed)
    })]);
    // Contract 4 only copies its input, so its gas is not counted.
    let counted: [(u64, PrecompileFn); 8] = [
        (1, run_metered_precompile::<1>),
        (2, run_metered_precompile::<2>),
        (3, run_metered_precompile::<3>),
        (5, run_metered_precompile::<5>),
        (6, run_metered_precompile::<6>),
        (7, run_metered_precompile::<7>),
        (8, run_metered_precompile::<8>),
        (9, run_metered_precompile::<9>),
    ];
    all.extend(counted.map(|(number, run)| PrecompileWithAddress(u64_to_address(number), run)));
    all
});

thread_local! {
    /// The gas used by precompiled contracts. It is thread-local since revm passes them no context.
    static PRECOMPILE_GAS: Cell<u64> = const { Cell::new(0) };
}

/// The gas that precompiled contracts have used on this thread since the last call of this
/// function.
pub(crate) fn take_precompile_gas() -> u64 {
    PRECOMPILE_GAS.take()
}

/// Runs a precompiled contract, and adds up its gas. One that fails uses all that it was given.
fn run_metered_precompile<const NUMBER: u64>(input: &[u8], gas: u64) -> PrecompileResult {
    let run =
        Precompiles::berlin().get(&u64_to_address(NUMBER)).expect("Berlin has the numbers 1 to 9");
    let result = run(input, gas);
    let used = result.as_ref().map_or(gas, |it| it.gas_used);
    PRECOMPILE_GAS.set(PRECOMPILE_GAS.get().saturating_add(used));
    result
}

/// The chain and the block in which a transaction runs.
pub(crate) struct Environment {
    pub chain_id: u64,
    pub block: BlockEnv,
    /// Whether the transaction is only simulated. Its nonce and sender are then not checked.
    pub is_dry_run: bool,
}

/// Executes a transaction, and returns its result and its changes without storing them.
pub(crate) fn run(
    world: WorldState<'_, '_>,
    env: &Environment,
    tx: TxEnv,
) -> Result<(ExecutionResult, Changes), Fault> {
    let context =
        Context::mainnet().with_db(world).with_block(env.block.clone()).modify_cfg_chained(|cfg| {
            (cfg.spec, cfg.chain_id) = (FORK, env.chain_id);
            (cfg.disable_nonce_check, cfg.disable_eip3607) = (env.is_dry_run, env.is_dry_run);
        });
    let mut evm = context
        .build_mainnet()
        .with_precompiles(EthPrecompiles { precompiles: &PRECOMPILES, spec: FORK });
    // A bug of revm must not let one transaction stop the chain at every member.
    match catch_unwind(AssertUnwindSafe(|| evm.transact(tx))) {
        Ok(Ok(done)) => Ok((done.result, world::collect_changes(done.state))),
        Ok(Err(EVMError::Database(StorageError(fault)))) => Err(fault),
        Ok(Err(EVMError::Transaction(why))) => Err(refused(geth_message(&why))),
        Ok(Err(error)) => Err(refused(error)),
        Err(_) => Err(refused("the virtual machine has failed on this transaction")),
    }
}

/// Describes an invalid transaction in the words of geth, which wallets match on.
fn geth_message(why: &InvalidTransaction) -> String {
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
            format!("exceeds block gas limit of {}", crate::blocks::BLOCK_GAS_LIMIT)
        }
        why => why.to_string(),
    }
}
