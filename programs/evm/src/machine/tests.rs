//! What transactions read, and what they are charged. The expected values are those of revm 27.

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{B256, Bytes, U256, hex};
use revm::context::result::HaltReason;
use revm::state::{AccountInfo, Bytecode};

use super::*;
use crate::blocks::Block;

/// The sender is also the block's beneficiary, so revm reads nothing more at the end.
const SENDER: Address = Address::ZERO;
/// The contract that each test calls. It has no money.
const CONTRACT: Address = Address::with_last_byte(0xaa);
/// Another contract, with the same code.
const OTHER: Address = Address::with_last_byte(0xbb);

/// A world with the two contracts, which notes each read.
struct RecordingWorld {
    code: Bytes,
    reads: Vec<String>,
    /// How many reads the fuel pays for.
    reads_max: usize,
}

impl RecordingWorld {
    fn new(code: &[u8]) -> RecordingWorld {
        let code = Bytes::copy_from_slice(code);
        RecordingWorld { code, reads: Vec::new(), reads_max: usize::MAX }
    }

    fn run(&mut self, tx: TxEnv) -> Result<(ExecutionResult, EvmState), Fault> {
        let block = Block::default().environment();
        execute(self, &Environment { chain_id: 1, block, is_dry_run: false }, tx)
    }

    fn record(&mut self, read: String) -> Result<(), StorageError> {
        self.reads.push(read);
        if self.reads.len() > self.reads_max {
            return Err(StorageError(refused("out of fuel")));
        }
        Ok(())
    }
}

impl Database for RecordingWorld {
    type Error = StorageError;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, StorageError> {
        self.record(format!("account {:x}", address[19]))?;
        let info = AccountInfo { code_hash: address.into_word(), code: None, ..Default::default() };
        Ok([CONTRACT, OTHER].contains(&address).then_some(info))
    }

    fn code_by_hash(&mut self, hash: B256) -> Result<Bytecode, StorageError> {
        self.record(format!("code {:x}", hash[31]))?;
        Ok(Bytecode::new_legacy(self.code.clone()))
    }

    fn storage(&mut self, _: Address, slot: U256) -> Result<U256, StorageError> {
        self.record(format!("slot {slot}"))?;
        Ok(U256::ZERO)
    }

    fn block_hash(&mut self, _: u64) -> Result<B256, StorageError> {
        Ok(B256::ZERO)
    }
}

/// A call of the contract, with this much gas beyond the price of a transaction.
fn call(gas: u64) -> TxEnv {
    let gas_limit = 21_000 + gas;
    TxEnv { tx_type: 1, caller: SENDER, kind: CONTRACT.into(), gas_limit, ..TxEnv::default() }
}

/// What this code reads when it runs with this much gas.
fn reads_of(code: &[u8], gas: u64) -> Vec<String> {
    let mut world = RecordingWorld::new(code);
    world.run(call(gas)).unwrap();
    assert_eq!(world.reads[..3], ["account 0", "account aa", "code aa"]);
    world.reads.split_off(3)
}

#[test]
fn instruction_that_runs_out_of_gas_has_read_its_rows() {
    // Six zeros and two times the other contract's address are operands for each instruction.
    let reads = |opcode| reads_of(&[&hex!("5f5f5f5f5f5f60bb60bb")[..], &[opcode]].concat(), 50);
    for opcode in [0x54, 0x55] {
        assert_eq!(reads(opcode), ["slot 187"], "{opcode:x}");
    }
    for opcode in [0x31, 0xf1, 0xf2, 0xf4, 0xfa, 0xff] {
        assert_eq!(reads(opcode), ["account bb"], "{opcode:x}");
    }
    for opcode in [0x3b, 0x3c, 0x3f] {
        assert_eq!(reads(opcode), ["account bb", "code bb"], "{opcode:x}");
    }
}

#[test]
fn call_reads_only_what_it_can_pay_for() {
    let with_value = hex!("5f5f5f5f600160bb5ff1");
    assert_eq!(reads_of(&with_value, 50_000), ["account bb"]);
    let with_huge_output = hex!("63ffffffff5f5f5f5f60bb5ff1");
    assert!(reads_of(&with_huge_output, 50_000).is_empty());
    let plain = hex!("5f5f5f5f5f60bb5ff1");
    assert_eq!(reads_of(&plain, 50_000), ["account bb", "code bb"]);
}

#[test]
fn nothing_is_read_after_the_code_of_a_call_has_used_up_the_fuel() {
    let mut world = RecordingWorld::new(&hex!("5f5f5f5f5f60bb5ff1"));
    world.reads_max = 4;
    let tx = TxEnv { caller: Address::with_last_byte(0xcc), ..call(50_000) };
    assert!(world.run(tx).is_err());
    assert_eq!(world.reads, ["account cc", "account aa", "code aa", "account bb", "code bb"]);
}

#[test]
fn slots_of_an_access_list_are_read_first() {
    let access_list = AccessList(vec![
        AccessListItem { address: Address::with_last_byte(0xcc), storage_keys: Vec::new() },
        AccessListItem { address: OTHER, storage_keys: vec![B256::with_last_byte(7)] },
    ]);
    let mut world = RecordingWorld::new(&[0]);
    world.run(TxEnv { access_list, ..call(50_000) }).unwrap();
    assert_eq!(world.reads, ["account 0", "account bb", "slot 7", "account aa", "code aa"]);
}

#[test]
fn self_destruct_without_gas_touches_the_precompile_3() {
    let (_, loaded) = RecordingWorld::new(&hex!("6003ff")).run(call(50)).unwrap();
    assert!(world::collect_changes(loaded).contains_key(&Address::with_last_byte(3)));
}

#[test]
fn prices_and_instructions_are_those_of_cancun() {
    // Later forks have a higher minimum price for data.
    let tx = TxEnv { data: vec![1; 100].into(), ..call(50_000) };
    let (result, _) = RecordingWorld::new(&hex!("5f5460bb31")).run(tx).unwrap();
    assert_eq!(result.tx_gas_used(), 21_000 + 100 * 16 + 2 + 2_100 + 3 + 2_600);
    for opcode in [SLOTNUM, DUPN, SWAPN, EXCHANGE] {
        let (result, _) = RecordingWorld::new(&[opcode]).run(call(50_000)).unwrap();
        assert!(matches!(result, ExecutionResult::Halt { reason: HaltReason::OpcodeNotFound, .. }));
    }
}

#[test]
fn precompile_that_fails_is_charged_all_its_gas() {
    take_precompile_gas();
    let tx = TxEnv { kind: Address::with_last_byte(9).into(), ..call(5_000) };
    RecordingWorld::new(&[]).run(tx).unwrap();
    assert_eq!(take_precompile_gas(), 5_000);
}
