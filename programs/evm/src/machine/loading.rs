//! Makes revm read our rows exactly when the rules of `evm1` do.
//!
//! In Ethereum it does not matter which accounts, code and slots a transaction reads, so revm
//! changes that between releases. Here each read costs fuel. A member pays it if the call is
//! refused or if its small budget is empty, and budgets are part of the state root. Even the order
//! counts, since a call ends at the first read that it cannot pay for.
//!
//! The rules are those of revm 27, and differ from later releases in these points:
//!
//! - The slots of an access list, and their accounts, are read before the transaction begins.
//! - An instruction reads what it names even if it then runs out of gas.
//! - `EXTCODEHASH` reads the code, too.
//! - A call reads the code only if it can pay the value that it sends.
//!
//! So we load those rows into revm's journal, and then run revm's own instruction, which finds them
//! there. Gas and results are all revm's.

use std::marker::PhantomData;

use alloy_primitives::{Address, U256};
use revm::Database;
use revm::bytecode::Bytecode;
use revm::bytecode::opcode::{
    BALANCE, CALL, CALLCODE, DELEGATECALL, EXTCODECOPY, EXTCODEHASH, EXTCODESIZE, SELFDESTRUCT,
    SLOAD, SSTORE, STATICCALL,
};
use revm::context::result::{EVMError, HaltReason, ResultAndState};
use revm::context::{JournalTr, TxEnv};
use revm::handler::{Handler, MainnetContext, MainnetEvm, pre_execution};
use revm::interpreter::instructions::contract::resize_memory;
use revm::interpreter::instructions::gas_table_spec;
use revm::interpreter::instructions::utility::IntoAddress;
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::interpreter_types::LoopControl;
use revm::interpreter::{
    FrameInput, Host, Instruction, InstructionContext, InstructionExecResult, InstructionResult,
    InterpreterAction, instruction_table,
};

use super::FORK;

type Evm<DB> = MainnetEvm<MainnetContext<DB>>;
type Step<'a, DB> = InstructionContext<'a, MainnetContext<DB>, EthInterpreter>;
type InstructionFn<DB> = fn(Step<'_, DB>) -> InstructionExecResult;

/// Runs a transaction as revm does, but reads its access list first.
struct AccessListHandler<DB>(PhantomData<DB>);

impl<DB: Database> Handler for AccessListHandler<DB> {
    type Evm = Evm<DB>;
    type Error = EVMError<DB::Error>;
    type HaltReason = HaltReason;

    fn load_accounts(&self, evm: &mut Evm<DB>) -> Result<(), Self::Error> {
        pre_execution::load_accounts::<_, Self::Error>(evm)?;
        let journal = &mut evm.ctx.journaled_state;
        for item in evm.ctx.tx.access_list.iter() {
            for &slot in &item.storage_keys {
                journal.load_account(item.address)?;
                journal.sload(item.address, slot.into())?;
            }
        }
        Ok(())
    }
}

/// Executes a transaction with the reads of `evm1`.
pub(super) fn transact<DB: Database>(
    mut evm: Evm<DB>,
    tx: TxEnv,
) -> Result<ResultAndState, EVMError<DB::Error>> {
    let instructions: [(u8, InstructionFn<DB>); _] = [
        (BALANCE, run_state_instruction::<BALANCE, DB>),
        (EXTCODESIZE, run_state_instruction::<EXTCODESIZE, DB>),
        (EXTCODECOPY, run_state_instruction::<EXTCODECOPY, DB>),
        (EXTCODEHASH, run_state_instruction::<EXTCODEHASH, DB>),
        (SLOAD, run_state_instruction::<SLOAD, DB>),
        (SSTORE, run_state_instruction::<SSTORE, DB>),
        (SELFDESTRUCT, run_state_instruction::<SELFDESTRUCT, DB>),
        (CALL, run_call::<CALL, DB>),
        (CALLCODE, run_call::<CALLCODE, DB>),
        (DELEGATECALL, run_call::<DELEGATECALL, DB>),
        (STATICCALL, run_call::<STATICCALL, DB>),
    ];
    for (opcode, run) in instructions {
        // revm would charge the base price before the read, so `charge_and_run` charges it.
        evm.instruction.insert_instruction(opcode, Instruction::new(run), 0);
    }
    evm.ctx.tx = tx;
    let result = AccessListHandler(PhantomData).run(&mut evm)?;
    Ok(ResultAndState::new(result, evm.ctx.journaled_state.finalize()))
}

/// Runs an instruction whose first operand names an account or a slot.
fn run_state_instruction<const OPCODE: u8, DB: Database>(
    step: Step<'_, DB>,
) -> InstructionExecResult {
    let operands = match OPCODE {
        EXTCODECOPY => 4,
        SSTORE => 2,
        _ => 1,
    };
    let is_forbidden =
        matches!(OPCODE, SSTORE | SELFDESTRUCT) && step.interpreter.runtime_flag.is_static;
    if !is_forbidden && step.interpreter.stack.len() >= operands {
        let operand = step.interpreter.stack.peek(0)?;
        preload(step.host, OPCODE, step.interpreter.input.target_address, operand)?;
    }
    charge_and_run::<OPCODE, DB>(step)
}

/// Runs one of the four instructions that call another account.
fn run_call<const OPCODE: u8, DB: Database>(step: Step<'_, DB>) -> InstructionExecResult {
    let Step { interpreter, host } = step;
    let contract = interpreter.input.target_address;
    let has_value = matches!(OPCODE, CALL | CALLCODE);
    let callee = interpreter.stack.peek(1)?;
    let value = if has_value { interpreter.stack.peek(2)? } else { U256::ZERO };
    if OPCODE == CALL && interpreter.runtime_flag.is_static && !value.is_zero() {
        return Err(InstructionResult::CallNotAllowedInsideStatic);
    }

    // Nothing is read unless the gas pays for the memory of the input and the output.
    let input_index = if has_value { 3 } else { 2 };
    let input = (interpreter.stack.peek(input_index)?, interpreter.stack.peek(input_index + 1)?);
    let output =
        (interpreter.stack.peek(input_index + 2)?, interpreter.stack.peek(input_index + 3)?);
    for (offset, length) in [input, output] {
        resize_memory(interpreter, host.gas_params(), offset, length)?;
    }
    preload(host, OPCODE, contract, callee)?;

    // revm would read the code at once, so it gets an empty one for now.
    let callee = callee.into_address();
    let loaded_code = replace_code(host, callee, Some(Bytecode::default()));
    let result = charge_and_run::<OPCODE, DB>(Step { interpreter, host });
    replace_code(host, callee, loaded_code);

    // If the read fails, revm keeps the error, and reports it when the empty code has run.
    if let Some(InterpreterAction::NewFrame(FrameInput::Call(call))) = interpreter.bytecode.action()
        && value <= host.journaled_state.account(contract).info.balance
        && let Ok(account) = host.load_account_info_skip_cold_load(callee, true, false)
    {
        call.known_bytecode.1 = account.code.clone().unwrap_or_default();
    }
    result
}

/// Loads the slot or account that an instruction of `contract` names. The load does not warm it, so
/// the instruction still pays for a cold access.
fn preload<DB: Database>(
    host: &mut MainnetContext<DB>,
    opcode: u8,
    contract: Address,
    operand: U256,
) -> InstructionExecResult {
    let address = operand.into_address();
    let checkpoint = host.journaled_state.checkpoint();
    if matches!(opcode, SLOAD | SSTORE) {
        host.sload_skip_cold_load(contract, operand, false)?;
    } else {
        let needs_code = matches!(opcode, EXTCODESIZE | EXTCODECOPY | EXTCODEHASH);
        host.load_account_info_skip_cold_load(address, needs_code, false)?;
    }
    if opcode == SELFDESTRUCT {
        // The precompile 3 stays touched after a revert, and touched accounts are listed in a row.
        host.journaled_state.touch_account(address);
    }
    host.journaled_state.checkpoint_revert(checkpoint);
    Ok(())
}

/// Replaces the code that the journal has for a loaded account. `None` means that it is not read.
fn replace_code<DB: Database>(
    host: &mut MainnetContext<DB>,
    address: Address,
    code: Option<Bytecode>,
) -> Option<Bytecode> {
    let account = host.journaled_state.state.get_mut(&address).expect("the account is preloaded");
    std::mem::replace(&mut account.info.code, code)
}

/// Charges an instruction's base price, and runs it as revm does.
fn charge_and_run<const OPCODE: u8, DB: Database>(step: Step<'_, DB>) -> InstructionExecResult {
    let price = const { gas_table_spec(FORK)[OPCODE as usize] };
    if !step.interpreter.gas.record_regular_cost(price.into()) {
        return Err(InstructionResult::OutOfGas);
    }
    let instruction = const { instruction_table()[OPCODE as usize] };
    instruction.execute(step)
}
