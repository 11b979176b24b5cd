//! Runs one transaction in revm. Whatever goes wrong there is the transaction's fault, unless our
//! disk has failed.

mod loading;

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use alloy_primitives::Address;
use hypernode_runner::Fault;
use revm::bytecode::opcode::{
    BLOCKHASH, DIFFICULTY, DUPN, EXCHANGE, NUMBER, SLOTNUM, SWAPN, TIMESTAMP,
};
use revm::context::result::{EVMError, ExecutionResult, InvalidTransaction};
use revm::context::{BlockEnv, CfgEnv, TxEnv};
use revm::handler::EthPrecompiles;
use revm::interpreter::instructions::{block_info, host};
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::{Host, Instruction, InstructionContext, InstructionExecResult};
use revm::precompile::{
    Precompile, PrecompileFn, PrecompileHalt, PrecompileId, PrecompileOutput, PrecompileResult,
    Precompiles, u64_to_address,
};
use revm::primitives::hardfork::SpecId;
use revm::state::EvmState;
use revm::{Context, Database, MainBuilder, MainContext};

use crate::rows::refused;
use crate::world::{self, Changes, StorageError, WorldState};

/// The rules of Ethereum that hold here.
pub(crate) const FORK: SpecId = SpecId::CANCUN;

/// Cancun's precompiled contracts. We have no blobs, so the check of their proofs always fails as
/// for a wrong proof.
static PRECOMPILES: LazyLock<Precompiles> = LazyLock::new(|| {
    let mut all = Precompiles::berlin().clone();
    let id = PrecompileId::KzgPointEvaluation;
    all.extend([Precompile::new(id, u64_to_address(10), run_blob_precompile)]);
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
    for (number, run) in counted {
        let original = berlin_precompile(number);
        all.extend([Precompile::new(original.id().clone(), *original.address(), run)]);
    }
    all
});

thread_local! {
    /// The gas used by precompiled contracts. It is thread-local since revm passes them no context.
    static PRECOMPILE_GAS: Cell<u64> = const { Cell::new(0) };
    /// Whether the precompile `0x0a` was called.
    static HAS_CALLED_BLOB_PRECOMPILE: Cell<bool> = const { Cell::new(false) };
    /// Whether a dry run has read something that differs from block to block.
    static HAS_READ_BLOCK: Cell<bool> = const { Cell::new(false) };
}

/// Whether a precompiled contract has this address.
pub(crate) fn is_precompile(address: &Address) -> bool {
    PRECOMPILES.contains(address)
}

/// Whether this thread has called the precompile `0x0a` since the last call of this function.
pub(crate) fn take_has_called_blob_precompile() -> bool {
    HAS_CALLED_BLOB_PRECOMPILE.take()
}

/// Whether a dry run on this thread has read a block's time, number, hash or random value since the
/// last call of this function.
pub(crate) fn take_has_read_block() -> bool {
    HAS_READ_BLOCK.take()
}

/// Runs an instruction that reads a block's time, number, hash or random value, and sets
/// `HAS_READ_BLOCK`.
fn run_block_instruction<const OPCODE: u8, H: Host>(
    context: InstructionContext<'_, H, EthInterpreter>,
) -> InstructionExecResult {
    HAS_READ_BLOCK.set(true);
    match OPCODE {
        TIMESTAMP => block_info::timestamp(context),
        NUMBER => block_info::block_number(context),
        DIFFICULTY => block_info::difficulty(context),
        _ => host::blockhash(context),
    }
}

/// The gas that precompiled contracts have used on this thread since the last call of this
/// function.
pub(crate) fn take_precompile_gas() -> u64 {
    PRECOMPILE_GAS.take()
}

/// Runs a precompiled contract, and adds up its gas. One that fails uses all that it was given.
fn run_metered_precompile<const NUMBER: u64>(
    input: &[u8],
    gas: u64,
    reservoir: u64,
) -> PrecompileResult {
    let output = berlin_precompile(NUMBER).execute(input, gas, reservoir)?;
    let used = if output.is_halt() { gas } else { output.gas_used };
    PRECOMPILE_GAS.set(PRECOMPILE_GAS.get().saturating_add(used));
    Ok(output)
}

fn berlin_precompile(number: u64) -> &'static Precompile {
    Precompiles::berlin().get(&u64_to_address(number)).expect("Berlin has the numbers 1 to 9")
}

fn run_blob_precompile(_input: &[u8], _gas: u64, reservoir: u64) -> PrecompileResult {
    HAS_CALLED_BLOB_PRECOMPILE.set(true);
    Ok(PrecompileOutput::halt(PrecompileHalt::BlobVerifyKzgProofFailed, reservoir))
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
    mut world: WorldState<'_, '_>,
    env: &Environment,
    tx: TxEnv,
) -> Result<(ExecutionResult, Changes), Fault> {
    let (result, loaded) = execute(&mut world, env, tx)?;
    Ok((result, world::collect_changes(loaded)))
}

/// Executes a transaction, and returns its result and every account and slot that it has loaded.
/// The database is a trait object, so that revm is compiled only once.
pub(crate) fn execute(
    world: &mut dyn Database<Error = StorageError>,
    env: &Environment,
    tx: TxEnv,
) -> Result<(ExecutionResult, EvmState), Fault> {
    // Setting only `cfg.spec` would leave the gas prices of revm's newest fork.
    let mut cfg = CfgEnv::new_with_spec(FORK).with_chain_id(env.chain_id);
    cfg.disable_nonce_check = env.is_dry_run;
    cfg.disable_eip3607 = env.is_dry_run;
    let context = Context::mainnet().with_cfg(cfg).with_db(world).with_block(env.block.clone());
    let mut evm = context
        .build_mainnet()
        .with_precompiles(EthPrecompiles { precompiles: &PRECOMPILES, spec: FORK });
    // These belong to a later fork. Clients are told that they are unknown.
    for opcode in [SLOTNUM, DUPN, SWAPN, EXCHANGE] {
        evm.instruction.insert_instruction(opcode, Instruction::unknown(), 0);
    }
    if env.is_dry_run {
        let table = evm.instruction.instruction_table_mut();
        table[usize::from(TIMESTAMP)] = Instruction::new(run_block_instruction::<TIMESTAMP, _>);
        table[usize::from(NUMBER)] = Instruction::new(run_block_instruction::<NUMBER, _>);
        table[usize::from(DIFFICULTY)] = Instruction::new(run_block_instruction::<DIFFICULTY, _>);
        table[usize::from(BLOCKHASH)] = Instruction::new(run_block_instruction::<BLOCKHASH, _>);
    }
    // A bug of revm must not let one transaction stop the chain at every member.
    match catch_unwind(AssertUnwindSafe(|| loading::transact(evm, tx))) {
        Ok(Ok(done)) => Ok((done.result, done.state)),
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

#[cfg(test)]
mod tests;
